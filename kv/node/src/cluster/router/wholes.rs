//! Requests that wait for the outcomes of their parts: [`Wholes`]. Each part is a job, and ends by its deadline.

use std::collections::BTreeMap;

use proto::outcome::Outcome;
use proto::peer::StoreId;

use super::atomic::AtomicChunk;
use super::places::Places;
use super::tracked::TrackedWrite;
use crate::cluster::job::{Origin, Via};
use crate::cluster::split::Split;

/// The divided requests, by number.
#[derive(Debug)]
pub(super) struct Wholes<R>(BTreeMap<u64, Whole<R>>);

/// A divided request.
#[derive(Debug)]
pub(super) enum Whole<R> {
    /// A chunk whose parts are executed independently, each in its region.
    Split { origin: Origin<R>, split: Box<Split>, parts: Places<Outcome> },
    /// Operations that another store has forwarded in one message.
    Forwarded { store: StoreId, id: u64, parts: Places<Outcome> },
    /// An atomic chunk, whose parts are its steps.
    Atomic(Caller<R>, Box<AtomicChunk>),
    /// A forwarded write, whose parts are itself and the inquiries about it.
    Tracked(Caller<R>, TrackedWrite),
}

/// The origin, route and deadline that all steps of a request share.
#[derive(Debug)]
pub(super) struct Caller<R> {
    pub(super) origin: Origin<R>,
    pub(super) via: Via,
    pub(super) deadline: u64,
}

/// A request that can go on.
#[derive(Debug)]
pub(super) enum Joined<R> {
    Outcome(Origin<R>, Outcome),
    Forwarded {
        store: StoreId,
        id: u64,
        outcomes: Vec<Outcome>,
    },
    /// An atomic chunk, with the outcome of a step.
    Step(Caller<R>, Box<AtomicChunk>, Outcome),
    Tracked(Caller<R>, TrackedWrite, Outcome),
}

impl<R> Default for Wholes<R> {
    fn default() -> Wholes<R> {
        Wholes(BTreeMap::new())
    }
}

impl<R> Wholes<R> {
    pub(super) fn add(&mut self, number: u64, whole: Whole<R>) {
        self.0.insert(number, whole);
    }

    /// Records the outcome of a part. Takes the request out if it can go on.
    pub(super) fn part_done(
        &mut self,
        number: u64,
        place: usize,
        outcome: Outcome,
    ) -> Option<Joined<R>> {
        let mut whole = self.0.remove(&number).expect("a request outlives its parts");
        let parts = match whole {
            Whole::Atomic(caller, chunk) => return Some(Joined::Step(caller, chunk, outcome)),
            Whole::Tracked(caller, write) => return Some(Joined::Tracked(caller, write, outcome)),
            Whole::Split { ref mut parts, .. } | Whole::Forwarded { ref mut parts, .. } => parts,
        };
        match (parts.set(place, outcome), whole) {
            (Some(outcomes), Whole::Split { origin, split, .. }) => {
                Some(Joined::Outcome(origin, split.outcome(outcomes)))
            }
            (Some(outcomes), Whole::Forwarded { store, id, .. }) => {
                Some(Joined::Forwarded { store, id, outcomes })
            }
            (_, whole) => self.0.insert(number, whole).and(None),
        }
    }

    /// Whether this store works on an atomic chunk without a client.
    pub(super) fn has_own(&self) -> bool {
        self.0.values().any(|it| matches!(it, Whole::Atomic(Caller { origin: Origin::Own, .. }, _)))
    }
}
