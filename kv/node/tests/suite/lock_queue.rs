//! Requests for a locked key wait in the store.

use std::sync::Arc;

use bytes::Bytes;
use engine::bitcask;
use proto::outcome::{Response, Time};
use proto::peer::{Epoch, RegionId};
use proto::txn::{self, KeyError, PessimisticLock, Timestamp};
use raft::ReadMode;
use tinykv_node::{Chunk, Request};

use crate::cluster::{Cluster, STORES, UNLIMITED};

const KEY: Bytes = Bytes::from_static(b"k");

fn lock(start_ts: u64, wait_ms: u64) -> Chunk {
    lock_under(KEY, start_ts, wait_ms)
}

fn lock_under(primary: Bytes, start_ts: u64, wait_ms: u64) -> Chunk {
    let (keys, start_ts) = (vec![KEY], Timestamp(start_ts));
    let for_update_ts = start_ts;
    let lock =
        PessimisticLock { keys, primary, start_ts, for_update_ts, wait_ms, ..Default::default() };
    Chunk::from(vec![txn::Write::from(lock).into()])
}

fn unlock(start_ts: u64) -> Chunk {
    let (keys, start_ts) = (vec![KEY], Timestamp(start_ts));
    let unlock = txn::Write::PessimisticRollback { keys, start_ts, for_update_ts: start_ts };
    Chunk::from(vec![unlock.into()])
}

/// Three stores with a region that has a leader.
fn led() -> Cluster {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it has a leader", |cluster| {
        STORES.iter().any(|store| cluster.raft(*store).is_leader(RegionId(1)))
    });
    cluster
}

