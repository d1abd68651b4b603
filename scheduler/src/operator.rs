//! An operator: steps that change the placement of a region, one after the other.
//!
//! The leader of the region is told the present step with each answer to its store, until a report shows that
//! it is done. Then comes the next one. So every message may be lost or come twice.
//!
//! An operator ends early if the region changes in another way than by its steps, since the plan was made for
//! the region as it was. Each step has a deadline, so that no operator keeps its region from being repaired.

use proto::peer::{Peer, Region, RegionId};
use proto::scheduler::{Action, OperatorEnd, OperatorInfo, Reason, RegionReport, Step};

use crate::mark;
use crate::regions::Known;

/// Time for a split, beside that for reading the region.
const SPLIT_MS: u64 = 15_000;

/// Slowest read of a region that is waited for.
const READ_BYTES_PER_MS_MIN: u64 = 10_000;

/// Time for a step that moves no data.
const STEP_MS: u64 = 30_000;

/// Time for a new peer to catch up, beside that for the data. The operator ends earlier if a store falls silent.
const COPY_MS: u64 = 600_000;

/// Slowest copy of a region that is waited for.
const BYTES_PER_MS_MIN: u64 = 1000;

/// An operator that runs.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    pub(crate) id: u64,
    pub(crate) reason: Reason,
    /// The region as it was after the last step.
    region: Region,
    steps: Vec<Action>,
    /// Number of steps that are done.
    done: usize,
    created_ms: u64,
    /// When the present step is given up.
    deadline_ms: u64,
}

impl Operator {
    /// Creates an operator for a region as it is now. Steps that are done already are skipped.
    pub(crate) fn new(
        id: u64,
        reason: Reason,
        known: &Known,
        steps: Vec<Action>,
        now_ms: u64,
    ) -> Operator {
        let region = known.region().clone();
        let mut new =
            Operator { id, reason, region, steps, done: 0, created_ms: now_ms, deadline_ms: 0 };
        new.adapt(&known.report);
        new.set_deadline(&known.report, now_ms);
        new
    }

    pub(crate) fn region(&self) -> RegionId {
        self.region.id
    }

    /// Returns the region that will be merged into this one, if any.
    pub(crate) fn source(&self) -> Option<RegionId> {
        self.steps.iter().find_map(|step| match step {
            Action::Merge { source } => Some(*source),
            _ => None,
        })
    }

    /// Returns the steps that are not done.
    pub(crate) fn remaining(&self) -> &[Action] {
        &self.steps[self.done..]
    }

    /// Returns the steps that are done.
    pub(crate) fn done(&self) -> &[Action] {
        &self.steps[..self.done]
    }

    /// Returns the present step, for the leader of the region.
    pub(crate) fn step(&self) -> Option<Step> {
        let action = self.remaining().first()?.clone();
        Some(Step { region: self.region.id, epoch: self.region.epoch, action })
    }

    pub(crate) fn is_late(&self, now_ms: u64) -> bool {
        now_ms >= self.deadline_ms
    }

    /// Looks what a report of the region says about the present step. Returns how the operator ended, if it
    /// did.
    pub(crate) fn observe(&mut self, report: &RegionReport, now_ms: u64) -> Option<OperatorEnd> {
        if report.region.epoch != self.region.epoch {
            let step = self.remaining().first();
            if !step.is_some_and(|step| is_result(&self.region, step, &report.region)) {
                mark!("an operator ends since its region has changed");
                return Some(OperatorEnd::RegionChanged);
            }
            let is_joint = step.and_then(demoted).is_some_and(|old| votes(&report.region, old));
            self.region = report.region.clone();
            self.done += usize::from(!is_joint);
            self.adapt(report);
            self.set_deadline(report, now_ms);
        } else if self.adapt(report) {
            self.set_deadline(report, now_ms);
        }
        self.remaining().is_empty().then_some(OperatorEnd::Done)
    }

