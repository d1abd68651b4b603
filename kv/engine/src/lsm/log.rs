//! Writes groups of batches to the log and into the memtable, and then shows them to readers.
//!
//! The order for each group: write all frames with one call, sync if one of them asks for it, put them into the
//! memtable, publish. A reader never sees what is not as durable as it was asked to be.
//!
//! A log has the batches of one memtable. When that is full, the next log and the next table begin. The old log is not
//! synced then: it is synced before anything later is said to be durable, or goes when its table is on disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use parking_lot::Mutex;

use super::Shared;
use super::frame::{Draft, FRAME_HEAD, LOG_HEAD, Stamp};
use super::logfile::LogFile;
use super::memtable::Memtable;
use crate::queue::Request;
use crate::zeros::Zeros;
use crate::{Durability, Error, Result};

/// Maximum number of bytes of the write buffer that are kept between groups.
const BUFFER_BYTES_KEPT: usize = 8 << 20;

/// A clean shutdown flushes a memtable of this size or more: its log would take longer to replay.
const CLOSE_FLUSH_BYTES_MIN: usize = 4 << 20;

/// Removals that the pieces of removed ranges have at most in a memtable: all are copied for the next one.
const REMOVALS_MAX: usize = 1_000;

/// The tail of the newest log; locked by the current writer.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) file: Arc<LogFile>,
    /// Where the next frame goes.
    pub(super) end: u64,
    /// End offset of the allocated disk space.
    allocated: u64,
    zeros: Zeros,
    /// The sequence number of the newest batch.
    pub(super) last_seq: u64,
    /// The newest batch that is durable.
    pub(super) durable: u64,
    /// Whether a thread was told that the next log will be needed soon.
    told: bool,
    /// Earlier logs that are not synced, oldest first.
    older: Vec<Arc<LogFile>>,
    /// Write time of the oldest unsynced batch at the level `interval`.
    waiting_since: Option<Instant>,
    mem: Arc<Memtable>,
    buffer: Vec<u8>,
}

impl Log {
    /// Appends to a log that was just made, for a memtable.
    fn new(file: Arc<LogFile>, last_seq: u64, mem: Arc<Memtable>) -> Log {
        Log {
            file,
            end: LOG_HEAD as u64,
            allocated: LOG_HEAD as u64,
            zeros: Zeros::default(),
            last_seq,
            durable: last_seq,
            told: false,
            older: Vec::new(),
            waiting_since: None,
            mem,
            buffer: Vec::new(),
        }
    }

    /// The logs that have to be synced to make all durable, oldest first.
    fn unsynced(&self) -> Vec<Arc<LogFile>> {
        self.older.iter().chain([&self.file]).map(Arc::clone).collect()
    }
}

impl Shared {
    /// Returns the log, and begins it if the disk was too full for that so far.
    ///
    /// The logs of an earlier start are not written to again: their batches go into tables first.
    pub(super) fn log(&self) -> Result<&Mutex<Log>> {
        if let Some(log) = self.log.get() {
            return Ok(log);
        }
        let mut empty_logs = self.empty_logs.lock();
        if let Some(log) = self.log.get() {
            return Ok(log);
        }
        self.check_poison()?;
        self.flush_full()?;
        let mem = Arc::clone(&self.version.load().mems[0]);
        if self.folder.fs.exists(&self.folder.log(mem.log)).unwrap_or(true) {
            // The manifest of a failed attempt may name this file, which is about to be removed and made anew.
            let written = self.folder.write_files(&self.files.lock(), &mut false);
            written.map_err(|error| self.unsure(error))?;
        }
        // Space is allocated by the first write.
        let file = Arc::new(self.new_log(mem.log, 0)?);
        let last_seq = self.visible.load(Ordering::SeqCst);
        let log = self.log.get_or_init(|| Mutex::new(Log::new(file, last_seq, mem)));
        empty_logs.drain(..).try_for_each(|id| self.folder.remove(&self.folder.log(id)))?;
        Ok(log)
    }

