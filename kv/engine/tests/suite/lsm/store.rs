//! A small LSM engine, and its adapter for the engine-independent suites.

use std::sync::Arc;

pub(crate) use tinykv_engine::lsm::{Lsm as Opened, Options, check, open as open_at, salvage};
use tinykv_engine::{Result, lsm};
use wal::Fs;

pub(crate) use super::levels::scripts;
pub(crate) use crate::content::{Content, FOLDER, delete, file_of, noise, put, setting, write};

/// Whether a walk over keys needs no file.
pub(crate) const KEYS_IN_MEMORY: bool = false;

/// Maximum number of keys that are lost with one damaged place.
pub(crate) const LOST_MAX: usize = 12;

/// Files of a new folder.
pub(crate) const FIRST_FILES: [&str; 3] = ["00000001.log", "00000002.tab", "MANIFEST"];

/// Tables of few blocks, no threads of its own, no cache that would hide what is on disk.
pub(crate) fn small() -> Options {
    Options {
        uid: 7,
        memtable_bytes: 8 << 10,
        memtables_max: 2,
        table_bytes: 2 << 10,
        block_bytes: 256,
        level0_tables: 2,
        level0_slow: 4,
        level0_stop: 6,
        level_bytes: 4 << 10,
        level_ratio: 2,
        allocate_bytes: 1 << 10,
        reserve_bytes: 512,
        cache_bytes: 0,
        slice_bytes: 1 << 10,
        background: false,
        ..Options::default()
    }
}

/// The same with tables for a real disk.
pub(crate) fn roomy() -> Options {
    Options { memtable_bytes: 64 << 10, table_bytes: 32 << 10, ..small() }
}

/// Opens the small engine of a file system.
pub(crate) fn open(fs: Arc<dyn Fs>) -> Result<Opened> {
    lsm::open(fs, FOLDER, small())
}

/// Does a bounded piece of the work of the background.
pub(crate) fn step(engine: &Opened) -> Result<bool> {
    engine.step()
}

/// Does the work of the background now.
pub(crate) fn maintain(engine: &Opened) -> Result<()> {
    for _ in 0..10_000 {
        if !step(engine)? {
            return Ok(());
        }
    }
    panic!("merging does not come to an end");
}
