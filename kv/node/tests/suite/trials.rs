//! Steps of transactions that take no entry: those that change nothing, and pessimistic locks that are deferred.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Durability, Engine, Memory, lsm};
use proto::outcome::{RequestError, Response, Time};
use proto::peer::RegionId;
use proto::txn::keys::encode_key;
use proto::txn::{
    self, CheckTxnStatus, CommitMode, KeyError, Mutation, Op, PessimisticLock, Prewrite, Timestamp,
    TxnStatus, Write,
};
use proto::{admin, backup};
use raft::{NodeId, ReadMode};
use raftstore::{NewRegion, Split};
use tinykv_node::{Chunk, ReadDone, Report, Request};
use wal::{ErrFs, Failure, Fault, FsOp, MemFs};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, UNLIMITED};

const REGION: RegionId = RegionId(1);

type NewEngine = fn() -> Arc<dyn Engine>;

pub(crate) fn in_memory() -> Arc<dyn Engine> {
    Arc::new(Memory::new())
}

fn cached_lsm() -> Arc<dyn Engine> {
    let options = lsm::Options { background: false, ..lsm::Options::default() };
    Arc::new(lsm::open(Arc::new(MemFs::new()), "data", options).unwrap())
}

/// An engine on which every trial needs another thread: a table that is never cached spans all locks.
fn on_disk() -> Arc<dyn Engine> {
    let (fs, mut batch) = (ErrFs::over_memory(MemFs::new()), Batch::new());
    fs.inject(Fault::sticky(FsOp::ReadNowait, Failure::WouldBlock));
    let options = lsm::Options { background: false, cache_bytes: 0, ..lsm::Options::default() };
    let engine = lsm::open(Arc::new(fs), "data", options).unwrap();
    batch.put(Cf::Lock, proto::keys::raw_end(), "").put(Cf::Lock, txn::keys::end(), "");
    engine.write(batch, Durability::Never).unwrap();
    engine.merge().unwrap();
    Arc::new(engine)
}

const ENGINES: [NewEngine; 3] = [in_memory, cached_lsm, on_disk];

