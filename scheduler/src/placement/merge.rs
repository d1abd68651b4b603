//! Merges of small neighbours, as after many keys were removed.
//!
//! The smaller one of two moves to the stores of the other, and then takes its keys.
//!
//! ```text
//!  {1,2,3} a to g, {2,3,4} g to z  ->  {2,3,4} a to g, {2,3,4} g to z  ->  {2,3,4} a to z
//! ```

use proto::peer::{Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Reason};

use super::cluster::Cluster;
use super::steps;
use crate::regions::Known;

/// Part of the size at which a region is split that two neighbours may have together: a quarter. The two halves of
/// a region that has just been split have more.
const SMALL_PART: u64 = 4;

/// Plans the merge of a region and the next one, if they are small and nothing else is to be done with them.
pub(super) fn check(cluster: &mut Cluster<'_>, known: &Known) {
    let Some(limits) = cluster.split_limits else { return };
    let regions = cluster.regions;
    let end = &known.region().end;
    let Some(next) = regions.of_key(end).filter(|_| !end.is_empty()) else { return };
    let is_small = known.report.bytes + next.report.bytes <= limits.bytes / SMALL_PART
        && known.report.keys + next.report.keys <= limits.keys / SMALL_PART;
    if !is_small || !may_merge(cluster, known) || !may_merge(cluster, next) {
        return;
    }
    let (target, source) = match known.report.bytes <= next.report.bytes {
        true => (known, next),
        false => (next, known),
    };
    let missing = |row: &StoreId| target.region().peer_on(*row).is_none();
    let mut missing = source.region().peers.iter().map(|peer| peer.store).filter(missing);
    let can_receive = |store| cluster.row(store).is_some_and(|row| cluster.can_receive(row));
    if missing.all(can_receive) && cluster.can_send(target) {
        let steps = steps(target, source.region());
        cluster.reserve(source.region().id);
        cluster.plan(target, Reason::Merge, steps);
    }
}

/// Whether a region has all its peers, was not split for long, and has rested since its last move or merge.
fn may_merge(cluster: &Cluster<'_>, known: &Known) -> bool {
    let peers = &known.region().peers;
    let id: RegionId = known.region().id;
    known.report.is_measured
        && cluster.now_ms - known.split_ms >= cluster.config.merge_after_ms
        && peers.len() == cluster.config.replicas as usize
        && peers.iter().all(|peer| !peer.learner && cluster.works(known, *peer))
        && cluster.is_settled(id)
}

/// Returns the steps that move a region to the stores of a neighbour with as many peers, and merge that one into it.
pub(super) fn steps(target: &Known, source: &Region) -> Vec<Action> {
    let (leader, peers) = (target.report.leader, &target.region().peers);
    let stays = |peer: &&Peer| source.peer_on(peer.store).is_some();
    let followers = peers.iter().filter(|peer| peer.id != leader.id);
    // The leader is the last to go.
    let leaving = followers.chain([&leader]).filter(|peer| !stays(peer));
    let joined = source.peers.iter().map(|peer| peer.store);
    let joined = joined.filter(|store| target.region().peer_on(*store).is_none());
    let mut steps = Vec::new();
    for (peer, to) in leaving.zip(joined) {
        match peer.id == leader.id {
            true => steps.extend(steps::take_over(*peer, to)),
            false => {
                steps.extend(steps::add(to));
                steps.push(Action::Remove { peer: *peer });
            }
        }
    }
    steps.push(Action::Merge { source: source.id });
    steps
}
