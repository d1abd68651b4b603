//! Writes groups of batches to the newest segment, and then shows them to readers.
//!
//! The order for each group: write all frames with one call, sync if one of them asks for it,
//! change the index, publish. A reader never sees what is not as durable as it was asked to be.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::Shared;
use super::frame::{Draft, FRAME_HEAD, Kind, Seal, record_len};
use super::location::Location;
use super::options::SEGMENT_BYTES_MAX;
use super::recover::seal;
use super::segment::Segment;
use super::segment_head::{Listed, Origin, SEGMENT_HEAD, SegmentHead};
use crate::index::Change;
use crate::queue::Request;
use crate::zeros::Zeros;
use crate::{Durability, Error, Result};

/// The tail of the newest segment; locked by the current writer.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) segment: Arc<Segment>,
    /// Where the next frame goes.
    pub(super) end: u64,
    /// End offset of the allocated disk space.
    pub(super) allocated: u64,
    zeros: Zeros,
    /// The sequence number of the newest batch.
    pub(super) last_seq: u64,
    /// The newest batch that is durable.
    pub(super) durable: u64,
    /// Offset up to which a sync of the segment has at least been started.
    sync_begun: u64,
    /// Write time of the oldest unsynced batch at the level `interval`.
    pub(super) waiting_since: Option<Instant>,
    buffer: Vec<u8>,
}

/// Bytes that are not synced, after which a thread syncs them ahead of the seal of the segment, so
/// that the writer that has to seal it does not wait for all of it.
const SYNC_AHEAD_BYTES: u64 = 8 << 20;

/// Maximum number of bytes of the write buffer that are kept between groups.
const BUFFER_BYTES_KEPT: usize = 8 << 20;

impl Log {
    /// Appends to an existing segment, all of which is durable.
    pub(super) fn open(segment: Arc<Segment>, end: u64, last_seq: u64) -> Result<Log> {
        let allocated = segment.file.len().map_err(|e| segment.failed("read the segment", e))?;
        Ok(Log { end, sync_begun: end, ..Log::new(segment, allocated, last_seq, last_seq) })
    }

    /// Appends to a segment that was just made.
    pub(super) fn new(segment: Arc<Segment>, allocated: u64, last_seq: u64, durable: u64) -> Log {
        let end = SEGMENT_HEAD as u64;
        Log {
            segment,
            end,
            allocated,
            last_seq,
            durable,
            sync_begun: end,
            zeros: Zeros::default(),
            waiting_since: None,
            buffer: Vec::new(),
        }
    }
}

impl Shared {
    /// Writes a group and reports the result to each request.
    pub(super) fn commit(&self, group: &[Arc<Request<Draft>>]) {
        match self.try_commit(group) {
            Ok(()) => {}
            // One of them may fit, or find room after merges.
            Err(Error::DiskFull { .. }) => {
                for request in group {
                    if let Err(error) = self.commit_after_merges(request) {
                        request.fail(error);
                    }
                }
            }
            Err(error) => {
                for request in &group[1..] {
                    request.fail(error.copy());
                }
                group[0].fail(error);
            }
        }
    }

    /// Writes one request, on a full disk once merges have freed enough space for it.
    fn commit_after_merges(&self, request: &Arc<Request<Draft>>) -> Result<()> {
        let only_removes = request.draft.as_ref().is_none_or(Draft::only_removes);
        loop {
            match self.try_commit(std::slice::from_ref(request)) {
                Err(Error::DiskFull { .. }) if self.free_space(only_removes) => {}
                committed => return committed,
            }
        }
    }

    /// Commits a group under the log's lock. Then caches its frames, bounds the write buffer, and
    /// starts an early sync if much is unsynced.
    fn try_commit(&self, group: &[Arc<Request<Draft>>]) -> Result<()> {
        let mut log = self.log.lock();
        let is_synced = group.iter().any(|request| request.durability == Durability::Always);
        if is_synced {
            self.zero_ahead(&mut log, group)?;
        }
        self.commit_group(&mut log, group)?;
        let locks = group.iter().filter_map(|it| it.draft.as_ref()).map(|it| it.lock_bytes);
        log.segment.locks.fetch_add(locks.sum(), Ordering::Relaxed);
        let bytes = frame_bytes(group);
        if log.buffer.len() as u64 == bytes {
            self.cache.append(log.segment.id, (log.end - bytes) as u32, &log.buffer);
        }
        log.buffer.shrink_to(BUFFER_BYTES_KEPT);
        if is_synced {
            log.sync_begun = log.end;
        } else if log.end - log.sync_begun > SYNC_AHEAD_BYTES {
            log.sync_begun = log.end;
            self.signal.sync_ahead();
        }
        Ok(())
    }

