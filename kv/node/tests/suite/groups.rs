//! Atomic chunks over several regions that arrive together, and have a common key, run as one.

use bytes::Bytes;
use engine::Cf;
use proto::peer::RegionId;
use raft::ReadMode;
use tinykv_node::{
    Chunk, Command, Condition, Expiry, Failure, Outcome, Read, Request, Response, Watch, Write,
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

/// Submits all chunks to a store in one round, and returns their calls.
fn submit(cluster: &mut Cluster, store: u64, chunks: Vec<Chunk>) -> std::ops::Range<u64> {
    let calls = 1000..1000 + chunks.len() as u64;
    for (call, chunk) in calls.clone().zip(chunks) {
        cluster.node(store).request(Request::new(chunk.into(), DEADLINE_TICKS, call));
    }
    calls
}

/// Does that on a new cluster. Returns their outcomes, and the number of raft entries proposed.
fn together(chunks: Vec<Chunk>) -> (Vec<Outcome>, u64) {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    let calls = submit(&mut cluster, 1, chunks);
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

fn first_count(outcome: &Outcome) -> i64 {
    let Ok([Response::Integer(count), ..]) = outcome.as_deref() else { panic!("{outcome:?}") };
    *count
}

/// Each chunk counts in a total, and in a key of some other region.
#[test]
fn chunks_with_a_hot_key_share_its_turns_wherever_their_other_keys_are() {
    for total in [1, 15, 30] {
        let mut cluster = Cluster::hibernating(30, ReadMode::Quorum);
        cluster.link(&STORES);
        let others = (1..=30).filter(|it| *it != total).cycle().take(600);
        let chunks = others.map(|it| atomic(vec![add(total), add(it)])).collect();
        let applied = |it: &Cluster| it.raft(it.leader(total)).readable_index(RegionId(total)).0;
        let (before, calls) = (applied(&cluster), submit(&mut cluster, 1, chunks));
        cluster.settle();
        let mut seen: Vec<i64> = calls.map(|it| first_count(&cluster.answers[&it])).collect();
        seen.sort_unstable();
        assert_eq!(seen, Vec::from_iter(1..=600));
        assert!(applied(&cluster) - before <= 20, "{} entries", applied(&cluster) - before);
    }
}

/// Each chunk watches two keys of the second region, changes one, and counts in the first region.
#[test]
fn chunks_under_watch_share_turns_and_are_aborted_singly() {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    let own = |number: u64| Bytes::from(format!("{}-{number}", key(2)));
    let change = |number| Command::from(Write::Add { cf: Cf::Default, key: own(number), delta: 1 });
    let mut chunks = Vec::new();
    // The last two want the same key.
    for number in (0..100).chain([99]) {
        let [[a, b], [c, d]] = [number, 1000 + chunks.len() as u64].map(|number| {
            let call = cluster.ask(1, Chunk::from(Watch::begin(Cf::Default, own(number)).to_vec()));
            let responses = cluster.answers[&call].as_ref().unwrap();
            Watch::begun(Cf::Default, own(number), responses).unwrap().conditions()
        });
        // The Redis door puts the checks of stamps first.
        chunks.push(atomic(vec![a, c, b, d, change(number), add(1)]));
    }
    cluster.ask(1, Chunk::from(vec![change(40)]));
    let applied = |it: &Cluster| it.raft(it.leader(1)).readable_index(RegionId(1)).0;
    let (before, calls) = (applied(&cluster), submit(&mut cluster, 1, chunks));
    cluster.settle();
    let (mut aborted, mut counted) = (Vec::new(), Vec::new());
    for (number, call) in calls.enumerate() {
        use Response::{Changed, Integer};
        match cluster.answers[&call].as_deref() {
            Ok([Changed(true), _, _, Changed(true), Integer(1), Integer(count)]) => {
                counted.push(*count)
            }
            Ok([Changed(false)]) => aborted.push(number),
            other => panic!("{number}: {other:?}"),
        }
    }
    counted.sort_unstable();
    assert!(matches!(aborted[..], [40, 99 | 100]), "{aborted:?}");
    assert_eq!(counted, Vec::from_iter(1..=99));
    assert!(applied(&cluster) - before <= 60, "{} entries", applied(&cluster) - before);
}

#[test]
fn a_request_to_watch_goes_to_the_next_leader() {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    let (leader, key) = (cluster.leader(1), Bytes::from(key(1)));
    cluster.silent = [leader].into();
    let call =
        cluster.ask(leader % 3 + 1, Chunk::from(Watch::begin(Cf::Default, key.clone()).to_vec()));
    cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert!(Watch::begun(Cf::Default, key, cluster.answers[&call].as_ref().unwrap()).is_some());
}

/// Returns a cluster in which a store has counted once in both regions, and the second has lost its leader since.
fn with_second_region_lost(store: u64) -> Cluster {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    cluster.ask(store, add_to_both());
    cluster.severed = Some(RegionId(2));
    cluster.ticks(40);
    cluster
}

#[test]
fn a_chunk_that_waits_for_a_lost_region_leaves_its_other_keys_free() {
    for store in STORES {
        let mut cluster = with_second_region_lost(store);
        let wide = cluster.ask(store, add_to_both());
        let single = cluster.ask(store, Chunk::from(vec![add(1)]));
        cluster.ticks(5);
        assert_eq!(cluster.answers.get(&single).map(first_count), Some(2));
        cluster.ask(store, add_to_both());
        let single = cluster.ask(store, Chunk::from(vec![add(1)]));
        assert_eq!(cluster.answers.get(&single).map(first_count), Some(3), "the loss is known");
        cluster.severed = None;
        cluster.until("all are answered", |it| it.answers.len() == 5);
        assert_eq!(cluster.answers[&wide], Ok([4, 2].map(Response::Integer).to_vec()));
    }
}

/// They are no group, so each waits for the first key by itself.
#[test]
fn all_chunks_that_need_a_lost_region_give_way_at_once() {
    for store in STORES {
        let mut cluster = with_second_region_lost(store);
        submit(&mut cluster, store, vec![add_to_both(); 10]);
        cluster.settle();
        let single = cluster.ask(store, Chunk::from(vec![add(1)]));
        cluster.ticks(5);
        assert_eq!(cluster.answers.get(&single).map(first_count), Some(2), "at store {store}");
        cluster.severed = None;
        cluster.until("all are answered", |it| it.answers.len() == 12);
        let last = cluster.ask(store, add_to_both());
        assert_eq!(cluster.answers[&last], Ok([13, 12].map(Response::Integer).to_vec()));
    }
}

#[test]
fn a_group_leaves_behind_the_members_that_need_a_lost_region() {
    for store in STORES {
        let mut cluster = Cluster::hibernating(3, ReadMode::Quorum);
        cluster.severed = Some(RegionId(3));
        let chunks = [2, 2, 3, 2].map(|it| atomic(vec![add(1), add(it)])).to_vec();
        let calls = submit(&mut cluster, store, chunks);
        cluster.ticks(40);
        let seen = calls.map(|call| cluster.answers.get(&call).map(first_count));
        assert_eq!(Vec::from_iter(seen), [Some(1), Some(2), None, Some(3)], "at store {store}");
        cluster.severed = None;
        cluster.until("all are answered", |it| it.answers.len() == 4);
        assert_eq!(cluster.answers[&1002], Ok([4, 1].map(Response::Integer).to_vec()));
    }
}
