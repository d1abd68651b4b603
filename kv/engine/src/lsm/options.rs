//! LSM engine options.

use std::time::Duration;

use crate::{Error, Result};

/// LSM engine options. The defaults suit a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// A random id for the folder, stored when the folder is created.
    pub uid: u64,
    /// A memtable is written to disk once it takes this many bytes. 4 KiB to 1 GiB.
    pub memtable_bytes: usize,
    /// Maximum number of memtables, the active one included; 2 or more. At the limit, writers stall once the active one
    /// is full.
    pub memtables_max: usize,
    /// A table on disk is ended once it has this many bytes.
    pub table_bytes: u64,
    /// A block is ended once its content has this many bytes. 64 bytes to 1 MiB.
    pub block_bytes: usize,
    /// Whether blocks are compressed with lz4.
    pub compress: bool,
    /// Tables in level 0 at which they are merged into the next level.
    pub level0_tables: usize,
    /// Tables in level 0 at which writers are slowed down.
    pub level0_slow: usize,
    /// Tables in level 0 at which writers wait.
    pub level0_stop: usize,
    /// Bytes of the first level below level 0, at most.
    pub level_bytes: u64,
    /// Size ratio of each level to the one above; 2 to 100.
    pub level_ratio: u64,
    /// Disk space for the log is taken in steps of this, in bytes, so that syncs need not write the
    /// size.
    pub allocate_bytes: u64,
    /// Space in the log that only deletes may use, in bytes: they work on a full disk.
    pub reserve_bytes: u64,
    /// Bytes of the disk that puts leave free for flushes and merges.
    pub free_bytes: u64,
    /// With fewer free bytes than this, merges reclaim space before the sizes of the levels call for them.
    pub merge_below_bytes: u64,
    /// Maximum number of bytes in a group of batches that are written and synced together.
    pub group_bytes: usize,
    /// Size of the cache of blocks in bytes, filters and indexes included; 0 turns it off.
    pub cache_bytes: u64,
    /// Maximum bytes that a merge reads before checking whether to continue.
    pub slice_bytes: usize,
    /// At the level `interval`, the longest time from a write to its sync, in milliseconds.
    pub sync_interval_ms: u64,
    /// Threads that merge tables, if `background` is set; 1 or more.
    pub merge_threads: usize,
    /// Whether threads write tables, merge and sync in the background. If not, the owner calls
    /// [`Lsm::step`](super::Lsm::step) and [`Lsm::sync_due`](super::Lsm::sync_due), and a writer
    /// that would have to wait does the work itself.
    pub background: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            uid: 0,
            memtable_bytes: 32 << 20,
            memtables_max: 3,
            table_bytes: 32 << 20,
            block_bytes: 4 << 10,
            compress: true,
            level0_tables: 4,
            level0_slow: 12,
            level0_stop: 20,
            level_bytes: 128 << 20,
            level_ratio: 10,
            allocate_bytes: 2 << 20,
            reserve_bytes: 1 << 20,
            free_bytes: 0,
            merge_below_bytes: 0,
            group_bytes: 4 << 20,
            cache_bytes: 64 << 20,
            slice_bytes: 1 << 20,
            sync_interval_ms: 1000,
            merge_threads: 1,
            background: true,
        }
    }
}

/// Minimum number of tables that fit on a disk, unless they would be smaller than [`TABLE_BYTES_MIN`].
const TABLES_MIN: u64 = 512;
const TABLE_BYTES_MIN: u64 = 8 << 10;

/// Puts leave room for this many tables of the configured size, or this fraction of a small disk.
const FREE_TABLES: u64 = 12;
const FREE_PART: u64 = 20;

impl Options {
    /// Fits the sizes to a disk of `disk_bytes`, so that merges find room on it when puts no longer do.
    #[must_use]
    pub fn for_disk(self, disk_bytes: u64) -> Options {
        let largest = (disk_bytes / TABLES_MIN).max(TABLE_BYTES_MIN);
        let free_bytes = (disk_bytes / FREE_PART).max(FREE_TABLES * TABLE_BYTES_MIN);
        Options {
            memtable_bytes: (self.memtable_bytes as u64).min(largest) as usize,
            table_bytes: self.table_bytes.min(largest),
            level_bytes: self.level_bytes.min(4 * largest),
            allocate_bytes: self.allocate_bytes.min(largest / 2),
            reserve_bytes: self.reserve_bytes.min(largest / 4),
            free_bytes: free_bytes.min(FREE_TABLES.saturating_mul(self.table_bytes)),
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
        let wrong = if !(4 << 10..=1 << 30).contains(&self.memtable_bytes) {
            "memtable_bytes is not between 4 KiB and 1 GiB"
        } else if self.memtables_max < 2 {
            "memtables_max is below 2"
        } else if self.table_bytes == 0 {
            "table_bytes is 0"
        } else if !(64..=1 << 20).contains(&self.block_bytes) {
            "block_bytes is not between 64 bytes and 1 MiB"
        } else if self.level0_tables == 0 || self.level0_slow < self.level0_tables {
            "level0_tables is 0, or above level0_slow"
        } else if self.level0_stop < self.level0_slow {
            "level0_stop is below level0_slow"
        } else if self.level_bytes == 0 {
            "level_bytes is 0"
        } else if !(2..=100).contains(&self.level_ratio) {
            "level_ratio is not between 2 and 100"
        } else if self.group_bytes == 0 {
            "group_bytes is 0"
        } else if self.slice_bytes == 0 {
            "slice_bytes is 0"
        } else if self.sync_interval_ms == 0 {
            "sync_interval_ms is 0"
        } else if self.merge_threads == 0 {
            "merge_threads is 0"
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!("lsm: {wrong}")))
    }
}