    /// Writes zeros ahead of a group, unless the disk is full.
    fn zero_ahead(&self, log: &mut Log, group: &[Arc<Request<Draft>>]) -> Result<()> {
        self.check_poison()?;
        let bytes = frame_bytes(group);
        let written = log.zeros.write(&*log.segment.file, log.end..log.end + bytes, log.allocated);
        written.map_err(|error| self.poison(log.segment.failed("write to the segment", error)))
    }

    /// Commits a group of requests with one write and at most one sync.
    ///
    /// Fail if the engine is poisoned (`check_poison`). Otherwise the order is `make_room`,
    /// `append`, sync, `apply`: readers must not see a batch before it is as durable as requested.
    /// A request without a draft is a flush, and only asks for the sync.
    ///
    /// - If any request is `Always`, call `sync_log` up to the group's last sequence number.
    /// - Otherwise, if any is `Interval`, schedule a sync with `await_sync`.
    ///
    /// Only after all of that has succeeded, advance `log.last_seq` (by one for each draft),
    /// `log.end` and `log.segment.end`, and count the batches and bytes in `self.counters`.
    fn commit_group(&self, log: &mut Log, group: &[Arc<Request<Draft>>]) -> Result<()> {
        // stage 1a
        self.check_poison()?;
        let drafts: Vec<&Draft> =
            group.iter().filter_map(|request| request.draft.as_ref()).collect();
        let bytes = drafts.iter().map(|draft| draft.len()).sum();
        self.make_room(log, &drafts, bytes)?;
        self.append(log, &drafts)?;
        let sync = group.iter().any(|request| request.durability == Durability::Always);
        let first = log.last_seq + 1;
        if sync {
            self.sync_log(log, first + drafts.len() as u64 - 1)?;
        }
        if !sync && group.iter().any(|request| request.durability == Durability::Interval) {
            self.await_sync(log);
        }
        self.apply(log, &drafts);
        log.last_seq += drafts.len() as u64;
        log.end += bytes;
        log.segment.end.store(log.end, Ordering::Relaxed);
        self.counters.batches.fetch_add(drafts.len() as u64, Ordering::Relaxed);
        self.counters.written_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Begins a new segment if this one is full, and takes disk space for `bytes`.
    fn make_room(&self, log: &mut Log, drafts: &[&Draft], bytes: u64) -> Result<()> {
        let only_removes = drafts.iter().all(|draft| draft.only_removes());
        let limit = self.options.segment_bytes - FRAME_HEAD as u64;
        if log.end + bytes > limit && log.end > SEGMENT_HEAD as u64 {
            match self.roll(log) {
                // Removals may go on here, and free the space for a new segment.
                Err(Error::DiskFull { .. }) if only_removes => {}
                // Without a file descriptor for a new segment, this one grows.
                Err(Error::DiskFull { source, .. })
                    if source.kind() != io::ErrorKind::StorageFull
                        && log.end + bytes < SEGMENT_BYTES_MAX => {}
                done => done?,
            }
        }
        let reserve = if only_removes { 0 } else { self.options.reserve_bytes };
        let need = log.end + bytes + FRAME_HEAD as u64 + reserve;
        if need <= log.allocated {
            return Ok(());
        }
        let left_free = self.options.free_bytes / if only_removes { 2 } else { 1 };
        let room = self.folder.free_bytes().saturating_sub(left_free);
        let ahead = (need + self.options.allocate_bytes).min(self.options.segment_bytes).max(need);
        for len in [ahead, need] {
            let allocated = match len - log.allocated <= room {
                true => log.segment.file.allocate(len),
                false => Err(io::ErrorKind::StorageFull.into()),
            };
            match allocated {
                Ok(()) => {
                    log.allocated = len;
                    return Ok(());
                }
                Err(error) => match log.segment.failed("allocate space in the segment", error) {
                    Error::DiskFull { .. } if len > need => {}
                    error => return Err(error),
                },
            }
        }
        unreachable!("the last length is the one that is needed")
    }

    /// Writes one frame for each draft at `log.end`, with a single write call.
    ///
    /// `Draft::finish` encodes a frame into `log.buffer`. Its `Seal` holds the segment's salt, the
    /// frame's offset in the file, its sequence number (counting up from `log.last_seq + 1`) and
    /// `log.durable`. Leave `log.end` and `log.last_seq` to the caller.
    ///
    /// A failed write poisons the engine, except for `DiskFull`, which goes to `cut_partial`. Wrap
    /// the error with `Segment::failed` first.
    fn append(&self, log: &mut Log, drafts: &[&Draft]) -> Result<()> {
        // stage 1a
        if drafts.is_empty() {
            return Ok(());
        }
        let Log { segment, end, last_seq, durable, buffer, .. } = log;
        buffer.clear();
        for (draft, seq) in drafts.iter().zip(*last_seq + 1..) {
            let offset = *end + buffer.len() as u64;
            draft.finish(Seal { salt: segment.salt, offset, seq, durable: *durable }, buffer);
        }
        let written = segment.file.write_all_at(buffer, *end);
        match written.map_err(|error| segment.failed("write to the segment", error)) {
            Err(error @ Error::DiskFull { .. }) => Err(self.cut_partial(log, error)),
            written => written.map_err(|error| self.poison(error)),
        }
    }

    /// Truncates what a write on a full disk has left, so that it cannot pass for a batch after a
    /// crash. Returns the error to report.
    fn cut_partial(&self, log: &mut Log, error: Error) -> Error {
        let _syncing = match self.lock_syncs() {
            Ok(syncing) => syncing,
            Err(poisoned) => return poisoned,
        };
        let file = &log.segment.file;
        if file.set_len(log.end).and_then(|()| file.sync_data()).is_err() {
            return self.poison(error);
        }
        log.allocated = log.end;
        error
    }

    /// Takes the lock that every sync holds, unless the engine is poisoned: of two concurrent syncs,
    /// the OS may report a lost write to only one.
    fn lock_syncs(&self) -> Result<parking_lot::MutexGuard<'_, ()>> {
        let syncing = self.syncing.lock();
        self.check_poison()?;
        Ok(syncing)
    }

