//! Behaviour on a disk that is nearly full.
//!
//! A removal frees nothing until a merge has brought it down to the removed value, and that merge needs space first.
//! So puts leave [`free_bytes`](super::Options::free_bytes) free, and a write without room waits for the merges that
//! can make some before it is refused.

use std::io;

use super::Shared;
use super::throttle::WAIT;
use crate::folder::failed;
use crate::{Cf, Result};

impl Shared {
    /// Returns the bytes that a merge may take. The rest is left to the writes and flushes beside it.
    pub(super) fn merge_room(&self) -> u64 {
        self.folder.free_bytes() / 3
    }

    /// Whether merges must free what they can.
    pub(super) fn is_short(&self) -> bool {
        self.folder.free_bytes() < self.options.free_bytes.max(self.options.merge_below_bytes)
    }

    /// Fails with `DiskFull` unless the log may grow by `bytes`. Removals may take a part of what puts leave free.
    pub(super) fn check_room(&self, bytes: u64, only_removes: bool) -> Result<()> {
        let left_free = self.options.free_bytes / if only_removes { 2 } else { 1 };
        if self.folder.free_bytes() >= left_free.saturating_add(bytes) {
            return Ok(());
        }
        Err(failed("allocate space in", &self.folder.path, io::ErrorKind::StorageFull.into()))
    }

    /// Hands removals in memory over to flushes and merges if space is short.
    pub(super) fn flush_removals_if_short(&self) {
        if self.has_new_removals() && self.is_short() {
            // The next call tries again.
            let _ = self.rotate_now();
        }
    }

    /// Runs or waits for one merge that may free space. Returns `false` if there is none.
    pub(super) fn free_space(&self) -> bool {
        if self.has_new_removals() {
            let _ = self.rotate_now();
        }
        // If this fails, a merge may make room for it.
        let has_flushed = self.version.load().mems.len() > 1 && self.flush_full().is_ok();
        let known = self.signal.count_ended();
        let begun = self.hand.lock().take();
        if let Some(job) = begun.or_else(|| self.begin_merge_for(true)) {
            return self.run_job(job).is_ok();
        }
        if !self.is_merging() && self.signal.count_ended() == known {
            return has_flushed;
        }
        self.signal.wait_ended(known, WAIT);
        !self.signal.is_stopped()
    }

    fn has_new_removals(&self) -> bool {
        let mem = &self.version.load().mems[0];
        mem.removals() > 0 || Cf::ALL.into_iter().any(|cf| mem.counts(cf).deletes > 0)
    }
}
