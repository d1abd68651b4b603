//! Changes that a person wants.

use bytes::Bytes;
use proto::peer::{Peer, Region, StoreId};
use proto::scheduler::{Action, Operation};

use super::cluster::{Cluster, Row};
use super::{merge, steps};
use crate::error::Error;
use crate::regions::Known;

/// Returns the steps of a change; none if the region is as wanted.
///
/// # Errors
/// The region or a store cannot take part.
pub(super) fn steps(
    cluster: &Cluster<'_>,
    known: &Known,
    operation: &Operation,
) -> Result<Vec<Action>, Error> {
    let region = known.region();
    match operation {
        Operation::TransferLeader { to, .. } => {
            let peer = peer_on(region, *to)?;
            match peer.learner {
                true => Err(Error::invalid(format!("the peer on store {to} is a learner: wait"))),
                false => Ok(vec![Action::TransferLeader { to: peer }]),
            }
        }
        Operation::MovePeer { from, to, .. } => {
            let peer = peer_on(region, *from)?;
            check_target(cluster, known, *to)?;
            Ok(steps::replace(cluster, known, peer, *to))
        }
        Operation::AddPeer { to, .. } => {
            check_target(cluster, known, *to)?;
            Ok(steps::add(*to))
        }
        Operation::RemovePeer { from, .. } => {
            let peer = peer_on(region, *from)?;
            if known.voters().all(|voter| voter.id == peer.id) {
                let reason = format!("store {from} has the only voter of region {}", region.id);
                return Err(Error::invalid(reason + ": add another one first"));
            }
            Ok(steps::remove(cluster, known, peer))
        }
        Operation::Split { keys, .. } => {
            let is_inside = |key: &Bytes| region.contains(key) && *key != region.start;
            if !keys.is_sorted_by(|one, next| one < next) || !keys.iter().all(is_inside) {
                let reason = "the keys must ascend, be in the region, and not be its first key";
                return Err(Error::invalid(reason));
            }
            // Each new region and each of its peers takes an id.
            let keys_max = crate::ids::COUNT_MAX as usize / (region.peers.len() + 1);
            if keys.len() > keys_max {
                return Err(Error::invalid(format!("a split takes at most {keys_max} keys")));
            }
            Ok(vec![Action::Split { keys: keys.clone() }])
        }
        Operation::Merge { source, .. } => {
            let other = cluster.regions.get(*source);
            let other = other.ok_or(Error::UnknownRegion { region: *source })?.region();
            let follows =
                |one: &Region, next: &Region| !one.end.is_empty() && one.end == next.start;
            if !follows(region, other) && !follows(other, region) {
                let reason = format!("regions {} and {source} are no neighbours", region.id);
                return Err(Error::invalid(reason));
            }
            if region.peers.len() != other.peers.len() || !cluster.is_free(*source) {
                let reason = format!("region {} or {source} is being changed: wait", region.id);
                return Err(Error::invalid(reason));
            }
            Ok(merge::steps(known, other))
        }
        Operation::Scatter { .. } => Ok(scatter(cluster, known)),
    }
}

fn peer_on(region: &Region, store: StoreId) -> Result<Peer, Error> {
    let none = || Error::invalid(format!("region {} has no peer on store {store}", region.id));
    region.peer_on(store).ok_or_else(none)
}

/// Checks that a store may get a new peer of a region.
fn check_target(cluster: &Cluster<'_>, known: &Known, store: StoreId) -> Result<(), Error> {
    let row = cluster.row(store).ok_or(Error::UnknownStore { store })?;
    if known.region().peer_on(store).is_some() {
        let region = known.region().id;
        return Err(Error::invalid(format!("region {region} has a peer on store {store} already")));
    }
    match row.takes_peer(known.report.bytes) {
        true => Ok(()),
        false => Err(Error::invalid(format!(
            "store {store} takes no peers: it is silent, drained, or short of space"
        ))),
    }
}

/// Moves the peers of a region to the stores that hold least, one after the other, and its leadership to the one
/// of them that leads least.
fn scatter(cluster: &Cluster<'_>, known: &Known) -> Vec<Action> {
    let leader = known.report.leader;
    let weight = |store| cluster.row(store).map_or(i64::MAX, |row| row.weight);
    let gain_min = i64::try_from(known.weight()).unwrap_or(i64::MAX);
    // The region as it is after the steps so far.
    let mut next = known.clone();
    let mut steps = Vec::new();
    // The leader is the last to go.
    let followers = known.region().peers.iter().filter(|peer| peer.id != leader.id);
    for peer in followers.chain([&leader]) {
        let present = cluster.crowding(&next, peer.store);
        let targets = cluster.targets(&next, Some(peer.store));
        let targets = targets.filter(|(_, crowding)| *crowding <= present).map(|(row, _)| row);
        let target = targets.min_by_key(|row| (row.weight, row.store));
        let gain = |row: &&Row| weight(peer.store).saturating_sub(row.weight);
        let Some(to) = target.filter(|row| gain(row) > gain_min) else { continue };
        steps.extend(steps::add(to.store));
        if peer.id != leader.id {
            steps.push(Action::Remove { peer: *peer });
        }
        let peers = &mut next.report.region.peers;
        peers.retain(|it| it.id != peer.id);
        peers.push(steps::new_peer(to.store));
    }
    let peers = &next.region().peers;
    let leaders = |peer: &Peer| cluster.row(peer.store).map_or(i64::MAX, |row| row.leaders);
    let is_leaving = !peers.iter().any(|peer| peer.id == leader.id);
    let is_better = |to: &&Peer| is_leaving || leaders(&leader) - leaders(to) > 1;
    if let Some(to) = peers.iter().min_by_key(|peer| leaders(peer)).filter(is_better) {
        steps.push(Action::TransferLeader { to: *to });
    }
    if is_leaving {
        steps.push(Action::Remove { peer: leader });
    }
    steps
}
