//! Regions that have grown too large are split.
//!
//! ```text
//!   led region, much written since it was measured ──> Measure ──> too large: split at the cuts
//!                                                                  with ids from the scheduler
//! ```
//!
//! Only leaders measure, one region at a time: a large one a tick, or many small ones. New ids are allocated in
//! advance, so that a split need not wait for them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use mark::mark;
use proto::peer::{Region, RegionId};
use raft::NodeId;
use raftstore::{NewRegion, Split};

use super::Raft;
use crate::raw::measure::{MeasureTask, Measured, RegionLimits};
use crate::ready::{Notice, Work};

/// Part of the maximum size by which a region may grow before it is measured again: an eighth.
const GROWTH_PART: u64 = 8;

/// Bytes after which measuring pauses until the next tick.
const TICK_BYTES: u64 = 1 << 20;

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
    /// `None`: regions are not split.
    limits: Option<RegionLimits>,
    sizes: BTreeMap<RegionId, Size>,
    /// Led regions that are to be measured.
    due: BTreeSet<RegionId>,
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
    /// Bytes written since it was measured.
    grown: u64,
    /// Bytes written since the scheduler was told.
    pub(super) written: u64,
}

impl Growth {
    pub(super) fn new(limits: Option<RegionLimits>) -> Growth {
        Growth {
            limits,
            sizes: BTreeMap::new(),
            due: BTreeSet::new(),
            wanted: BTreeSet::new(),
            is_measuring: false,
            credit: 0,
            ids: 0..0,
        }
    }

    /// Records that bytes are written to a region.
    pub(super) fn wrote(&mut self, region: RegionId, bytes: usize) {
        let Some(limits) = self.limits else { return };
        let size = self.sizes.entry(region).or_default();
        size.grown += bytes as u64;
        size.written += bytes as u64;
        // A command of a few bytes counts as one key.
        let few_bytes = limits.keys.saturating_mul(8).min(limits.bytes);
        if size.grown * GROWTH_PART >= few_bytes {
            self.due.insert(region);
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

    /// Returns the size of a led region.
    pub(super) fn size(&self, region: RegionId) -> Size {
        self.sizes.get(&region).copied().unwrap_or_default()
    }

    /// Records that the scheduler was told what was written to a region.
    pub(super) fn told(&mut self, region: RegionId) {
        if let Some(size) = self.sizes.get_mut(&region) {
            size.written = 0;
        }
    }

    /// Returns the number of ids that the scheduler is to be asked for.
    pub(super) fn ids_wanted(&self) -> u32 {
        let left = self.ids.end - self.ids.start;
        if self.limits.is_some() && left < IDS_LOW { IDS_WANTED } else { 0 }
    }

    /// Takes new ids. What is left of the old ones is never used.
    pub(super) fn take_ids(&mut self, first: u64, count: u32) {
        if first > 0 && count > 0 {
            self.ids = first..first.saturating_add(u64::from(count));
        }
    }

    /// Returns the split of a region at these keys, or as many of them as there are ids for.
    fn split(&mut self, region: &Region, cuts: Vec<Bytes>) -> Option<Split> {
        let mut parts = Vec::new();
        for start in cuts {
            if (self.ids.end - self.ids.start) < region.peers.len() as u64 + 1 {
                break;
            }
            let id = RegionId(self.ids.next()?);
            let peers = region.peers.iter().filter_map(|_| self.ids.next().map(NodeId)).collect();
            parts.push(NewRegion { id, start, peers });
        }
        (!parts.is_empty()).then_some(Split { epoch: region.epoch, parts })
    }
}

impl<R> Raft<R> {
    /// Begins the measurements of a tick.
    pub(super) fn check_growth(&mut self) {
        self.growth.credit = TICK_BYTES;
        self.measure_next();
    }

    /// Measures the next region that may be too large.
    fn measure_next(&mut self) {
        let Some(limits) = self.growth.limits.filter(|_| !self.growth.is_measuring) else { return };
        let Some(id) = self.growth.wanted.first().or(self.growth.due.first()).copied() else {
            return;
        };
        self.growth.due.remove(&id);
        let must_split = self.growth.wanted.remove(&id);
        let Some(region) = self.store.region(id).filter(|_| self.store.is_leader(id)) else {
            return;
        };
        let (epoch, range) = (region.epoch, raftstore::range_of(region));
        match self.engine.view() {
            Ok(view) => {
                self.growth.is_measuring = true;
                let task = MeasureTask { region: id, epoch, range, view, limits, must_split };
                self.out.work.push(Work::Measure(task));
            }
            Err(error) => self.out.notices.push(Notice::Alarm(id, error.to_string())),
        }
    }

    /// Has a region split in the middle, whatever its size.
    pub(super) fn halve(&mut self, region: RegionId) {
        self.growth.wanted.insert(region);
    }

    /// Handles the size of a region, and splits it if it is too large.
    pub(super) fn measured(&mut self, measured: Option<engine::Result<Measured>>) {
        self.growth.is_measuring = false;
        let Some(Ok(Measured { region: id, epoch, bytes, keys, cuts })) = measured else {
            // Damaged data is told by the check of all data; what was not measured will grow.
            return;
        };
        let Some(region) = self.store.region(id).filter(|_| self.store.is_leader(id)) else {
            return;
        };
        if region.epoch.version != epoch.version {
            self.growth.due.insert(id);
            return;
        }
        let written = self.growth.size(id).written;
        self.growth.sizes.insert(id, Size { bytes, keys, is_measured: true, grown: 0, written });
        self.scheduling.changed(id);
        if !cuts.is_empty() {
            return self.split_region(id, cuts);
        }
        self.growth.credit = self.growth.credit.saturating_sub(bytes.max(REGION_BYTES_MIN));
        if self.growth.credit > 0 {
            self.measure_next();
        }
    }

    /// Proposes to split a region at these keys.
    pub(super) fn split_region(&mut self, id: RegionId, cuts: Vec<Bytes>) {
        let Some(region) = self.store.region(id) else { return };
        match self.growth.split(region, cuts) {
            Some(split) => {
                mark!("a region is split");
                let tag = self.jobs.next_number();
                self.store.split(tag, id, &split, SPLIT_DEADLINE_TICKS);
            }
            // Ids come with the next answer of the scheduler.
            None => {
                self.growth.due.insert(id);
            }
        }
    }
}