fn bytes(keys: &[&'static str]) -> Vec<Bytes> {
    keys.iter().map(|key| Bytes::from(*key)).collect()
}

pub(crate) fn lock(keys: &[&'static str], start_ts: u64) -> PessimisticLock {
    let (keys, start_ts) = (bytes(keys), Timestamp(start_ts));
    let (primary, for_update_ts) = (keys[0].clone(), start_ts);
    PessimisticLock { keys, primary, start_ts, for_update_ts, ttl_ms: 1000, ..Default::default() }
}

/// Sets the keys to the start timestamp in one phase, without relying on locks.
pub(crate) fn commit(keys: &[&'static str], start_ts: u64) -> Prewrite {
    let op = Op::Put(start_ts.to_string().into());
    let put = |key| Mutation { key, op: op.clone(), is_locked: false, assertion: None };
    Prewrite {
        mutations: bytes(keys).into_iter().map(put).collect(),
        primary: keys[0].into(),
        start_ts: Timestamp(start_ts),
        mode: CommitMode::OnePhase,
        ..Prewrite::default()
    }
}

fn commit_locked(keys: &[&'static str], start_ts: u64) -> Prewrite {
    let mut prewrite = commit(keys, start_ts);
    prewrite.mutations.iter_mut().for_each(|it| it.is_locked = true);
    prewrite
}

pub(crate) fn status(primary: &'static str, start_ts: u64) -> CheckTxnStatus {
    CheckTxnStatus { primary: primary.into(), start_ts: Timestamp(start_ts), ..Default::default() }
}

fn chunk(step: impl Into<Write>) -> Chunk {
    Chunk::from(vec![step.into().into()])
}

#[track_caller]
pub(crate) fn error(response: &txn::Response) -> &KeyError {
    let txn::Response::Failed(errors) = response else { panic!("{response:?}") };
    &errors[0]
}

#[track_caller]
fn commit_ts(response: &txn::Response) -> Timestamp {
    let txn::Response::Prewritten { commit_ts: Some(ts), .. } = response else {
        panic!("{response:?}")
    };
    *ts
}

/// Three stores with one region, whose leader chooses commit timestamps.
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) leader: u64,
}

impl World {
    pub(crate) fn new(engine: NewEngine) -> World {
        let mut cluster = Cluster::open_on(engine, 1, ReadMode::Quorum, Some(UNLIMITED));
        cluster.timestamp = Some(100);
        cluster.until("its leader has a timestamp", |cluster| cluster.timestamp.is_none());
        World { leader: cluster.leader(1), cluster }
    }

    pub(crate) fn send(&mut self, step: impl Into<Write>) -> u64 {
        self.cluster.ask(self.leader, chunk(step))
    }

    fn response(&self, call: u64) -> Option<txn::Response> {
        match self.cluster.answers.get(&call)?.as_deref() {
            Ok([Response::Txn(response)]) => Some((**response).clone()),
            other => panic!("{other:?}"),
        }
    }

    fn wait(&mut self, call: u64) -> txn::Response {
        self.cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
        self.response(call).unwrap()
    }

    /// Returns the response to a step that needs no tick.
    #[track_caller]
    pub(crate) fn run(&mut self, step: impl Into<Write>) -> txn::Response {
        let call = self.send(step);
        self.response(call).unwrap()
    }

    /// Returns the number of commands that the leader has proposed.
    fn proposed(&self) -> u64 {
        self.cluster.raft(self.leader).metrics().commands
    }

    /// Returns the keys with durable locks, as a follower lists them.
    fn durable_locks(&mut self) -> Vec<Bytes> {
        self.listed_locks(self.leader % 3 + 1)
    }

    fn listed_locks(&mut self, store: u64) -> Vec<Bytes> {
        let (start, max_ts) = (Bytes::new(), txn::ReadPoint::LATEST);
        let scan = txn::Read::ScanLocks { start, end: None, limit: 100, max_ts };
        let call = self.cluster.ask(store, Chunk::from(vec![scan.into()]));
        let txn::Response::Locks { locks, .. } = self.wait(call) else { panic!() };
        locks.into_iter().map(|lock| lock.key).collect()
    }

    fn is_idle(&mut self) -> bool {
        !self.cluster.node(self.leader).has_requests()
    }

    /// Runs the read tasks that were held back, and no longer holds any.
    fn run_held_reads(&mut self) {
        for (_, task) in self.cluster.held_reads.take().unwrap() {
            let ReadDone::Report(result) = task.run(Time(0)) else { panic!("it is a trial") };
            self.cluster.node(self.leader).report(Report::Read(result));
        }
        self.cluster.settle();
    }
}

#[test]
fn locks_and_a_commit_in_one_phase_are_one_entry() {
    for (engine, store) in ENGINES.into_iter().flat_map(|it| STORES.map(|store| (it, store))) {
        let mut world = World::new(engine);
        world.run(commit(&["a"], 110));
        let last = |world: &World| world.cluster.raft(world.leader).status(REGION).unwrap().last;
        let before = last(&world).index.0;
        let reading = PessimisticLock { returns_values: true, ..lock(&["a", "b"], 200) };
        let call = world.cluster.ask(store, chunk(reading));
        assert_eq!(world.wait(call), txn::Response::Values(vec![Some("110".into()), None]));
        for key in ["c", "d"] {
            assert_eq!(world.run(lock(&[key], 200)), txn::Response::Done);
        }
        assert_eq!(commit_ts(&world.run(commit(&["a", "b", "c", "d"], 200))), Timestamp(201));
        assert!(world.is_idle());
        world.cluster.ticks(5);
        assert_eq!(last(&world).index.0, before + 1);
    }
}

#[test]
fn every_other_write_meets_a_deferred_lock() {
    for engine in ENGINES {
        let mut world = World::new(engine);
        for key in ["a", "b", "c", "d", "e", "f", "untouched"] {
            world.run(lock(&[key], 200));
        }
        assert_eq!(world.proposed(), 0);
        assert!(matches!(error(&world.run(lock(&["a"], 210))), KeyError::Locked(_)));
        assert!(matches!(error(&world.run(commit(&["b"], 210))), KeyError::Locked(_)));
        let found = world.run(status("c", 200));
        assert!(matches!(found, txn::Response::Status { status: TxnStatus::Locked { .. }, .. }));
        let beat = Write::Heartbeat { primary: "d".into(), start_ts: Timestamp(200), ttl_ms: 5000 };
        assert_eq!(world.run(beat), txn::Response::Ttl(5000));
        world.run(Write::Rollback { keys: bytes(&["e"]), start_ts: Timestamp(210) });
        let (start, end) = ("f".into(), Some("g".into()));
        world.run(Write::ResolveLocks { start, end, limit: 10, txns: Vec::new() });
        assert_eq!(world.durable_locks(), bytes(&["a", "b", "c", "d", "e", "f"]));
    }
}

#[test]
fn the_next_holder_of_a_lock_is_proposed_with_the_commit_before_it() {
    let mut world = World::new(in_memory);
    let patient =
        |start_ts| PessimisticLock { takes_newest: true, wait_ms: 1000, ..lock(&["a"], start_ts) };
    world.run(patient(200));
    let [second, third] = [210, 220].map(|start_ts| world.send(patient(start_ts)));
    let before = world.proposed();
    // Nothing is committed while the followers are silent.
    world.cluster.silent.extend(STORES.into_iter().filter(|it| *it != world.leader));
    world.send(commit(&["a"], 200));
    assert_eq!((world.proposed(), world.response(second)), (before + 2, None));
    world.cluster.silent.clear();
    let txn::Response::Locked { values, .. } = world.wait(second) else { panic!() };
    assert_eq!((values, world.response(third)), (vec![Some("200".into())], None));
}

#[test]
fn a_request_that_does_not_wait_is_refused_by_a_queue_without_an_entry() {
    let mut world = World::new(in_memory);
    world.run(PessimisticLock { takes_newest: true, ..lock(&["a"], 200) });
    world.send(PessimisticLock { wait_ms: 1000, ..lock(&["a"], 210) });
    world.cluster.silent.extend(STORES.into_iter().filter(|it| *it != world.leader));
    let before = world.proposed();
    assert!(matches!(error(&world.run(lock(&["a"], 220))), KeyError::Locked(_)));
    assert_eq!(world.proposed(), before);
}

#[test]
fn the_owner_drops_only_the_locks_that_it_does_not_need() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a", "b", "c"], 200));
    world.run(commit(&["a"], 200));
    world.run(Write::Rollback { keys: bytes(&["b"]), start_ts: Timestamp(200) });
    assert_eq!(world.proposed(), 2);
    commit_ts(&world.run(commit_locked(&["c"], 200)));
    assert_eq!(world.proposed(), 4);

    // This lock accepts the version at 201, on which an optimistic prewrite would fail.
    world.run(PessimisticLock { for_update_ts: Timestamp(300), ..lock(&["a"], 150) });
    commit_ts(&world.run(commit(&["a"], 150)));
    assert!(world.is_idle() && world.durable_locks().is_empty());
}

#[test]
fn some_locks_are_durable_before_they_are_answered() {
    let mut world = World::new(in_memory);
    world.run(PessimisticLock { takes_newest: true, ..lock(&["a"], 200) });
    let epoch = world.cluster.raft(world.leader).region(REGION).unwrap().epoch;
    world.cluster.ask_in(world.leader, chunk(lock(&["b"], 200)), Some((REGION, epoch)));
    let keys = (0..65).map(|it| format!("c{it}").into()).collect();
    world.run(PessimisticLock { keys, ..lock(&["a"], 200) });
    assert_eq!(world.durable_locks().len(), 67);
}

#[test]
fn the_leader_lists_the_locks_that_it_has_granted() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a"], 200));
    assert_eq!(world.listed_locks(world.leader), bytes(&["a"]));

    // This one is proposed, and not applied.
    world.run(lock(&["b"], 200));
    world.cluster.starved.extend(STORES);
    world.cluster.ticks(3);
    let versions = Chunk::from(vec![txn::Read::Versions { key: "b".into() }.into()]);
    let call = world.cluster.ask(world.leader, versions);
    world.cluster.starved.clear();
    assert!(matches!(world.wait(call), txn::Response::Versions(found) if found.lock.is_some()));
}