/// Returns the response to a request; `None` while it waits.
fn response(cluster: &Cluster, call: u64) -> Option<txn::Response> {
    match cluster.answers.get(&call)?.as_deref() {
        Ok([Response::Txn(response)]) => Some((**response).clone()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_oldest_transaction_is_the_next() {
    let mut cluster = led();
    for store in STORES {
        let first = cluster.ask(store, lock(10, 0));
        assert_eq!(response(&cluster, first), Some(txn::Response::Done));
        let mut waiting =
            [30, 40, 20].map(|start_ts| (start_ts, cluster.ask(store, lock(start_ts, 1000))));
        waiting.sort_unstable();
        let mut holder = 10;
        for (place, (start_ts, call)) in waiting.into_iter().enumerate() {
            cluster.ticks(1);
            assert!(waiting[place..].iter().all(|(_, call)| response(&cluster, *call).is_none()));
            cluster.ask(store, unlock(holder));
            assert_eq!(response(&cluster, call), Some(txn::Response::Done), "on store {store}");
            holder = start_ts;
        }
        cluster.ask(store, unlock(holder));
    }
}

/// Commits a value under the lock of `start_ts`.
fn commit(start_ts: u64) -> Chunk {
    let (start_ts, op) = (Timestamp(start_ts), txn::Op::Put("value".into()));
    let prewrite = txn::Prewrite {
        mutations: vec![txn::Mutation { key: KEY, op, is_locked: true, assertion: None }],
        primary: KEY,
        start_ts,
        ttl_ms: 1000,
        for_update_ts: start_ts,
        min_commit_ts: Timestamp(0),
        mode: txn::CommitMode::TwoPhase,
        max_commit_ts: None,
    };
    let commit_ts = Timestamp(start_ts.0 + 90);
    let commit = txn::Write::Commit { keys: vec![KEY], start_ts, commit_ts };
    Chunk::from(vec![txn::Write::from(prewrite).into(), commit.into()])
}

/// Returns a cluster in which a client of TiKV holds the lock, the leader, and the region that such clients name.
fn locked_by_tikv() -> (Cluster, u64, Option<(RegionId, Epoch)>) {
    let mut cluster = led();
    let store = cluster.leader(1);
    let named = Some((RegionId(1), cluster.raft(store).region(RegionId(1)).unwrap().epoch));
    cluster.ask_in(store, lock(10, 0), named);
    (cluster, store, named)
}

#[test]
fn a_commit_wakes_one_client_of_tikv_and_a_tick_the_others() {
    let (mut cluster, store, named) = locked_by_tikv();
    let waiting = [20, 30, 40, 50].map(|it| cluster.ask_in(store, lock(it, 1000), named));
    let conflicts = |cluster: &Cluster| {
        waiting.map(|call| match response(cluster, call) {
            Some(txn::Response::Failed(it)) => matches!(it[0], KeyError::WriteConflict { .. }),
            other => other.is_some_and(|it| panic!("{it:?}")),
        })
    };
    cluster.ask_in(store, commit(10), named);
    assert_eq!(conflicts(&cluster), [true, false, false, false]);
    let retry = cluster.ask_in(store, lock(200, 1000), named);
    assert_eq!(response(&cluster, retry), Some(txn::Response::Done), "it passes those that pause");
    cluster.ask_in(store, commit(200), named);
    assert_eq!(conflicts(&cluster), [true, true, false, false]);
    cluster.ticks(1);
    assert_eq!(conflicts(&cluster), [true; 4]);
}

/// Its transaction may go on, and the holder may then wait for it without a deadlock.
#[test]
fn the_wait_of_a_client_of_tikv_is_withdrawn_when_it_ends() {
    let (mut cluster, store, named) = locked_by_tikv();
    cluster.ask_in(store, lock_under("other".into(), 20, 100), named);
    cluster.ticks(3);
    cluster.node(store).set_time(Time(100));
    cluster.ticks(3);
    assert_eq!(Vec::from_iter(cluster.waits.iter().map(|it| it.holder.0)), [10, 0]);
}

#[test]
fn nobody_waits_longer_than_agreed() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.ask(store, lock(10, 0));
    let (short, long) = (cluster.ask(store, lock(20, 100)), cluster.ask(store, lock(30, 1000)));
    cluster.node(store).set_time(Time(99));
    cluster.ticks(1);
    assert_eq!(response(&cluster, short), None);
    cluster.node(store).set_time(Time(100));
    cluster.ticks(1);
    let Some(txn::Response::Failed(errors)) = response(&cluster, short) else { panic!() };
    assert!(matches!(errors[..], [KeyError::Locked(_)]), "{errors:?}");
    assert_eq!(response(&cluster, long), None);
    // The place of one who has given up is not kept.
    cluster.ask(store, unlock(10));
    assert_eq!(response(&cluster, long), Some(txn::Response::Done));
}

#[test]
fn the_victim_of_a_deadlock_is_told_and_the_others_go_on_waiting() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.victim = Some(Timestamp(30));
    cluster.ask(store, lock(10, 0));
    let (other, victim) = (cluster.ask(store, lock(20, 1000)), cluster.ask(store, lock(30, 1000)));
    cluster.ticks(3);
    let wait = txn::WaitFor { waiter: Timestamp(30), holder: Timestamp(10), key: KEY };
    let deadlock = KeyError::Deadlock { key: KEY, cycle: vec![wait] };
    assert_eq!(response(&cluster, victim), Some(txn::Response::Failed(vec![deadlock])));
    assert_eq!(response(&cluster, other), None);
    cluster.ask(store, unlock(10));
    assert_eq!(response(&cluster, other), Some(txn::Response::Done));
}

#[test]
fn a_deadlock_with_the_next_holder_of_a_lock_is_found() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.ask(store, lock(10, 0));
    let [.., victim] = [20, 30, 40, 50, 60].map(|it| cluster.ask(store, lock(it, 1000)));
    cluster.ticks(10);
    cluster.victim = Some(Timestamp(60));
    cluster.ask(store, unlock(10));
    cluster.ticks(2);
    let wait = txn::WaitFor { waiter: Timestamp(60), holder: Timestamp(20), key: KEY };
    let deadlock = KeyError::Deadlock { key: KEY, cycle: vec![wait] };
    assert_eq!(response(&cluster, victim), Some(txn::Response::Failed(vec![deadlock])));
}

#[test]
fn waiters_for_a_first_lock_are_reported_only_once_their_queue_stands_still() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.ask(store, lock(1, 0));
    let waiters: Vec<u64> = (2..=20).map(|it| cluster.ask(store, lock(it, 60_000))).collect();
    for holder in 1..=12 {
        if holder == 5 {
            cluster.waits.clear();
        }
        cluster.ask(store, unlock(holder));
        cluster.ticks(3);
    }
    assert_eq!(cluster.waits, []);
    cluster.victim = Some(Timestamp(20));
    cluster.ticks(3);
    let wait = txn::WaitFor { waiter: Timestamp(20), holder: Timestamp(13), key: KEY };
    let deadlock = KeyError::Deadlock { key: KEY, cycle: vec![wait] };
    assert_eq!(response(&cluster, waiters[18]), Some(txn::Response::Failed(vec![deadlock])));
}