    /// Writes a group and reports the result to each request.
    pub(super) fn commit(&self, group: &[Arc<Request<Draft>>]) {
        let mut group: Vec<&Request<Draft>> = group.iter().map(|request| &**request).collect();
        let is_putting = |request: &&Request<Draft>| {
            request.draft.as_ref().is_some_and(|draft| !draft.only_removes())
        };
        if group.iter().any(|request| request.draft.is_some())
            && let Err(error) = self.throttle()
        {
            // Removals may go on: they free space.
            let is_full = matches!(error, Error::DiskFull { .. });
            group.retain(|request| {
                let goes_on = is_full && !is_putting(request);
                if !goes_on {
                    request.fail(error.copy());
                }
                goes_on
            });
        }
        let Err(error) = self.commit_group(&group) else { return };
        if matches!(error, Error::DiskFull { .. }) {
            // One of them may fit, only remove, or find room after merges.
            for request in group {
                if let Err(error) = self.commit_after_merges(request) {
                    request.fail(error);
                }
            }
            return;
        }
        group.iter().for_each(|request| request.fail(error.copy()));
        if let Some(first) = group.first() {
            first.fail(error);
        }
    }

    fn commit_after_merges(&self, request: &Request<Draft>) -> Result<()> {
        loop {
            match self.commit_group(&[request]) {
                Err(Error::DiskFull { .. }) if self.free_space() => {}
                committed => return committed,
            }
        }
    }

