//! Whose turn it is: a few regions of a store at a time, and the next ones the next time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use proto::peer::{RegionId, StoreId};

use crate::regions::Load;

/// Least number of regions in a turn.
const TURN: usize = 8;

/// Turns in which all regions of a store are looked at, however many it has.
const TURNS_MAX: usize = 64;

/// The regions of each store that were looked at last.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    leaders: BTreeMap<StoreId, RegionId>,
    followers: BTreeMap<StoreId, RegionId>,
}

impl Turns {
    /// Returns the next few regions that a store leads, each at most once.
    pub(super) fn leaders(&mut self, store: StoreId, load: &Load) -> Vec<RegionId> {
        next(self.leaders.entry(store).or_default(), &load.leaders)
    }

    /// Returns the next few of its other regions.
    pub(super) fn followers(&mut self, store: StoreId, load: &Load) -> Vec<RegionId> {
        next(self.followers.entry(store).or_default(), &load.followers)
    }
}

fn next(last: &mut RegionId, regions: &BTreeSet<RegionId>) -> Vec<RegionId> {
    let count = TURN.max(regions.len().div_ceil(TURNS_MAX));
    let after = regions.range((Bound::Excluded(*last), Bound::Unbounded));
    let next: Vec<RegionId> = after.chain(regions.range(..=*last)).take(count).copied().collect();
    *last = next.last().copied().unwrap_or_default();
    next
}