    /// Syncs the newest segment, which makes all batches up to `seq` durable.
    ///
    /// Does nothing if they are durable already. Advance `log.durable` and clear
    /// `log.waiting_since` only after `sync_segment` has succeeded.
    pub(super) fn sync_log(&self, log: &mut Log, seq: u64) -> Result<()> {
        // stage 1a
        if log.durable >= seq {
            return Ok(());
        }
        self.sync_segment(&log.segment)?;
        log.durable = seq;
        log.waiting_since = None;
        Ok(())
    }

    /// Syncs a segment's file, and counts the sync in `self.counters`.
    ///
    /// Hold `lock_syncs` throughout. A failed sync is never retried: wrap it with
    /// `Segment::sync_failed` and `poison` the engine.
    fn sync_segment(&self, segment: &Segment) -> Result<()> {
        // stage 1a
        let _syncing = self.lock_syncs()?;
        self.counters.syncs.fetch_add(1, Ordering::Relaxed);
        let synced = segment.file.sync_data();
        synced.map_err(|e| self.poison(segment.sync_failed("sync the segment", e)))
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
        let (segment, seq) = {
            let mut log = self.log.lock();
            self.check_poison()?;
            log.waiting_since = None;
            if log.durable >= log.last_seq {
                return Ok(());
            }
            (Arc::clone(&log.segment), log.last_seq)
        };
        self.sync_segment(&segment)?;
        let mut log = self.log.lock();
        log.durable = log.durable.max(seq);
        Ok(())
    }

