//! Balance of leaders, and stores that should lead nothing.
//!
//! A leader takes all requests of its region, and costs nothing to move: another voter has the data already.

use std::cmp::Reverse;

use proto::peer::{Peer, StoreId};
use proto::scheduler::{Action, Reason, StoreState};

use super::cluster::{Cluster, Row};
use super::turns::Turns;
use crate::operators::Aspect;
use crate::regions::Known;

/// Two stores may differ by this part of the mean number of leaders, and by one more.
const TOLERATED_PART: i64 = 20;

/// Sends the leaders of stores away that should lead nothing. A drained store is one of them: it would otherwise send the
/// snapshots of all its regions itself. A laggard keeps the regions whose snapshots it may be sending: those may be what delays
/// it, and would begin anew at the next leader.
pub(super) fn evict(cluster: &mut Cluster<'_>, turns: &mut Turns) {
    let evicts = |row: &Row| row.evicts_leaders || row.state == StoreState::Offline && row.is_heard;
    let evicting =
        cluster.rows().iter().filter(|row| row.leaders > 0 && (evicts(row) || row.is_laggard));
    let evicting: Vec<(StoreId, bool)> = evicting.map(|row| (row.store, evicts(row))).collect();
    for (store, evicts_all) in evicting {
        let Some(load) = cluster.regions.load(store) else { continue };
        for region in turns.leaders(store, load) {
            let Some(known) = cluster.regions.get(region) else { continue };
            let is_heard = |peer: &Peer| cluster.row(peer.store).is_some_and(|row| row.is_heard);
            if !evicts_all && known.report.pending.iter().any(is_heard) {
                continue;
            }
            let successor = cluster.successor(known, known.report.leader);
            if let Some(to) = successor.filter(|_| cluster.is_free(region)) {
                transfer(cluster, known, to, Reason::EvictLeaders);
            }
        }
    }
}

/// Plans transfers from the stores that lead most to those that lead least. Regions with a load of `hot`
/// or more are left to the balance of load.
pub(super) fn balance(cluster: &mut Cluster<'_>, turns: &mut Turns, hot: u64) {
    let mut stores: Vec<(i64, StoreId)> = cluster
        .rows()
        .iter()
        .filter(|row| row.takes_leaders())
        .map(|row| (row.leaders, row.store))
        .collect();
    let sum: i64 = stores.iter().map(|(leaders, _)| leaders).sum();
    let tolerance = 1 + sum / TOLERATED_PART / (stores.len() as i64).max(1);
    stores.sort_unstable_by_key(|(leaders, store)| (Reverse(*leaders), *store));
    let (Some((most, _)), Some((least, _))) = (stores.first().copied(), stores.last().copied())
    else {
        return;
    };
    let may_move = |cluster: &Cluster<'_>, known: &Known| {
        let region = known.region().id;
        cluster.may_balance(region, Aspect::Leader) && known.flow.at(cluster.now_ms) < hot
    };
    // Move leaders away from the stores that have the most.
    for (_, source) in stores.iter().take_while(|(leaders, _)| leaders - least > tolerance) {
        let Some(load) = cluster.regions.load(*source) else { continue };
        for region in turns.leaders(*source, load) {
            let Some(known) = cluster.regions.get(region) else { continue };
            let Some(to) = cluster.successor(known, known.report.leader) else { continue };
            if may_move(cluster, known) && is_worth_it(cluster, known, to, tolerance) {
                transfer(cluster, known, to, Reason::Leaders);
            }
        }
    }
    // The emptiest ones look for a leader: few regions of a full store may have a peer there.
    for (_, target) in stores.iter().rev().take_while(|(leaders, _)| most - leaders > tolerance) {
        let Some(load) = cluster.regions.load(*target) else { continue };
        for region in turns.followers(*target, load) {
            let Some(known) = cluster.regions.get(region) else { continue };
            let Some(to) = known.region().peer_on(*target) else { continue };
            let is_able = !to.learner && cluster.works(known, to);
            if is_able && may_move(cluster, known) && is_worth_it(cluster, known, to, tolerance) {
                transfer(cluster, known, to, Reason::Leaders);
            }
        }
    }
}

/// Whether the leader's store leads more regions than the store of `to`, by more than `tolerance`, so that a
/// transfer does not reverse the imbalance.
fn is_worth_it(cluster: &Cluster<'_>, known: &Known, to: Peer, tolerance: i64) -> bool {
    let leaders = |store| cluster.row(store).map(|row: &Row| row.leaders);
    match (leaders(known.report.leader.store), leaders(to.store)) {
        (Some(source), Some(target)) => source - target > tolerance,
        _ => false,
    }
}

/// Plans a transfer, if both stores may take part in one more. Returns whether they may.
pub(super) fn transfer(cluster: &mut Cluster<'_>, known: &Known, to: Peer, reason: Reason) -> bool {
    let limit = cluster.config.transfers_per_store;
    let stores = [known.report.leader.store, to.store];
    let is_free = |store: &StoreId| cluster.row(*store).is_some_and(|row| row.transfers < limit);
    let may = stores.iter().all(is_free);
    if may {
        cluster.plan(known, reason, vec![Action::TransferLeader { to }]);
    }
    may
}
