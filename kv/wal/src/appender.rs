//! The one writer of a log: puts blocks on the disk, in order.
//!
//! A block is applied to the index only after it is written (and synced, where that was asked
//! for). A write that fails for lack of space leaves everything as it was; any other failed write
//! and every failed sync closes the log.

use std::io;
use std::sync::Arc;

use crate::batch::Ops;
use crate::dir::SegmentFile;
use crate::error::{Error, Result};
use crate::fs::is_exhausted;
use crate::id::Lsn;
use crate::metrics::count;
use crate::record::{Item, NOTE_BYTES_MAX};
use crate::store::{Segment, Store};
use crate::tail::{Block, Seal, Tail};

/// The point at which a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Once it is durable.
    Synced,
    /// Once it is with the operating system; a later sync makes it durable.
    Deferred,
}

/// Writes blocks.
#[derive(Debug)]
pub(crate) struct Appender {
    pub(crate) store: Arc<Store>,
    tail: Tail,
    segment: SegmentFile,
    /// Whether the segment holds written bytes that are not synced.
    unsynced: bool,
    /// Whether the last block is a mark: an empty block that declares all earlier ones durable.
    marked: bool,
    /// Bytes that `purge` may rewrite: see [`crate::Options::rewrite_percent`]. A purge moves whole
    /// entries, so it may overdraw; later purges repay the debt.
    pub(crate) rewrite_credit: i64,
    /// Buffer reused for the next block, so that small blocks need no allocation.
    buffer: Vec<u8>,
    /// Segments of earlier runs to seal once the cut is final.
    unsealed: Vec<(SegmentFile, Seal)>,
}

impl Appender {
    pub(crate) fn new(
        store: Arc<Store>,
        tail: Tail,
        segment: SegmentFile,
        unsealed: Vec<(SegmentFile, Seal)>,
    ) -> Appender {
        let rewrite_credit = store.options.rewrite_bytes_max.cast_signed();
        Appender {
            store,
            tail,
            segment,
            unsynced: false,
            marked: true,
            rewrite_credit,
            buffer: Vec::new(),
            unsealed,
        }
    }

    /// The segment that is written to.
    pub(crate) fn seq(&self) -> u32 {
        self.tail.header.id.seq
    }

    /// Writes validated batches as one block, with any pending damage notes.
    pub(crate) fn commit(&mut self, mut batches: Vec<Ops>, durability: Durability) -> Result<Lsn> {
        self.commit_or_keep(&mut batches, durability)
    }

    /// Writes validated batches as one block, after the damage notes that fit, and returns its LSN.
    /// Leaves `batches` unchanged if the disk is full, so that the caller can retry.
    pub(crate) fn commit_or_keep(
        &mut self,
        batches: &mut Vec<Ops>,
        durability: Durability,
    ) -> Result<Lsn> {
        let store = Arc::clone(&self.store);
        store.check_alive()?;
        let count_batches = batches.len() as u64;
        let mut bytes_max: u64 = batches.iter().map(Ops::bytes_max).sum();
        let limit = store.options.batch_bytes_max();
        if bytes_max > limit {
            return Err(Error::TooLarge { bytes: bytes_max, limit });
        }
        let (horizon, wants_notes) = {
            let state = store.state.read();
            ((state.synced, state.first_seq), state.index.wants_notes())
        };
        if wants_notes {
            let items_max = (limit - bytes_max) as usize / NOTE_BYTES_MAX;
            let items = store.state.write().index.unwritten_notes(items_max);
            // Notes go first: they refer to the entries as they are before these batches.
            batches.insert(0, Ops { items, ..Ops::default() });
            bytes_max += batches[0].bytes_max();
        }
        let appended = self.append(batches, bytes_max, horizon, durability);
        batches.drain(..usize::from(wants_notes));
        let block = appended?;
        let lsn = block.header.lsn;
        count(&store.counters.batches, count_batches);
        self.account(block);
        if durability == Durability::Synced {
            self.seal_old();
        }
        Ok(lsn)
    }

