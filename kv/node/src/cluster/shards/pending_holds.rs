//! Holds that may be in a log and not applied yet: [`PendingHolds`].

use std::collections::{BTreeMap, BTreeSet};

use proto::peer::RegionId;
use raft::Index;

use super::Regions;
use crate::raw::command::Chunk;

/// Tracks whether a leader's log may contain holds that are not applied yet.
#[derive(Debug, Default)]
pub(super) struct PendingHolds {
    /// The regions of the steps in flight, by tag.
    steps: BTreeMap<u64, RegionId>,
    by_region: BTreeSet<(RegionId, u64)>,
    /// The last entry of each led region that may be a step with an unknown outcome, such as one of an earlier leader.
    unknown: BTreeMap<RegionId, Index>,
}

impl PendingHolds {
    /// Takes note of a proposal.
    pub(super) fn proposes(&mut self, tag: u64, chunk: &Chunk, region: RegionId) {
        if chunk.step().is_some_and(|step| step.typed().is_none()) {
            self.steps.insert(tag, region);
            self.by_region.insert((region, tag));
        }
    }

    /// Takes note of the answer to a proposal.
    pub(super) fn ended(&mut self, regions: &Regions, tag: u64, is_known: bool) {
        let Some(region) = self.steps.remove(&tag) else { return };
        self.by_region.remove(&(region, tag));
        if !is_known {
            self.note_unapplied(regions, region);
        }
    }

    /// Takes each entry that a leader has not applied for a possible hold.
    pub(super) fn note_unapplied(&mut self, regions: &Regions, region: RegionId) {
        let status = regions.is_leader(region).then(|| regions.status(region)).flatten();
        match status.filter(|it| it.applied.index < it.last.index) {
            Some(status) => drop(self.unknown.insert(region, status.last.index)),
            None => drop(self.unknown.remove(&region)),
        }
    }

    /// Whether a hold may be applied before the next entry of a region. A new leader may propose before its election is
    /// reported, so its inherited entries are asked for here.
    pub(super) fn may_be_in_log(&self, regions: &Regions, region: RegionId) -> bool {
        self.by_region.range((region, 0)..=(region, u64::MAX)).next().is_some()
            || regions.status(region).is_some_and(|it| it.applied.term < it.term)
            || self.unknown.get(&region).is_some_and(|last| regions.readable_index(region) < *last)
    }
}
