//! Space on the disk: what puts leave free, and compactions that free more.
//!
//! RocksDB stops all writing once a file finds no space, removals included. So puts are refused before,
//! and everything is compacted while the disk is short of space.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use wal::{Fs, RealFs};

use super::Shared;
use crate::Result;

/// Share of the free space that may be written before it is measured again.
const UNMEASURED_PART: u64 = 4;

/// Compactions of everything take at most this part of the time.
const COMPACTING_PART: u32 = 4;

/// Free space, in bytes, below which no table is begun: it would fail, and end all writing for a while.
const TABLE_BYTES_MIN: u64 = 16 << 10;

/// Measured space, and the last compaction for want of it.
#[derive(Debug, Default)]
pub(super) struct Room {
    /// Bytes that may be written before the space is measured again.
    unmeasured: AtomicU64,
    /// Held while everything is compacted.
    compacted: Mutex<Compacted>,
}

/// The last compaction of everything.
#[derive(Debug, Default)]
struct Compacted {
    /// Number of batches that were written before.
    batches: u64,
    /// When the next one may begin.
    next: Option<Instant>,
}

impl Shared {
    /// Whether the disk has space for a write, perhaps after a compaction.
    pub(super) fn has_room(&self, bytes: usize, only_removes: bool) -> Result<bool> {
        loop {
            if self.is_admitted(bytes as u64, only_removes) {
                return Ok(true);
            }
            if !self.free_space()? {
                // RocksDB itself decides about removals in the end.
                return Ok(only_removes);
            }
        }
    }

    fn is_admitted(&self, bytes: u64, only_removes: bool) -> bool {
        let unmeasured = &self.room.unmeasured;
        let take = |left: u64| left.checked_sub(bytes);
        if unmeasured.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            return true;
        }
        let free = self.free_bytes();
        let left_free = self.left_free / if only_removes { 2 } else { 1 };
        unmeasured.store(free.saturating_sub(self.left_free) / UNMEASURED_PART, Ordering::Relaxed);
        // A write is in the log first, and then in a table.
        free >= left_free.saturating_add(2 * bytes)
    }

    fn free_bytes(&self) -> u64 {
        RealFs.room(&self.path).map_or(u64::MAX, |room| room.free)
    }

    /// Compacts everything if the disk is short of space.
    pub(super) fn free_space_if_short(&self) -> Result<()> {
        // Others use the disk too.
        self.room.unmeasured.store(0, Ordering::Relaxed);
        if self.free_bytes() < self.compact_below {
            self.free_space()?;
        }
        Ok(())
    }

    /// Compacts everything, unless nothing was written since the last time, or that was a moment ago, or the
    /// disk is full. Returns whether it did.
    fn free_space(&self) -> Result<bool> {
        if self.free_bytes() < TABLE_BYTES_MIN {
            return Ok(false);
        }
        let mut compacted = self.room.compacted.lock();
        let batches = self.batches.load(Ordering::Relaxed);
        let started = Instant::now();
        if compacted.batches == batches || compacted.next.is_some_and(|next| started < next) {
            return Ok(false);
        }
        self.compact()?;
        compacted.batches = batches;
        let pause = (started.elapsed() * COMPACTING_PART).max(Duration::from_millis(100));
        compacted.next = Some(Instant::now() + pause);
        self.room.unmeasured.store(0, Ordering::Relaxed);
        Ok(true)
    }
}
