//! The sizes of the led regions, and splits of those that have grown too large: [`Growth`].
//!
//! ```text
//!   led region, changed since it was measured ──> Measure ──> too large: split at the cuts
//!                                                             with ids from the scheduler
//! ```
//!
//! Only leaders measure, one region at a time. A region is *due* once the applied entries may have changed its size by an
//! eighth: then a large one is measured a tick, or many small ones. Any other change makes it *stale*, and stale regions
//! take turns at a low rate. New ids are allocated in advance, so that a split need not wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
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

/// Part of its size by which a region may change before it is due: an eighth.
const CHANGE_PART: u64 = 8;

/// Removed keys that do not make a region due, however small it is.
const REMOVED_KEYS_MIN: u64 = 64;

/// Bytes of due regions after which measuring pauses until the next tick.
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
    /// Stale regions, in the order of their first change.
    stale: VecDeque<RegionId>,
    /// Tick before which no stale region is measured.
    stale_not_before: u64,
    /// Regions that are to be split in any case.
    wanted: BTreeSet<RegionId>,
    is_measuring: bool,
    /// Bytes that may still be measured in this tick.
    credit: u64,
    /// Ids that were never used.
    ids: Range<u64>,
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
    /// Bytes written since the scheduler was told.
    pub(super) written: u64,
    /// Writes since its last measurement began.
    unmeasured: Written,
    /// Whether it is among the stale regions.
    is_stale: bool,
}

impl Growth {
    pub(super) fn new(engine: Arc<dyn Engine>, limits: Option<RegionLimits>) -> Growth {
        Growth {
            engine,
            limits,
            sizes: BTreeMap::new(),
            due: BTreeSet::new(),
            stale: VecDeque::new(),
            stale_not_before: 0,
            wanted: BTreeSet::new(),
            is_measuring: false,
            credit: 0,
            ids: 0..0,
        }
    }

    /// Records the writes of applied entries.
    pub(super) fn wrote(&mut self, region: RegionId, written: Written) {
        let (Some(limits), Some(size)) = (self.limits, self.sizes.get_mut(&region)) else { return };
        size.written += written.bytes;
        size.unmeasured += written;
        let Written { bytes, puts, deletes, ranges, .. } = size.unmeasured;
        let has_grown = bytes * CHANGE_PART >= limits.bytes || puts * CHANGE_PART >= limits.keys;
        let has_shrunk = ranges > 0 || deletes >= REMOVED_KEYS_MIN.max(size.keys / CHANGE_PART);
        if has_grown || has_shrunk {
            self.due.insert(region);
        } else if written != Written::default() && !std::mem::replace(&mut size.is_stale, true) {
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
                self.due.insert(region);
            }
            true => {}
            false => {
                self.sizes.remove(&region);
                self.due.remove(&region);
                self.wanted.remove(&region);
            }
        }
    }

    /// Records that the keys or members of a region have changed.
    pub(super) fn changed(&mut self, region: RegionId) {
        if let Some(size) = self.sizes.get_mut(&region) {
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
        if self.ids.end - self.ids.start < IDS_LOW { IDS_WANTED } else { 0 }
    }

    /// Takes new ids. The rest of the old ones is never used.
    pub(super) fn take_ids(&mut self, first: u64, count: u32) {
        if first > 0 && count > 0 {
            self.ids = first..first.saturating_add(u64::from(count));
        }
    }

    /// Schedules a split of a region in the middle, whatever its size.
    pub(super) fn halve(&mut self, region: RegionId) {
        self.wanted.insert(region);
    }

    /// Begins the measurements of a tick.
    pub(super) fn tick<R>(&mut self, parts: &mut Parts<'_, R>) {
        if self.due.is_empty()
            && self.stale_not_before <= parts.now.ticks
            && let Some(region) = self.stale.pop_front()
            && let Some(size) = self.sizes.get_mut(&region)
        {
            size.is_stale = false;
            self.stale_not_before =
                parts.now.ticks + STALE_TICKS_MIN.max(size.bytes / STALE_TICK_BYTES);
            self.due.extend((size.unmeasured != Written::default()).then_some(region));
        }
        self.credit = TICK_BYTES;
        self.measure_next(parts);
    }

    /// Measures the next region that is due.
    fn measure_next<R>(&mut self, parts: &mut Parts<'_, R>) {
        let Some(limits) = self.limits.filter(|_| !self.is_measuring) else { return };
        let Some(id) = self.wanted.first().or(self.due.first()).copied() else { return };
        self.due.remove(&id);
        let (must_split, regions) = (self.wanted.remove(&id), parts.shards.regions());
        let Some(region) = regions.region(id).filter(|_| regions.is_leader(id)) else {
            self.sizes.remove(&id);
            return;
        };
        let (epoch, range) = (region.epoch, raftstore::range_of(region));
        match self.engine.view() {
            Ok(view) => {
                self.is_measuring = true;
                self.sizes.entry(id).or_default().unmeasured = Written::default();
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
        (size.bytes, size.keys, size.is_measured) = (bytes, keys, true);
        self.credit = self.credit.saturating_sub(bytes.max(REGION_BYTES_MIN));
        if !cuts.is_empty() {
            self.split(parts.shards, id, cuts);
        } else if self.credit > 0 {
            self.measure_next(parts);
        }
        Some(id)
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
