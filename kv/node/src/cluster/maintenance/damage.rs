//! Data that this store cannot read although other stores have it.
//!
//! ```text
//!   a read, a check or the applier meets damage ──> the region is repaired from its leader
//!                                                   leads here? then another store is asked to lead
//!   the read waits for the other leader ──> it is forwarded
//! ```
//!
//! The raft store repairs followers only. Where no other store can lead, what can be read is served.

use engine::{Cf, Engine, Range, Unreadable};
use proto::peer::RegionId;
use raftstore::format::decode_region_key;
use raftstore::{DataState, PeerChange};

use super::Parts;
use super::scheduling::DEADLINE_TICKS;
use crate::cluster::members::{is_beyond_repair, transfer_away};
use crate::cluster::room::TRANSFER_TICKS;
use crate::cluster::shards::{Regions, Shards};
use crate::raw::format::decode_expiry;
use crate::ready::Notice;

/// Handles keys that a check of the engine found unreadable.
pub(in crate::cluster) fn found_unreadable(regions: &mut Regions, keys: Vec<Unreadable>) {
    for Unreadable { cf, key, error } in keys {
        let region_of = |key: &[u8]| regions.region_of(key).map(|region| region.id);
        let region = match cf {
            Cf::Raft => decode_region_key(&key).map(|(region, _)| region),
            Cf::Expiry => decode_expiry(&key).and_then(|(_, key)| region_of(&key)),
            _ => region_of(&key),
        };
        if let Some(region) = region {
            regions.found_damaged(region, error.to_string());
        }
    }
}

/// Repairs every region with keys in a lost range: none of them can be scanned until all are replaced.
fn found_lost(regions: &mut Regions, cf: Cf, lost: &Range) {
    // A snapshot removes no range of these.
    if matches!(cf, Cf::Raft | Cf::Expiry) {
        return;
    }
    let all = regions.regions().filter_map(|region| regions.region(region));
    let hit = all.filter(|region| region.contains(&lost.start) || lost.contains(&region.start));
    for region in hit.map(|region| region.id).collect::<Vec<_>>() {
        regions.found_damaged(region, format!("keys of the column family {cf} cannot be read"));
    }
}

/// Handles damage that was found or repaired.
pub(in crate::cluster) fn changed<R>(parts: &mut Parts<'_, R>, region: RegionId, state: DataState) {
    match state {
        DataState::Damaged(reason) => {
            parts.out.notices.push(Notice::Damaged(region, reason));
            if parts.shards.regions().is_leader(region) {
                hand_over(parts, region, 0);
            }
        }
        DataState::Repaired => parts.out.notices.push(Notice::Repaired(region)),
    }
}

/// Looks for lost ranges, and asks other stores in turn to lead the damaged regions that this store leads.
pub(super) fn tick<R>(parts: &mut Parts<'_, R>, engine: &dyn Engine) {
    if !parts.now.ticks.is_multiple_of(TRANSFER_TICKS) {
        return;
    }
    for (cf, range) in engine.lost_ranges() {
        found_lost(parts.shards.regions_mut(), cf, &range);
    }
    let turn = usize::try_from(parts.now.ticks / TRANSFER_TICKS).unwrap_or_default();
    let regions = parts.shards.regions();
    let led: Vec<RegionId> =
        regions.repairing_regions().filter(|it| regions.is_leader(*it)).collect();
    led.into_iter().for_each(|region| hand_over(parts, region, turn));
}

fn hand_over<R>(
    Parts { router, shards, out, .. }: &mut Parts<'_, R>,
    region: RegionId,
    turn: usize,
) {
    match is_beyond_repair(shards.regions(), region) {
        true => remove_empty_learner(shards, region),
        false => {
            transfer_away(shards.regions_mut(), router.stores(), (region, turn), &mut out.notices);
        }
    }
}

/// Removes a learner that waits for a snapshot of the damaged data. One that may have the data stays, since it may become a voter.
fn remove_empty_learner<R>(shards: &mut Shards<R>, id: RegionId) {
    let regions = shards.regions();
    let Some(region) = regions.region(id) else { return };
    let empty = region.peers.iter().find(|it| it.learner && regions.needs_snapshot(id, it.id));
    let Some(&peer) = empty else { return };
    let change = PeerChange { epoch: region.epoch, peer, remove: true, ..PeerChange::default() };
    let tag = shards.next_tag();
    shards.regions_mut().change_peer(tag, id, change, DEADLINE_TICKS);
}
