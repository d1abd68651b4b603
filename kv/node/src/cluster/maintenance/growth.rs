//! The sizes of the led regions, and splits of those that have grown too large: [`Growth`].
//!
//! ```text
//!   led region, changed since it was measured ──> Measure ──> too large: split at the cuts
//!                                                             with ids from the scheduler
//! ```
//!
//! Only leaders measure, one region at a time. A region is *due* once the applied entries may have doubled it, taken it to
//! the limit, or shrunk it by an eighth: then a large one is measured a tick, or many small ones. Any other change makes it
//! *stale*, and stale regions take turns at a low rate. The size of a removed range is not known: it makes a region due unless
//! the last ones were small. A region that is *inherited* from another leader follows those that are due, at a limited rate:
//! a store takes over thousands just when the cluster has lost one, and the scheduler knows their sizes unless it is new.
//! New ids are allocated in advance, so that a split need not wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use engine::Engine;
use mark::mark;
use proto::peer::{Region, RegionId};
use raft::NodeId;
use raftstore::{NewRegion, Split, Written};

use super::Parts;
use crate::cluster::shards::Shards;
use crate::raw::measure::{MeasureTask, Measured, RegionLimits};
use crate::ready::{Notice, Work};

/// Part of its size that a region may lose, and part of the limit that it may gain in any case, before it is due.
const CHANGE_PART: u64 = 8;

/// Removed keys that do not make a region due, however small it is.
const REMOVED_KEYS_MIN: u64 = 64;

/// Bytes of due regions after which measuring pauses until the next tick. Inherited ones get as much on average.
const TICK_BYTES: u64 = 1 << 20;

/// Bytes of stale regions that are measured a tick, on average.
const STALE_TICK_BYTES: u64 = 64 << 10;

/// Minimum number of ticks between the measurements of two stale regions.
const STALE_TICKS_MIN: u64 = 4;

/// Bytes that a region counts as at least.
const REGION_BYTES_MIN: u64 = 16 << 10;

/// Number of ids below which the scheduler is asked for more.
const IDS_LOW: u64 = 100;

/// Number of ids that it is asked for.
const IDS_WANTED: u32 = 500;

/// Ticks until a proposed split is given up.
const SPLIT_DEADLINE_TICKS: u32 = 100;

/// Sizes of the led regions, and ids for new ones.
#[derive(Debug)]
pub(super) struct Growth {
    engine: Arc<dyn Engine>,
    /// `None`: regions are not split.
    limits: Option<RegionLimits>,
    sizes: BTreeMap<RegionId, Size>,
    due: BTreeSet<RegionId>,
    /// The due region that was measured last. The others follow in the order of their ids, in a circle.
    last_due: RegionId,
    /// Regions that another store has led since this one last did.
    followed: BTreeSet<RegionId>,
    inherited: BTreeSet<RegionId>,
    /// Bytes that were measured beyond the credit of past ticks. Inherited regions wait until they are paid off.
    debt: u64,
    /// Stale regions, in the order of their first change.
    stale: VecDeque<RegionId>,
    /// The same as a set. A region keeps its place while another store leads it.
    queued: BTreeSet<RegionId>,
    /// Tick before which no stale region is measured.
    stale_not_before: u64,
    /// The stale region that was made due last.
    last_stale: Option<RegionId>,
    /// Regions that are to be split in any case.
    wanted: BTreeSet<RegionId>,
    is_measuring: bool,
    /// Whether the region that is being measured is inherited.
    is_paced: bool,
    /// Bytes that may still be measured in this tick.
    credit: u64,
    /// Ids that were never used.
    ids: Range<u64>,
    /// Number of ids for which a split at given keys waits.
    ids_needed: u64,
}

/// Size of a led region.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    /// Bytes of its keys and values when it was measured.
    pub(super) bytes: u64,
    /// Number of its keys.
    pub(super) keys: u64,
    /// Whether it was measured since this store leads the region.
    pub(super) is_measured: bool,
    /// The version of its epoch when it was measured.
    version: u64,
    /// Bytes written since the scheduler was told.
    pub(super) written: u64,
    /// Writes since its last measurement began.
    unmeasured: Written,
    /// Whether ranges were removed before the measurement that runs.
    had_ranges: bool,
    /// Whether it has kept its size when ranges were removed last.
    has_small_ranges: bool,
}

impl Growth {
    pub(super) fn new(engine: Arc<dyn Engine>, limits: Option<RegionLimits>) -> Growth {
        Growth {
            engine,
            limits,
            sizes: BTreeMap::new(),
            due: BTreeSet::new(),
            last_due: RegionId(0),
            followed: BTreeSet::new(),
            inherited: BTreeSet::new(),
            debt: 0,
            stale: VecDeque::new(),
            queued: BTreeSet::new(),
            stale_not_before: 0,
            last_stale: None,
            wanted: BTreeSet::new(),
            is_measuring: false,
            is_paced: false,
            credit: 0,
            ids: 0..0,
            ids_needed: 0,
        }
    }

