//! The engine with sorted tables: a log-structured merge tree.
//!
//! After O'Neil et al., "The Log-Structured Merge-Tree" (1996), in the form that LevelDB gave it.
//! Keys need not fit in memory, and a scan reads neighbours that lie side by side.
//!
//! ```text
//!   write -> queue -> log, sync -> table in memory -> publish
//!                                       |  flush
//!                                  tables of level 0
//!                                       |  merge
//!                                  tables of levels 1 to 6, which do not overlap in a level
//!   get   -> tables in memory, level 0, 1, ... : filter, index, block, each through the cache
//! ```
//!
//! - [`manifest`] names the files, [`frame`] draws a log, [`table`] a table and [`block`] its blocks.
//! - [`mod@replay`] decides after a crash which batches of the logs count.
//! - [`rewrite`] decides which versions go when tables are written, [`mod@pick`] which are merged.
//! - [`space`] reclaims space on a disk that is nearly full, and [`skipped`] removes tombstones that slow scans.
//! - [`version`] is what a reader takes. Readers wait for no lock that a writer or a job holds.
//!
//! # Why a point read is linearizable
//!
//! It loads the version, and then the newest published sequence number. All that was published when the version was
//! loaded is in it. A memtable that was replaced since has all that was published until then, which is the moment at
//! which the read takes effect.
//!
//! # Why a view is stable
//!
//! It registers before it reads the newest published number, as `index::horizon` explains. A job
//! keeps what registered views need, and what is newest; so every later version of the engine has
//! it.
//!
//! Not implemented: key-value separation; closing idle files.

mod arena;
mod background;
mod block;
mod cache;
mod check;
mod entries;
mod filter;
mod frame;
mod group;
mod index;
mod job;
mod log;
mod logfile;
mod manifest;
mod memtable;
mod mend;
mod merger;
mod meta;
mod options;
mod pick;
mod ranges;
mod recover;
mod replay;
mod rewrite;
mod salt;
mod salvage;
mod scan;
mod signal;
mod skipped;
mod source;
mod space;
mod table;
mod throttle;
mod varint;
mod version;
mod view;

use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use wal::{DirLock, Fs};

pub use check::{Report, check};
pub use options::Options;
pub use salvage::{Salvaged, salvage};

use crate::folder::Folder;
use crate::index::Registry;
use crate::plan::Plan;
use crate::queue::Queue;
use crate::{Batch, Cf, CfStats, Durability, Engine, Error, Lookup, Range, Result, Stats, View};
use background::Threads;
use cache::Cache;
use frame::{Draft, LOG_HEAD};
use job::{Failures, Job, Running};
use log::Log;
use logfile::LogFile;
use manifest::Manifest;
use memtable::Memtable;
use recover::{Recovered, recover};
use signal::Signal;
use skipped::Skipped;
use table::Access;
use version::{Version, Wanted};
use view::LsmView;

/// The version of the format that this code reads and writes.
const VERSION: &str = "1";

/// Opens the LSM engine in a folder, or makes one in a new or empty folder.
///
/// # Errors
/// `Locked` if it is in use, `WrongEngine` or `Format` if the folder was made by something else,
/// `Corrupt` if durable data is damaged, `Invalid` for options out of their limits.
pub fn open(fs: Arc<dyn Fs>, path: impl AsRef<Path>, options: Options) -> Result<Lsm> {
    Lsm::open(fs, path.as_ref(), options)
}

/// An open LSM engine.
pub struct Lsm {
    shared: Arc<Shared>,
    threads: Threads,
}

#[derive(Debug, Default)]
struct Counters {
    batches: AtomicU64,
    written_bytes: AtomicU64,
    syncs: AtomicU64,
    flushes: AtomicU64,
    merges: AtomicU64,
    moves: AtomicU64,
}

/// State shared by all threads of an engine.
struct Shared {
    folder: Folder,
    options: Options,
    uid: u64,
    /// The newest batch that readers see.
    visible: AtomicU64,
    registry: Registry,
    version: ArcSwap<Version>,
    queue: Queue<Draft>,
    /// Empty after a start on a full disk, until there is room: see [`Shared::log()`].
    log: OnceLock<Mutex<Log>>,
    /// Logs of an earlier start that hold nothing. They are removed when the new log begins.
    empty_logs: Mutex<Vec<u64>>,
    /// Bytes of the newest log: [`Log::end`], readable without the log's lock.
    log_bytes: AtomicU64,
    /// Held while logs are synced.
    syncing: Mutex<()>,
    /// The manifest on disk.
    files: Mutex<Manifest>,
    /// The number of the next file.
    next_number: AtomicU64,
    /// The next log, made ahead of time.
    spare: Mutex<Option<Arc<LogFile>>>,
    running: Mutex<Running>,
    /// The job being stepped manually.
    hand: Mutex<Option<Job>>,
    failures: Mutex<Failures>,
    signal: Signal,
    cache: Arc<Cache>,
    skipped: Skipped,
    poison: OnceLock<String>,
    counters: Counters,
    _lock: Box<dyn DirLock>,
}

