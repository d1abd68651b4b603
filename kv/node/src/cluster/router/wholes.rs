//! Requests that wait for the outcomes of their parts: [`Wholes`]. Each part is a job, and ends by its deadline.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use proto::outcome::Outcome;
use proto::peer::StoreId;

use super::atomic::AtomicChunk;
use super::pages::PageRead;
use super::places::Places;
use super::tracked::TrackedWrite;
use crate::cluster::directory::Directory;
use crate::cluster::job::{Origin, Via};
use crate::cluster::split::Split;
use crate::raw::hold::{HoldAction, HoldId};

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
    /// An atomic chunk, whose parts are the steps that it takes at once, since a tick.
    Atomic { caller: Caller<R>, chunk: Box<AtomicChunk>, parts: Places<Outcome>, since: u64 },
    /// The steps for which an atomic chunk no longer waits. Each is undone when it ends, since it may have come late.
    Abandoned { id: HoldId, undoing: Vec<Vec<HoldAction>>, parts: Places<Outcome> },
    /// A page of a walk, whose parts are the reads of a round.
    Page { caller: Caller<R>, page: Box<PageRead>, parts: Places<Outcome> },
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
    /// An atomic chunk, with the outcomes of its steps.
    Steps(Caller<R>, Box<AtomicChunk>, Vec<Outcome>),
    /// The steps that undo an abandoned one.
    Abandoned(HoldId, Vec<HoldAction>),
    Page(Caller<R>, Box<PageRead>, Vec<Outcome>),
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
        let Entry::Occupied(mut whole) = self.0.entry(number) else {
            unreachable!("a request outlives its parts")
        };
        let mut outcomes = match whole.get_mut() {
            Whole::Split { parts, .. }
            | Whole::Forwarded { parts, .. }
            | Whole::Atomic { parts, .. }
            | Whole::Page { parts, .. } => parts.set(place, outcome)?,
            Whole::Abandoned { id, undoing, parts } => {
                let steps = undoing.get_mut(place).map(std::mem::take).unwrap_or_default();
                let undone = Joined::Abandoned(*id, steps);
                if parts.set(place, outcome).is_some() {
                    whole.remove();
                }
                return Some(undone);
            }
            Whole::Tracked(..) => vec![outcome],
        };
        Some(match whole.remove() {
            Whole::Split { origin, split, .. } => Joined::Outcome(origin, split.outcome(outcomes)),
            Whole::Forwarded { store, id, .. } => Joined::Forwarded { store, id, outcomes },
            Whole::Atomic { caller, chunk, .. } => Joined::Steps(caller, chunk, outcomes),
            Whole::Abandoned { .. } => unreachable!("its parts are not joined"),
            Whole::Page { caller, page, .. } => Joined::Page(caller, page, outcomes),
            Whole::Tracked(caller, write) => Joined::Tracked(caller, write, outcomes.remove(0)),
        })
    }

    /// Returns the atomic chunks, each with the tick at which its steps began.
    pub(super) fn atomic_chunks(&self) -> impl Iterator<Item = (&AtomicChunk, u64)> {
        self.0.values().filter_map(|whole| match whole {
            Whole::Atomic { chunk, since, .. } => Some((&**chunk, *since)),
            _ => None,
        })
    }

    /// Takes the atomic chunks that are not to wait for their steps, given the outcomes so far.
    pub(super) fn abandon(
        &mut self,
        directory: &Directory,
        is_stalled: impl Fn(&AtomicChunk, &Places<Outcome>) -> bool,
    ) -> Vec<(Caller<R>, Box<AtomicChunk>)> {
        let stalled = self.0.extract_if(
            ..,
            |_, whole| matches!(whole, Whole::Atomic { chunk, parts, .. } if is_stalled(chunk, parts)),
        );
        let mut taken = Vec::new();
        for (number, whole) in stalled.collect::<Vec<_>>() {
            let Whole::Atomic { caller, chunk, parts, .. } = whole else { continue };
            let (id, undoing) = (chunk.id(), chunk.undoing(directory));
            self.add(number, Whole::Abandoned { id, undoing, parts });
            taken.push((caller, chunk));
        }
        taken
    }

    /// Returns the atomic chunks on which this store works without a client.
    pub(super) fn resolving(&self) -> impl Iterator<Item = HoldId> {
        self.0.values().filter_map(|whole| match whole {
            Whole::Atomic { caller: Caller { origin: Origin::Own, .. }, chunk, .. } => {
                Some(chunk.id())
            }
            _ => None,
        })
    }
}
