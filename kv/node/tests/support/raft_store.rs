//! A raft store on an empty disk in memory.

use std::path::Path;
use std::sync::Arc;

use engine::{Engine, Memory};
use node::RawMachine;
use proto::peer::StoreId;
use raftstore::{Applier, Config, LogEntry};
use wal::{Durability, MemFs, Wal};

/// A raft store without regions, with its log and its engine.
pub struct Opened {
    pub store: raftstore::Store<RawMachine>,
    pub wal: Wal<LogEntry>,
    pub engine: Arc<dyn Engine>,
    pub applier: Applier<RawMachine>,
}

pub fn open(store: u64) -> Opened {
    let fs = Arc::new(MemFs::new());
    let options = wal::Options { segment_bytes: 1 << 20, pool_segments: 1, ..Default::default() };
    let (mut wal, report) = Wal::<LogEntry>::open(fs, Path::new("wal"), options).unwrap();
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let applier = Applier::open(Arc::clone(&engine), RawMachine::default()).unwrap();
    let (config, reader) = (Config::new(StoreId(store)), wal.reader());
    let store = raftstore::Store::open(config, reader, &report, &*engine, |batch| {
        wal.write(batch, Durability::Synced).map(drop)
    });
    Opened { store: store.unwrap(), wal, engine, applier }
}
