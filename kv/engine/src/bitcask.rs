//! The engine that keeps data: append-only segments, and an index of all keys in memory.
//!
//! After Sheehy and Smith, "Bitcask: A Log-Structured Hash Table for Fast Key/Value Data" (2010),
//! but with an ordered index, versions for views, and atomic batches.
//!
//! ```text
//!   write -> queue -> log -> segment file, sync -> index -> publish
//!   get   -> index -> cache, or segment file, CRC checked
//! ```
//!
//! - [`frame`] draws the bytes of a segment, [`manifest`] the files.
//! - [`mod@recover`] decides after a crash what is durable.
//! - Readers take no lock that a writer or a merge holds.
//!
//! Left out: keys that do not fit into memory; compression.

mod background;
mod cache;
mod check;
mod draining;
mod frame;
mod hint;
mod load;
mod location;
mod log;
mod look_ahead;
mod manifest;
mod merge;
mod options;
mod read_ahead;
mod recover;
mod run;
mod salvage;
mod scan;
mod segment;
mod segment_head;
mod survey;
mod tail;

use std::cell::RefCell;
use std::fmt;
use std::num::NonZeroU32;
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

use self::log::Log;
use crate::engine::walk::{Visitor, Walk};
use crate::folder::{Folder, corrupt};
use crate::index::{Cursor, Index, Pin};
use crate::plan::Plan;
use crate::queue::Queue;
use crate::usage::Usage;
use crate::{
    Batch, Cf, Direction, Durability, Engine, Entries, Error, Lookup, Pairs, Peek, Range, Result,
    Sizes, Stats, View,
};
use background::{Signal, Threads};
use cache::Cache;
use frame::{Draft, RECORD_HEAD, Record};
use location::Location;
use look_ahead::LookAhead;
use merge::Merge;
use read_ahead::ReadAhead;
use recover::recover;
use segment::{Segment, Segments};
use segment_head::{Listed, Origin, SEGMENT_HEAD, SegmentHead};

/// The version of the format that this code reads and writes.
const VERSION: &str = "1";

/// Opens the bitcask in a folder, or makes one in a new or empty folder.
///
/// # Errors
/// `Locked` if it is in use, `WrongEngine` or `Format` if the folder was made by something else,
/// `Corrupt` if durable data is damaged, `Invalid` for options out of their limits.
pub fn open(fs: Arc<dyn Fs>, path: impl AsRef<Path>, options: Options) -> Result<Bitcask> {
    Bitcask::open(fs, path.as_ref(), options)
}

/// An open bitcask.
pub struct Bitcask {
    shared: Arc<Shared>,
    threads: Threads,
}

#[derive(Debug, Default)]
struct Counters {
    batches: AtomicU64,
    written_bytes: AtomicU64,
    syncs: AtomicU64,
    merges: AtomicU64,
}

/// State shared by all threads of a bitcask.
struct Shared {
    folder: Folder,
    options: Options,
    uid: u64,
    index: Arc<Index<Location>>,
    segments: ArcSwap<Segments>,
    usage: Usage,
    queue: Queue<Draft>,
    log: Mutex<Log>,
    /// Held while the log is synced.
    syncing: Mutex<()>,
    /// The lines of the manifest on disk.
    listed: Mutex<Vec<Listed>>,
    /// The highest segment number that was given out.
    newest_id: Mutex<NonZeroU32>,
    merge: Mutex<Option<Merge>>,
    signal: Signal,
    cache: Cache,
    poison: OnceLock<String>,
    counters: Counters,
    _lock: Box<dyn DirLock>,
}

impl fmt::Debug for Bitcask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bitcask").field("path", &self.shared.folder.path).finish_non_exhaustive()
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("path", &self.folder.path).finish_non_exhaustive()
    }
}

