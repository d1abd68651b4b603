//! An atomic chunk that only reads gets the values of its keys without a hold or an entry: [`Looks`].
//!
//! ```text
//!   all regions at once    copy the values ──> read index: written since? ──┬── no ──> execute
//!                                                  ^                        │
//!                                                  └──── copy them again <──┘ yes; at last, hold the keys
//! ```
//!
//! If no key was written between its copy and its read index, then all had these values when the round of read indexes
//! began. So the first copy needs no read index of its own, and may be stale.
//!
//! One region may be written all the time. If no other has changed in two rounds, its copy from the first of them is of a
//! moment at which the others had their values.

use std::ops::Range;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Failure, Outcome, RequestError, Response, Time};

use super::chunk::{AtomicChunk, Phase};
use super::{Next, by_region};
use crate::cluster::job::Now;
use crate::cluster::router::topology::Topology;
use crate::raw::format::{decode_value, encode_key};
use crate::raw::hold::look::Seen;
use crate::raw::hold::{HoldAction, Stamp};

/// Maximum number of rounds, with that of the first copies.
const ROUNDS_MAX: u32 = 4;

/// The copies of a chunk's keys.
#[derive(Debug)]
pub(super) struct Looks {
    parts: Vec<Part>,
    /// Number of rounds that have begun.
    rounds: u32,
    /// The part that was the only one to change in the last round, if that had read indexes.
    only_changed: Option<usize>,
}

/// The keys of one region.
#[derive(Debug)]
struct Part {
    keys: Range<usize>,
    /// Absent before the first copy.
    stamp: Option<Stamp>,
    time: Time,
    values: Vec<Option<Bytes>>,
}

impl AtomicChunk {
    /// Begins to copy the keys, after a number of rounds.
    pub(super) fn begin_looks(&mut self, rounds: u32, topology: &Topology, now: Now) -> Next {
        let part = |keys| Part { keys, stamp: None, time: Time::default(), values: Vec::new() };
        let parts = by_region(&self.keys, 0, topology.directory()).map(part).collect();
        self.look(Looks { parts, rounds, only_changed: None }, topology, now)
    }

    /// Handles the outcomes of a round.
    pub(super) fn looked(
        &mut self,
        mut looks: Looks,
        outcomes: Vec<Outcome>,
        topology: &mut Topology,
        now: Now,
    ) -> Next {
        let mut seen = Vec::with_capacity(outcomes.len());
        for (part, outcome) in looks.parts.iter().zip(outcomes) {
            match outcome.map(|mut responses| responses.pop()) {
                Ok(Some(Response::Failed(Failure::SeveralRegions))) => {
                    topology.forget_if_remote(&encode_key(&self.keys[part.keys.start].1));
                }
                Ok(Some(response)) => match part.answer(response) {
                    Some(answer) => seen.push(answer),
                    // Holding the keys reports the failure, or overcomes it.
                    None => return self.take_next(topology, now),
                },
                Err(
                    error
                    @ (RequestError::NoLeader | RequestError::Busy(_) | RequestError::Stopped),
                ) => return Next::End { outcome: Err(error), release: Vec::new() },
                _ => return self.take_next(topology, now),
            }
        }
        if seen.len() < looks.parts.len() {
            return self.begin_looks(looks.rounds, topology, now);
        }
        if !looks.absorb(seen) {
            return self.look(looks, topology, now);
        }
        mark!("keys of several regions are read without holds");
        for Part { time, values, .. } in looks.parts {
            self.values.extend(values.into_iter().map(|value| (time, value)));
        }
        let outcome = match self.has_conflict(0) {
            true => Ok(vec![Response::Failed(Failure::Conflict)]),
            false => self.execute(now.time, now.ahead_ms).map(|(responses, _)| responses),
        };
        Next::End { outcome, release: Vec::new() }
    }

    /// Begins another round, or holds the keys after too many.
    fn look(&mut self, looks: Looks, topology: &Topology, now: Now) -> Next {
        if looks.rounds >= ROUNDS_MAX {
            mark!("a read holds its keys since they keep changing");
            return self.take_next(topology, now);
        }
        let look = |part: &Part| HoldAction::Look {
            keys: self.keys[part.keys.clone()].to_vec(),
            since: part.stamp,
        };
        let steps = looks.parts.iter().map(look).collect();
        self.phase = Phase::Looking(Looks { rounds: looks.rounds + 1, ..looks });
        Next::Steps(steps)
    }
}

impl Looks {
    /// Takes the answers of a round. Returns whether the copies are now all of one moment.
    fn absorb(&mut self, seen: Vec<Seen>) -> bool {
        let is_confirmed = self.parts.iter().all(|part| part.stamp.is_some());
        let has_changed = |place: &usize| self.parts[*place].has_changed(&seen[*place]);
        let changed: Vec<usize> = (0..seen.len()).filter(has_changed).collect();
        let only = changed.first().copied().filter(|_| is_confirmed && changed.len() == 1);
        let kept = only.filter(|_| only == self.only_changed);
        for (place, (part, Seen { time, copy })) in self.parts.iter_mut().zip(seen).enumerate() {
            if kept == Some(place) {
                mark!("a read of several regions goes past the writes of one");
                continue;
            }
            part.time = time;
            if let Some((stamp, values)) = copy {
                (part.stamp, part.values) = (Some(stamp), values);
            }
        }
        self.only_changed = only;
        changed.is_empty() || kept.is_some()
    }
}

impl Part {
    /// Decodes a response; `None` if it does not answer the look.
    fn answer(&self, response: Response) -> Option<Seen> {
        Seen::decode(response).filter(|seen| match &seen.copy {
            Some((_, values)) => values.len() == self.keys.len(),
            None => self.stamp.is_some(),
        })
    }

    /// Whether one of its keys was written or has expired since the round before.
    fn has_changed(&self, seen: &Seen) -> bool {
        let mut values = self.values.iter().flatten().filter_map(|it| decode_value(it).ok());
        seen.copy.is_some() || values.any(|it| it.is_alive(self.time) != it.is_alive(seen.time))
    }
}
