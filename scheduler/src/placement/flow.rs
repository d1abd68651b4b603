//! Balance of load: regions that serve many commands, or are written heavily, are led by different stores.
//!
//! Only regions that make up a good part of a store's [load](crate::regions::Flow) are moved for that. The many others even out by
//! their number.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto::peer::StoreId;
use proto::scheduler::Reason;

use super::cluster::Cluster;
use super::{leaders, steps};
use crate::regions::Known;

/// A region is hot if it makes up this part of a store's load, on average.
const PART: u64 = 10;

/// Bytes a second below which no region is hot.
const HOT_MIN: u64 = 256 << 10;

/// Number of hot regions that are looked at, the hottest first.
const REGIONS_MAX: usize = 100;

/// Time after a split or a merge until the load of a region is known.
const KNOWN_AFTER_MS: u64 = 3000;

/// The load of the regions that each store leads.
type Flows = BTreeMap<StoreId, u64>;

/// Plans transfers of hot leaders, and moves where no transfer helps. Returns the load at which a region is hot.
pub(super) fn balance(cluster: &mut Cluster<'_>) -> u64 {
    let now_ms = cluster.now_ms;
    let takers = cluster.rows().iter().filter(|row| row.takes_leaders());
    let mut flows: Flows = takers.map(|row| (row.store, 0)).collect();
    let regions = cluster.regions.iter().map(|known| (known.flow.at(now_ms), known));
    let mut regions: Vec<(u64, &Known)> = regions.filter(|(flow, _)| *flow > 0).collect();
    for (flow, known) in &regions {
        *flows.entry(cluster.next_leader(known)).or_default() += flow;
    }
    let mean = flows.values().sum::<u64>() / (flows.len() as u64).max(1);
    let hot = HOT_MIN.max(mean / PART);
    regions.retain(|(flow, _)| *flow >= hot);
    regions.sort_by_key(|(flow, known)| (Reverse(*flow), known.region().id));
    for (flow, known) in regions.into_iter().take(REGIONS_MAX) {
        if !cluster.is_settled(known.region().id) || now_ms - known.range_since_ms < KNOWN_AFTER_MS
        {
            continue;
        }
        if let Some(target) = relieve(cluster, (known, flow), &flows, mean) {
            *flows.entry(known.report.leader.store).or_default() -= flow;
            *flows.entry(target).or_default() += flow;
        }
    }
    hot
}

/// Plans that a store with a smaller flow leads a region, if that makes the two more alike. Returns that store.
fn relieve(
    cluster: &mut Cluster<'_>,
    (known, flow): (&Known, u64),
    flows: &Flows,
    mean: u64,
) -> Option<StoreId> {
    let leader = known.report.leader;
    let flow_of = |store: StoreId| flows.get(&store).copied().unwrap_or(u64::MAX);
    // Even if flows change by a quarter meanwhile, the region has no reason to go back.
    let needed = flow + flow / 2;
    let is_worth_it = |to: &StoreId| flow_of(leader.store).saturating_sub(flow_of(*to)) > needed;
    let takes = |store| cluster.row(store).is_some_and(|row| row.takes_leaders());
    let voters = known.voters().filter(|peer| cluster.works(known, *peer) && takes(peer.store));
    let voter = voters.min_by_key(|peer| (flow_of(peer.store), peer.store));
    let voter = voter.filter(|peer| is_worth_it(&peer.store));
    let present = cluster.crowding(known, leader.store);
    let targets = cluster.targets(known, Some(leader.store)).filter(|(row, crowding)| {
        *crowding <= present && cluster.can_receive(row) && row.takes_leaders() && row.is_roomy()
    });
    let target = targets.map(|(row, _)| row.store).min_by_key(|store| (flow_of(*store), *store));
    // A transfer copies nothing. But if it overloads the voter, the region has to move on, and only after its cool-down.
    let beats_voter = |to: &StoreId| {
        let voter = voter.map_or(u64::MAX, |peer| flow_of(peer.store));
        voter.saturating_add(flow / 2) > mean && flow_of(*to) + flow / 2 < voter
    };
    match target.filter(|to| is_worth_it(to) && beats_voter(to) && cluster.can_send(known)) {
        Some(target) => {
            cluster.plan(known, Reason::Flow, steps::take_over(leader, target));
            Some(target)
        }
        None => voter
            .filter(|to| leaders::transfer(cluster, known, *to, Reason::Flow))
            .map(|to| to.store),
    }
}
