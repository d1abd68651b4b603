//! The later reads of a transaction are served from a kept view, without the node.

use bytes::Bytes;
use proto::outcome::Time;
use proto::peer::{Epoch, RegionId};
use proto::txn::keys::encode_key;
use proto::txn::{self, CommitMode, Prewrite, ReadPoint, Timestamp};
use raft::NodeId;
use raftstore::{NewRegion, Split};
use tinykv_node::{Chunk, KeptRead, KeptViews, ReadDone, ReadTask, Report, Request};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES};
use crate::commit_ts::{commit, known, prewrite, read, read_key, response, scan, value};

/// The call of a request that a kept view serves.
const CALL: u64 = 1_000_000;

/// A thread that runs the reads of one store.
struct Worker {
    store: u64,
    views: KeptViews,
}

impl Worker {
    fn of(store: u64) -> Worker {
        Worker { store, views: KeptViews::default() }
    }

    /// Returns the task that the node hands out for a read.
    fn task(&self, cluster: &mut Cluster, chunk: Chunk) -> ReadTask<u64> {
        cluster.held_reads = Some(Vec::new());
        cluster.ask(self.store, chunk);
        cluster.held_reads.take().unwrap().pop().unwrap().1
    }

    /// Passes the first two reads of a transaction through the node.
    fn begin(&mut self, cluster: &mut Cluster, ts: u64) {
        for key in ["a", "b"] {
            let mut task = self.task(cluster, read_key(key, ts));
            self.views.keep(&mut task);
        }
    }

    /// Returns whether a kept view takes a read, which is then answered as [`CALL`].
    fn serves(&mut self, cluster: &mut Cluster, chunk: Chunk) -> bool {
        let request = Request::new(chunk.into(), DEADLINE_TICKS, CALL);
        let Ok(KeptRead { task, sample, .. }) = self.views.read(request) else { return false };
        sample.into_iter().for_each(|it| cluster.node(self.store).report(Report::Read(it)));
        cluster.answers.remove(&CALL);
        match task.run(Time(0)) {
            ReadDone::Answer(call, outcome) => drop(cluster.answers.insert(call, outcome)),
            ReadDone::Report(result) => {
                cluster.node(self.store).report(Report::Read(result));
                cluster.settle();
            }
        }
        true
    }
}

#[test]
fn later_reads_need_no_node_and_see_their_snapshot() {
    for store in STORES {
        let ((mut cluster, leader), mut worker) = (known(), Worker::of(store));
        cluster.ask(leader, commit(150));
        worker.begin(&mut cluster, 200);
        cluster.ask(leader, commit(190));
        cluster.silent.extend(STORES);
        assert!(worker.serves(&mut cluster, read(200)));
        assert_eq!(value(&cluster, CALL), Some(150));
        assert!(worker.serves(&mut cluster, scan("a", "z", 200)));
        let pairs = vec![("k".into(), "150".into())];
        assert_eq!(response(&cluster, CALL), txn::Response::Pairs { pairs, next: None });
        worker.views.clear();
        assert!(!worker.serves(&mut cluster, read(200)));
    }
}

#[test]
fn a_single_read_keeps_no_view() {
    let (mut cluster, leader) = known();
    let mut worker = Worker::of(leader);
    for ts in [200, 300, ReadPoint::LATEST.0, ReadPoint::LATEST.0] {
        let mut task = worker.task(&mut cluster, read(ts));
        worker.views.keep(&mut task);
    }
    assert!(worker.views.is_empty());
}

#[test]
fn other_reads_go_to_the_node() {
    let (mut cluster, leader) = known();
    let region = cluster.raft(leader).region(RegionId(1)).unwrap().clone();
    let peers = STORES.map(|store| NodeId(store + 10)).to_vec();
    let parts = vec![NewRegion { id: RegionId(2), start: encode_key(b"m"), peers }];
    cluster.raft_mut(leader).split(1 << 40, region.id, &Split { epoch: region.epoch, parts }, 20);
    cluster.until("it has split", |cluster| cluster.raft(leader).region(RegionId(2)).is_some());
    let mut worker = Worker::of(leader);
    worker.begin(&mut cluster, 200);
    assert!(worker.serves(&mut cluster, scan("a", "m", 200)));
    let (start, end, max_ts) = ("a".into(), Some("m".into()), Timestamp(200));
    let locks = Chunk::from(vec![txn::Read::ScanLocks { start, end, limit: 1, max_ts }.into()]);
    for chunk in [read(199), read(201), read_key("m", 200), scan("a", "n", 200), locks] {
        assert!(!worker.serves(&mut cluster, chunk.clone()), "{chunk:?}");
    }
    let region = Some((RegionId(1), Epoch::FIRST));
    let named = Request { region, ..Request::new(read(200).into(), DEADLINE_TICKS, CALL) };
    assert!(worker.views.read(named).is_err());
}

#[test]
fn no_view_is_kept_while_an_earlier_commit_is_in_flight() {
    let (mut cluster, leader) = known();
    let mut worker = Worker::of(leader);
    cluster.starved.extend(STORES.into_iter().filter(|store| *store != leader));
    let write = cluster.ask(leader, commit(150));
    worker.begin(&mut cluster, 200);
    assert!(!worker.serves(&mut cluster, read(200)));
    cluster.starved.clear();
    cluster.until("it is committed", |cluster| cluster.answers.contains_key(&write));
    worker.begin(&mut cluster, 200);
    assert!(worker.serves(&mut cluster, read(200)));
    assert_eq!(value(&cluster, CALL), Some(150));
}

#[test]
fn a_task_that_arrives_late_does_not_replace_a_newer_view() {
    let (mut cluster, leader) = known();
    let mut worker = Worker::of(leader);
    cluster.ask(leader, read(120));
    let mut late = worker.task(&mut cluster, read(120));
    cluster.ask(leader, commit(150));
    worker.begin(&mut cluster, 200);
    worker.views.keep(&mut late);
    for (ts, expected) in [(200, Some(150)), (120, None)] {
        assert!(worker.serves(&mut cluster, read(ts)));
        assert_eq!(value(&cluster, CALL), expected);
    }
}

#[test]
fn a_lock_in_a_kept_view_is_left_to_the_node() {
    let (mut cluster, leader) = known();
    let mut worker = Worker::of(leader);
    let step = |write: txn::Write| Chunk::from(vec![write.into()]);
    cluster.ask(leader, step(Prewrite { mode: CommitMode::TwoPhase, ..prewrite(150) }.into()));
    worker.begin(&mut cluster, 200);
    assert!(worker.serves(&mut cluster, read(200)));
    assert!(matches!(response(&cluster, CALL), txn::Response::Failed(_)), "it is still locked");
    let (keys, start_ts, commit_ts) = (vec![Bytes::from("k")], Timestamp(150), Timestamp(160));
    cluster.ask(leader, step(txn::Write::Commit { keys, start_ts, commit_ts }));
    assert!(worker.serves(&mut cluster, read(200)));
    assert_eq!(value(&cluster, CALL), Some(150));
}

#[test]
fn reads_of_kept_views_make_a_region_hot() {
    let (mut cluster, leader) = known();
    let mut worker = Worker::of(leader);
    worker.begin(&mut cluster, 200);
    let is_split = (0..300).any(|_| {
        for number in 0..201 {
            assert!(
                worker.serves(&mut cluster, read_key(format!("{:03}", number * 37 % 201), 200))
            );
        }
        cluster.tick();
        cluster.raft(leader).regions().len() == 2
    });
    assert!(is_split);
}
