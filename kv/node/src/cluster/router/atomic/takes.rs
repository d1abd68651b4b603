//! The order in which an atomic chunk takes its holds.
//!
//! The region of the first key comes first, since that key decides. The others are asked all at once, and refuse if a key
//! is not free. The chunk then waits in the first region that has refused, yields the keys behind it, and goes on with fewer
//! regions at a time. So it waits only while it keeps no later key, and chunks cannot wait for each other in a circle.
//!
//! ```text
//!   region     1      2      3         4
//!              take
//!                     take   refused   take
//!                            wait      yield
//!                                      take
//! ```

use std::ops::Range;

use mark::mark;
use proto::outcome::{Failure, Outcome, RequestError, Response};

use super::chunk::{AtomicChunk, Phase, rank};
use super::{Next, by_region, is_done};
use crate::cluster::job::Now;
use crate::cluster::router::topology::Topology;
use crate::raw::format::encode_key;
use crate::raw::hold::HoldAction;
use crate::raw::watch::guards;

impl AtomicChunk {
    /// Holds the next keys, or executes the commands once all are held.
    pub(super) fn take_next(&mut self, topology: &Topology, now: Now) -> Next {
        if self.values.len() == self.keys.len() {
            return self.decide(topology.directory(), now);
        }
        let is_alone = self.values.is_empty() || !topology.stores().have_announced();
        let regions = if is_alone { 1 } else { self.width.max(1) };
        Next::Steps(self.takes(regions, self.keys.len(), topology))
    }

    /// Whether the outcome of a present step is that of a yield which may have left its keys held, such as after a split.
    /// The chunk must not go on waiting then, since the one that it waits for may need them.
    pub(in crate::cluster::router) fn failed_to_yield(
        &self,
        place: usize,
        outcome: &Outcome,
    ) -> bool {
        matches!(&self.phase, Phase::Taking(parts) if place >= parts.len()) && !is_done(outcome)
    }

    /// Handles the outcomes of the steps that take these parts of the keys, and then of those that yield keys.
    pub(super) fn taken(
        &mut self,
        parts: &[Range<usize>],
        mut outcomes: Vec<Outcome>,
        topology: &mut Topology,
        now: Now,
    ) -> Next {
        let yielded = outcomes.split_off(parts.len());
        if !yielded.iter().all(is_done) {
            return self.restart(topology.directory());
        }
        let (from, mut yields) = (self.values.len(), Vec::new());
        for (part, outcome) in parts.iter().cloned().zip(outcomes) {
            match outcome.map(|mut responses| responses.pop()) {
                Ok(Some(Response::Held { time, values })) if values.len() == part.len() => {
                    match part.start == self.values.len() {
                        true => self.values.extend(values.into_iter().map(|value| (time, value))),
                        false => yields.push(part),
                    }
                }
                // The region was divided meanwhile, and has done nothing.
                Ok(Some(Response::Failed(Failure::SeveralRegions))) => {
                    topology.forget_if_remote(&encode_key(&self.keys[part.start].1));
                }
                // A key is not free, or the leader is of a release whose takes always wait.
                Ok(Some(Response::Failed(Failure::Conflict))) | Err(RequestError::Refused(_))
                    if parts.len() > 1 => {}
                // A watched key was written.
                Ok(Some(aborted @ Response::Changed(false))) => {
                    return self.give_up(Ok(vec![aborted]), topology.directory());
                }
                other => return self.fail(other, topology.directory()),
            }
        }
        if self.has_conflict(from) {
            let conflict = Ok(vec![Response::Failed(Failure::Conflict)]);
            return self.give_up(conflict, topology.directory());
        }
        if parts.last().is_some_and(|last| last.end == self.values.len()) {
            self.width = self.width.saturating_mul(2).saturating_add(1);
            return self.take_next(topology, now);
        }
        if !yields.is_empty() {
            mark!("an atomic chunk yields keys while it waits for an earlier one");
        }
        // The width doubles when the waiting take succeeds, so the next round asks about half as many regions.
        self.width = self.width.min(parts.len()) / 4;
        // The directory may have joined parts since. A yield that arrived after a take of its key would end that hold.
        let end = yields.first().map_or(self.keys.len(), |part| part.start);
        let mut steps = self.takes(1, end, topology);
        let keys = |part: Range<usize>| self.keys[part].to_vec();
        steps.extend(yields.into_iter().map(|part| HoldAction::Yield { keys: keys(part) }));
        Next::Steps(steps)
    }

    /// Returns the steps that take the next keys before position `end`, in a number of regions. Only a single step may wait.
    fn takes(&mut self, regions: usize, end: usize, topology: &Topology) -> Vec<HoldAction> {
        let parts = by_region(&self.keys[..end], self.values.len(), topology.directory());
        let parts: Vec<Range<usize>> = parts.take(regions).collect();
        let mut guarded: Vec<_> = guards(&self.chunk).collect();
        guarded.sort_by_key(|(key, _)| rank(key));
        let take = |part: &Range<usize>| {
            let keys = self.keys[part.clone()].to_vec();
            let from = guarded.partition_point(|(key, _)| rank(key) < rank(&keys[0]));
            let watched = guarded[from..]
                .iter()
                .take_while(|(key, _)| rank(key) <= rank(&keys[keys.len() - 1]));
            let watched = watched.map(|(key, stamp)| ((*key).clone(), *stamp)).collect();
            HoldAction::Take { first: self.keys[0].clone(), keys, watched, waits: parts.len() == 1 }
        };
        let steps = parts.iter().map(take).collect();
        self.asked = parts.iter().map(|part| part.end).fold(self.asked, usize::max);
        self.phase = Phase::Taking(parts);
        steps
    }
}
