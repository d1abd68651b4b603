//! One store with its disk, log and applier: [`Host`].

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use engine::{Direction, Engine, Range, bitcask};
use peerproto::peer::{PeerBody, PeerMessage, Region, RegionError, RegionId};
use raft::Body;
use raftstore::{Applier, Config, LogEntry, RegionStatus, StateMachine, Store, Task, format};
use wal::{Durability, LogBatch, MemFs, Wal};

use crate::machine::Pairs;

/// Opens the log in the folder `log` of a disk, and a store on it and on an engine.
pub fn open_store<M: StateMachine>(
    fs: &MemFs,
    engine: Arc<dyn Engine>,
    config: Config,
    machine: M,
) -> (Wal<LogEntry>, Applier<M>, Store<M>) {
    let options = wal::Options {
        segment_bytes: 64 << 10,
        pool_segments: 1,
        verify_all: true,
        ..wal::Options::default()
    };
    let (mut wal, report) = Wal::open(Arc::new(fs.clone()), Path::new("log"), options).unwrap();
    let applier = Applier::open(Arc::clone(&engine), machine).unwrap();
    let reader = wal.reader();
    let write = |batch| wal.write(batch, Durability::Synced).map(drop);
    let store = Store::open(config, reader, &report, &*engine, write)
        .expect("a store must start from what it has written");
    (wal, applier, store)
}

/// A store with its driver, and all that it has answered.
pub struct Host {
    pub fs: MemFs,
    pub config: Config,
    pub machine: Pairs,
    pub wal: Wal<LogEntry>,
    pub applier: Applier<Pairs>,
    pub store: Store<Pairs>,
    /// Whether tasks stay in `tasks` instead of being run.
    pub is_applier_paused: bool,
    pub tasks: Vec<Task<Pairs>>,
    /// Whether writes of the log stay in `writes` instead of being made.
    pub is_log_paused: bool,
    /// Each with its number, and whether it must be synced.
    writes: Vec<(u64, Vec<LogBatch<LogEntry>>, bool)>,
    pub answers: Vec<Result<(), RegionError>>,
    pub changes: Vec<Result<Region, RegionError>>,
    /// The last index of each region's synced log.
    durable: BTreeMap<RegionId, u64>,
}

impl Host {
    pub fn open(fs: MemFs, config: Config) -> Host {
        let options = bitcask::Options {
            allocate_bytes: 4 << 10,
            reserve_bytes: 0,
            background: false,
            ..bitcask::Options::default()
        };
        let engine = Arc::new(bitcask::open(Arc::new(fs.clone()), "data", options).unwrap());
        let machine = Pairs::default();
        let (wal, applier, store) = open_store(&fs, engine, config.clone(), machine.clone());
        let (tasks, answers, changes, durable, is_applier_paused) = Default::default();
        let mut host = Host {
            fs,
            config,
            machine,
            wal,
            applier,
            store,
            is_applier_paused,
            tasks,
            is_log_paused: false,
            writes: Vec::new(),
            answers,
            changes,
            durable,
        };
        host.note_durable();
        host
    }

    /// Starts the store anew on each of some states in which a power loss may leave this disk.
    pub fn after_power_loss(&self, disk: &MemFs) -> Vec<Host> {
        let states = disk.crash_states(4, 1).states.into_iter();
        states.map(|fs| Host::open(fs, self.config.clone())).collect()
    }

    #[track_caller]
    pub fn status(&self, region: RegionId) -> RegionStatus {
        self.store.status(region).expect("the store must have a peer of this region")
    }

    /// Returns all data, as `key=value`.
    pub fn data(&self) -> Vec<String> {
        let view = self.applier.engine().view().unwrap();
        let pairs =
            Pairs::FAMILIES.iter().map(|cf| view.iter(*cf, Range::all(), Direction::Forward));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        pairs.flatten().map(Result::unwrap).map(|(k, v)| text(&k) + "=" + &text(&v)).collect()
    }

    /// Does the store's work until none is left, and returns its messages.
    pub fn work(&mut self) -> Vec<PeerMessage> {
        let mut sent = Vec::new();
        for _ in 0..1000 {
            if !self.is_applier_paused && !self.tasks.is_empty() {
                let done = self.applier.run(std::mem::take(&mut self.tasks)).unwrap();
                self.store.applied(done);
            }
            self.write_log();
            if !self.store.has_ready() {
                self.store.assert_invariants();
                return sent;
            }
            let ready = self.store.ready();
            assert_eq!(ready.alarms, [], "nothing in this test is a reason for an alarm");
            ready.messages.iter().for_each(|message| self.check_promise(message));
            sent.extend(ready.messages);
            self.answers.extend(ready.answers.into_iter().map(|it| it.result));
            self.changes.extend(ready.changes.into_iter().map(|it| it.result));
            self.tasks.extend(ready.tasks);
            self.writes.push((ready.number, ready.logs, ready.must_sync));
            self.write_log();
            ready.chunks.into_iter().for_each(|chunk| self.store.chunk_read(chunk.run()));
        }
        panic!("the store never runs out of work: a region stays `dirty`");
    }

    fn write_log(&mut self) {
        if self.is_log_paused {
            return;
        }
        for (number, batches, must_sync) in std::mem::take(&mut self.writes) {
            for batch in batches {
                self.wal.write(batch, Durability::Deferred).unwrap();
            }
            if must_sync {
                self.wal.sync().unwrap();
                self.note_durable();
            }
            self.store.persisted(number);
        }
    }

    fn note_durable(&mut self) {
        for group in self.wal.groups() {
            let truncated = self.wal.get(group, format::TRUNCATED_KEY);
            let truncated = truncated.and_then(|id| format::decode_id(&id)).map(|id| id.index.0);
            let last = self.wal.last_index(group).max(truncated);
            self.durable.insert(RegionId(group.0), last.unwrap_or(0));
        }
    }

    fn check_promise(&self, message: &PeerMessage) {
        if let PeerBody::Raft(raft) = &message.body
            && let Body::AppendAccepted { index } = raft.body
        {
            let durable = self.durable.get(&message.region).copied().unwrap_or(0);
            assert!(
                index.0 <= durable,
                "{index} is acknowledged, but the synced log ends at {durable}"
            );
        }
    }
}