#[test]
fn a_waiter_that_holds_locks_learns_of_a_deadlock_without_a_tick() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.ask(store, lock(10, 0));
    cluster.ask(store, lock(20, 1000));
    let victim = cluster.ask(store, lock_under("other".into(), 30, 1000));
    cluster.ticks(3);
    cluster.victim = Some(Timestamp(30));
    cluster.ask(store, unlock(10));
    let wait = txn::WaitFor { waiter: Timestamp(30), holder: Timestamp(20), key: KEY };
    let deadlock = KeyError::Deadlock { key: KEY, cycle: vec![wait] };
    assert_eq!(response(&cluster, victim), Some(txn::Response::Failed(vec![deadlock])));
}

#[test]
fn a_forwarded_request_that_waits_delays_no_other() {
    let mut cluster = led();
    let follower = cluster.leader(1) % 3 + 1;
    cluster.ask(follower, lock(10, 0));
    let op = lock(20, 1000).into();
    let waits = Request { op, region: None, may_redirect: false, deadline_ticks: 100, reply: 1000 };
    cluster.node(follower).request(waits);
    let other = cluster.ask(follower, unlock(30));
    assert_eq!(response(&cluster, 1000), None);
    assert_eq!(response(&cluster, other), Some(txn::Response::Done));
}

/// A region error would make TiKV's client for Rust scan all later regions again.
#[test]
fn a_follower_serves_a_scan_for_locks_that_names_its_region() {
    let mut cluster = led();
    let leader = cluster.leader(1);
    let follower = STORES.into_iter().find(|store| *store != leader).unwrap();
    let named = (RegionId(1), cluster.raft(leader).region(RegionId(1)).unwrap().epoch);
    let locked = cluster.ask_in(leader, lock(10, 0), Some(named));
    cluster.until("it is locked", |cluster| response(cluster, locked).is_some());
    let (start, max_ts) = (Bytes::new(), Timestamp(20));
    let scan = txn::Read::ScanLocks { start, end: None, limit: 10, max_ts };
    let call = cluster.ask_in(follower, Chunk::from(vec![scan.into()]), Some(named));
    cluster.until("it is answered", |cluster| response(cluster, call).is_some());
    let found = response(&cluster, call);
    assert!(
        matches!(&found, Some(txn::Response::Locks { locks, .. }) if locks.len() == 1),
        "{found:?}"
    );
}

/// The lock then looks free in each round, and the request is being executed again at each tick.
#[test]
fn a_wait_ends_even_if_the_lock_is_never_cached() {
    fn cold() -> Arc<dyn engine::Engine> {
        let fs = wal::ErrFs::over_memory(wal::MemFs::new());
        fs.inject(wal::Fault::sticky(wal::FsOp::ReadNowait, wal::Failure::WouldBlock));
        let options = bitcask::Options { cache_bytes: 0, background: false, ..Default::default() };
        Arc::new(bitcask::open(Arc::new(fs), "data", options).unwrap())
    }
    let mut cluster = Cluster::open_on(cold, 1, ReadMode::Quorum, Some(UNLIMITED));
    cluster
        .until("it is led", |it| STORES.iter().any(|store| it.raft(*store).is_leader(RegionId(1))));
    let store = cluster.leader(1);
    cluster.ask(store, lock(10, 0));
    cluster.ticks(4);
    cluster.node(store).request(Request::new(lock(20, 100).into(), 100, 1000));
    // `settle` would not return while it is executed again and again.
    for step in 1..=5 {
        (0..40).for_each(|_| _ = cluster.round());
        cluster.node(store).set_time(Time(100 * step));
        cluster.node(store).tick();
    }
    let answer = response(&cluster, 1000);
    assert!(format!("{answer:?}").contains("Locked("), "{answer:?}");
}

/// A client checks the status of the holder that it is told. That of an earlier one would cost a search, and say nothing.
#[test]
fn a_refusal_names_the_present_holder() {
    let mut cluster = led();
    let store = cluster.leader(1);
    cluster.ask(store, lock(10, 0));
    let [.., early] = [20, 30, 40].map(|it| cluster.ask(store, lock(it, 1000)));
    cluster.ask(store, unlock(10));
    let [late, impatient] = [lock(50, 1000), lock(60, 0)].map(|it| cluster.ask(store, it));
    cluster.ask(store, unlock(20));
    cluster.node(store).set_time(Time(1000));
    cluster.ticks(1);
    for (call, holder) in [(impatient, 20), (early, 30), (late, 30)] {
        let Some(txn::Response::Failed(errors)) = response(&cluster, call) else { panic!() };
        let [KeyError::Locked(lock)] = &errors[..] else { panic!("{errors:?}") };
        assert_eq!(lock.start_ts, Timestamp(holder));
    }
}
