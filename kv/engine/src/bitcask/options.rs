//! Bitcask options.

use std::time::Duration;

use crate::{Error, Result};

/// Bitcask options. The defaults suit a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// A random id for the folder, stored when the folder is created.
    pub uid: u64,
    /// A new segment is begun when the newest one would grow beyond this, in bytes. 4 KiB to
    /// 2 GiB. A batch that is larger has a segment of its own.
    pub segment_bytes: u64,
    /// Disk space is taken in steps of this, in bytes, so that syncs need not write the size.
    pub allocate_bytes: u64,
    /// Space in the newest segment that only deletes may use, in bytes: they work on a full disk.
    pub reserve_bytes: u64,
    /// Space on the disk that puts leave free, in bytes. Removals may take half of it, and merges all:
    /// so both go on once the disk is full for puts.
    pub free_bytes: u64,
    /// Free space on the disk, in bytes, below which segments are merged though little of them is dead.
    pub merge_below_bytes: u64,
    /// Maximum number of bytes in a group of batches that are written and synced together.
    pub group_bytes: usize,
    /// Size of the cache of values in bytes; 0 turns it off.
    pub cache_bytes: u64,
    /// A sealed segment is merged once this part of it is dead; 0 to 1.
    pub merge_ratio: f64,
    /// Maximum bytes that a merge reads before checking whether to continue.
    pub merge_slice_bytes: usize,
    /// At the level `interval`, the longest time from a write to its sync, in milliseconds.
    pub sync_interval_ms: u64,
    /// Whether threads merge, write hints and sync in the background. If not, the owner calls
    /// [`Bitcask::merge_step`](super::Bitcask::merge_step) and
    /// [`Bitcask::sync_due`](super::Bitcask::sync_due).
    pub background: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            uid: 0,
            segment_bytes: 64 << 20,
            allocate_bytes: 16 << 20,
            reserve_bytes: 1 << 20,
            free_bytes: 0,
            merge_below_bytes: 0,
            group_bytes: 4 << 20,
            cache_bytes: 64 << 20,
            merge_ratio: 0.5,
            merge_slice_bytes: 1 << 20,
            sync_interval_ms: 1000,
            background: true,
        }
    }
}

/// The smallest and the largest full segment, in bytes.
const SEGMENT_BYTES_MIN: u64 = 4 << 10;
pub(super) const SEGMENT_BYTES_MAX: u64 = 2 << 30;

/// Number of full segments that a disk has room for at least: a merge of one takes a small part.
const SEGMENTS_MIN: u64 = 128;

/// Part of a small disk that puts leave free.
const FREE_PART: u64 = 20;

impl Options {
    /// Fits the sizes to a disk of `disk_bytes` in all, so that any segment can be merged in the space
    /// that puts leave free: a twentieth of the disk, and at most three segments.
    #[must_use]
    pub fn for_disk(self, disk_bytes: u64) -> Options {
        let largest = (disk_bytes / SEGMENTS_MIN).max(SEGMENT_BYTES_MIN);
        let segment_bytes = self.segment_bytes.min(largest);
        Options {
            segment_bytes,
            allocate_bytes: self.allocate_bytes.min(segment_bytes / 4),
            reserve_bytes: self.reserve_bytes.min(segment_bytes / 4),
            free_bytes: (disk_bytes / FREE_PART).min(3 * segment_bytes),
            ..self
        }
    }

    /// Maximum delay before the sync of a batch starts.
    pub(super) fn sync_delay(&self) -> Duration {
        Duration::from_millis(self.sync_interval_ms) / 2
    }

    /// Checks the limits.
    ///
    /// # Errors
    /// `Invalid`, with the limit that does not hold.
    pub fn validate(&self) -> Result<()> {
        let wrong = if !(SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&self.segment_bytes) {
            "segment_bytes is not between 4 KiB and 2 GiB"
        } else if self.allocate_bytes > self.segment_bytes {
            "allocate_bytes is above segment_bytes"
        } else if self.reserve_bytes > self.segment_bytes {
            "reserve_bytes is above segment_bytes"
        } else if self.group_bytes == 0 {
            "group_bytes is 0"
        } else if !(self.merge_ratio > 0.0 && self.merge_ratio <= 1.0) {
            "merge_ratio is not above 0 and at most 1"
        } else if self.merge_slice_bytes == 0 {
            "merge_slice_bytes is 0"
        } else if self.sync_interval_ms == 0 {
            "sync_interval_ms is 0"
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!("bitcask: {wrong}")))
    }
}
