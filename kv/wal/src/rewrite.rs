//! Carries out a purge: rewrites what is left in old segments, then frees these.
//!
//! Order, each step durable before the next: the rewritten entries; the record that the segments
//! are not needed; their removal.
//!
//! Old entries have usually left the system's cache, so [`Purge`] reads them and removes files without the [`Appender`], and
//! writers go on meanwhile. A block is dropped if they have changed anything in it.

use std::path::PathBuf;
use std::sync::Arc;

use crate::appender::{Appender, Durability};
use crate::batch::Ops;
use crate::dir::SegmentFile;
use crate::error::{Error, Result};
use crate::group::{Group, Slot};
use crate::id::GroupId;
use crate::metrics::count;
use crate::purge::{PurgePlan, PurgeReport, plan};
use crate::record::{Item, Note, RunKind, Stored, entry_crc};
use crate::store::{Segment, State, Store};

/// Maximum bytes rewritten per block.
const CHUNK: u64 = 256 << 10;

/// Number of items at which a block takes no further group.
const ITEMS_MAX: usize = 256;

/// A disk is tight if it has no room for this many segments.
const TIGHT_SEGMENTS: u64 = 16;

/// A purge that is under way; other writes may come between its steps.
#[derive(Debug)]
pub(crate) struct Purge {
    store: Arc<Store>,
    plan: PurgePlan,
    report: PurgeReport,
}

/// Old data that has been read, and is to be written as one block.
#[derive(Debug, Default)]
pub(crate) struct Rewrite {
    ops: Ops,
    /// Bytes of its entries and keys.
    bytes: u64,
    /// Where its entries were.
    origins: Vec<(GroupId, u64, Slot)>,
}

impl Purge {
    /// Reads the next block to rewrite; `None` once nothing is left, or the budget is spent.
    pub(crate) fn read_block(&mut self) -> Result<Option<Rewrite>> {
        let budget = self.plan.budget.saturating_sub(self.report.rewritten_bytes);
        while budget > 0 && !self.plan.rewrite.is_empty() {
            // Most groups have only a few small keys left, and a block takes a whole sector.
            let mut block = Rewrite::default();
            for id in self.plan.rewrite.iter().rev() {
                if !self.read_some(&mut block, *id)? || block.bytes >= budget {
                    break;
                }
            }
            if !block.ops.items.is_empty() {
                return Ok(Some(block));
            }
            self.plan.rewrite.pop();
        }
        Ok(None)
    }

    /// Adds a part of a group's old data to a block. Returns `false` if nothing is left, or the block is full.
    fn read_some(&self, block: &mut Rewrite, id: GroupId) -> Result<bool> {
        let (limit, chunk) = (self.plan.limit, CHUNK.min(self.store.options.batch_bytes_max() / 4));
        let state = self.store.state.read();
        let Some(group) = state.index.group(id) else { return Ok(false) };
        let (entries, keys) = (old_entries(group, limit, chunk), old_keys(group, limit, chunk));
        let of_keys = keys.iter().map(|(key, value)| (key.len() + value.len()) as u64);
        let bytes: u64 = entries.iter().map(|(_, _, slot)| slot.bytes()).chain(of_keys).sum();
        let Rewrite { ops, origins, .. } = block;
        let is_full = ops.items.len() >= ITEMS_MAX || ops.bytes_max() + bytes > chunk;
        if is_full && !ops.items.is_empty() {
            return Ok(false);
        }
        // These handles keep the files readable, even if another purge frees them.
        let file_of =
            |slot: &Slot| (!slot.is_faulty()).then(|| state.segments[&slot.seq].file.clone());
        let files: Vec<_> = entries.iter().map(|(_, _, slot)| file_of(slot)).collect();
        drop(state);
        let mut notes = Vec::new();
        for ((index, term, slot), file) in entries.into_iter().zip(files) {
            origins.push((id, index, slot));
            if let Some(file) = file
                && let Some(data) = read_stored(&file, id, index, slot)?
            {
                ops.place_stored(RunKind::Rewrite, id, (index, term), (slot.stored(), &data));
                continue;
            }
            let lost = Stored { len: 0, crc: 0, lz4: false };
            ops.place_stored(RunKind::Faulty, id, (index, term), (lost, &[]));
            let known = self.store.state.read().index.damage_of(id, index, slot);
            if known.is_some_and(|known| !known.durable) {
                // Preserve the note that the entry may never have been acknowledged.
                let note = Note { group: id, first: index, count: 1, term, durable: false };
                notes.push(Item::Note(note));
            }
        }
        ops.items.append(&mut notes);
        for (key, value) in keys {
            ops.items.push(Item::Put { group: id, key: key.into(), value: value.into() });
        }
        block.bytes += bytes;
        Ok(bytes > 0)
    }

    /// Removes the files that wait for reuse if the disk is tight. They are what a burst of writes has left, and whoever
    /// shares the disk may need their space before this log can be compacted again.
    pub(crate) fn give_back(&self) -> Result<()> {
        let Store { dir, options, state, pool, .. } = &*self.store;
        let tight_bytes = TIGHT_SEGMENTS * options.segment_bytes;
        if !dir.fs.room(&dir.path).is_ok_and(|room| room.free < tight_bytes) {
            return Ok(());
        }
        let used = state.read().segments.len();
        dir.remove(&pool.take_surplus(used, options))
    }

