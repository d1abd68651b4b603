//! What each key of a large transaction costs a replica.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Durability, Engine, Memory, Range, bitcask};
use proto::peer::Region;
use proto::txn::{self, Mutation, Op, PessimisticLock, Prewrite, Timestamp};
use raftstore::{StateMachine, Timed};
use tinykv_node::{Chunk, RawMachine, Response, Write, encode_chunk};
use wal::MemFs;

use crate::heap;

const KEYS: u64 = 1000;

/// Executes steps as one entry of the log, and writes their batch. Returns that too, and the responses of the executed steps.
fn execute(engine: &dyn Engine, steps: Vec<txn::Write>) -> (Batch, Vec<txn::Response>) {
    let timed = |(at, write)| {
        let step = Write::Txn(Box::new(::txn::Command { write, max_read_ts: None }));
        let command = encode_chunk(&Chunk::from(vec![step.into()]));
        Timed { time: 0, command, local: None, begins_entry: at == 0 }
    };
    let commands = steps.into_iter().enumerate().map(timed).collect();
    let done = RawMachine::default().execute(engine, &Region::default(), 0, commands).unwrap();
    engine.write_borrowed(&done.batch, Durability::Never).unwrap();
    let of_step = |response| match response {
        Response::Txn(it) if !matches!(*it, txn::Response::Failed(_)) => *it,
        other => panic!("{other:?}"),
    };
    (done.batch, done.responses.into_iter().flat_map(Result::unwrap).map(of_step).collect())
}

/// Applies a step from the log. Returns the allocations for each key.
fn apply(engine: &dyn Engine, write: txn::Write) -> u64 {
    heap::allocations_of(|| drop(execute(engine, vec![write]))) / KEYS
}

fn keys(numbers: impl IntoIterator<Item = u64>) -> Vec<Bytes> {
    numbers.into_iter().map(|it| format!("row {it:015}").into()).collect()
}

/// Returns the two phases of a transaction that sets keys.
fn phases(keys: Vec<Bytes>, value_bytes: usize, start_ts: Timestamp) -> [txn::Write; 2] {
    let op = Op::Put(vec![7; value_bytes].into());
    let put = |key: &Bytes| Mutation {
        key: key.clone(),
        op: op.clone(),
        is_locked: false,
        assertion: None,
    };
    let (mutations, primary) = (keys.iter().map(put).collect(), keys[0].clone());
    let prewrite = Prewrite { mutations, primary, start_ts, ttl_ms: 3000, ..Prewrite::default() };
    [prewrite.into(), txn::Write::Commit { keys, start_ts, commit_ts: start_ts.next() }]
}

fn bitcask(fs: &MemFs) -> bitcask::Bitcask {
    let options = bitcask::Options { background: false, ..bitcask::Options::default() };
    bitcask::open(Arc::new(fs.clone()), "engine", options).unwrap()
}

#[test]
fn a_key_of_a_large_update_takes_few_allocations() {
    let engine = bitcask(&MemFs::new());
    let set_all = |ts| phases(keys(0..KEYS), 100, Timestamp(ts)).map(|it| apply(&engine, it));
    set_all(10);
    let [prewrite, commit] = set_all(20);
    assert!(prewrite <= 3 && commit <= 2, "{prewrite} in the prewrite, {commit} in the commit");
}

#[test]
fn a_commit_removes_its_locks_as_a_range_and_spares_those_of_others() {
    for other_in_entry in [None, Some(false), Some(true)] {
        let fs = MemFs::new();
        let [prewrite, commit] = phases(keys((0..KEYS).step_by(2)), 100, Timestamp(10));
        let [other, _] = phases(keys([501]), 100, Timestamp(20));
        let (mut first, mut second) = (vec![prewrite], Vec::new());
        other_in_entry.inspect(|it| if *it { &mut second } else { &mut first }.push(other));
        second.push(commit);
        execute(&bitcask(&fs), first);
        let (batch, _) = execute(&bitcask(&fs), second);
        let view = bitcask(&fs).view().unwrap();
        let locks = view.keys(Cf::Lock, Range::all(), Direction::Forward).count();
        assert_eq!(locks, usize::from(other_in_entry.is_some()));
        assert_eq!(batch.len() == 501, other_in_entry.is_none(), "{} writes", batch.len());
    }
}

/// Earlier releases read and count the values, and end the entry after 16 MiB.
#[test]
fn locks_return_no_long_values_unasked_but_count_them() {
    let engines: [Box<dyn Engine>; 2] = [Box::new(bitcask(&MemFs::new())), Box::new(Memory::new())];
    for engine in engines {
        for phase in phases(keys(0..40), 500_000, Timestamp(10)) {
            execute(&*engine, vec![phase]);
        }
        let lock = |count, returns_values| {
            let (keys, start_ts) = (keys(0..count), Timestamp(20));
            let (primary, for_update_ts) = (keys[0].clone(), start_ts);
            let plain =
                PessimisticLock { keys, primary, start_ts, for_update_ts, ..Default::default() };
            let request = PessimisticLock { takes_newest: true, returns_values, ..plain };
            let (_, responses) = execute(&*engine, vec![request.clone().into(), request.into()]);
            Vec::from_iter(responses.iter().map(txn::Response::bytes))
        };
        assert_eq!(lock(34, false), [0]);
        assert_eq!(lock(34, true), [17_000_000]);
        assert_eq!(lock(33, false), [0, 0]);
        assert_eq!(lock(33, true), [16_500_000; 2]);
        assert_eq!(lock(1, false), [0, 0], "as the part of a request in one region");
    }
}

#[test]
fn locks_return_short_values_unasked() {
    let (engine, start_ts) = (bitcask(&MemFs::new()), Timestamp(20));
    execute(&engine, phases(keys(0..64), 1024, Timestamp(10)).into());
    let (keys, value) = (keys(0..64), Some(Bytes::from(vec![7; 1024])));
    let (primary, for_update_ts) = (keys[0].clone(), start_ts);
    let plain = PessimisticLock { keys, primary, start_ts, for_update_ts, ..Default::default() };
    let request = PessimisticLock { takes_newest: true, ..plain };
    let locked = txn::Response::Locked { for_update_ts, values: vec![value; 64] };
    assert_eq!(execute(&engine, vec![request.into()]).1, [locked]);
}