impl Bitcask {
    fn open(fs: Arc<dyn Fs>, path: &Path, options: Options) -> Result<Bitcask> {
        options.validate()?;
        let folder = Folder { fs, path: path.to_path_buf() };
        folder.make()?;
        let lock = folder.lock()?;
        let uid = folder.check_format("bitcask", VERSION, options.uid)?;
        let mut recovered = recover(&folder, uid)?;
        let last_seq = recovered.last_seq;
        let ids = recovered.listed.iter().map(|listed| listed.id.get());
        let mut newest = ids.max().unwrap_or(0);
        let log = match recovered.open {
            Some(segment) => {
                let end = segment.end.load(Ordering::Relaxed);
                Log::open(segment, end, last_seq)?
            }
            None => {
                let id = newest.checked_add(1).and_then(NonZeroU32::new);
                let id = id.ok_or_else(no_numbers)?;
                newest = id.get();
                let listed = Listed { id, origin: Origin::Log };
                let (first_seq, durable) = (last_seq + 1, last_seq);
                let head = SegmentHead { uid, listed, first_seq, clean_seq: 0, durable };
                let allocated = options.allocate_bytes.max(SEGMENT_HEAD as u64);
                let segment = Arc::new(Segment::create(&folder, head, allocated)?);
                recovered.listed.push(head.listed);
                folder.write_manifest(&recovered.listed)?;
                recovered.segments.insert(Arc::clone(&segment));
                Log::new(segment, allocated, last_seq, last_seq)
            }
        };
        let shared = Shared {
            folder,
            cache: Cache::new(options.cache_bytes),
            options,
            uid,
            index: Arc::new(recovered.index),
            segments: ArcSwap::from_pointee(recovered.segments),
            usage: recovered.usage,
            queue: Queue::default(),
            log: Mutex::new(log),
            syncing: Mutex::new(()),
            listed: Mutex::new(recovered.listed),
            newest_id: Mutex::new(NonZeroU32::new(newest).ok_or_else(no_numbers)?),
            merge: Mutex::new(None),
            signal: Signal::default(),
            poison: OnceLock::new(),
            counters: Counters::default(),
            _lock: lock,
        };
        let shared = Arc::new(shared);
        let threads = Threads::start(&shared)?;
        Ok(Bitcask { shared, threads })
    }

    /// Does a bounded piece of the work that is due: writes a hint, or a slice of a merge. Returns
    /// whether there may be more. Threads do this in the background, unless they are turned off.
    ///
    /// # Errors
    /// `Corrupt` where a segment to merge is damaged: it stays as it is. `DiskFull`, `Io`: the work
    /// stays to be done.
    pub fn merge_step(&self) -> Result<bool> {
        self.shared.merge_step(|_| Vec::new())
    }

    /// Syncs if a write at the level `interval` has waited for long enough at the moment `now`.
    /// Returns whether it did. A thread does this in the background, unless it is turned off.
    ///
    /// # Errors
    /// A failed sync poisons the engine.
    pub fn sync_due(&self, now: Instant) -> Result<bool> {
        self.shared.sync_due(now)
    }
}

impl Drop for Bitcask {
    fn drop(&mut self) {
        self.threads.stop(&self.shared);
        // A clean shutdown is durable, and the next start can detect it.
        if let Err(error) = self.shared.close() {
            ::log::warn!("the bitcask was not closed cleanly"; "error" => error.to_string());
        }
    }
}

fn no_numbers() -> Error {
    Error::Invalid("all segment numbers are used up".to_owned())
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

    fn check_poison(&self) -> Result<()> {
        match self.poison.get() {
            Some(reason) => Err(Error::Poisoned(reason.clone())),
            None => Ok(()),
        }
    }

    /// A number for a new segment.
    fn next_id(&self) -> Result<NonZeroU32> {
        let mut newest = self.newest_id.lock();
        *newest = newest.checked_add(1).ok_or_else(no_numbers)?;
        Ok(*newest)
    }

    /// Reads the value that `find` finds in the index. A merge may have moved it away between the
    /// look into the index and the look at the segment; then the index is asked again.
    fn read(
        &self,
        key: &[u8],
        find: impl Fn() -> Option<(u64, Location)>,
    ) -> Result<Option<Bytes>> {
        self.read_with(key, find, Some(&self.cache))
    }

    /// Records that a segment has a damaged record, for the background work to handle.
    fn found_damaged(&self, segment: &Segment, error: &Error) {
        if matches!(error, Error::Corrupt { .. })
            && !segment.is_unreadable.swap(true, Ordering::Relaxed)
        {
            self.signal.merge();
        }
    }

    /// Reads a value through the cache, if one is given, or from the disk.
    ///
    /// `find` looks the key up in the index and returns its sequence number and location; `None`
    /// means that the key is absent. On a cache miss, take the segment from `self.segments`, call
    /// `read_value`, and cache the result. Pass a read error to `found_damaged` before returning
    /// it.
    ///
    /// A merge may remove the segment between the two lookups. Call `find` again then: it returns
    /// the new location. `check_moved` fails if it returns the same missing location twice. Take no
    /// lock that a writer holds.
    fn read_with(
        &self,
        key: &[u8],
        find: impl Fn() -> Option<(u64, Location)>,
        cache: Option<&Cache>,
    ) -> Result<Option<Bytes>> {
        // stage 1a
        let mut gone = None;
        loop {
            let Some((seq, location)) = find() else { return Ok(None) };
            if let Some(value) = cache.and_then(|cache| cache.get(location)) {
                return Ok(Some(value));
            }
            let segments = self.segments.load();
            if let Some(segment) = segments.get(location.segment) {
                let value = read_value(segment, location, seq, key, false);
                let value = value.inspect_err(|error| self.found_damaged(segment, error))?;
                if let Some(cache) = cache {
                    cache.insert(location, &value);
                }
                return Ok(Some(value));
            }
            gone = Some(self.check_moved(gone, location)?);
        }
    }

    /// Returns a location whose segment is gone, unless the lookup before has found the same one: the
    /// index is wrong then, and another lookup would not help.
    fn check_moved(&self, before: Option<Location>, location: Location) -> Result<Location> {
        if before == Some(location) {
            let path = self.folder.segment(location.segment);
            let reason = "the index names a segment that is gone";
            return Err(corrupt(&path, location.offset.into(), reason));
        }
        Ok(location)
    }
}