    /// Writes batches of at most `bytes_max` as one block, and publishes it.
    ///
    /// 1. `roll` unless the block `fits` the tail. A roll `frees_space` if all batches do.
    /// 2. Note whether the tail `is_fresh`, and call `write_block` with the `horizon`.
    /// 3. Set `unsynced`. For `Synced`, call `sync_data`.
    /// 4. Only now `advance` the tail and update the shared state: add a fresh segment to
    ///    `segments`, `apply` the block's items to the index, and set `written`. For `Synced`, also
    ///    set `synced`.
    fn append(
        &mut self,
        batches: &mut [Ops],
        bytes_max: u64,
        horizon: (Lsn, u32),
        durability: Durability,
    ) -> Result<Block> {
        // stage 1d
        if !self.tail.fits(bytes_max) {
            self.roll(batches.iter().all(Ops::frees_space))?;
        }
        let is_fresh = self.tail.is_fresh();
        let block = self.write_block(batches, horizon)?;
        self.unsynced = true;
        if durability == Durability::Synced {
            self.sync_data()?;
        }
        self.tail.advance(&block);
        let mut state = self.store.state.write();
        if is_fresh {
            let bytes = self.store.options.segment_bytes;
            state.segments.insert(self.seq(), Segment { file: self.segment.clone(), bytes });
        }
        state.index.apply(&block.items, self.seq(), block.header.payload_offset());
        state.written = block.header.lsn;
        if durability == Durability::Synced {
            state.synced = state.written;
        }
        Ok(block)
    }

    /// Takes the items out of the batches, and writes them at the tail; gives them back if that fails.
    /// `horizon` is the durable position and the first segment that the block declares.
    fn write_block(&mut self, batches: &mut [Ops], horizon: (Lsn, u32)) -> Result<Block> {
        let lens: Vec<usize> = batches.iter().map(|batch| batch.items.len()).collect();
        let block = self.tail.form(batches, horizon, std::mem::take(&mut self.buffer));
        if let Err(error) = self.segment.file.write_all_at(&block.bytes, block.header.offset) {
            let start_items = usize::from(self.tail.is_fresh());
            give_back(batches, lens, block.items.into_iter().skip(start_items));
            return Err(self.write_failed(error));
        }
        Ok(block)
    }

    /// Counts a published block, and keeps its bytes for reads.
    fn account(&mut self, block: Block) {
        let Block { header, mut bytes, used, .. } = block;
        self.marked = header.items == 0;
        self.earn_rewrite_credit(u64::from(header.total_len));
        let counters = &self.store.counters;
        count(&counters.blocks, 1);
        count(&counters.block_bytes, bytes.len() as u64);
        count(&counters.payload_bytes, u64::from(header.payload_len));
        if used <= bytes.len() / 2 {
            let copy = bytes[..used].to_vec();
            self.buffer = std::mem::replace(&mut bytes, copy);
        }
        bytes.truncate(used);
        self.store.state.write().recent.push(self.seq(), header.offset, bytes);
    }

    /// Writes notes for all damage that recovery found.
    ///
    /// Until the last note is written, blocks carry the old durability horizon, so that a recovery
    /// in between checks the same entries and finds the same damage.
    pub(crate) fn write_notes(&mut self, horizon: Lsn) -> Result<()> {
        let store = Arc::clone(&self.store);
        let wants_notes = || store.state.read().index.wants_notes();
        if !wants_notes() {
            return Ok(());
        }
        while wants_notes() {
            store.state.write().synced = horizon;
            self.commit(Vec::new(), Durability::Deferred)?;
        }
        self.sync()?;
        self.mark()
    }

    fn earn_rewrite_credit(&mut self, written: u64) {
        let options = &self.store.options;
        let earned = written * u64::from(options.rewrite_percent) / 100;
        let credit = self.rewrite_credit.saturating_add_unsigned(earned);
        self.rewrite_credit = credit.min(options.rewrite_bytes_max.cast_signed());
    }

