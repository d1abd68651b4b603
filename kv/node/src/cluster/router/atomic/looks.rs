//! An atomic chunk that only reads gets the values of its keys without a hold or an entry.
//!
//! ```text
//!   all regions at once    copy the values ──> read index: written since? ──┬── no ──> execute
//!                                                  ^                        │
//!                                                  └──── copy them again <──┘ yes
//! ```
//!
//! If no key was written between its copy and its read index, then all had these values when the round of read indexes
//! began. So the first copy needs no read index of its own, and may be stale.
//!
//! One region may change in every round. If the others stay unchanged for two rounds, the copy that it sent in the first of
//! the two is consistent with theirs. If several regions keep changing, the leaders pin the keys, which delays their writes.
//! Holds are the last resort: they look like writes to other readers, which would then resort to holds in turn.

use mark::mark;
use proto::outcome::{Failure, Outcome, RequestError, Response};

use super::Next;
use super::chunk::{AtomicChunk, Phase};
use super::copies::{Copies, Part};
use crate::cluster::job::Now;
use crate::cluster::router::topology::Topology;
use crate::raw::format::encode_key;
use crate::raw::hold::HoldAction;
use crate::raw::hold::look::Pin;

/// Number of rounds before the keys are pinned, counting the one that first copies them.
const UNPINNED_ROUNDS: u32 = 3;

/// Ticks after which the keys are held.
const PATIENCE_TICKS: u32 = 20;

impl AtomicChunk {
    /// Begins to copy the keys.
    pub(super) fn begin_looks(&mut self, topology: &Topology, now: Now) -> Next {
        self.look(Copies::new(&self.keys, topology, now.after(PATIENCE_TICKS)), topology, now)
    }

    /// Handles the outcomes of a round. Its pins end unless the next round renews them.
    pub(super) fn looked(
        &mut self,
        copies: Copies,
        outcomes: Vec<Outcome>,
        topology: &mut Topology,
        now: Now,
    ) -> Next {
        let unpins = self.unpinning(&copies);
        let next = self.after_round(copies, outcomes, topology, now);
        if !matches!(&self.phase, Phase::Looking(copies) if is_pinned(copies)) {
            self.unpins = unpins;
        }
        next
    }

    /// Returns the steps that end the pins of a round.
    pub(super) fn unpinning(&self, copies: &Copies) -> Vec<HoldAction> {
        if is_pinned(copies) { copies.steps(&self.keys, Some(Pin::Clear)) } else { Vec::new() }
    }

    fn after_round(
        &mut self,
        mut copies: Copies,
        outcomes: Vec<Outcome>,
        topology: &mut Topology,
        now: Now,
    ) -> Next {
        let mut seen = Vec::with_capacity(outcomes.len());
        for (part, outcome) in copies.parts.iter().zip(outcomes) {
            match outcome.map(|mut responses| responses.pop()) {
                Ok(Some(Response::Failed(Failure::SeveralRegions))) => {
                    topology.forget_if_remote(&encode_key(&self.keys[part.keys.start].1));
                }
                Ok(Some(response)) => match part.answer(response) {
                    Some(answer) => seen.push(answer),
                    // The look has failed, for example on damaged data. Holds either succeed or report the error.
                    None => return self.take_next(topology, now),
                },
                Err(
                    error
                    @ (RequestError::NoLeader | RequestError::Busy(_) | RequestError::Stopped),
                ) => return Next::End { outcome: Err(error), release: Vec::new() },
                _ => return self.take_next(topology, now),
            }
        }
        if seen.len() < copies.parts.len() {
            return self.look(Copies::new(&self.keys, topology, copies.until), topology, now);
        }
        if !copies.absorb(seen) {
            return self.look(copies, topology, now);
        }
        mark!("keys of several regions are read without holds");
        for Part { time, values, .. } in copies.parts {
            self.values.extend(values.into_iter().map(|value| (time, value)));
        }
        let outcome = match self.has_conflict(0) {
            true => Ok(vec![Response::Failed(Failure::Conflict)]),
            false => self.execute(now.time, now.ahead_ms).map(|(responses, _)| responses),
        };
        Next::End { outcome, release: Vec::new() }
    }

    /// Begins another round, or holds the keys if that has taken too long.
    fn look(&mut self, mut copies: Copies, topology: &Topology, now: Now) -> Next {
        if now.ticks >= copies.until {
            mark!("a read holds its keys since they keep changing");
            return self.take_next(topology, now);
        }
        let steps =
            copies.steps(&self.keys, (copies.rounds >= UNPINNED_ROUNDS).then_some(Pin::Set));
        copies.rounds += 1;
        self.phase = Phase::Looking(copies);
        Next::Steps(steps)
    }
}

fn is_pinned(copies: &Copies) -> bool {
    copies.rounds > UNPINNED_ROUNDS
}