impl Shared {
    /// Reads a value that the index has found, if that needs no disk.
    fn read_nowait(&self, key: &[u8], found: Option<(u64, Location)>) -> Result<Lookup> {
        let Some((seq, location)) = found else { return Ok(Lookup::Ready(None)) };
        if let Some(value) = self.cache.get(location) {
            return Ok(Lookup::Ready(Some(value)));
        }
        let segments = self.segments.load();
        let Some(segment) = segments.get(location.segment) else { return Ok(Lookup::MayBlock) };
        match read_value(segment, location, seq, key, true) {
            Ok(value) => {
                self.cache.insert(location, &value);
                Ok(Lookup::Ready(Some(value)))
            }
            // A blocking read will report the error, if it is a real one.
            Err(Error::Io { .. }) => Ok(Lookup::MayBlock),
            Err(error) => Err(error),
        }
    }
}

/// Records up to this size are read into a buffer of the thread, in bytes.
const SMALL_RECORD: usize = 8 << 10;

/// Reads and checks one record. If it must not wait, `Io` with `WouldBlock` means that it would.
fn read_value(
    segment: &Segment,
    location: Location,
    seq: u64,
    key: &[u8],
    nowait: bool,
) -> Result<Bytes> {
    thread_local! {
        static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }
    let len = RECORD_HEAD + key.len() + location.value_len as usize;
    if len > SMALL_RECORD {
        let mut bytes = vec![0; len];
        read_record(segment, location, seq, key, &mut bytes, nowait)?;
        return Ok(Bytes::from(bytes).split_off(RECORD_HEAD + key.len()));
    }
    // A small value is copied: that costs less than to keep its record.
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(SMALL_RECORD, 0);
        let bytes = &mut buffer[..len];
        read_record(segment, location, seq, key, bytes, nowait)?;
        Ok(Bytes::copy_from_slice(&bytes[RECORD_HEAD + key.len()..]))
    })
}

/// Fills `bytes` with the record at `location`, and verifies it.
///
/// `bytes` has the record's exact length. With `nowait`, use `File::read_at_nowait` and treat a
/// short read as `WouldBlock`; otherwise use `read_exact_at`. Wrap I/O errors with
/// `Segment::failed`.
///
/// `Record::parse` verifies the checksum, given the segment's salt and `seq`. A bad checksum,
/// another key or another length is `Segment::corrupt`: unverified bytes must never be returned.
fn read_record(
    segment: &Segment,
    location: Location,
    seq: u64,
    key: &[u8],
    bytes: &mut [u8],
    nowait: bool,
) -> Result<()> {
    // stage 1a
    let offset = u64::from(location.offset);
    let read = if nowait {
        segment.file.read_at_nowait(bytes, offset).and_then(|count| match count {
            // A part of it is in memory: the rest is not.
            _ if count < bytes.len() => Err(std::io::ErrorKind::WouldBlock.into()),
            _ => Ok(()),
        })
    } else {
        segment.file.read_exact_at(bytes, offset)
    };
    read.map_err(|e| segment.failed("read the segment", e))?;
    let record = Record::parse(bytes, segment.salt, seq);
    let record = record.map_err(|reason| segment.corrupt(offset, reason))?;
    if record.key != key || record.len() != bytes.len() as u64 {
        return Err(segment.corrupt(offset, "the record is of another key or size"));
    }
    Ok(())
}

