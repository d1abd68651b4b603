//! What each key of a large transaction costs a replica.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Durability, Engine, bitcask};
use proto::peer::Region;
use proto::txn::{self, CommitMode, Mutation, Op, Prewrite, Timestamp};
use raftstore::{StateMachine, Timed};
use tinykv_node::{Chunk, RawMachine, Response, Write, encode_chunk};
use wal::MemFs;

use crate::heap;

const KEYS: u64 = 1000;

/// Applies a step from the log. Returns the allocations for each key.
fn apply(engine: &dyn Engine, write: txn::Write) -> u64 {
    let step = Write::Txn(Box::new(::txn::Command { write, max_read_ts: None }));
    let command = encode_chunk(&Chunk::from(vec![step.into()]));
    let commands = vec![Timed { time: 0, command, local: None, begins_entry: true }];
    let allocations = heap::allocations_of(|| {
        let done = RawMachine::default().execute(engine, &Region::default(), 0, commands).unwrap();
        let Response::Txn(response) = &done.responses[0].as_ref().unwrap()[0] else { panic!() };
        assert!(!matches!(**response, txn::Response::Failed(_)), "{response:?}");
        engine.write(done.batch, Durability::Never).unwrap();
    });
    allocations / KEYS
}

/// Sets all keys in two phases. Returns the allocations for each key in each of them.
fn set_all(engine: &dyn Engine, start_ts: Timestamp) -> [u64; 2] {
    let keys: Vec<Bytes> = (0..KEYS).map(|it| format!("row {it:015}").into()).collect();
    let op = Op::Put(vec![7; 100].into());
    let put = |key: &Bytes| Mutation {
        key: key.clone(),
        op: op.clone(),
        is_locked: false,
        assertion: None,
    };
    let prewrite = Prewrite {
        mutations: keys.iter().map(put).collect(),
        primary: keys[0].clone(),
        start_ts,
        ttl_ms: 3000,
        for_update_ts: Timestamp(0),
        min_commit_ts: Timestamp(0),
        mode: CommitMode::TwoPhase,
        max_commit_ts: None,
    };
    let commit = txn::Write::Commit { keys, start_ts, commit_ts: start_ts.next() };
    [prewrite.into(), commit].map(|step| apply(engine, step))
}

#[test]
fn a_key_of_a_large_update_takes_few_allocations() {
    let options = bitcask::Options { background: false, ..bitcask::Options::default() };
    let engine = bitcask::open(Arc::new(MemFs::new()), "engine", options).unwrap();
    set_all(&engine, Timestamp(10));
    let [prewrite, commit] = set_all(&engine, Timestamp(20));
    assert!(prewrite <= 9 && commit <= 9, "{prewrite} in the prewrite, {commit} in the commit");
}
