//! The operators that run, at most one for each region, and the last ones that ended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proto::peer::{RegionId, StoreId};
use proto::scheduler::{Action, OperatorEnd, OperatorInfo, Reason, RegionReport, Step};

use crate::operator::Operator;
use crate::recent::Recent;
use crate::regions::Known;

/// Number of ended operators that are remembered.
const ENDED_MAX: usize = 200;

/// Time for which a region is not moved back to a store that it has left.
const RETURN_MS: u64 = 3_600_000;

/// The part of a region's placement that an operator changes. Each part has its own cool-down, so a
/// leader transfer does not delay a move to a new store, and a move does not delay a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Aspect {
    Leader,
    Peers,
}

impl Aspect {
    /// Returns the aspects whose cool-down starts when an operator ends.
    fn resting_after(operator: &Operator, end: OperatorEnd) -> &'static [Aspect] {
        let is_transfer = |step: &Action| matches!(step, Action::TransferLeader { .. });
        let mut steps = operator.done().iter().chain(operator.remaining());
        match operator.reason {
            // A split or another change overtook it before its first step, so it may be planned again.
            _ if end == OperatorEnd::RegionChanged && operator.done().is_empty() => &[],
            Reason::Leaders | Reason::EvictLeaders => &[Aspect::Leader],
            // Either a transfer or a move could undo their result.
            Reason::ByHand | Reason::Flow => &[Aspect::Leader, Aspect::Peers],
            _ if steps.any(is_transfer) => &[Aspect::Leader, Aspect::Peers],
            _ => &[Aspect::Peers],
        }
    }
}

/// All operators of a leadership.
#[derive(Debug, Default)]
pub(crate) struct Operators {
    running: BTreeMap<RegionId, Running>,
    /// The same regions by the store of their leader, which is told the steps.
    by_leader: BTreeSet<(StoreId, RegionId)>,
    /// Regions that will be merged into those of running operators.
    sources: BTreeSet<RegionId>,
    /// The last operators that ended, the newest first.
    ended: VecDeque<(Operator, OperatorEnd)>,
    /// Why the last ones failed, by id.
    causes: BTreeMap<u64, String>,
    /// The aspects of regions that are in their cool-down.
    resting: Recent<(RegionId, Aspect)>,
    /// Regions, and stores from which a peer of theirs was removed not long ago.
    left: Recent<(RegionId, StoreId)>,
    /// Number of operators so far.
    count: u64,
    /// Those that began or ended since they were taken.
    news: Vec<OperatorInfo>,
}

#[derive(Debug)]
struct Running {
    operator: Operator,
    /// Store of the region's leader.
    leader: StoreId,
}

impl Operators {
    /// Starts an operator for a region that has none. Returns its number, or `None` if nothing is to be done.
    pub(crate) fn start(
        &mut self,
        known: &Known,
        reason: Reason,
        steps: Vec<Action>,
        now_ms: u64,
    ) -> Option<u64> {
        let id = self.count + 1;
        let operator = Operator::new(id, reason, known, steps, now_ms);
        if operator.remaining().is_empty() {
            return None;
        }
        self.count = id;
        self.news.push(operator.info(None, now_ms));
        let (region, leader) = (known.region().id, known.report.leader.store);
        self.by_leader.insert((leader, region));
        self.sources.extend(operator.source());
        self.running.insert(region, Running { operator, leader });
        Some(id)
    }

    /// Looks what a new report of a region says about its operator.
    pub(crate) fn observe(&mut self, report: &RegionReport, now_ms: u64) {
        let region = report.region.id;
        let Some(running) = self.running.get_mut(&region) else { return };
        if running.leader != report.leader.store {
            self.by_leader.remove(&(running.leader, region));
            self.by_leader.insert((report.leader.store, region));
            running.leader = report.leader.store;
        }
        if let Some(end) = running.operator.observe(report, now_ms) {
            self.end(region, end, now_ms);
        }
    }

    /// Ends the operator of a region. Returns whether there was one.
    pub(crate) fn end(&mut self, region: RegionId, end: OperatorEnd, now_ms: u64) -> bool {
        let Some(Running { operator, leader }) = self.running.remove(&region) else { return false };
        self.by_leader.remove(&(leader, region));
        if let Some(source) = operator.source() {
            self.sources.remove(&source);
        }
        self.news.push(operator.info(Some(end), now_ms));
        for aspect in Aspect::resting_after(&operator, end) {
            self.resting.insert((region, *aspect), now_ms);
        }
        for step in operator.done() {
            if let Action::Remove { peer } = step {
                self.left.insert((region, peer.store), now_ms);
            }
        }
        if self.ended.len() == ENDED_MAX {
            self.forget_one();
        }
        self.ended.push_front((operator, end));
        true
    }

