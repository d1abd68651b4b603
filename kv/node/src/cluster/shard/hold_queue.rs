//! Requests that wait for keys which are held for an atomic chunk: [`HoldQueue`].
//!
//! They are served in the order of their arrival. A request that would hold keys itself, a *taker*, does not pass an
//! older one that needs one of them, even while the keys are free, and runs alone. The others run together.
//!
//! Waiting causes no deadlock: a chunk takes all its keys of a region at once, and its regions in order, so the holder
//! of a key waits only in later regions.

use std::collections::{BTreeMap, HashSet};

use mark::mark;
use proto::peer::RegionId;

use super::view::RoundView;
use crate::cluster::job::{Now, Reader, ReaderOf, RoutedWrite};
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::format::encode_key;
use crate::raw::hold::{HoldAction, Key};
use crate::raw::span::for_keys;

/// The requests that wait, or have their turn.
#[derive(Debug)]
pub(super) struct HoldQueue<R> {
    /// By the arrival of the job.
    turns: BTreeMap<u64, Turn<R>>,
    /// Whether a hold or a turn may have ended since the last look.
    is_due: bool,
}

#[derive(Debug)]
struct Turn<R> {
    /// The engine's keys that the request needs.
    keys: Vec<Key>,
    is_taker: bool,
    /// `None` while the request is being executed again.
    waiter: Option<Waiter<R>>,
}

/// A request that waits.
#[derive(Debug)]
pub(super) enum Waiter<R> {
    Write(Box<RoutedWrite<R>>),
    Read(RegionId, Reader<R>),
}

impl<R> Default for HoldQueue<R> {
    fn default() -> HoldQueue<R> {
        HoldQueue { turns: BTreeMap::new(), is_due: false }
    }
}

impl<R> HoldQueue<R> {
    /// Has a request wait that met this held key. One that has had its turn keeps its place.
    pub(super) fn wait(&mut self, held: Key, waiter: Waiter<R>) {
        mark!("a request waits for a key that is held");
        let (arrival, chunk) = waiter.request();
        let (mut keys, is_taker) = (keys_of(chunk), is_taker(chunk));
        // A range names no keys.
        keys.push(held);
        self.turns.insert(arrival, Turn { keys, is_taker, waiter: Some(waiter) });
        self.is_due = true;
    }

    /// Has a new taker wait behind the requests that need one of its keys. Returns any other write.
    pub(super) fn queue_behind_others(
        &mut self,
        write: Box<RoutedWrite<R>>,
    ) -> Option<Box<RoutedWrite<R>>> {
        if self.turns.is_empty()
            || !is_taker(&write.chunk)
            || self.turns.contains_key(&write.job.arrival)
        {
            return Some(write);
        }
        let keys: HashSet<Key> = keys_of(&write.chunk).into_iter().collect();
        let mut needed = self.turns.values().flat_map(|turn| &turn.keys);
        let Some(key) = needed.find(|key| keys.contains(*key)).cloned() else { return Some(write) };
        self.wait(key, Waiter::Write(write));
        None
    }

    /// Takes the requests whose turn it is.
    pub(super) fn release(&mut self, view: &mut RoundView) -> Vec<Waiter<R>> {
        if !std::mem::take(&mut self.is_due) {
            return Vec::new();
        }
        // Keys that no later request may use, and those that no later taker may.
        let (mut closed, mut used) = (HashSet::new(), HashSet::new());
        let mut released = Vec::new();
        for Turn { keys, is_taker, waiter } in self.turns.values_mut() {
            let is_behind =
                keys.iter().any(|key| closed.contains(key) || *is_taker && used.contains(key));
            released
                .extend(waiter.take_if(|it| !is_behind && view.held_key(it.request().1).is_none()));
            let claimed = if *is_taker || waiter.is_some() { &mut closed } else { &mut used };
            claimed.extend(keys.iter());
        }
        released
    }

    /// Ends the turn of a job that leaves the shard.
    pub(super) fn leave(&mut self, arrival: u64) {
        self.is_due |= self.turns.remove(&arrival).is_some();
    }

    pub(super) fn leave_reader(&mut self, reader: &Reader<R>) {
        if let ReaderOf::Commands(job, _) = &reader.of {
            self.leave(job.arrival);
        }
    }

    /// Takes the requests that would miss their deadline.
    pub(super) fn expire(&mut self, now: Now) -> Vec<Waiter<R>> {
        let is_late = |waiter: &mut Waiter<R>| waiter.deadline() <= now.ticks + 1;
        self.turns.values_mut().filter_map(|turn| turn.waiter.take_if(is_late)).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<Waiter<R>> {
        std::mem::take(&mut self.turns).into_values().filter_map(|turn| turn.waiter).collect()
    }

    /// Notes that entries were applied.
    pub(super) fn applied(&mut self) {
        self.is_due = !self.turns.is_empty();
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    pub(super) fn len(&self) -> usize {
        self.turns.len()
    }
}

impl<R> Waiter<R> {
    /// Returns the arrival of the job, and its commands.
    fn request(&self) -> (u64, &Chunk) {
        match self {
            Waiter::Write(write) => (write.job.arrival, &write.chunk),
            Waiter::Read(_, Reader { of: ReaderOf::Commands(job, chunk), .. }) => {
                (job.arrival, chunk)
            }
            Waiter::Read(..) => unreachable!("scans do not wait for holds"),
        }
    }

    fn deadline(&self) -> u64 {
        match self {
            Waiter::Write(write) => write.job.deadline,
            Waiter::Read(_, reader) => reader.deadline,
        }
    }
}

fn is_taker(chunk: &Chunk) -> bool {
    matches!(&chunk.commands[..], [Command::Write(Write::Hold(step))]
        if matches!(step.action, HoldAction::Take { .. }))
}

fn keys_of(chunk: &Chunk) -> Vec<Key> {
    let mut keys = Vec::new();
    for command in &chunk.commands {
        for_keys(command, &mut |cf, key| keys.push((cf, encode_key(key))));
    }
    keys
}