impl Shared {
    /// Commits a frame, in a group with those of other threads.
    fn submit(&self, draft: Draft, durability: Durability) -> Result<()> {
        if draft.ranges.is_empty() && draft.slots.is_empty() {
            return self.check_poison();
        }
        let bytes = draft.len() as usize;
        self.queue.write(Some(draft), bytes, durability, self.options.group_bytes, |group| {
            self.commit(group);
        })
    }
}

impl Engine for Bitcask {
    fn write(&self, batch: Batch, durability: Durability) -> Result<()> {
        let draft = Draft::new(Plan::borrowing(&batch)?)?;
        drop(batch);
        self.shared.submit(draft, durability)
    }

    fn write_borrowed(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.shared.submit(Draft::new(Plan::borrowing(batch)?)?, durability)
    }

    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        self.shared.read(key, || self.shared.index.get(cf, key))
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        self.shared.read_nowait(key, self.shared.index.get(cf, key))
    }

    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        self.shared.index.get_each(cf, keys, |at, location| {
            found[at] =
                location.map_or(Peek::Absent, |it| it.prefix.map_or(Peek::Unknown, Peek::Present));
        });
    }

    fn verify(&self, cf: Cf, key: &[u8]) -> Result<u64> {
        let value = self.shared.read_with(key, || self.shared.index.get(cf, key), None)?;
        Ok(value.map_or(0, |value| (key.len() + value.len()) as u64))
    }

    /// Returns a view of everything published so far.
    ///
    /// `Index::view` returns a pin, which keeps the view's versions in the index and in the
    /// segments until it is dropped. Copy no data.
    fn view(&self) -> Result<Arc<dyn View>> {
        // stage 1b
        Ok(Arc::new(BitcaskView {
            pin: self.shared.index.view(),
            shared: Arc::clone(&self.shared),
        }))
    }

    fn flush(&self) -> Result<()> {
        let shared = &self.shared;
        shared.queue.write(None, 0, Durability::Always, shared.options.group_bytes, |group| {
            shared.commit(group);
        })
    }

    fn merge(&self) -> Result<()> {
        self.shared.merge_all()
    }

    fn stats(&self) -> Stats {
        let shared = &self.shared;
        let segments = shared.segments.load();
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Stats {
            cfs: shared.usage.stats(),
            disk_bytes: segments.iter().map(|segment| segment.len()).sum(),
            dead_bytes: segments.iter().map(|segment| segment.dead()).sum(),
            syncs: load(&shared.counters.syncs),
            batches: load(&shared.counters.batches),
            written_bytes: load(&shared.counters.written_bytes),
            extra: vec![
                ("segments", segments.iter().count() as u64),
                ("merges", load(&shared.counters.merges)),
            ],
        }
    }
}

/// Number of pairs after which [`View::iter_nowait`] reads ahead instead of going through the cache.
const CACHED_PAIRS_MAX: usize = 32;

/// A view of a [`Bitcask`].
#[derive(Debug)]
struct BitcaskView {
    pin: Pin<Location>,
    shared: Arc<Shared>,
}

impl BitcaskView {
    fn cursor(&self, cf: Cf, range: Range, direction: Direction) -> Cursor<Location> {
        self.pin.index.cursor(cf, self.pin.seq, range, direction)
    }
}

fn sizes_of(mut cursor: Cursor<Location>) -> Sizes<'static> {
    Box::new(std::iter::from_fn(move || {
        cursor.next(|key, _, location| Ok((Bytes::copy_from_slice(key), location.value_len.into())))
    }))
}

