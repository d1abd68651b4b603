//! The tunable options of RocksDB, and fixed settings for the rest.

use ::rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, DBRecoveryMode,
};

use crate::{Cf, Error, Result};

/// Limits of one of RocksDB's own log files, in bytes. Each begins with 70 KiB of options.
const INFO_LOG_BYTES_MIN: usize = 256 << 10;
const INFO_LOG_BYTES_MAX: usize = 4 << 20;

/// Size of the manifest above which it is written anew, in bytes; less on a small disk.
const MANIFEST_BYTES: usize = 4 << 20;

/// Number of entries among which removals are counted.
const REMOVALS_WINDOW: usize = 128;

/// How a RocksDB is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Bytes of uncompressed blocks kept in memory, shared by all column families; at least 1 MiB.
    pub block_cache_bytes: usize,
    /// Bytes of one memtable, and of a file; at least 64 KiB. A column family has at most three.
    pub write_buffer_bytes: usize,
    /// Threads for flushes and compactions together, 1 to 64.
    pub background_jobs: u8,
    /// Whether blocks are compressed (LZ4).
    pub compression: bool,
    /// Space on the disk that puts leave free, in bytes, for removals and compactions.
    pub free_bytes: u64,
    /// Free space on the disk, in bytes, below which everything is compacted from time to time; at least
    /// five quarters of `free_bytes` count.
    pub compact_below_bytes: u64,
    /// Space on the disk that is kept for the next start, in bytes.
    pub reserve_bytes: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            block_cache_bytes: 256 << 20,
            write_buffer_bytes: 64 << 20,
            background_jobs: 2,
            compression: true,
            free_bytes: 0,
            compact_below_bytes: 0,
            reserve_bytes: 0,
        }
    }
}

/// The smallest memtable, in bytes.
const WRITE_BUFFER_BYTES_MIN: usize = 64 << 10;

/// Number of memtables that a disk has room for at least.
const WRITE_BUFFERS_MIN: u64 = 512;

/// Part of a disk that puts leave free, and the most bytes.
const FREE_PART: u64 = 16;
const FREE_BYTES_MAX: u64 = 1 << 30;

/// Size of the log, in memtables, above which the oldest ones are flushed.
const LOG_BUFFERS: u64 = 8;

/// Bytes that a start writes beside the tables: a manifest, options, and messages.
const START_BYTES: u64 = 512 << 10;

impl Options {
    /// Fits the sizes to a disk of `disk_bytes` in all, so that compactions find room in what puts leave
    /// free.
    #[must_use]
    pub fn for_disk(self, disk_bytes: u64) -> Options {
        let buffer = usize::try_from(disk_bytes / WRITE_BUFFERS_MIN).unwrap_or(usize::MAX);
        let write_buffer_bytes = self.write_buffer_bytes.min(buffer.max(WRITE_BUFFER_BYTES_MIN));
        Options {
            write_buffer_bytes,
            free_bytes: (disk_bytes / FREE_PART).min(FREE_BYTES_MAX),
            reserve_bytes: LOG_BUFFERS * write_buffer_bytes as u64 + START_BYTES,
            ..self
        }
    }

    /// Checks the ranges.
    ///
    /// # Errors
    /// `Invalid`, naming the option.
    pub fn validate(&self) -> Result<()> {
        let cache = ("block cache", self.block_cache_bytes, 1 << 20);
        let buffer = ("write buffer", self.write_buffer_bytes, WRITE_BUFFER_BYTES_MIN);
        for (name, bytes, least) in [cache, buffer] {
            if bytes < least {
                let kib = least >> 10;
                return Err(Error::Invalid(format!("the {name} needs at least {kib} KiB")));
            }
        }
        if !(1..=64).contains(&self.background_jobs) {
            return Err(Error::Invalid("background jobs must be 1 to 64".to_owned()));
        }
        Ok(())
    }

    /// RocksDB's own options, of the whole and of each column family.
    pub(super) fn to_rocksdb(&self) -> (::rocksdb::Options, Vec<ColumnFamilyDescriptor>) {
        let mut db = ::rocksdb::Options::default();
        db.create_if_missing(true);
        db.create_missing_column_families(true);
        db.set_max_background_jobs(i32::from(self.background_jobs));
        // Spreads the writing of large files over time: a sync at their end would stall the disk.
        db.set_bytes_per_sync(1 << 20);
        // A damaged record before the end of the log is an error, a torn one at its end is cut.
        db.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
        // All memtables hang on the oldest log file: without a bound a quiet family keeps it.
        db.set_max_total_wal_size(LOG_BUFFERS * self.write_buffer_bytes as u64);
        // By default a manifest takes 4 MiB at once, and grows to a GiB.
        db.set_manifest_preallocation_size(self.write_buffer_bytes.min(MANIFEST_BYTES));
        db.set_max_manifest_file_size(self.write_buffer_bytes.min(MANIFEST_BYTES));
        db.set_keep_log_file_num(4);
        db.set_max_log_file_size(
            self.write_buffer_bytes.clamp(INFO_LOG_BYTES_MIN, INFO_LOG_BYTES_MAX),
        );
        db.enable_statistics();
        let cache = Cache::new_lru_cache(self.block_cache_bytes);
        let families = Cf::ALL
            .into_iter()
            .map(|cf| ColumnFamilyDescriptor::new(cf.name(), self.family(&cache)))
            .collect();
        (db, families)
    }

    fn family(&self, cache: &Cache) -> ::rocksdb::Options {
        let mut blocks = BlockBasedOptions::default();
        blocks.set_block_cache(cache);
        // Ten bits a key: one lookup of an absent key in a hundred reads a block in vain.
        blocks.set_bloom_filter(10.0, false);
        blocks.set_block_size(16 << 10);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        blocks.set_format_version(5);
        let mut family = ::rocksdb::Options::default();
        family.set_block_based_table_factory(&blocks);
        family.set_write_buffer_size(self.write_buffer_bytes);
        family.set_max_write_buffer_number(3);
        let file_bytes = self.write_buffer_bytes as u64;
        family.set_target_file_size_base(file_bytes);
        family.set_max_bytes_for_level_base(4 * file_bytes);
        family.set_max_compaction_bytes(8 * file_bytes);
        // Files with many removals are compacted, whatever the sizes of the levels are.
        family.add_compact_on_deletion_collector_factory(
            REMOVALS_WINDOW,
            REMOVALS_WINDOW / 4,
            0.25,
        );
        family.set_level_compaction_dynamic_level_bytes(true);
        family.set_compression_type(if self.compression {
            DBCompressionType::Lz4
        } else {
            DBCompressionType::None
        });
        family
    }
}