    /// Forgets the oldest ended operator. Half of the list is reserved for manual ones: `admin --wait` polls for their
    /// outcome, and balancing may end hundreds of operators between two polls.
    fn forget_one(&mut self) {
        let is_by_hand = |(it, _): &(Operator, OperatorEnd)| it.reason == Reason::ByHand;
        let are_many = self.ended.iter().filter(|it| is_by_hand(it)).count() > ENDED_MAX / 2;
        let oldest = self.ended.iter().rposition(|it| are_many || !is_by_hand(it));
        if let Some((forgotten, _)) = oldest.and_then(|at| self.ended.remove(at)) {
            self.causes.remove(&forgotten.id);
        }
    }

    /// Ends the operator of a region, and records the cause in words.
    pub(crate) fn fail(&mut self, region: RegionId, end: OperatorEnd, cause: String, now_ms: u64) {
        let Some(id) = self.get(region).map(|operator| operator.id) else { return };
        self.end(region, end, now_ms);
        self.causes.insert(id, cause);
    }

    /// Returns the causes that [`Operators::fail`] has recorded for the remembered operators.
    pub(crate) fn causes(&self) -> BTreeMap<u64, String> {
        self.causes.clone()
    }

    /// Ends the operators whose present step takes too long, and forgets regions that have rested enough.
    pub(crate) fn pass_time(&mut self, cool_down_ms: u64, now_ms: u64) {
        let late = self.running.iter().filter(|(_, it)| it.operator.is_late(now_ms));
        let late: Vec<_> = late.map(|(region, it)| (*region, it.operator.lateness())).collect();
        for (region, cause) in late {
            self.fail(region, OperatorEnd::TimedOut, cause, now_ms);
        }
        self.resting.forget_before(now_ms.saturating_sub(cool_down_ms));
        self.left.forget_before(now_ms.saturating_sub(RETURN_MS));
    }

    /// Returns the present steps for the regions that a store leads.
    pub(crate) fn steps_for(&self, store: StoreId) -> Vec<Step> {
        let regions = self.by_leader.range((store, RegionId(0))..=(store, RegionId(u64::MAX)));
        let running = regions.filter_map(|(_, region)| self.running.get(region));
        running.filter_map(|running| running.operator.step()).collect()
    }

    pub(crate) fn get(&self, region: RegionId) -> Option<&Operator> {
        self.running.get(&region).map(|running| &running.operator)
    }

    /// Whether an operator runs for a region, or needs it as it is.
    pub(crate) fn is_busy(&self, region: RegionId) -> bool {
        self.running.contains_key(&region) || self.sources.contains(&region)
    }

    /// Whether this aspect of a region is in its cool-down.
    pub(crate) fn is_resting(&self, region: RegionId, aspect: Aspect) -> bool {
        self.resting.contains(&(region, aspect))
    }

    /// Whether an operator has removed a region's peer from a store not long ago.
    pub(crate) fn has_left(&self, region: RegionId, store: StoreId) -> bool {
        self.left.contains(&(region, store))
    }

    /// Returns the operators that run, with the store of their region's leader.
    pub(crate) fn running(&self) -> impl Iterator<Item = (&Operator, StoreId)> {
        self.running.values().map(|running| (&running.operator, running.leader))
    }

    /// Whether an operator is about to add a peer on a store.
    pub(crate) fn has_target(&self, store: StoreId) -> bool {
        let adds =
            |step: &Action| matches!(step, Action::AddLearner { peer } if peer.store == store);
        self.running.values().any(|it| it.operator.remaining().iter().any(adds))
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    /// Describes the operators: those that run by region, then those that ended, the newest first.
    pub(crate) fn info(&self, now_ms: u64) -> Vec<OperatorInfo> {
        let running = self.running.values().map(|it| it.operator.info(None, now_ms));
        let ended = self.ended.iter().map(|(it, end)| it.info(Some(*end), now_ms));
        running.chain(ended).collect()
    }

    pub(crate) fn take_news(&mut self) -> Vec<OperatorInfo> {
        std::mem::take(&mut self.news)
    }
}
