//! A small bitcask, and its adapter for the engine-independent suites.

use std::sync::Arc;

pub(crate) use tinykv_engine::bitcask::{
    Bitcask as Opened, Options, check, open as open_at, salvage,
};
use tinykv_engine::{Result, bitcask};
use wal::Fs;

pub(crate) use super::script::common as scripts;
pub(crate) use crate::content::{Content, FOLDER, delete, file_of, noise, put, setting, write};

/// Whether a walk over keys needs no file.
pub(crate) const KEYS_IN_MEMORY: bool = true;

/// Maximum number of keys that are lost with one damaged place.
pub(crate) const LOST_MAX: usize = 8;

/// Files of a new folder.
pub(crate) const FIRST_FILES: [&str; 3] = ["00000001.seg", "00000001.hint", "MANIFEST"];

/// Segments of few sectors, no threads of its own, no cache that would hide what is on disk.
pub(crate) fn small() -> Options {
    Options {
        uid: 7,
        segment_bytes: 4096,
        allocate_bytes: 1024,
        reserve_bytes: 512,
        cache_bytes: 0,
        merge_slice_bytes: 1024,
        background: false,
        ..Options::default()
    }
}

/// The same with segments for a real disk.
pub(crate) fn roomy() -> Options {
    Options { segment_bytes: 64 << 10, ..small() }
}

/// Opens the small bitcask of a file system.
pub(crate) fn open(fs: Arc<dyn Fs>) -> Result<Opened> {
    bitcask::open(fs, FOLDER, small())
}

/// Does a bounded piece of the work of the background.
pub(crate) fn step(engine: &Opened) -> Result<bool> {
    engine.merge_step()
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
