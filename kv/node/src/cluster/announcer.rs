//! Notices about the regions of a store and their members: [`Announcer`].

use std::collections::{BTreeMap, BTreeSet};

use proto::peer::{Region, RegionId, StoreId};

use super::shards::Regions;
use crate::ready::Notice;

/// The facts that the driver has been told.
#[derive(Debug, Default)]
pub(super) struct Announcer {
    /// Stores that have, or had, peers of regions that are here.
    members: BTreeSet<StoreId>,
    /// The regions that are here, as of their last [`Notice::Region`].
    regions: BTreeMap<RegionId, Region>,
}

impl Announcer {
    /// Takes the regions with which a store starts for known, and tells of their members.
    pub(super) fn new(regions: &Regions, notices: &mut Vec<Notice>) -> Announcer {
        let mut announcer = Announcer::default();
        for region in regions.regions().filter_map(|id| known(regions, id)) {
            announcer.meet_members(regions.id(), region, notices);
            announcer.regions.insert(region.id, region.clone());
        }
        announcer
    }

    /// Tells of a region whose range or peers may have changed.
    pub(super) fn region_changed(
        &mut self,
        regions: &Regions,
        id: RegionId,
        notices: &mut Vec<Notice>,
    ) {
        let (before, after) = (self.regions.remove(&id), known(regions, id));
        let has_changed = match (&before, after) {
            (Some(old), Some(new)) => *old != Region { epoch: old.epoch, ..new.clone() },
            (before, after) => before.as_ref() != after,
        };
        if has_changed {
            let (before, after) = (before.map(Box::new), after.cloned().map(Box::new));
            notices.push(Notice::Region { id, before, after });
        }
        if let Some(region) = after {
            self.meet_members(regions.id(), region, notices);
            self.regions.insert(id, region.clone());
        }
    }

    fn meet_members(&mut self, own: StoreId, region: &Region, notices: &mut Vec<Notice>) {
        let stores = region.peers.iter().map(|peer| peer.store);
        let new: Vec<StoreId> =
            stores.filter(|store| *store != own && self.members.insert(*store)).collect();
        if !new.is_empty() {
            notices.push(Notice::Members(new));
        }
    }
}

/// Returns a region, unless its peer waits for its first snapshot and does not know it yet.
fn known(regions: &Regions, id: RegionId) -> Option<&Region> {
    regions.region(id).filter(|region| !region.peers.is_empty())
}
