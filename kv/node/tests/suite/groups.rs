//! Atomic chunks over several regions that arrive together, and have a common key, run as one.

use bytes::Bytes;
use engine::Cf;
use raft::ReadMode;
use tinykv_node::{
    Chunk, Command, Condition, Expiry, Failure, Outcome, Read, Request, Response, Write,
};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};

fn atomic(commands: Vec<Command>) -> Chunk {
    Chunk { commands, is_atomic: true }
}

fn add(region: u64) -> Command {
    Write::Add { cf: Cf::Default, key: key(region).into(), delta: 1 }.into()
}

fn add_to_both() -> Chunk {
    atomic(vec![add(1), add(2)])
}

fn counts(count: i64) -> Outcome {
    Ok(vec![Response::Integer(count); 2])
}

/// Submits all chunks to store 1 in one round. Returns their outcomes, and the number of raft entries proposed.
fn together(chunks: Vec<Chunk>) -> (Vec<Outcome>, u64) {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    let calls = 1000..1000 + chunks.len() as u64;
    for (call, chunk) in calls.clone().zip(chunks) {
        cluster.node(1).request(Request::new(chunk.into(), DEADLINE_TICKS, call));
    }
    cluster
        .until("all are answered", |it| calls.clone().all(|call| it.answers.contains_key(&call)));
    let entries = STORES.iter().map(|store| cluster.raft(*store).metrics().entries_proposed).sum();
    (calls.map(|call| cluster.answers[&call].clone()).collect(), entries)
}

#[test]
fn fifty_chunks_take_the_entries_of_two() {
    let (outcomes, entries) = together(vec![add_to_both(); 50]);
    assert_eq!(outcomes, Vec::from_iter((1..=50).map(counts)));
    assert!(entries <= 12, "{entries} entries");
}

#[test]
fn a_condition_that_fails_ends_only_its_own_chunk() {
    let condition = Condition::Equals("never".into());
    let expect = Write::Expect { cf: Cf::Default, key: key(1).into(), condition }.into();
    let (outcomes, _) =
        together(vec![add_to_both(), atomic(vec![expect, add(2)]), add_to_both(), add_to_both()]);
    assert_eq!(outcomes, [counts(1), Ok(vec![Response::Changed(false)]), counts(2), counts(3)]);
}

#[test]
fn a_chunk_that_cannot_hold_its_keys_does_not_fail_the_others() {
    let long = Bytes::from([key(2).as_bytes(), &[b'x'; 70_000]].concat());
    let get = Read::Get { cf: Cf::Default, key: long.clone() }.into();
    let put = Write::Put { cf: Cf::Default, key: long, value: Bytes::new(), expiry: Expiry::Never };
    let bad = atomic(vec![add(1), get, put.into()]);
    let (outcomes, _) = together(vec![add_to_both(), add_to_both(), bad, add_to_both()]);
    assert_eq!([0, 1, 3].map(|at| outcomes[at].clone()), [1, 2, 3].map(counts));
    let refused = outcomes[2].as_deref();
    assert!(
        matches!(refused, Ok([Response::Failed(Failure::KeyTooLong { .. }), ..])),
        "{refused:?}"
    );
}

fn put_both(value: Bytes) -> Command {
    let pairs = [1, 2].map(|region| (key(region).into(), value.clone())).to_vec();
    Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never }.into()
}

fn get_both() -> Command {
    Read::GetMany { cf: Cf::Default, keys: vec![key(1).into(), key(2).into()] }.into()
}

#[test]
fn a_pipeline_runs_as_one_up_to_its_last_command_over_several_regions() {
    let put = || put_both("1".into());
    let (outcomes, entries) = together(vec![vec![put(), add(1), put(), add(2), get_both()].into()]);
    assert_eq!(outcomes, [Ok(vec![Response::Done, Response::Integer(2), Response::Done])]);
    assert!(entries <= 6, "{entries} entries");
}

#[test]
fn a_pipeline_is_answered_up_to_a_command_that_cannot_hold_its_keys() {
    let long = Bytes::from([key(2).as_bytes(), &[b'x'; 70_000]].concat());
    let bad = Read::GetMany { cf: Cf::Default, keys: vec![key(1).into(), long] }.into();
    let (outcomes, _) = together(vec![vec![get_both(), get_both(), bad, get_both()].into()]);
    assert_eq!(outcomes, [Ok(vec![Response::Values(vec![None, None]); 2])]);
}