    /// Syncs if the level `interval` asks for it at the moment `now`. Half of the interval is
    /// left for the sync itself.
    pub(super) fn sync_due(&self, now: Instant) -> Result<bool> {
        let since = self.log.lock().waiting_since;
        let due = since.is_some_and(|since| now >= since + self.options.sync_delay());
        if due {
            self.sync_all()?;
        }
        Ok(due)
    }

    /// Makes everything durable, and says so in the log with an empty frame: if the last batches
    /// are damaged later, the next start can tell that they were durable.
    pub(super) fn close(&self) -> Result<()> {
        self.sync_all()?;
        let mut log = self.log.lock();
        if log.end + FRAME_HEAD as u64 > log.allocated || log.end == SEGMENT_HEAD as u64 {
            return Ok(());
        }
        let (salt, seq) = (log.segment.salt, log.last_seq);
        let mark = Seal { salt, offset: log.end, seq, durable: seq }.empty_frame();
        let written = log.segment.file.write_all_at(&mark, log.end);
        written.map_err(|e| log.segment.failed("write to the segment", e))?;
        log.end += mark.len() as u64;
        Ok(())
    }

    /// Seals the newest segment and starts the next one.
    ///
    /// The order makes every crash recoverable:
    ///
    /// 1. Create the file with `Segment::create`, numbered by `next_id`. Its head has
    ///    `Origin::Log`, the next sequence number as `first_seq`, `log.durable`, and a `clean_seq`
    ///    of 0.
    /// 2. Call `seal_newest`, which makes all batches of the old segment durable.
    /// 3. `list` the new segment.
    /// 4. Record the old segment's `last_seq`, add the new one to `self.segments`, replace `log`
    ///    (`Log::new`), and wake the merge thread (`self.signal.merge`).
    ///
    /// A merge changes `self.segments` concurrently, so update it with `ArcSwap::rcu`. The new file
    /// needs only `SEGMENT_HEAD` bytes; `make_room` allocates the rest.
    pub(super) fn roll(&self, log: &mut Log) -> Result<()> {
        // stage 1a
        let head = SegmentHead {
            uid: self.uid,
            listed: Listed { id: self.next_id()?, origin: Origin::Log },
            first_seq: log.last_seq + 1,
            clean_seq: 0,
            durable: log.durable,
        };
        // The first write allocates more, if there is space.
        let allocated = SEGMENT_HEAD as u64;
        let segment = Arc::new(Segment::create(&self.folder, head, allocated)?);
        self.seal_newest(log, &segment)?;
        self.list(log, head.listed)?;
        log.segment.last_seq.store(log.last_seq, Ordering::Relaxed);
        self.segments.rcu(|segments| {
            let mut segments = (**segments).clone();
            segments.insert(Arc::clone(&segment));
            segments
        });
        *log = Log::new(segment, allocated, log.last_seq, log.last_seq);
        self.signal.merge();
        Ok(())
    }

    /// Seals the newest segment, which makes all its batches durable. On a full disk it stays writable,
    /// and `next` is removed; any other failure poisons the engine.
    fn seal_newest(&self, log: &mut Log, next: &Segment) -> Result<()> {
        let _syncing = self.lock_syncs()?;
        match seal(&log.segment, log.end, log.last_seq, log.durable) {
            Err(error @ Error::DiskFull { .. }) => {
                let _ = self.folder.remove(&next.path);
                Err(self.unseal(log, error))
            }
            sealed => sealed.map_err(|error| self.poison(error)),
        }
    }

    /// Adds a line to the manifest, and then to `self.listed`.
    ///
    /// Hold the lock of `self.listed` throughout, since a merge changes the list too. If
    /// `Folder::write_manifest` fails with `DiskFull`, `unseal` keeps the old segment writable; any
    /// other failure poisons the engine. The new file stays, for the manifest on disk may name it.
    fn list(&self, log: &mut Log, line: Listed) -> Result<()> {
        // stage 1a
        let mut listed = self.listed.lock();
        let mut lines: Vec<Listed> = listed.clone();
        lines.push(line);
        match self.folder.write_manifest(&lines) {
            Err(error @ Error::DiskFull { .. }) => return Err(self.unseal(log, error)),
            written => written.map_err(|error| self.poison(error))?,
        }
        *listed = lines;
        Ok(())
    }