#[test]
fn the_table_of_deferred_locks_is_bounded() {
    let mut world = World::new(in_memory);
    for request in 0..100 {
        let keys = (0..60).map(|it| format!("{request:500}{it:500}").into()).collect();
        assert_eq!(world.run(PessimisticLock { keys, ..lock(&["a"], 200) }), txn::Response::Done);
    }
    assert!((1..50).contains(&world.proposed()), "{}", world.proposed());
}

#[test]
fn a_lock_is_proposed_after_a_few_ticks_unless_writes_are_paused() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a"], 200));
    world.cluster.ticks(2);
    assert!(world.proposed() == 0 && !world.is_idle());
    world.cluster.ticks(1);
    assert!(world.proposed() == 1 && world.is_idle());

    world.run(lock(&["b"], 200));
    for _ in 0..100 {
        let pause = tinykv_node::Op::Admin(admin::Request::Backup(backup::Request::Pause));
        world.cluster.ask(world.leader, pause);
        world.cluster.tick();
    }
    assert!(world.proposed() == 1 && world.cluster.raft(world.leader).hibernates(REGION));
    let leader = world.leader;
    world.cluster.until("the pause is over", |it| it.raft(leader).metrics().commands == 2);
    assert_eq!(world.durable_locks(), bytes(&["a", "b"]));
}

