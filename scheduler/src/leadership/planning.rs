//! Rounds of planning, and operators that begin and end.

use std::collections::BTreeMap;

use proto::peer::{Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Operation, OperatorEnd, Reason, Response};

use super::Leadership;
use crate::error::Error;
use crate::operator::Operator;
use crate::placement::{self, Cluster};
use crate::ready::Notice;

/// Time after which regions are moved though some are unknown. A region that has lost most of its peers has no leader
/// to report it, and the others must not wait for it for ever.
const COLLECT_MS: u64 = 300_000;

impl Leadership {
    /// Runs a round of planning.
    pub(super) fn plan(&mut self) {
        self.operators.pass_time(self.saving.state().config.cool_down_ms, self.now_ms);
        self.fail_hopeless();
        if !self.is_planning && (self.regions.cover_all() || self.now_ms >= COLLECT_MS) {
            self.is_planning = true;
            self.notices.push(Notice::Plans);
        }
        let mut cluster = Cluster::new(
            self.saving.state(),
            (&self.stores, &self.liveness),
            &self.regions,
            &self.operators,
            &self.places,
            self.now_ms,
        );
        for row in cluster.rows() {
            if self.states.insert(row.store, row.state).is_some_and(|last| last != row.state) {
                self.notices.push(Notice::StoreState { store: row.store, state: row.state });
            }
        }
        let doomed = cluster.doomed();
        if self.is_planning {
            self.planner.round(&mut cluster);
        }
        let plans = cluster.into_plans();
        for region in doomed {
            self.operators.end(region, OperatorEnd::StoreLost, self.now_ms);
        }
        for plan in plans {
            self.start(plan.region, plan.reason, plan.steps);
        }
        self.remove_empty_stores();
        self.note_operators();
    }

    /// Ends the operators that cannot go on, without waiting for their deadlines.
    fn fail_hopeless(&mut self) {
        let obstacle =
            |(it, leader): (&Operator, StoreId)| Some((it.region(), self.obstacle(it, leader)?));
        let hopeless: Vec<_> = self.operators.running().filter_map(obstacle).collect();
        for (region, (end, cause)) in hopeless {
            self.operators.fail(region, end, cause, self.now_ms);
        }
    }

    fn obstacle(&self, operator: &Operator, leader: StoreId) -> Option<(OperatorEnd, String)> {
        let step = operator.remaining().first()?;
        let target = match step {
            Action::AddLearner { peer } | Action::Promote { peer, .. } => peer.store,
            Action::TransferLeader { to } => to.store,
            Action::Remove { .. } | Action::Split { .. } | Action::Merge { .. } => leader,
        };
        let config = &self.saving.state().config;
        let is_away =
            |store: &StoreId| self.stores.get(*store).is_disconnected(config, self.now_ms);
        if let Some(store) = [leader, target].into_iter().find(is_away) {
            return Some((OperatorEnd::StoreLost, format!("store {store} is silent")));
        }
        // Other operators would be planned again at once. A copy may be what makes the disk slow, and goes on.
        let is_optional = matches!(step, Action::TransferLeader { .. })
            && matches!(operator.reason, Reason::Leaders | Reason::Flow | Reason::EvictLeaders);
        if is_optional && self.liveness.has_slow_disk(target) {
            return Some((OperatorEnd::Cancelled, format!("store {target} has a slow disk")));
        }
        if is_optional && config.balance_leaders && self.liveness.is_laggard(target) {
            return Some((OperatorEnd::Cancelled, format!("store {target} answers late")));
        }
        let Action::Merge { source } = step else { return None };
        let region = self.regions.get(operator.region())?.region();
        let fits = self.regions.get(*source).is_some_and(|it| can_merge(region, it.region()));
        let cause = || format!("region {source} has been split, merged or moved meanwhile");
        (!fits).then(|| (OperatorEnd::RegionChanged, cause()))
    }

    /// Begins a change that a person wants. It takes the place of an operator that the scheduler made itself.
    pub(super) fn operate(&mut self, operation: &Operation) -> Result<Response, Error> {
        let region = operation.region();
        let known = self.regions.get(region).ok_or(Error::UnknownRegion { region })?;
        if !self.is_planning {
            return Err(Error::not_yet("the stores have not reported all regions"));
        }
        let running = self.operators.get(region);
        if running.is_none() && self.operators.is_busy(region) {
            return Err(Error::not_yet(format!("region {region} is being merged")));
        }
        if running.is_some_and(|operator| operator.reason == Reason::ByHand) {
            return Err(Error::invalid(format!(
                "region {region} is being changed by hand: wait, or cancel that"
            )));
        }
        let cluster = Cluster::new(
            self.saving.state(),
            (&self.stores, &self.liveness),
            &self.regions,
            &self.operators,
            &self.places,
            self.now_ms,
        );
        let steps = placement::by_hand(&cluster, known, operation)?;
        self.operators.end(region, OperatorEnd::Cancelled, self.now_ms);
        let id = self.start(region, Reason::ByHand, steps);
        self.note_operators();
        Ok(Response::Operator { id })
    }

    pub(super) fn cancel(&mut self, region: RegionId) -> Response {
        self.operators.end(region, OperatorEnd::Cancelled, self.now_ms);
        self.note_operators();
        Response::Done
    }

    /// Starts an operator, whose new peers get their ids now. Returns its number, or `None` if nothing is to be done.
    fn start(&mut self, region: RegionId, reason: Reason, mut steps: Vec<Action>) -> Option<u64> {
        let known = self.regions.get(region)?;
        let mut ids: BTreeMap<StoreId, u64> = BTreeMap::new();
        for step in &mut steps {
            let peer = match step {
                Action::AddLearner { peer } | Action::Promote { peer, .. } => peer,
                Action::TransferLeader { to } => to,
                Action::Remove { .. } | Action::Split { .. } | Action::Merge { .. } => continue,
            };
            if peer.id.0 == 0 {
                let new = || self.ids.take(1, &mut self.saving).0;
                let id = *ids.entry(peer.store).or_insert_with(new);
                *peer = Peer { learner: peer.learner, ..Peer::voter(id, peer.store.0) };
            }
        }
        let mut stores = known.region().peers.iter().map(|peer| peer.store).chain(ids.into_keys());
        if stores.all(|store| self.stores.get(store).knows_joint) {
            placement::make_joint(&mut steps);
        }
        self.operators.start(known, reason, steps, self.now_ms)
    }
}

/// Whether two regions are neighbours on the same stores.
fn can_merge(one: &Region, other: &Region) -> bool {
    let follows = |one: &Region, next: &Region| !one.end.is_empty() && one.end == next.start;
    (follows(one, other) || follows(other, one))
        && one.peers.len() == other.peers.len()
        && one.peers.iter().all(|peer| other.peer_on(peer.store).is_some())
}