    /// Ends the purge by removing or recycling the segments that it has freed.
    pub(crate) fn finish(self, freed: Vec<Segment>) -> Result<PurgeReport> {
        let count = freed.len();
        if count > 0 {
            dispose(&self.store, freed)?;
            self.give_back()?;
        }
        Ok(PurgeReport { freed: count, ..self.report })
    }
}

impl Rewrite {
    /// Whether all that it holds is still live below `limit`. Otherwise it would undo a later write.
    fn is_current(&self, state: &State, limit: u32) -> bool {
        let is_in_place = |(id, index, slot): &(GroupId, u64, Slot)| {
            state.index.group(*id).and_then(|group| group.slot(*index)) == Some(*slot)
        };
        let is_old = |item: &Item| {
            let Item::Put { group, key, .. } = item else { return true };
            let live = state.index.group(*group).and_then(|group| group.key_value(key));
            live.is_some_and(|it| it.seq < limit)
        };
        self.origins.iter().all(is_in_place) && self.ops.items.iter().all(is_old)
    }
}

impl Appender {
    /// Plans a purge of all segments but the current one.
    pub(crate) fn begin_purge(&self) -> Purge {
        let credit = u64::try_from(self.rewrite_credit).unwrap_or(0);
        let mut plan = plan(&self.store.state.read(), self.seq(), &self.store.options, credit);
        let blocked_by = std::mem::take(&mut plan.blocked_by);
        let report = PurgeReport { blocked_by, ..PurgeReport::default() };
        Purge { store: Arc::clone(&self.store), plan, report }
    }

    /// Writes a block of a purge, unless it is outdated. The purge then reads what is left of it again.
    pub(crate) fn rewrite(&mut self, purge: &mut Purge, block: Rewrite) -> Result<()> {
        if !block.is_current(&self.store.state.read(), purge.plan.limit) {
            return Ok(());
        }
        self.commit(vec![block.ops], Durability::Deferred)?;
        count(&self.store.counters.rewritten_bytes, block.bytes);
        self.rewrite_credit = self.rewrite_credit.saturating_sub_unsigned(block.bytes);
        purge.report.rewritten_bytes += block.bytes;
        Ok(())
    }

    /// Records that the oldest segments are not needed, and takes them out of the log.
    pub(crate) fn free_segments(&mut self) -> Result<Vec<Segment>> {
        let (first, limit) = {
            let state = self.store.state.read();
            let oldest = state.index.usage().oldest().unwrap_or(self.seq());
            (state.first_seq, oldest.min(self.seq()))
        };
        if limit <= first {
            return Ok(Vec::new());
        }
        self.sync()?;
        let mut ops = Ops::default();
        ops.items.push(Item::PurgedTo { seq: limit });
        self.commit(vec![ops], Durability::Synced)?;
        Ok(self.release(limit))
    }

    fn release(&self, limit: u32) -> Vec<Segment> {
        let mut state = self.store.state.write();
        state.first_seq = limit;
        let kept = state.segments.split_off(&limit);
        std::mem::replace(&mut state.segments, kept).into_values().collect()
    }
}

/// Reads an entry's stored bytes; `None` if they are damaged. A read error aborts the purge,
/// since it may be transient.
fn read_stored(
    file: &SegmentFile,
    group: GroupId,
    index: u64,
    slot: Slot,
) -> Result<Option<Vec<u8>>> {
    let mut bytes = vec![0; slot.len() as usize];
    let what = format!("read {}", file.id.name().display());
    file.file.read_exact_at(&mut bytes, u64::from(slot.offset)).map_err(Error::io(what))?;
    let good = entry_crc(file.id.uid, group, index, &bytes) == slot.crc;
    Ok(good.then_some(bytes))
}

/// Removes or recycles segments that have left the log.
fn dispose(store: &Store, freed: Vec<Segment>) -> Result<()> {
    let (mut reuse, mut remove): (Vec<PathBuf>, Vec<PathBuf>) = (Vec::new(), Vec::new());
    for segment in freed {
        // Do not recycle a file that still has readers or was truncated.
        let alone = Arc::strong_count(&segment.file.file) == 1;
        let whole = segment.file.file.len().ok() == Some(store.options.segment_bytes);
        let names = if store.options.recycle && alone && whole { &mut reuse } else { &mut remove };
        names.push(segment.file.id.name());
    }
    remove.extend(store.pool.recycle(reuse, &store.options));
    store.dir.remove(&remove)
}

/// The first entries of a group that are below `limit`, up to about `chunk` bytes.
fn old_entries(group: &Group, limit: u32, chunk: u64) -> Vec<(u64, u64, Slot)> {
    let mut bytes = 0;
    let old = group.entries().filter(|(_, _, slot)| slot.seq < limit);
    old.take_while(|(_, _, slot)| {
        let fits = bytes == 0 || bytes + slot.bytes() <= chunk;
        bytes += slot.bytes();
        fits
    })
    .collect()
}

fn old_keys(group: &Group, limit: u32, chunk: u64) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut bytes = 0;
    let old = group.keys().iter().filter(|kv| kv.seq < limit);
    old.take_while(|kv| {
        let fits = bytes == 0 || bytes + kv.bytes() <= chunk;
        bytes += kv.bytes();
        fits
    })
    .map(|kv| (kv.key().to_vec(), kv.value().to_vec()))
    .collect()
}