#[test]
fn a_lock_follows_its_key_to_another_leader() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a"], 200));
    let next = world.leader % 3 + 1;
    world.cluster.raft_mut(world.leader).transfer_leader(REGION, NodeId(next)).unwrap();
    world.cluster.settle();
    assert!(world.cluster.leader(1) == next && world.is_idle());
    world.leader = next;
    assert!(matches!(error(&world.run(lock(&["a"], 210))), KeyError::Locked(_)));
}

#[test]
fn a_lock_follows_its_keys_through_a_split() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a", "z"], 200));
    let epoch = world.cluster.raft(world.leader).region(REGION).unwrap().epoch;
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: RegionId(2), start: encode_key(b"m"), peers }];
    world.cluster.raft_mut(world.leader).split(1 << 40, REGION, &Split { epoch, parts }, 20);
    world.cluster.settle();
    for key in ["a", "z"] {
        assert!(matches!(error(&world.run(lock(&[key], 210))), KeyError::Locked(_)), "{key}");
    }
}

#[test]
fn a_lost_lock_makes_its_transaction_fail() {
    let mut world = World::new(in_memory);
    let old = world.leader;
    world.run(lock(&["a"], 200));
    world.cluster.silent.insert(old);
    let stale = world.send(lock(&["b"], 200));
    world.cluster.timestamp = Some(300);
    world.cluster.until("another store leads", |cluster| cluster.timestamp.is_none());
    assert_eq!(world.response(stale), None, "a leader without a quorum grants no lock");
    world.leader = world.cluster.leader(1);
    commit_ts(&world.run(commit(&["a"], 150)));
    world.cluster.silent.clear();
    world.cluster.ticks(20);
    assert!(matches!(error(&world.run(commit(&["a"], 200))), KeyError::WriteConflict { .. }));
    assert!(matches!(error(&world.run(commit_locked(&["a"], 200))), KeyError::LockNotFound { .. }));
}

#[test]
fn a_deferred_lock_counts_as_a_read() {
    let mut world = World::new(in_memory);
    world.run(lock(&["a"], 200));
    assert_eq!(commit_ts(&world.run(commit(&["b"], 150))), Timestamp(201));
}

#[test]
fn a_lock_sees_a_commit_in_flight_even_if_that_was_given_up() {
    for ticks in [0, u64::from(DEADLINE_TICKS) + 2] {
        let mut world = World::new(in_memory);
        world.cluster.starved.extend(STORES);
        world.send(commit(&["a"], 150));
        world.cluster.ticks(ticks);
        let call = world.send(PessimisticLock { returns_values: true, ..lock(&["a"], 200) });
        assert_eq!(world.run(lock(&["b"], 200)), txn::Response::Done);
        world.cluster.starved.clear();
        assert_eq!(world.wait(call), txn::Response::Values(vec![Some("150".into())]));
    }
}

#[test]
fn of_two_requests_in_one_round_the_first_gets_the_lock() {
    let mut world = World::new(in_memory);
    let first = Request::new(chunk(lock(&["a"], 210)).into(), DEADLINE_TICKS, 1000);
    world.cluster.node(world.leader).request(first);
    assert!(matches!(error(&world.run(lock(&["b", "a"], 200))), KeyError::Locked(_)));
    assert_eq!(world.response(1000), Some(txn::Response::Done));
}

#[test]
fn a_trial_on_another_thread_yields_to_a_write_of_its_key() {
    let mut world = World::new(on_disk);
    world.cluster.held_reads = Some(Vec::new());
    let call = world.send(lock(&["a"], 200));
    assert!(world.response(call).is_none() && !world.is_idle());
    assert!(matches!(error(&world.run(commit(&["a"], 150))), KeyError::Locked(_)));
    assert_eq!(world.response(call), Some(txn::Response::Done));
    world.run_held_reads();
    assert!(world.is_idle());
}

#[test]
fn a_trial_on_cached_blocks_needs_no_other_thread() {
    let mut world = World::new(cached_lsm);
    world.cluster.held_reads = Some(Vec::new());
    assert_eq!((world.run(lock(&["a"], 200)), world.proposed()), (txn::Response::Done, 0));
}