    /// Records the writes of applied entries.
    pub(super) fn wrote(&mut self, region: RegionId, written: Written) {
        let (Some(limits), Some(size)) = (self.limits, self.sizes.get_mut(&region)) else { return };
        size.written += written.bytes;
        size.unmeasured += written;
        let Written { bytes, puts, deletes, ranges, .. } = size.unmeasured;
        let has_grown = bytes >= growth_allowed(size.bytes, limits.bytes)
            || puts >= growth_allowed(size.keys, limits.keys);
        // A queue deletes what it has just put.
        let has_shrunk = ranges > 0 && !size.has_small_ranges
            || deletes.saturating_sub(puts) >= REMOVED_KEYS_MIN.max(size.keys / CHANGE_PART);
        if has_grown || has_shrunk {
            self.due.insert(region);
        } else if written != Written::default() && self.queued.insert(region) {
            self.stale.push_back(region);
        }
    }

    /// Records that this store leads a region, or no longer does.
    pub(super) fn leads(&mut self, region: RegionId, leads: bool) {
        if self.limits.is_none() {
            return;
        }
        match leads {
            true if !self.sizes.contains_key(&region) => {
                self.sizes.insert(region, Size::default());
                let is_inherited = self.followed.remove(&region);
                if is_inherited { &mut self.inherited } else { &mut self.due }.insert(region);
            }
            true => {}
            false => {
                self.sizes.remove(&region);
                self.due.remove(&region);
                self.inherited.remove(&region);
                self.wanted.remove(&region);
            }
        }
    }

    /// Records that another store leads a region.
    pub(super) fn follows(&mut self, region: RegionId) {
        self.followed.extend(self.limits.map(|_| region));
    }

    /// Makes the inherited regions due, since the scheduler knows no sizes.
    pub(super) fn hurry(&mut self) {
        self.due.append(&mut self.inherited);
    }

    /// Records that the keys or members of a region have changed. Only a change of its keys makes it due.
    pub(super) fn changed(&mut self, region: RegionId, version: Option<u64>) {
        if version.is_none() {
            self.followed.remove(&region);
        }
        if let Some(size) = self.sizes.get_mut(&region).filter(|it| Some(it.version) != version) {
            size.is_measured = false;
            self.due.insert(region);
        }
    }

    /// Returns the size of a led region for a report, after which no bytes count as written.
    pub(super) fn take_size(&mut self, region: RegionId) -> Size {
        let Some(size) = self.sizes.get_mut(&region) else { return Size::default() };
        Size { written: std::mem::take(&mut size.written), ..*size }
    }

    /// Returns the number of ids that the scheduler is to be asked for.
    pub(super) fn ids_wanted(&self) -> u32 {
        let needed = u32::try_from(self.ids_needed).unwrap_or(u32::MAX);
        match self.ids.end - self.ids.start < IDS_LOW.max(self.ids_needed) {
            true => IDS_WANTED.saturating_add(needed),
            false => 0,
        }
    }

    /// Takes new ids. The rest of the old ones is never used.
    pub(super) fn take_ids(&mut self, first: u64, count: u32) {
        if first > 0 && count > 0 {
            (self.ids, self.ids_needed) = (first..first.saturating_add(u64::from(count)), 0);
        }
    }

    /// Schedules a split of a region in the middle, whatever its size.
    pub(super) fn halve(&mut self, region: RegionId) {
        self.wanted.insert(region);
    }

    /// Begins the measurements of a tick.
    pub(super) fn tick<R>(&mut self, parts: &mut Parts<'_, R>) {
        if self.last_stale.is_none_or(|it| !self.due.contains(&it))
            && self.stale_not_before <= parts.now.ticks
            && let Some(region) = self.stale.pop_front()
            && self.queued.remove(&region)
            && let Some(size) = self.sizes.get(&region)
        {
            (self.last_stale, self.stale_not_before) =
                (Some(region), parts.now.ticks + pause_after(size.bytes));
            self.due.extend((size.unmeasured != Written::default()).then_some(region));
        }
        (self.credit, self.debt) = (TICK_BYTES, self.debt.saturating_sub(TICK_BYTES));
        self.measure_next(parts);
    }

