//! Replicas: each region has as many voters as it should, on stores that work, in places that are far apart.

use proto::peer::{Peer, StoreId};
use proto::scheduler::{Action, Reason};

use super::cluster::Cluster;
use super::steps;
use super::turns::Turns;
use crate::places::Crowding;
use crate::regions::Known;

/// Checks some regions of each store whose peers must leave, those of silent stores first. A walk over all regions would
/// find them the more slowly, the more others there are.
pub(super) fn evacuate(cluster: &mut Cluster<'_>, turns: &mut Turns) {
    let leaving = cluster.rows().iter().filter(|row| row.must_leave().is_some());
    let mut stores: Vec<(bool, StoreId)> = leaving.map(|row| (row.is_heard, row.store)).collect();
    stores.sort_unstable();
    let regions = cluster.regions;
    for (_, store) in stores {
        let Some(load) = regions.load(store) else { continue };
        let turn = [turns.followers(store, load), turns.leaders(store, load)].concat();
        turn.into_iter().filter_map(|id| regions.get(id)).for_each(|known| check(cluster, known));
    }
}

/// Plans what a region lacks, if it lacks something and there is a store for it.
pub(super) fn check(cluster: &mut Cluster<'_>, known: &Known) {
    // Steps cannot run while the leader is silent.
    let is_led = cluster.row(known.report.leader.store).is_some_and(|row| row.is_heard);
    if is_led
        && cluster.is_free(known.region().id)
        && let Some((reason, steps)) = mend(cluster, known)
    {
        cluster.plan(known, reason, steps);
    }
}

/// Returns the most urgent change, and the reason for it.
fn mend(cluster: &Cluster<'_>, known: &Known) -> Option<(Reason, Vec<Action>)> {
    let wanted = cluster.config.replicas.max(1) as usize;
    let voters: Vec<Peer> = known.voters().collect();
    let leaving =
        voters.iter().filter_map(|peer| Some((*peer, must_leave(cluster, known, *peer)?)));
    // Only the replacement of a peer that does not work makes the region safer.
    let leaving = leaving.min_by_key(|(peer, _)| cluster.works(known, *peer));
    // Whoever added it has given up. What it has got so far is of use if a voter is missing, or must be replaced.
    if let Some(&learner) = known.region().peers.iter().find(|peer| peer.learner) {
        let stays =
            must_leave(cluster, known, learner).is_none() && cluster.reaches(known, learner.store);
        // Where a replacement cannot be filled, another store is tried.
        let can_fill =
            cluster.row(learner.store).is_some_and(|it| it.is_serving() && !it.lacks_space());
        return Some(match leaving {
            _ if stays && voters.len() < wanted => {
                (Reason::MissingPeer, vec![Action::Promote { peer: learner, instead_of: None }])
            }
            Some((peer, reason)) if stays && can_fill && voters.len() == wanted => {
                (reason, steps::hand_over(cluster, known, peer, learner))
            }
            _ => (Reason::ExtraPeer, vec![Action::Remove { peer: learner }]),
        });
    }
    match leaving {
        Some((peer, reason)) if voters.len() > wanted => {
            Some((reason, steps::remove(cluster, known, peer)))
        }
        Some((peer, reason)) => {
            let (to, _) = best_store(cluster, known, Some(peer))?;
            Some((reason, steps::replace(cluster, known, peer, to)))
        }
        None if voters.len() < wanted => {
            let (to, _) = best_store(cluster, known, None)?;
            Some((Reason::MissingPeer, steps::add(to)))
        }
        None if voters.len() > wanted => {
            let peer = worst_peer(cluster, known)?;
            Some((Reason::ExtraPeer, steps::remove(cluster, known, peer)))
        }
        None => spread(cluster, known),
    }
}

/// Returns the reason why a peer must be replaced, if it must: its store is lost or drained, or its leader
/// has not heard it for as long as a store may be silent.
fn must_leave(cluster: &Cluster<'_>, known: &Known, peer: Peer) -> Option<Reason> {
    let Some(row) = cluster.row(peer.store) else { return Some(Reason::Draining) };
    let is_silent = known.report.down.iter().any(|down| down.id == peer.id);
    let down_ms = known.down_since_ms.map_or(0, |since_ms| cluster.now_ms - since_ms);
    let is_down =
        is_silent && down_ms >= cluster.config.store_down_ms || cluster.has_lost(known, peer.store);
    row.must_leave().or(is_down.then_some(Reason::DownPeer))
}

/// Returns the store for a new peer, which may take the place of `leaving`, and how crowded it is there: in the
/// least crowded place the store that holds least, if possible among those whose disks are not slow. Returns `None` if there is none, or if those there have enough to
/// do.
fn best_store(
    cluster: &Cluster<'_>,
    known: &Known,
    leaving: Option<Peer>,
) -> Option<(StoreId, Crowding)> {
    let targets = cluster.targets(known, leaving.map(|peer| peer.store));
    let best = targets.min_by_key(|(row, crowding)| {
        (*crowding, row.is_slow, !cluster.can_receive(row), row.weight, row.store)
    });
    let best = best.filter(|(row, _)| cluster.can_receive(row) && cluster.can_send(known));
    best.map(|(row, crowding)| (row.store, crowding))
}

/// Returns the voter that is needed least: an ailing one, or one in a crowded place, or on a full store.
fn worst_peer(cluster: &Cluster<'_>, known: &Known) -> Option<Peer> {
    known.voters().max_by_key(|peer| {
        let crowding = cluster.crowding(known, peer.store);
        let weight = cluster.row(peer.store).map_or(i64::MAX, |row| row.weight);
        let is_leader = known.report.leader.id == peer.id;
        (!cluster.works(known, *peer), crowding, !is_leader, weight, peer.store)
    })
}

/// Moves a peer out of a crowded place, if another is less crowded.
fn spread(cluster: &Cluster<'_>, known: &Known) -> Option<(Reason, Vec<Action>)> {
    let crowding = |peer: &Peer| cluster.crowding(known, peer.store);
    let peer = known.voters().max_by_key(|peer| (crowding(peer), peer.store))?;
    if crowding(&peer)[0] == 0 {
        return None;
    }
    let (to, next) = best_store(cluster, known, Some(peer))?;
    let is_better = next < crowding(&peer);
    is_better.then(|| (Reason::Spread, steps::replace(cluster, known, peer, to)))
}