    /// Makes all blocks up to `lsn` durable, and returns the durable position.
    ///
    /// Does not touch the disk if `lsn` is at or below the state's `synced`. Fails with
    /// `NotWritten` if it is above `written`. Otherwise calls `sync`.
    pub(crate) fn sync_to(&mut self, lsn: Lsn) -> Result<Lsn> {
        // stage 1d
        let (synced, last) = {
            let state = self.store.state.read();
            (state.synced, state.written)
        };
        if lsn <= synced {
            return Ok(synced);
        }
        if lsn > last {
            return Err(Error::NotWritten { lsn, last });
        }
        self.sync()
    }

    /// Makes everything written durable, and returns the durable position.
    ///
    /// Fail if the log is poisoned (`Store::check_alive`). Call `sync_data` only if something is
    /// `unsynced`. After it has succeeded, raise the state's `synced` to `written`, and call
    /// `seal_old`.
    pub(crate) fn sync(&mut self) -> Result<Lsn> {
        // stage 1d
        self.store.check_alive()?;
        if self.unsynced {
            self.sync_data()?;
        }
        let mut state = self.store.state.write();
        state.synced = state.written;
        let synced = state.synced;
        drop(state);
        self.seal_old();
        Ok(synced)
    }

    /// Whether a mark would protect the last block: see [`crate::Wal::mark`].
    pub(crate) fn wants_mark(&self) -> bool {
        !self.marked && !self.unsynced
    }

    /// Writes a block without items that says that all before it is durable.
    pub(crate) fn mark(&mut self) -> Result<()> {
        if self.wants_mark() {
            self.tail.next_page();
            self.commit(Vec::new(), Durability::Synced)?;
        }
        Ok(())
    }

    /// Syncs the current segment's file, and clears `unsynced`.
    ///
    /// A failed sync is never retried: call `Store::poison` and return `Error::Io`. Report the
    /// duration, measured with `Fs::now`, to the counters' `synced`.
    fn sync_data(&mut self) -> Result<()> {
        // stage 1d
        let fs = &self.store.dir.fs;
        let before = fs.now();
        let synced = self.segment.file.sync_data();
        self.store.counters.synced(fs.now().saturating_sub(before));
        if let Err(source) = synced {
            self.store.poison();
            let what = format!("sync {}", self.segment.id.name().display());
            return Err(Error::Io { what, source });
        }
        self.unsynced = false;
        Ok(())
    }

    /// Rolls over to the next segment.
    ///
    /// Make the full one durable first, and raise the state's `synced`: the first block of a
    /// segment is the evidence that the one before is complete. Then take a prepared segment from
    /// the pool, passing on `frees_space`; if that fails, the current segment stays in use.
    ///
    /// Replace the tail (`Tail::roll`) and the file. If the old tail has a `seal`, hand it to the
    /// pool's `seal` with the old file.
    fn roll(&mut self, frees_space: bool) -> Result<()> {
        // stage 1d
        if self.unsynced {
            self.sync_data()?;
            let mut state = self.store.state.write();
            state.synced = state.written;
        }
        let store = &self.store;
        let next = store.pool.take(&store.dir, &store.options, &store.counters, frees_space)?;
        let tail = self.tail.roll(next.header, next.bytes);
        let full = std::mem::replace(&mut self.tail, tail);
        let segment = std::mem::replace(&mut self.segment, next.segment);
        if let Some(seal) = full.seal() {
            store.pool.seal(&store.dir, &store.counters, segment, seal);
        }
        Ok(())
    }

    /// Seals what earlier runs left, now that a durable block in a new segment made the cut final.
    fn seal_old(&mut self) {
        for (segment, seal) in self.unsealed.drain(..) {
            self.store.pool.seal(&self.store.dir, &self.store.counters, segment, seal);
        }
    }

    fn write_failed(&self, source: io::Error) -> Error {
        if is_exhausted(&source) {
            return Error::DiskFull;
        }
        self.store.poison();
        let what = format!("write {}", self.segment.id.name().display());
        Error::Io { what, source }
    }
}

/// Moves the items of a block back into the batches they came from.
fn give_back(batches: &mut [Ops], lens: Vec<usize>, mut items: impl Iterator<Item = Item>) {
    for (batch, len) in batches.iter_mut().zip(lens) {
        batch.items = items.by_ref().take(len).collect();
    }
}
