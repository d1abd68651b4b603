//! The peers of the regions that a store leads: how far they are, and who may leave or take over.

use mark::mark;
use proto::outcome::RequestError;
use proto::peer::{Peer, Region, RegionId, StoreId};
use raft::NodeId;

use super::shards::Regions;
use super::stores::Stores;
use crate::ready::Notice;

/// Maximum number of entries that a learner may lack to become a voter.
const BEHIND_MAX: u64 = 1000;

/// Number of entries that a follower may have fewer than another one, and still count as up to date.
const NEAR_ENTRIES: u64 = 16;

/// Returns the regions that this store leads.
pub(super) fn led_regions(regions: &Regions) -> Vec<RegionId> {
    regions.led_regions().filter(|region| regions.is_leader(*region)).collect()
}

/// Returns the connected voters of a region on other stores.
pub(super) fn successors(regions: &Regions, stores: &Stores, id: RegionId) -> Vec<Peer> {
    let peers = regions.region(id).into_iter().flat_map(|region| &region.peers);
    let may_lead =
        |it: &&Peer| it.store != regions.id() && !it.learner && stores.is_connected(it.store);
    peers.filter(may_lead).copied().collect()
}

/// Starts a transfer of a led region's leadership to a connected voter, if possible one with a prompt disk, that is not
/// catching up: `turn` chooses which. Returns whether there is one.
pub(super) fn transfer_away(
    regions: &mut Regions,
    stores: &Stores,
    (id, turn): (RegionId, usize),
    notices: &mut Vec<Notice>,
) -> bool {
    let mut targets = successors(regions, stores, id);
    if targets.iter().any(|it| regions.is_prompt(it.store)) {
        targets.retain(|it| regions.is_prompt(it.store));
    }
    let most = targets.iter().map(|it| matched(regions, id, it.id)).max().unwrap_or(0);
    targets.retain(|it| matched(regions, id, it.id) + NEAR_ENTRIES >= most);
    let Some(target) = targets.get(turn % targets.len().max(1)) else { return false };
    let started = regions.transfer_leader(id, target.id);
    started.map_err(|error| notices.push(Notice::NotHandedOver(id, error.to_string()))).is_ok()
}

/// Refuses the removal of a voter after which the connected voters would be no quorum: the region
/// would lose availability, and the removal could not be undone.
pub(super) fn check_majority_without(
    own: StoreId,
    stores: &Stores,
    region: &Region,
    leaves: Peer,
) -> Result<(), RequestError> {
    let is_up = |store: StoreId| store == own || stores.is_connected(store);
    let stay = region.peers.iter().filter(|it| !it.learner && it.id != leaves.id);
    let (up, away): (Vec<&Peer>, Vec<&Peer>) = stay.partition(|it| is_up(it.store));
    if leaves.learner || up.len() > away.len() {
        return Ok(());
    }
    mark!("a removal is refused that would leave no majority");
    let names: Vec<String> = away.iter().map(|it| it.store.to_string()).collect();
    Err(RequestError::Refused(format!(
        "without store {} region {} would have no majority, since of the others these are not \
         connected: {}; start them, or remove them first",
        leaves.store,
        region.id,
        names.join(", ")
    )))
}

/// Whether the data of a led region is damaged, and this store has its only voter. It could not send a learner a snapshot,
/// and beside another peer it would stop at the damage and wait for a repair, instead of serving what it can read.
pub(super) fn is_beyond_repair(regions: &Regions, id: RegionId) -> bool {
    let voters = |region: &Region| region.peers.iter().filter(|it| !it.learner).count();
    regions.is_data_damaged(id) && regions.region(id).map(voters) == Some(1)
}

/// Returns the number of entries that a peer lacks, as known to this leader.
pub(super) fn behind(regions: &Regions, region: RegionId, peer: NodeId) -> u64 {
    let last = regions.status(region).map_or(0, |status| status.last.index.0);
    last.saturating_sub(matched(regions, region, peer))
}

/// Whether a learner has the snapshot and lacks at most [`BEHIND_MAX`] entries.
pub(super) fn may_vote(regions: &Regions, region: RegionId, peer: NodeId) -> bool {
    let Some(status) = regions.status(region) else { return false };
    let matched = matched(regions, region, peer);
    matched >= status.truncated.index.0.max(1)
        && status.last.index.0.saturating_sub(matched) <= BEHIND_MAX
}

/// Returns the last index that a peer is known to have.
pub(super) fn matched(regions: &Regions, region: RegionId, peer: NodeId) -> u64 {
    let matched = regions.matched(region).into_iter().find(|(id, _)| *id == peer);
    matched.map_or(0, |(_, index)| index.0)
}