    /// Measures the next region that is due.
    fn measure_next<R>(&mut self, parts: &mut Parts<'_, R>) {
        let Some(limits) = self.limits.filter(|_| !self.is_measuring) else { return };
        let mut circle = self.due.range((Excluded(self.last_due), Unbounded)).chain(&self.due);
        let inherited = self.inherited.first().filter(|_| self.debt < TICK_BYTES);
        let Some(&id) = self.wanted.first().or(circle.next()).or(inherited) else { return };
        self.is_paced = self.inherited.remove(&id);
        if self.due.remove(&id) {
            self.last_due = id;
        }
        let (must_split, regions) = (self.wanted.remove(&id), parts.shards.regions());
        let Some(region) = regions.region(id).filter(|_| regions.is_leader(id)) else {
            self.sizes.remove(&id);
            return;
        };
        let (epoch, range) = (region.epoch, raftstore::range_of(region));
        match self.engine.view() {
            Ok(view) => {
                self.is_measuring = true;
                let size = self.sizes.entry(id).or_default();
                size.had_ranges = std::mem::take(&mut size.unmeasured).ranges > 0;
                let task = MeasureTask { region: id, epoch, range, view, limits, must_split };
                parts.out.work.push(Work::Measure(task));
            }
            Err(error) => parts.out.notices.push(Notice::Alarm(id, error.to_string())),
        }
    }

    /// Handles the size of a region, and splits it if it is too large. Returns the region if its size is to be reported.
    pub(super) fn measured<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        measured: Option<engine::Result<Measured>>,
    ) -> Option<RegionId> {
        self.is_measuring = false;
        // Damaged data is told by the check of all data; a region that was not measured will change again.
        let Measured { region: id, epoch, bytes, keys, cuts } = measured?.ok()?;
        let size = self.sizes.get_mut(&id)?;
        if parts.shards.regions().region(id)?.epoch.version != epoch.version {
            self.due.insert(id);
            return None;
        }
        if size.had_ranges {
            // A small region costs little to measure.
            size.has_small_ranges =
                bytes > STALE_TICK_BYTES && bytes >= size.bytes - size.bytes / CHANGE_PART;
        }
        if self.last_stale.take_if(|it| *it == id).is_some() {
            self.stale_not_before = parts.now.ticks + pause_after(bytes);
        }
        if self.is_paced {
            self.debt += bytes;
        }
        (size.bytes, size.keys, size.is_measured, size.version) =
            (bytes, keys, true, epoch.version);
        self.credit = self.credit.saturating_sub(bytes.max(REGION_BYTES_MIN));
        if !cuts.is_empty() {
            self.split(parts.shards, id, cuts);
        } else if self.credit > 0 {
            self.measure_next(parts);
        }
        Some(id)
    }

    /// Proposes to split a region at all these keys, or else asks for the ids, so that a later call can.
    pub(super) fn split_at_all<R>(
        &mut self,
        shards: &mut Shards<R>,
        id: RegionId,
        cuts: Vec<Bytes>,
    ) {
        let peers = shards.regions().region(id).map_or(0, |it| it.peers.len());
        match (cuts.len() * (peers + 1)) as u64 {
            needed if needed > self.ids.end - self.ids.start => self.ids_needed = needed,
            _ => self.split(shards, id, cuts),
        }
    }

    /// Proposes to split a region at these keys, or at as many of them as there are ids for.
    pub(super) fn split<R>(&mut self, shards: &mut Shards<R>, id: RegionId, cuts: Vec<Bytes>) {
        let Some(region) = shards.regions().region(id) else { return };
        let parts: Vec<NewRegion> =
            cuts.into_iter().map_while(|start| self.new_region(region, start)).collect();
        if parts.is_empty() {
            // Ids come with the next answer of the scheduler.
            self.due.insert(id);
            return;
        }
        mark!("a region is split");
        let (split, tag) = (Split { epoch: region.epoch, parts }, shards.next_tag());
        shards.regions_mut().split(tag, id, &split, SPLIT_DEADLINE_TICKS);
    }

    fn new_region(&mut self, parent: &Region, start: Bytes) -> Option<NewRegion> {
        if self.ids.end - self.ids.start <= parent.peers.len() as u64 {
            return None;
        }
        let id = RegionId(self.ids.next()?);
        Some(NewRegion {
            id,
            start,
            peers: self.ids.by_ref().take(parent.peers.len()).map(NodeId).collect(),
        })
    }
}

/// Returns the bytes or keys that may be written to a region of a size before it is due.
fn growth_allowed(size: u64, limit: u64) -> u64 {
    size.min(limit.saturating_sub(size)).max(limit.div_ceil(CHANGE_PART))
}

/// Returns the ticks for which no stale region is measured after one of a size.
fn pause_after(bytes: u64) -> u64 {
    STALE_TICKS_MIN.max(bytes / STALE_TICK_BYTES)
}