    fn commit_group(&self, group: &[&Request<Draft>]) -> Result<()> {
        let log = &mut *self.log()?.lock();
        self.check_poison()?;
        let drafts: Vec<&Draft> =
            group.iter().filter_map(|request| request.draft.as_ref()).collect();
        let bytes = drafts.iter().map(|draft| draft.len()).sum();
        self.make_room(log, &drafts, bytes)?;
        self.append(log, &drafts)?;
        let sync = group.iter().any(|request| request.durability == Durability::Always);
        let last = log.last_seq + drafts.len() as u64;
        if sync {
            self.zero_ahead(log, bytes)?;
            self.sync_log(log, last)?;
        }
        if !sync && group.iter().any(|request| request.durability == Durability::Interval) {
            self.await_sync(log);
        }
        if !drafts.is_empty() {
            let mut writer = log.mem.write();
            for (draft, seq) in drafts.iter().zip(log.last_seq + 1..) {
                writer.apply(&draft.plan, seq);
            }
            drop(writer);
            self.visible.store(last, Ordering::SeqCst);
        }
        log.last_seq = last;
        log.end += bytes;
        self.log_bytes.store(log.end, Ordering::Relaxed);
        if !log.told && self.needs_log(&log.mem) {
            log.told = true;
            self.signal.work();
        }
        self.counters.batches.fetch_add(drafts.len() as u64, Ordering::Relaxed);
        self.counters.written_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Begins a new log if the memtable is full, and takes disk space for `bytes`.
    fn make_room(&self, log: &mut Log, drafts: &[&Draft], bytes: u64) -> Result<()> {
        if drafts.is_empty() {
            return Ok(());
        }
        let only_removes = drafts.iter().all(|draft| draft.only_removes());
        if self.is_full(&log.mem) {
            let room = self.check_room(self.options.allocate_bytes, only_removes);
            match room.and_then(|()| self.rotate(log)) {
                // Removals may go on here, and free the space for a new log.
                Err(Error::DiskFull { .. }) if only_removes => {}
                done => done?,
            }
        }
        let reserve = if only_removes { 0 } else { self.options.reserve_bytes };
        let need = log.end + bytes + FRAME_HEAD as u64 + reserve;
        if need <= log.allocated {
            return Ok(());
        }
        for len in [need + self.options.allocate_bytes, need] {
            let allocated = self.check_room(len - log.allocated, only_removes).and_then(|()| {
                let failed = |error| log.file.failed("allocate space in the log", error);
                log.file.file.allocate(len).map_err(failed)
            });
            match allocated {
                Err(Error::DiskFull { .. }) if len > need => {}
                allocated => return allocated.map(|()| log.allocated = len),
            }
        }
        unreachable!("the last length is the one that is needed")
    }

    /// Whether a memtable takes no more batches.
    pub(super) fn is_full(&self, mem: &Memtable) -> bool {
        let is_large = mem.bytes() >= self.options.memtable_bytes || mem.removals() >= REMOVALS_MAX;
        is_large && mem.last_seq() > 0
    }

    /// Whether a memtable will be full soon, so that the next log should be made.
    pub(super) fn needs_log(&self, mem: &Memtable) -> bool {
        mem.bytes() >= self.options.memtable_bytes / 2
    }

    /// Begins the next log and the next memtable.
    fn rotate(&self, log: &mut Log) -> Result<()> {
        // Held until the log is there: a spare that a thread made meanwhile would be written to after this
        // one, with a number below it, and read before it.
        let mut spare = self.spare.lock();
        let file = match spare.take() {
            Some(file) => file,
            None => match self.new_log(self.next_number(), self.options.allocate_bytes) {
                Err(error @ Error::DiskFull { .. }) => return Err(error),
                made => Arc::new(made.map_err(|error| self.poison(error))?),
            },
        };
        drop(spare);
        assert!(file.id > log.file.id, "logs are read in the order of their numbers");
        let mem = Arc::new(Memtable::new(file.id, self.options.memtable_bytes));
        let old = std::mem::replace(&mut log.file, file);
        if log.durable < log.last_seq {
            log.older.push(old);
        }
        log.end = LOG_HEAD as u64;
        self.log_bytes.store(log.end, Ordering::Relaxed);
        log.told = false;
        log.zeros = Zeros::default();
        log.allocated = self.options.allocate_bytes.max(log.end);
        log.mem = Arc::clone(&mem);
        self.version.rcu(|version| {
            let mut version = (**version).clone();
            version.mems.insert(0, Arc::clone(&mem));
            version
        });
        self.signal.work();
        Ok(())
    }

    /// Lets the memtable be written to disk, if there is anything in it.
    pub(super) fn rotate_now(&self) -> Result<()> {
        let mut log = self.log()?.lock();
        self.check_poison()?;
        if log.mem.last_seq() == 0 { Ok(()) } else { self.rotate(&mut log) }
    }

    /// Writes the frames of a group.
    fn append(&self, log: &mut Log, drafts: &[&Draft]) -> Result<()> {
        if drafts.is_empty() {
            return Ok(());
        }
        let Log { file, end, last_seq, durable, buffer, .. } = log;
        buffer.clear();
        for (draft, seq) in drafts.iter().zip(*last_seq + 1..) {
            let offset = *end + buffer.len() as u64;
            draft.finish(Stamp { salt: file.salt, offset, seq, durable: *durable }, buffer);
        }
        let Err(error) = file.file.write_all_at(buffer, *end) else {
            buffer.shrink_to(BUFFER_BYTES_KEPT);
            return Ok(());
        };
        let error = file.failed("write to the log", error);
        if matches!(error, Error::DiskFull { .. }) {
            // The partial write must not be mistaken for batches after a crash.
            let _syncing = self.syncing.lock();
            self.check_poison()?;
            let cut = file.file.set_len(*end).and_then(|()| file.file.sync_data());
            if cut.is_ok() {
                log.allocated = log.end;
                return Err(error);
            }
            return Err(self.poison(error));
        }
        Err(self.poison(error))
    }

    /// Writes zeros ahead of a group of `bytes`, unless the disk is full.
    fn zero_ahead(&self, log: &mut Log, bytes: u64) -> Result<()> {
        let written = log.zeros.write(&*log.file.file, log.end..log.end + bytes, log.allocated);
        written.map_err(|error| self.poison(log.file.failed("write to the log", error)))
    }

    /// Syncs the logs, which makes all batches up to `seq` durable.
    fn sync_log(&self, log: &mut Log, seq: u64) -> Result<()> {
        if log.durable >= seq {
            return Ok(());
        }
        self.sync_files(&log.unsynced())?;
        log.older.clear();
        log.durable = seq;
        log.waiting_since = None;
        Ok(())
    }

    /// Syncs logs in order, one sync at a time: with two concurrent syncs, the OS may report the loss of both writes to
    /// only one.
    fn sync_files(&self, files: &[Arc<LogFile>]) -> Result<()> {
        let _syncing = self.syncing.lock();
        self.check_poison()?;
        for file in files {
            self.counters.syncs.fetch_add(1, Ordering::Relaxed);
            let synced = file.file.sync_data();
            synced.map_err(|e| self.poison(file.sync_failed("sync the log", e)))?;
        }
        Ok(())
    }

    /// Schedules a sync of the newest batches.
    fn await_sync(&self, log: &mut Log) {
        if log.waiting_since.is_none() {
            let now = Instant::now();
            log.waiting_since = Some(now);
            self.signal.sync(now);
        }
    }

    /// Makes everything durable that was written before the call, while writers go on.
    pub(super) fn sync_all(&self) -> Result<()> {
        let (files, seq) = {
            let mut log = self.log()?.lock();
            self.check_poison()?;
            log.waiting_since = None;
            if log.durable >= log.last_seq {
                return Ok(());
            }
            (log.unsynced(), log.last_seq)
        };
        self.sync_files(&files)?;
        let mut log = self.log()?.lock();
        log.durable = log.durable.max(seq);
        // The last one may have been written to since.
        let synced = &files[..files.len() - 1];
        log.older.retain(|older| !synced.iter().any(|file| file.id == older.id));
        Ok(())
    }

    /// Syncs if the level `interval` asks for it at the moment `now`. Half of the interval is
    /// left for the sync itself.
    pub(super) fn sync_due(&self, now: Instant) -> Result<bool> {
        let since = self.log.get().and_then(|log| log.lock().waiting_since);
        let due = since.is_some_and(|since| now >= since + self.options.sync_delay());
        if due {
            self.sync_all()?;
        }
        Ok(due)
    }

    /// Removes the log of a memtable that is on disk now.
    pub(super) fn forget_log(&self, mem: &Memtable) {
        if let Some(log) = self.log.get() {
            let mut log = log.lock();
            log.older.retain(|older| older.id != mem.log);
            log.durable = log.durable.max(mem.last_seq());
        }
        if let Err(error) = self.folder.remove(&self.folder.log(mem.log)) {
            // The next start removes it.
            log::warn!("a log could not be removed"; "error" => error.to_string());
        }
    }

    /// Flushes the memtables if they are large, so that the next start has no log to replay. If that fails, it has one.
    pub(super) fn flush_before_close(&self) {
        let bytes: usize = self.version.load().mems.iter().map(|mem| mem.bytes()).sum();
        if self.options.background && bytes >= CLOSE_FLUSH_BYTES_MIN && !self.is_short() {
            let _ = self.rotate_now().and_then(|()| self.flush_full());
        }
    }

    /// Makes everything durable, and says so in the log with an empty frame: if the last batches
    /// are damaged later, the next start can tell that they were durable.
    pub(super) fn close(&self) -> Result<()> {
        let Some(log) = self.log.get() else { return Ok(()) };
        self.sync_all()?;
        let log = log.lock();
        // No later start writes to an empty log. Its space is kept only where the next log may need it.
        if log.end == LOG_HEAD as u64 && self.options.background && !self.is_short() {
            let cut = log.file.file.set_len(log.end);
            cut.map_err(|e| log.file.failed("shorten the log", e))?;
        }
        if log.end + FRAME_HEAD as u64 > log.allocated || log.end == LOG_HEAD as u64 {
            return Ok(());
        }
        let stamp = Stamp {
            salt: log.file.salt,
            offset: log.end,
            seq: log.last_seq,
            durable: log.last_seq,
        };
        let written = log.file.file.write_all_at(&stamp.empty_frame(), log.end);
        written.map_err(|e| log.file.failed("write to the log", e))
    }
}

#[cfg(test)]
mod tests {
    use wal::MemFs;

    use super::*;
    use crate::lsm::{Options, open};
    use crate::{Batch, Cf, Engine};

    /// A sync holds the log's lock, so statistics must not need it.
    #[test]
    fn statistics_do_not_wait_for_the_log() {
        let options = Options { background: false, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        let before = engine.stats().disk_bytes;
        let mut batch = Batch::new();
        batch.put(Cf::Default, "key", vec![7; 1_000]);
        engine.write(batch, Durability::Never).unwrap();
        let log = engine.shared.log().unwrap().lock();
        let stats = engine.stats();
        assert!((before + 1_000..before + 1_100).contains(&stats.disk_bytes), "{stats:?}");
        drop(log);
        engine.rotate().unwrap();
        assert_eq!(engine.stats().disk_bytes, before);
    }
}