impl fmt::Debug for Lsm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lsm").field("path", &self.shared.folder.path).finish_non_exhaustive()
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("path", &self.folder.path).finish_non_exhaustive()
    }
}

impl Lsm {
    fn open(fs: Arc<dyn Fs>, path: &Path, options: Options) -> Result<Lsm> {
        options.validate()?;
        let folder = Folder { fs, path: path.to_path_buf() };
        folder.make()?;
        let lock = folder.lock()?;
        let uid = folder.check_format("lsm", VERSION, options.uid)?;
        let recovered = recover(&folder, uid, options.memtable_bytes)?;
        let Recovered { mut files, trees, mems, empty_logs, last_seq } = recovered;
        let used = files.tables.iter().map(|table| table.id);
        let used = used.chain(files.logs.iter().chain(&empty_logs).copied()).max();
        // File number 0 is never used.
        let number = files.next.max(used.map_or(1, |id| id + 1));
        files.next = number + 1;
        let mem = Arc::new(Memtable::new(number, options.memtable_bytes));
        let mems = std::iter::once(mem).chain(mems.into_iter().rev()).collect();
        let shared = Arc::new(Shared {
            cache: Arc::new(Cache::new(options.cache_bytes, options.block_bytes)),
            visible: AtomicU64::new(last_seq),
            registry: Registry::new(),
            version: ArcSwap::from_pointee(Version { mems, trees }),
            queue: Queue::default(),
            log_bytes: AtomicU64::new(LOG_HEAD as u64),
            log: OnceLock::new(),
            empty_logs: Mutex::new(empty_logs),
            syncing: Mutex::new(()),
            next_number: AtomicU64::new(files.next),
            files: Mutex::new(files),
            spare: Mutex::new(None),
            running: Mutex::default(),
            hand: Mutex::new(None),
            failures: Mutex::default(),
            signal: Signal::default(),
            skipped: Skipped::default(),
            poison: OnceLock::new(),
            counters: Counters::default(),
            folder,
            options,
            uid,
            _lock: lock,
        });
        match shared.log() {
            Ok(_) => {}
            Err(Error::DiskFull { .. }) => ::log::warn!("the disk is full: only reads are served"),
            Err(error) => return Err(error),
        }
        let threads = Threads::start(&shared)?;
        Ok(Lsm { shared, threads })
    }

    /// Does a bounded piece of the work that is due: a slice of a memtable that is written to disk, or of a merge.
    /// Returns whether there may be more. Threads do this in the background, unless they are turned off.
    ///
    /// # Errors
    /// `Corrupt` where a table to merge is damaged: it stays as it is. `DiskFull`, `Io`: the work
    /// stays to be done.
    pub fn step(&self) -> Result<bool> {
        self.shared.step()
    }

    /// Syncs if a write at the level `interval` has waited for long enough at the moment `now`.
    /// Returns whether it did. A thread does this in the background, unless it is turned off.
    ///
    /// # Errors
    /// A failed sync poisons the engine.
    pub fn sync_due(&self, now: Instant) -> Result<bool> {
        self.shared.sync_due(now)
    }

    /// Starts a new memtable. [`Lsm::step`], or a background thread, flushes the previous one next.
    ///
    /// # Errors
    /// `DiskFull` if there is no space for its log, and as [`Engine::write`].
    pub fn rotate(&self) -> Result<()> {
        self.shared.rotate_now()
    }

    /// Like [`Engine::merge`], but for the tables that hold keys of a range, in any column family. If the data
    /// exceeds a third of the free disk space, it merges piece by piece whatever frees space, regardless of the range.
    ///
    /// # Errors
    /// As [`Engine::merge`].
    pub fn merge_range(&self, range: &Range) -> Result<()> {
        self.shared.merge_range(range)
    }
}

/// Converts the result of a non-blocking read.
fn lookup(found: Result<Option<Bytes>>) -> Result<Lookup> {
    match found {
        Ok(value) => Ok(Lookup::Ready(value)),
        // A blocking read will report the error, if it is a real one.
        Err(Error::Io { .. }) => Ok(Lookup::MayBlock),
        Err(error) => Err(error),
    }
}

impl Drop for Lsm {
    fn drop(&mut self) {
        self.shared.flush_before_close();
        self.threads.stop(&self.shared);
        if let Some(job) = self.shared.hand.lock().take() {
            let closing = Error::Invalid("the engine is being closed".to_owned());
            let _ = self.shared.end_job(job, Err(closing));
        }
        // A clean shutdown is durable, and the next start can detect it.
        if let Err(error) = self.shared.close() {
            ::log::warn!("the engine was not closed cleanly"; "error" => error.to_string());
        }
    }
}

