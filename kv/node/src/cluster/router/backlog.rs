//! The parts of requests over many regions, which take their turn through a window: [`Backlog`].
//!
//! All at once they would fill the queues of every store, and other requests would wait behind them. A part that has not
//! ended by the next tick leaves the window, so regions that wait for an election do not hold up the others.

use std::collections::{BTreeSet, VecDeque};

use proto::peer::RegionId;

use crate::cluster::job::{Job, Reader, Slot};

/// Maximum number of parts in flight that were begun since the last tick. A request with no more parts does not wait here.
pub(super) const WINDOW: usize = 256;

/// The work of a request in one region.
#[derive(Debug)]
pub(super) enum Part<R> {
    Job(Box<Job<R>>),
    Reader(RegionId, Reader<R>),
}

/// The parts that have not been begun, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Backlog<R> {
    waiting: VecDeque<(Slot, Part<R>)>,
    window: BTreeSet<(u64, usize)>,
}

impl<R> Default for Backlog<R> {
    fn default() -> Backlog<R> {
        Backlog { waiting: VecDeque::new(), window: BTreeSet::new() }
    }
}

impl<R> Backlog<R> {
    pub(super) fn push(&mut self, slot: Slot, part: Part<R>) {
        self.waiting.push_back((slot, part));
    }

    /// Whether a part waits, and the window has room for it.
    pub(super) fn has_next(&self) -> bool {
        !self.waiting.is_empty() && self.window.len() < WINDOW
    }

    /// Takes the next part, if the window has room for it.
    pub(super) fn take_next(&mut self) -> Option<(Slot, Part<R>)> {
        let (slot, part) = self.waiting.pop_front_if(|_| self.window.len() < WINDOW)?;
        self.window.insert((slot.whole, slot.place));
        Some((slot, part))
    }

    /// Records that a part of any request has ended.
    pub(super) fn ended(&mut self, slot: Slot) {
        self.window.remove(&(slot.whole, slot.place));
    }

    /// Empties the window.
    pub(super) fn tick(&mut self) {
        self.window.clear();
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}
