//! The regions for whose leaders atomic chunks have waited in vain: [`Outages`].
//!
//! A chunk that held keys while it waited for such a region would spread the outage to them. So it frees its keys, and it
//! and later ones wait before they take any.

use std::collections::BTreeSet;

use proto::peer::RegionId;

use super::atomic::region_of;
use super::topology::Topology;
use crate::cluster::job::Via;
use crate::cluster::shards::Regions;
use crate::raw::command::Command;

/// Ticks for which a chunk keeps its holds without a leader. A transfer or a split takes fewer.
pub(super) const PATIENCE_TICKS: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct Outages(BTreeSet<RegionId>);

impl Outages {
    /// Records those of some regions that have no leader within reach.
    pub(super) fn detect(
        &mut self,
        awaited: impl Iterator<Item = RegionId>,
        topology: &Topology,
        regions: &Regions,
    ) {
        self.0.extend(awaited.filter(|id| is_down(*id, topology, regions)));
    }

    /// Returns a region of some commands whose outage lasts.
    pub(super) fn of(
        &self,
        commands: &[Command],
        topology: &Topology,
        regions: &Regions,
    ) -> Option<RegionId> {
        let keys = commands.iter().take_while(|_| !self.0.is_empty()).flat_map(Command::keys);
        keys.filter_map(|key| region_of(&key, topology.directory()))
            .find(|id| self.0.contains(id) && is_down(*id, topology, regions))
    }

    pub(super) fn forget_ended(&mut self, topology: &Topology, regions: &Regions) {
        self.0.retain(|id| {
            topology.directory().region(*id).is_some() && is_down(*id, topology, regions)
        });
    }
}

fn is_down(id: RegionId, topology: &Topology, regions: &Regions) -> bool {
    !regions.is_leader(id) && topology.way_to(regions, id, Via::Direct).is_none()
}
