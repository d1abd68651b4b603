//! Balance of data: peers move from the stores that hold most to those that hold least.
//!
//! A move has to be worth it. It takes a region's weight from one store and adds it to the other, so the
//! difference of the two shrinks by twice that. Were the difference smaller, the target would hold more than the
//! source afterwards, and the region could go back.

use std::cmp::Reverse;

use proto::peer::{Peer, RegionId, StoreId};
use proto::scheduler::Reason;

use super::cluster::{Cluster, Row};
use super::steps;
use super::turns::Turns;
use crate::operators::Aspect;
use crate::regions::{Known, REGION_COST_BYTES};

/// Number of regions without data that are tried at a time.
const PENDING_MAX: usize = 8;

/// Plans at most one move away from each store, the fullest store first and the lower id among
/// equals.
///
/// Sources are the `Cluster::rows` that pass `Row::is_serving`. For each, take the first of its
/// `candidates` for which `choose` finds a target, and `Cluster::plan` the `steps::replace` with
/// `Reason::Size`. If a store has nothing to give, go on with the next.
///
/// To save work, stop once a source has no `lightest_target`.
pub(super) fn balance(cluster: &mut Cluster<'_>, turns: &mut Turns) {
    // stage 3c
    let is_source = |row: &&Row| row.is_serving();
    let mut sources: Vec<(i64, StoreId)> =
        cluster.rows().iter().filter(is_source).map(|row| (row.weight, row.store)).collect();
    sources.sort_unstable_by_key(|(weight, store)| (Reverse(*weight), *store));
    for (weight, source) in sources {
        let Some(least) = lightest_target(cluster, weight) else { return };
        let regions = candidates(cluster, source, turns);
        // The search for a target is for those regions that some store could take.
        let may_gain = |region: &RegionId| {
            let known = cluster.regions.get(*region);
            known.is_some_and(|known| is_worth_it(weight, least, known.weight()))
        };
        let mut regions = regions.into_iter().filter(may_gain);
        let moved = regions.find_map(|region| choose(cluster, region, source));
        if let Some((known, peer, target)) = moved {
            let steps = steps::replace(cluster, known, peer, target);
            cluster.plan(known, Reason::Size, steps);
        }
    }
}

/// Returns the weight of the lightest store that can receive; `None` if not even an empty region is
/// worth moving there from a store of this weight.
fn lightest_target(cluster: &Cluster<'_>, weight: i64) -> Option<i64> {
    let targets = cluster.rows().iter().filter(|row| cluster.can_receive(row) && row.is_roomy());
    targets
        .map(|row| row.weight)
        .min()
        .filter(|least| is_worth_it(weight, *least, REGION_COST_BYTES))
}

/// Returns regions of a store that may move, the best first. A store without a `Regions::load` has
/// none.
///
/// First come up to `PENDING_MAX` whose peer there has no data yet (`Load::pending`), then those
/// that it follows (`Turns::followers`), and then those that it leads (`Turns::leaders`). In each
/// of the last two groups the heaviest come first, since they need the fewest moves.
pub(super) fn candidates(
    cluster: &Cluster<'_>,
    source: StoreId,
    turns: &mut Turns,
) -> Vec<RegionId> {
    // stage 3c
    let Some(load) = cluster.regions.load(source) else { return Vec::new() };
    let weight = |region: &RegionId| cluster.regions.get(*region).map(Known::weight);
    let mut regions: Vec<RegionId> = load.pending.iter().take(PENDING_MAX).copied().collect();
    for mut others in [turns.followers(source, load), turns.leaders(source, load)] {
        others.sort_by_cached_key(|region| Reverse(weight(region)));
        regions.append(&mut others);
    }
    regions
}

/// Returns a region, its peer on `source`, and the store to which that peer should move, if any.
///
/// The region must pass `may_move`. `Cluster::targets` lists the stores without a peer of it, with
/// their crowding. Keep those that are no more crowded than the source (`Cluster::crowding`), and
/// that pass `can_receive` and `may_return`.
///
/// Pick the lightest, and the lower id among equals. Move only if that `is_worth_it`.
fn choose<'a>(
    cluster: &Cluster<'a>,
    region: RegionId,
    source: StoreId,
) -> Option<(&'a Known, Peer, StoreId)> {
    // stage 3c
    let known = cluster.regions.get(region)?;
    let peer = known.region().peer_on(source)?;
    if !may_move(cluster, known, peer) {
        return None;
    }
    let present = cluster.crowding(known, source);
    let may_take = |row: &Row| cluster.can_receive(row) && cluster.may_return(region, row.store);
    let targets = cluster
        .targets(known, Some(source))
        .filter(|(row, crowding)| *crowding <= present && may_take(row));
    let (target, _) = targets.min_by_key(|(row, _)| (row.weight, row.store))?;
    let source = cluster.row(source)?;
    is_worth_it(source.weight, target.weight, known.weight()).then_some((known, peer, target.store))
}

/// Whether a region has all its peers, and all but `peer` have the data; and whether it has rested.
fn may_move(cluster: &Cluster<'_>, known: &Known, peer: Peer) -> bool {
    can_move(cluster, known, peer) && cluster.may_balance(known.region().id, Aspect::Peers)
}

/// As [`may_move`], but for a move that does not wait for the cool-down.
pub(super) fn can_move(cluster: &Cluster<'_>, known: &Known, peer: Peer) -> bool {
    let peers = &known.region().peers;
    let is_whole = peers.len() == cluster.config.replicas as usize && known.report.down.is_empty();
    is_whole
        && peers.iter().all(|it| !it.learner && (it.id == peer.id || cluster.works(known, *it)))
        && cluster.is_free(known.region().id)
        && cluster.can_send(known)
}

/// Returns whether `source` exceeds `target` by strictly more than twice the region's `weight`.
///
/// The source then still holds more after the move, so the region never moves back. The arguments
/// may be extreme, so avoid overflow.
fn is_worth_it(source: i64, target: i64, weight: u64) -> bool {
    // stage 3c
    i128::from(source) - i128::from(target) > 2 * i128::from(weight)
}