    /// Adapts the steps to the region's leader, which changes without an operator, too. Returns whether the
    /// present step is another one now.
    fn adapt(&mut self, report: &RegionReport) -> bool {
        let before = self.done;
        while self.is_transferred(report) {
            self.done += 1;
        }
        // A leader cannot remove itself.
        let Some(Action::Remove { peer }) = self.remaining().first() else {
            return self.done != before;
        };
        let is_healthy = |it: &&Peer| {
            let mut ailing = report.pending.iter().chain(&report.down);
            !it.learner && it.id != peer.id && !ailing.any(|ailing| ailing.id == it.id)
        };
        let to = report.region.peers.iter().find(is_healthy);
        let (true, Some(to)) = (report.leader.id == peer.id, to) else {
            return self.done != before;
        };
        mark!("a peer that is to be removed leads again");
        let transfer = Action::TransferLeader { to: *to };
        match self.done.checked_sub(1).map(|last| &mut self.steps[last]) {
            Some(last @ Action::TransferLeader { .. }) => {
                *last = transfer;
                self.done -= 1;
            }
            _ => self.steps.insert(self.done, transfer),
        }
        true
    }

    fn set_deadline(&mut self, report: &RegionReport, now_ms: u64) {
        self.deadline_ms = now_ms
            + match self.remaining().first() {
                Some(Action::Promote { .. }) => COPY_MS + report.bytes / BYTES_PER_MS_MIN,
                Some(Action::Split { .. }) => SPLIT_MS + report.bytes / READ_BYTES_PER_MS_MIN,
                _ => STEP_MS,
            };
    }

    /// Explains a step that has passed its deadline.
    pub(crate) fn lateness(&self) -> String {
        match self.remaining().first() {
            Some(Action::TransferLeader { to }) => {
                format!("store {} did not take the lead", to.store)
            }
            Some(Action::AddLearner { peer }) => {
                format!("the leader did not add store {}", peer.store)
            }
            Some(Action::Promote { peer, .. }) => format!("store {} did not catch up", peer.store),
            Some(Action::Remove { peer }) => format!(
                "the leader did not remove store {}: the others may be no majority",
                peer.store
            ),
            Some(Action::Split { keys }) if keys.is_empty() => {
                "the leader found no key to split at: a region needs two".to_owned()
            }
            Some(Action::Split { .. }) => "the leader did not split the region".to_owned(),
            Some(Action::Merge { source }) => format!("region {source} was not merged in time"),
            None => OperatorEnd::TimedOut.to_string(),
        }
    }

    /// Whether the present step is a transfer of leadership that is done, or not needed any more.
    fn is_transferred(&self, report: &RegionReport) -> bool {
        match self.remaining() {
            [Action::TransferLeader { .. }, Action::Remove { peer }, ..] => {
                report.leader.id != peer.id
            }
            [Action::TransferLeader { to }, ..] => report.leader.id == to.id,
            _ => false,
        }
    }

    pub(crate) fn info(&self, end: Option<OperatorEnd>, now_ms: u64) -> OperatorInfo {
        OperatorInfo {
            id: self.id,
            region: self.region.id,
            reason: self.reason,
            steps: self.steps.clone(),
            done: self.done as u32,
            age_ms: now_ms - self.created_ms,
            end,
        }
    }
}

/// Returns the voter that a step demotes in a joint change. It votes until the joint configuration is left.
fn demoted(step: &Action) -> Option<Peer> {
    match step {
        Action::Promote { instead_of, .. } => *instead_of,
        _ => None,
    }
}

fn votes(region: &Region, peer: Peer) -> bool {
    region.peer(peer.id).is_some_and(|it| !it.learner)
}

/// Whether a step, or the first half of a joint one, has made one region of the other.
fn is_result(before: &Region, step: &Action, after: &Region) -> bool {
    let mut peers = before.peers.clone();
    match step {
        Action::TransferLeader { .. } => return false,
        Action::AddLearner { peer } => peers.push(*peer),
        Action::Promote { peer, instead_of } => {
            let is_changed = |id| id == peer.id || instead_of.is_some_and(|old| old.id == id);
            for it in peers.iter_mut().filter(|it| is_changed(it.id)) {
                it.learner = it.id != peer.id && !votes(after, *it);
            }
        }
        Action::Remove { peer } => peers.retain(|it| it.id != peer.id),
        Action::Split { .. } | Action::Merge { .. } => {
            return after.epoch.version > before.epoch.version
                && after.epoch.conf_ver == before.epoch.conf_ver;
        }
    }
    peers.sort_unstable_by_key(|peer| peer.id);
    after.epoch.version == before.epoch.version && after.peers == peers
}