    /// Undoes the seal after an error, so that the segment stays writable. Returns the error to report.
    fn unseal(&self, log: &mut Log, error: Error) -> Error {
        let cut = log.segment.file.set_len(log.end);
        match cut.and_then(|()| log.segment.file.sync_data()) {
            Ok(()) => {
                log.durable = log.last_seq;
                log.allocated = log.end;
                error
            }
            Err(error) => self.poison(log.segment.sync_failed("cut the segment", error)),
        }
    }

    /// Applies a written group to the index, and publishes it to readers.
    ///
    /// The first frame starts at `log.end` and has the sequence number `log.last_seq + 1`. Take
    /// `Index::write`. For each draft, remove its `ranges` first (`delete_range`), then `apply` its
    /// `slots`, one column family at a time. `Draft::key` of a put maps to its `Location`, with the slot's
    /// `prefix`, and that of a tombstone to `None`. Call `publish` once, at the end, so that no reader sees part of a batch.
    ///
    /// Merges depend on the byte counts. A put adds to the segment's `puts` and `live`; a
    /// tombstone, of a key or a range, adds to its `removals`. Report each replaced or removed
    /// version to `superseded` and each change to `Usage::change`, with the lengths of the old and
    /// the new value; the index calls back once for each change, in order.
    ///
    /// `Slot::record_len` is the size of a put or a tombstone, and `range_len` that of a range.
    fn apply(&self, log: &Log, drafts: &[&Draft]) {
        // stage 1a
        if drafts.is_empty() {
            return;
        }
        let mut writer = self.index.write();
        let mut start = log.end;
        let mut seq = log.last_seq;
        for draft in drafts {
            seq += 1;
            for (cf, range) in &draft.ranges {
                log.segment.removals.fetch_add(range_len(range), Ordering::Relaxed);
                writer.delete_range(*cf, range, seq, |key, before, _| {
                    self.superseded(key.len(), before);
                    let before = before.map(|location| location.value_len as usize);
                    self.usage.change(*cf, key.len(), before, None);
                });
            }
            let puts = draft.slots.iter().filter(|slot| slot.kind == Kind::Put);
            let bytes = puts.map(|slot| slot.record_len()).sum();
            log.segment.puts.fetch_add(bytes, Ordering::Relaxed);
            log.segment.live.fetch_add(bytes, Ordering::Relaxed);
            for slots in draft.slots.chunk_by(|a, b| a.cf == b.cf) {
                let cf = slots[0].cf;
                let changes: Vec<Change<'_, Location>> = slots
                    .iter()
                    .map(|slot| {
                        let location = Location {
                            segment: log.segment.id,
                            offset: (start + u64::from(slot.offset)) as u32,
                            value_len: slot.value_len,
                            prefix: Some(slot.prefix),
                        };
                        let value = (slot.kind == Kind::Put).then_some(location);
                        Change { key: draft.key(slot), value }
                    })
                    .collect();
                let mut after = slots.iter();
                writer.apply(cf, &changes, seq, |key, before, _| {
                    let slot = after.next().expect("one effect a change, in order");
                    let put = slot.kind == Kind::Put;
                    if !put {
                        log.segment.removals.fetch_add(slot.record_len(), Ordering::Relaxed);
                    }
                    self.superseded(key.len(), before);
                    let before = before.map(|location| location.value_len as usize);
                    let after = put.then_some(slot.value_len as usize);
                    self.usage.change(cf, key.len(), before, after);
                });
            }
            start += draft.len();
        }
        writer.publish(seq);
    }

    /// Accounts for a record that is no longer live.
    fn superseded(&self, key: usize, before: Option<&Location>) {
        let Some(location) = before else { return };
        if let Some(segment) = self.segments.load().get(location.segment) {
            let bytes = record_len(key, location.value_len);
            segment.live.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

fn frame_bytes(group: &[Arc<Request<Draft>>]) -> u64 {
    group.iter().filter_map(|it| it.draft.as_ref()).map(Draft::len).sum()
}

/// Returns the size of a range tombstone. Its key is the start, and its value is one byte followed by the end.
fn range_len(range: &crate::Range) -> u64 {
    let end = range.end.as_ref().map_or(0, |end| end.len());
    record_len(range.start.len(), 1 + end as u32)
}
