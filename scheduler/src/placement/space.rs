//! Disks that are filling up: peers move to stores that have room.
//!
//! The balance of data gives every store as much, whatever its disk. It stops short of the free space that a store must keep,
//! but regions go on growing. So a store that has less hands peers away until it has enough again.

use proto::peer::StoreId;
use proto::scheduler::Reason;

use super::cluster::{Cluster, Row};
use super::turns::Turns;
use super::{size, steps};
use crate::regions::Known;

/// Plans at most one move away from each store that lacks space.
pub(super) fn relieve(cluster: &mut Cluster<'_>, turns: &mut Turns) {
    let full = cluster.rows().iter().filter(|row| row.is_serving() && row.lacks_space());
    for source in full.map(|row| row.store).collect::<Vec<StoreId>>() {
        if !cluster.rows().iter().any(|row| row.is_roomy() && cluster.can_receive(row)) {
            return;
        }
        let regions = cluster.regions;
        let moved = size::candidates(cluster, source, turns).into_iter().find_map(|region| {
            let known = regions.get(region).filter(|it| it.report.bytes > 0)?;
            let peer = known.region().peer_on(source)?;
            let target = target(cluster, known, source)?;
            size::can_move(cluster, known, peer).then_some((known, peer, target))
        });
        if let Some((known, peer, target)) = moved {
            let steps = steps::replace(cluster, known, peer, target);
            cluster.plan(known, Reason::Size, steps);
        }
    }
}

/// Returns the lightest store with room for a region, in a place that is no more crowded than that of `source`.
fn target(cluster: &Cluster<'_>, known: &Known, source: StoreId) -> Option<StoreId> {
    let present = cluster.crowding(known, source);
    let may_take = |row: &Row| row.is_roomy() && cluster.can_receive(row);
    let targets = cluster.targets(known, Some(source));
    let targets = targets.filter(|(row, crowding)| *crowding <= present && may_take(row));
    targets.map(|(row, _)| (row.weight, row.store)).min().map(|(_, store)| store)
}