impl View for BitcaskView {
    /// Reads a key as of the view's sequence number.
    ///
    /// Give `Shared::read` a lookup with `Index::get_at`; it repeats the lookup if a merge has
    /// moved the value.
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        // stage 1b
        self.shared.read(key, || self.pin.index.get_at(cf, key, self.pin.seq))
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        self.shared.read_nowait(key, self.pin.index.get_at(cf, key, self.pin.seq))
    }

    /// Iterates lazily over the pairs of a range as of the view's sequence number.
    ///
    /// `self.cursor` yields keys with their locations; read each value with `Shared::read`. The
    /// cursor's location may be stale after a merge, so a repeated lookup must ask `Index::get_at`.
    /// A failed read is an `Err` item. A `LookAhead` is optional: it only makes scans from the disk faster.
    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        // stage 1b
        let (mut cursor, mut look_ahead) =
            (self.cursor(cf, range, direction), LookAhead::default());
        Box::new(std::iter::from_fn(move || {
            let (key, found) = cursor
                .next(|key, seq, location| (Bytes::copy_from_slice(key), (seq, *location)))?;
            if look_ahead.step() {
                match self.shared.read_nowait(&key, Some(found)) {
                    Ok(Lookup::Ready(Some(value))) => return Some(Ok((key, value))),
                    _ => look_ahead.before_wait(&self.shared, &cursor),
                }
            }
            let mut first = Some(found);
            let value = {
                let first = std::cell::Cell::new(first.take());
                self.shared.read(&key, || {
                    first.take().or_else(|| self.pin.index.get_at(cf, &key, self.pin.seq))
                })
            };
            match value {
                Ok(Some(value)) => Some(Ok((key, value))),
                Ok(None) => unreachable!("a version that a view needs does not go"),
                Err(error) => Some(Err(error)),
            }
        }))
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let (mut cursor, mut ahead) = (self.cursor(cf, range, direction), ReadAhead::new(false));
        let (shared, mut count) = (&*self.shared, 0);
        Box::new(std::iter::from_fn(move || {
            count += 1;
            cursor.next_beside(|rest, key, seq, location| {
                let is_long = count > CACHED_PAIRS_MAX;
                let read =
                    is_long.then(|| ahead.value(&shared.segments, rest, key, seq, *location));
                let value = match read.flatten() {
                    Some(value) => Bytes::copy_from_slice(value),
                    None => shared.read_nowait(key, Some((seq, *location)))?.present()?,
                };
                Ok((Bytes::copy_from_slice(key), value))
            })
        }))
    }

    /// Iterates lazily over the keys of a range with `self.cursor`, without reading the disk.
    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        // stage 1b
        let mut cursor = self.cursor(cf, range, direction);
        Box::new(std::iter::from_fn(move || {
            cursor.next(|key, _, _| Ok(Bytes::copy_from_slice(key)))
        }))
    }

    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> Result<Option<(Bytes, Bytes)>> {
        let mut cursor = self.pin.index.cursor_within(cf, self.pin.seq, keys, direction);
        let first = cursor.next(|key, _, location| {
            let value = self.shared.cache.get(*location);
            let value = value.map_or_else(|| self.get(cf, key), |cached| Ok(Some(cached)))?;
            Ok((Bytes::copy_from_slice(key), value.expect("a version that a view needs stays")))
        });
        first.transpose()
    }

    fn sizes(&self, cf: Cf, range: Range) -> Sizes<'_> {
        sizes_of(self.cursor(cf, range, Direction::Forward))
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        Some(sizes_of(self.cursor(cf, range, direction)))
    }

    fn prefetch(&self, cf: Cf, keys: &[&[u8]]) {
        self.pin.index.prefetch(cf, keys);
    }

    fn has_keys_in_memory(&self) -> bool {
        true
    }

    fn starts_reads(&self) -> bool {
        true
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        let Walk { cf, range, direction, may_block, needs_prefixes_only } = walk;
        let (mut cursor, mut ahead) =
            (self.cursor(cf, range, direction), ReadAhead::new(may_block));
        let mut look_ahead = LookAhead::default();
        loop {
            // Returns whether the walk goes on, or else the key if it needs the disk.
            let visit = |rest: &_, key: &[u8], seq, location: &Location| {
                if visitor.skips(key) {
                    return Ok(true);
                }
                if let Some(prefix) = location.prefix.filter(|_| needs_prefixes_only) {
                    return Ok(visitor.visit(key, &prefix));
                }
                if let Some(value) = ahead.value(&self.shared.segments, rest, key, seq, *location) {
                    return Ok(visitor.visit(key, value));
                }
                match self.shared.read_nowait(key, Some((seq, *location))) {
                    Ok(Lookup::Ready(Some(value))) => Ok(visitor.visit(key, &value)),
                    _ => Err(key.to_vec()),
                }
            };
            look_ahead.step();
            let goes_on = match cursor.next_beside(visit) {
                None => false,
                Some(Ok(goes_on)) => goes_on,
                Some(Err(_)) if !may_block => return Ok(false),
                Some(Err(key)) => {
                    look_ahead.before_wait(&self.shared, &cursor);
                    let value = self.get(cf, &key)?.expect("a version that a view needs stays");
                    visitor.visit(&key, &value)
                }
            };
            if !goes_on {
                return Ok(true);
            }
        }
    }
}

#[cfg(test)]
mod tests;