#[test]
fn a_trial_that_does_not_come_back_is_proposed() {
    let mut world = World::new(on_disk);
    world.cluster.held_reads = Some(Vec::new());
    let call = world.send(lock(&["a"], 200));
    world.cluster.ticks(2);
    assert_eq!((world.response(call), world.proposed()), (Some(txn::Response::Done), 1));
}

#[test]
fn a_store_that_stops_answers_its_trials() {
    let mut world = World::new(on_disk);
    world.run(lock(&["a"], 200));
    world.cluster.held_reads = Some(Vec::new());
    let call = world.send(lock(&["b"], 200));
    world.cluster.node(world.leader).report(Report::Failed("the disk is gone".to_owned()));
    world.run_held_reads();
    assert_eq!(world.cluster.answers[&call], Err(RequestError::Stopped));
    assert!(world.is_idle());
}

#[test]
fn a_step_that_changes_nothing_takes_no_entry() {
    let mut world = World::new(in_memory);
    let committed = commit_ts(&world.run(commit(&["a"], 200)));
    world.run(Prewrite { mode: CommitMode::TwoPhase, ..commit(&["b"], 210) });
    let before = world.proposed();
    assert!(matches!(error(&world.run(commit(&["a"], 150))), KeyError::WriteConflict { .. }));
    assert!(matches!(error(&world.run(lock(&["a"], 150))), KeyError::WriteConflict { .. }));
    assert!(matches!(error(&world.run(commit(&["b"], 220))), KeyError::Locked(_)));
    assert_eq!(commit_ts(&world.run(commit(&["a"], 200))), committed);
    let again =
        Write::Commit { keys: bytes(&["a"]), start_ts: Timestamp(200), commit_ts: committed };
    assert_eq!(world.run(again), txn::Response::Done);

    // Several clients ask at once, and one of them names the region.
    let first = Request::new(chunk(status("b", 210)).into(), DEADLINE_TICKS, 1000);
    world.cluster.node(world.leader).request(first);
    let epoch = world.cluster.raft(world.leader).region(REGION).unwrap().epoch;
    let named = world.cluster.ask_in(world.leader, chunk(status("b", 210)), Some((REGION, epoch)));
    assert_eq!(world.wait(1000), world.wait(named));

    let patient = world.send(PessimisticLock { wait_ms: 1000, ..lock(&["b"], 300) });
    assert_eq!((world.response(patient), world.proposed()), (None, before));
    world.run(Write::Rollback { keys: bytes(&["b"]), start_ts: Timestamp(210) });
    assert_eq!(world.response(patient), Some(txn::Response::Done));
}

#[test]
fn a_prewrite_that_conflicts_takes_no_entry_on_a_cached_lsm() {
    let mut world = World::new(cached_lsm);
    world.run(commit(&["a"], 200));
    assert!(matches!(error(&world.run(commit(&["b", "a"], 150))), KeyError::WriteConflict { .. }));
    assert_eq!(world.proposed(), 1);
}

#[test]
fn a_status_check_takes_no_entry_on_any_engine_unless_it_writes() {
    for engine in ENGINES {
        let mut world = World::new(engine);
        let commit_ts = commit_ts(&world.run(commit(&["a"], 200)));
        let txn::Response::Status { status: found, .. } = world.run(status("a", 200)) else {
            panic!()
        };
        assert_eq!((found, world.proposed()), (TxnStatus::Committed { commit_ts }, 1));
        world.run(CheckTxnStatus { rollback_if_absent: true, ..status("b", 210) });
        assert_eq!(world.proposed(), 2);
        assert!(matches!(error(&world.run(commit(&["b"], 210))), KeyError::WriteConflict { .. }));
    }
}

#[test]
fn a_leader_without_a_quorum_answers_no_status_check() {
    let mut world = World::new(in_memory);
    world.cluster.silent.insert(world.leader);
    let call = world.send(status("a", 200));
    assert_eq!(world.response(call), None);
}

#[test]
fn a_commit_without_writes_still_has_one_phase() {
    let mut world = World::new(in_memory);
    let mut check = commit(&["a"], 200);
    check.mutations[0].op = Op::CheckNotExists;
    assert_eq!((commit_ts(&world.run(check)), world.proposed()), (Timestamp(201), 0));
}

#[test]
fn a_lock_before_the_safe_point_is_refused() {
    let mut world = World::new(in_memory);
    let (start, safe_point) = (Bytes::new(), Timestamp(400));
    world.run(Write::CollectGarbage { start, end: None, limit: 100, safe_point });
    assert!(matches!(error(&world.run(lock(&["a"], 390))), KeyError::TooOld { .. }));
}