impl Shared {
    /// Stops all writing because of an error, and returns the error: never `DiskFull`, after which
    /// a caller may try again.
    fn poison(&self, error: Error) -> Error {
        ::log::error!("writing stopped after a failure"; "error" => error.to_string());
        let _ = self.poison.set(error.to_string());
        match error {
            Error::DiskFull { file, source } => Error::Io { action: "write to", file, source },
            error => error,
        }
    }

    /// The error for a change of the folder that may have happened or not. It must not be tried
    /// again, unless the disk is full.
    fn unsure(&self, error: Error) -> Error {
        match error {
            Error::DiskFull { .. } => error,
            error => self.poison(error),
        }
    }

    fn check_poison(&self) -> Result<()> {
        match self.poison.get() {
            Some(reason) => Err(Error::Poisoned(reason.clone())),
            None => Ok(()),
        }
    }

    fn access(&self, may_wait: bool) -> Access<'_> {
        Access { cache: Some(&self.cache), may_wait, verifies: false }
    }

    /// The newest value of a key.
    fn get(&self, cf: Cf, key: &[u8], access: Access<'_>) -> Result<Option<Bytes>> {
        // In this order: the version has all that is published up to `seq`, or up to its end.
        let version = self.version.load();
        let seq = self.visible.load(Ordering::SeqCst);
        version.get(Wanted { cf, key, seq }, access)
    }

    fn stats(&self) -> Stats {
        let version = self.version.load();
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let mut stats = Stats {
            syncs: load(&self.counters.syncs),
            batches: load(&self.counters.batches),
            written_bytes: load(&self.counters.written_bytes),
            ..Stats::default()
        };
        let (mut tables, mut level0, mut pinned) = (0, 0, 0);
        for cf in Cf::ALL {
            let (mut puts, mut deletes, mut bytes) = (0, 0, 0);
            for mem in &version.mems {
                let counts = mem.counts(cf);
                puts += counts.puts;
                deletes += counts.deletes;
                bytes += counts.bytes;
            }
            let tree = version.tree(cf);
            let deepest = tree.deepest();
            for (level, table) in tree.tables() {
                puts += table.facts.keys - table.facts.deletes.min(table.facts.keys);
                deletes += table.facts.deletes;
                bytes += table.facts.raw_bytes;
                stats.disk_bytes += table.len;
                tables += 1;
                level0 += u64::from(level == 0);
                pinned += table.pinned_bytes();
                // Upper bound: all data above the deepest level overwrites or deletes data in it.
                if Some(level) != deepest {
                    stats.dead_bytes += table.len;
                }
            }
            let keys = puts.saturating_sub(deletes);
            stats.cfs[cf.index()] = CfStats { keys, bytes };
        }
        let mem_bytes: usize = version.mems.iter().map(|mem| mem.bytes()).sum();
        // Not from the log itself, which is locked while it is synced.
        stats.disk_bytes += load(&self.log_bytes);
        stats.extra = vec![
            ("tables", tables),
            ("level0_tables", level0),
            ("flushes", load(&self.counters.flushes)),
            ("merges", load(&self.counters.merges)),
            ("moves", load(&self.counters.moves)),
            ("memtable_bytes", mem_bytes as u64),
            ("cache_bytes", self.cache.bytes()),
            ("pinned_bytes", pinned),
        ];
        stats
    }
}

impl Engine for Lsm {
    fn write(&self, batch: Batch, durability: Durability) -> Result<()> {
        let plan = Plan::new(batch)?;
        let shared = &self.shared;
        if plan.is_empty() {
            return shared.check_poison();
        }
        let draft = Draft::new(plan)?;
        let bytes = draft.len() as usize;
        shared.queue.write(Some(draft), bytes, durability, shared.options.group_bytes, |group| {
            shared.commit(group);
        })
    }

    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        self.shared.get(cf, key, self.shared.access(true))
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        lookup(self.shared.get(cf, key, self.shared.access(false)))
    }

    fn lost_ranges(&self) -> Vec<(Cf, Range)> {
        self.shared.lost_ranges()
    }

    fn locate_damage(&self) -> Vec<(Cf, Range)> {
        self.shared.patch_tables();
        self.shared.lost_ranges()
    }

    fn verify(&self, cf: Cf, key: &[u8]) -> Result<u64> {
        let access = Access { verifies: true, ..self.shared.access(true) };
        let value = self.shared.get(cf, key, access)?;
        Ok(value.map_or(0, |value| (key.len() + value.len()) as u64))
    }

    fn view(&self) -> Result<Arc<dyn View>> {
        Ok(Arc::new(LsmView::new(&self.shared)))
    }

    fn flush(&self) -> Result<()> {
        let shared = &self.shared;
        shared.queue.write(None, 0, Durability::Always, shared.options.group_bytes, |group| {
            shared.commit(group);
        })
    }

    fn merge(&self) -> Result<()> {
        self.merge_range(&Range::all())
    }

    fn stats(&self) -> Stats {
        self.shared.stats()
    }
}
