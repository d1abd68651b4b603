//! An atomic chunk that only reads gets the values of its keys without a hold or an entry: [`Looks`].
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
//! One region may be written all the time. If no other has changed in two rounds, its copy from the first of them is of a
//! moment at which the others had their values. If more keep changing, the leaders pin the keys, which delays their writes.
//! Holds are the last resort: they look like writes to other readers, which would then resort to holds in turn.

use std::ops::Range;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Failure, Outcome, RequestError, Response, Time};

use super::chunk::{AtomicChunk, Phase};
use super::{Next, by_region};
use crate::cluster::job::Now;
use crate::cluster::router::topology::Topology;
use crate::raw::format::{decode_value, encode_key};
use crate::raw::hold::look::{Look, Pin, Seen};
use crate::raw::hold::{HoldAction, Key, Stamp};

/// Number of rounds without pins, with that of the first copies.
const UNPINNED_ROUNDS: u32 = 3;

/// Ticks after which the keys are held.
const PATIENCE_TICKS: u32 = 20;

/// The copies of a chunk's keys.
#[derive(Debug)]
pub(super) struct Looks {
    parts: Vec<Part>,
    /// Number of rounds that have begun.
    rounds: u32,
    /// The tick after which no round begins.
    until: u64,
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
    /// Begins to copy the keys.
    pub(super) fn begin_looks(&mut self, topology: &Topology, now: Now) -> Next {
        self.look(Looks::new(&self.keys, topology, now.after(PATIENCE_TICKS)), topology, now)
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
            return self.look(Looks::new(&self.keys, topology, looks.until), topology, now);
        }
        if !looks.absorb(seen) {
            return self.look(looks, topology, now);
        }
        mark!("keys of several regions are read without holds");
        let release = match looks.rounds > UNPINNED_ROUNDS {
            true => looks.steps(&self.keys, Some(Pin::Clear)),
            false => Vec::new(),
        };
        for Part { time, values, .. } in looks.parts {
            self.values.extend(values.into_iter().map(|value| (time, value)));
        }
        let outcome = match self.has_conflict(0) {
            true => Ok(vec![Response::Failed(Failure::Conflict)]),
            false => self.execute(now.time, now.ahead_ms).map(|(responses, _)| responses),
        };
        Next::End { outcome, release }
    }

    /// Begins another round, or holds the keys if that has taken too long.
    fn look(&mut self, looks: Looks, topology: &Topology, now: Now) -> Next {
        if now.ticks >= looks.until {
            mark!("a read holds its keys since they keep changing");
            return self.take_next(topology, now);
        }
        let steps = looks.steps(&self.keys, (looks.rounds >= UNPINNED_ROUNDS).then_some(Pin::Set));
        self.phase = Phase::Looking(Looks { rounds: looks.rounds + 1, ..looks });
        Next::Steps(steps)
    }
}

impl Looks {
    fn new(keys: &[Key], topology: &Topology, until: u64) -> Looks {
        let part = |keys| Part { keys, stamp: None, time: Time::default(), values: Vec::new() };
        let parts = by_region(keys, 0, topology.directory()).map(part).collect();
        Looks { parts, rounds: 0, until, only_changed: None }
    }

    /// Returns a look for each part.
    fn steps(&self, keys: &[Key], pin: Option<Pin>) -> Vec<HoldAction> {
        let look =
            |part: &Part| Look { keys: keys[part.keys.clone()].to_vec(), since: part.stamp, pin };
        self.parts.iter().map(look).map(HoldAction::Look).collect()
    }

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
