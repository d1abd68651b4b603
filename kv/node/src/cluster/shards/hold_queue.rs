//! Requests that wait for keys which are held for an atomic chunk: [`HoldQueue`].
//!
//! They are served in the order of their arrival. A request that would hold keys itself, a *taker*, does not pass an
//! older one that needs one of them, even while the keys are free, and runs alone. The others run together.
//!
//! Waiting causes no deadlock: a chunk takes all its keys of a region at once, and waits only while it keeps none of a later
//! region. After a merge that region may be the same one, so a taker for whose holds a request
//! here waits passes the queue.
//!
//! Only the requests at the front of their lines are looked up in the engine, so a turn costs the same however many wait.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use mark::mark;
use proto::peer::RegionId;

use super::view::RoundView;
use crate::cluster::job::{Now, Reader, ReaderOf, RoutedWrite};
use crate::raw::command::Chunk;
use crate::raw::format::encode_key;
use crate::raw::hold::{HoldAction, HoldId, Key};
use crate::raw::span::for_keys;

/// The requests that wait, or have their turn.
#[derive(Debug)]
pub(super) struct HoldQueue<R> {
    /// By the arrival of the job.
    turns: BTreeMap<u64, Turn<R>>,
    lines: HashMap<Key, Line>,
    /// The arrivals of the takers, by their atomic chunks.
    takers: BTreeSet<(HoldId, u64)>,
    /// All waiting requests that are behind no other, and some that are.
    front: BTreeSet<u64>,
    /// Whether a hold or a turn may have ended since the last look.
    is_due: bool,
}

#[derive(Debug)]
struct Turn<R> {
    /// The engine's keys that the request needs.
    keys: Vec<Key>,
    taker: Option<HoldId>,
    /// `None` while the request is being executed again.
    waiter: Option<Waiter<R>>,
}

/// The arrivals of the requests that need a key.
#[derive(Debug, Default)]
struct Line {
    all: BTreeSet<u64>,
    /// Those that keep every later one waiting: takers, and requests that wait themselves.
    blocking: BTreeSet<u64>,
}

/// A request that waits.
#[derive(Debug)]
pub(super) enum Waiter<R> {
    Write(Box<RoutedWrite<R>>),
    Read(RegionId, Reader<R>),
}

impl<R> Default for HoldQueue<R> {
    fn default() -> HoldQueue<R> {
        let (turns, lines, takers, front) = Default::default();
        HoldQueue { turns, lines, takers, front, is_due: false }
    }
}

impl<R> HoldQueue<R> {
    /// Queues a request that found the key `held`. A request that was queued before keeps its place.
    pub(super) fn wait(&mut self, held: Key, waiter: Waiter<R>) {
        mark!("a request waits for a key that is held");
        let (arrival, chunk) = waiter.request();
        let (mut keys, taker) = (keys_of(chunk), taker(chunk));
        // A range names no keys.
        keys.push(held);
        self.leave(arrival);
        for key in &keys {
            let line = self.lines.entry(key.clone()).or_default();
            line.all.insert(arrival);
            line.blocking.insert(arrival);
        }
        self.takers.extend(taker.map(|id| (id, arrival)));
        self.front.insert(arrival);
        self.turns.insert(arrival, Turn { keys, taker, waiter: Some(waiter) });
        self.is_due = true;
    }

    /// Returns a key of a new taker that a queued request needs, if there is one.
    pub(super) fn needed_by_others(&self, write: &RoutedWrite<R>) -> Option<Key> {
        if self.turns.is_empty()
            || taker(&write.chunk).is_none()
            || self.turns.contains_key(&write.job.arrival)
        {
            return None;
        }
        keys_of(&write.chunk).into_iter().find(|key| self.lines.contains_key(key))
    }

    /// Takes the requests whose turn it is.
    pub(super) fn release(&mut self, view: &mut RoundView) -> Vec<Waiter<R>> {
        if !std::mem::take(&mut self.is_due) {
            return Vec::new();
        }
        let (mut released, mut held_up, mut awaited) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(arrival) = self.front.pop_first() {
            let turn = &self.turns[&arrival];
            let Some(waiter) = &turn.waiter else { continue };
            let may_pass = turn.taker.is_some_and(|id| awaited.contains(&id));
            if !may_pass && self.is_behind(arrival, turn) {
                continue;
            }
            let Some(key) = view.held_key(waiter.request().1) else {
                released.extend(self.take(arrival));
                continue;
            };
            held_up.push(arrival);
            if let Some(holder) = view.holder(&key).filter(|it| awaited.insert(*it)) {
                let passing: Vec<u64> = self.takers_of(holder).collect();
                self.front.extend(passing);
            }
        }
        self.front.extend(held_up);
        released
    }

    fn is_behind(&self, arrival: u64, turn: &Turn<R>) -> bool {
        turn.keys.iter().map(|key| &self.lines[key]).any(|line| {
            let others = if turn.taker.is_some() { &line.all } else { &line.blocking };
            others.first().is_some_and(|first| *first < arrival)
        })
    }

    fn takers_of(&self, id: HoldId) -> impl Iterator<Item = u64> {
        self.takers.range((id, 0)..=(id, u64::MAX)).map(|(_, arrival)| *arrival)
    }

    /// Takes a waiting request, which keeps its place until it leaves.
    fn take(&mut self, arrival: u64) -> Option<Waiter<R>> {
        let turn = self.turns.get_mut(&arrival)?;
        for key in turn.keys.iter().filter(|_| turn.taker.is_none()) {
            let line = self.lines.get_mut(key).expect("a turn is in its lines");
            line.blocking.remove(&arrival);
            self.front.extend(line.blocking.first());
        }
        turn.waiter.take()
    }

    /// Ends the turn of a job that leaves the shards.
    pub(super) fn leave(&mut self, arrival: u64) {
        let Some(Turn { keys, taker, .. }) = self.turns.remove(&arrival) else { return };
        for key in keys {
            let Some(line) = self.lines.get_mut(&key) else { continue };
            line.all.remove(&arrival);
            line.blocking.remove(&arrival);
            self.front.extend(line.blocking.first());
            if line.all.is_empty() {
                self.lines.remove(&key);
            }
        }
        if let Some(id) = taker {
            self.takers.remove(&(id, arrival));
        }
        self.front.remove(&arrival);
        self.is_due = true;
    }

    pub(super) fn leave_reader(&mut self, reader: &Reader<R>) {
        if let ReaderOf::Commands(job, _) = &reader.of {
            self.leave(job.arrival);
        }
    }

    /// Takes the waiting takers of the atomic chunk whose holds these commands end. It has given up, so nobody would free
    /// the keys that they get. Behind such a hold, the oldest taker is again one that is giving up, and so on without end.
    pub(super) fn take_given_up(&mut self, chunk: &Chunk) -> Vec<Waiter<R>> {
        let Some(step) = chunk.step() else { return Vec::new() };
        if !matches!(step.action, HoldAction::Settle { .. }) {
            return Vec::new();
        }
        let own: Vec<u64> = self.takers_of(step.id).collect();
        own.into_iter().filter_map(|arrival| self.take(arrival)).collect()
    }

    /// Takes the writes of regions that this store no longer leads. Their senders settle with the next leader, so one that
    /// stayed could take keys for nobody if the leadership returns.
    pub(super) fn take_unled(
        &mut self,
        is_led: impl Fn(RegionId) -> bool,
    ) -> Vec<Box<RoutedWrite<R>>> {
        let is_unled =
            |it: &mut Waiter<R>| matches!(it, Waiter::Write(write) if !is_led(write.target.region));
        let taken = self.turns.values_mut().filter_map(|turn| turn.waiter.take_if(is_unled));
        taken
            .filter_map(|it| if let Waiter::Write(write) = it { Some(write) } else { None })
            .collect()
    }

    /// Takes the requests that would miss their deadline.
    pub(super) fn expire(&mut self, now: Now) -> Vec<Waiter<R>> {
        let is_late = |waiter: &mut Waiter<R>| waiter.deadline() <= now.ticks + 1;
        self.turns.values_mut().filter_map(|turn| turn.waiter.take_if(is_late)).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<Waiter<R>> {
        std::mem::take(self).turns.into_values().filter_map(|turn| turn.waiter).collect()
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

/// Returns the atomic chunk for which these commands would hold keys.
fn taker(chunk: &Chunk) -> Option<HoldId> {
    let step = chunk.step()?;
    matches!(step.action, HoldAction::Take { .. }).then_some(step.id)
}

fn keys_of(chunk: &Chunk) -> Vec<Key> {
    let mut keys = Vec::new();
    for command in &chunk.commands {
        for_keys(command, &mut |cf, key| keys.push((cf, encode_key(key))));
    }
    keys
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use engine::{Cf, Durability, Engine, Memory};
    use proto::peer::{Region, StoreId};
    use raftstore::{StateMachine, Timed};

    use super::*;
    use crate::raw::codec::encode_chunk;
    use crate::raw::hold::HoldStep;
    use crate::raw::machine::RawMachine;

    /// Returns the step by which the chunk of a job, whose first key is "a", takes these keys.
    fn take(job: u64, keys: &[&'static str]) -> Chunk {
        let key = |key: &&'static str| (Cf::Default, Bytes::from(*key));
        let (first, keys) = (key(&"a"), keys.iter().map(key).collect());
        let action = HoldAction::Take { first, keys, watched: Vec::new(), waits: true };
        Chunk::from(vec![HoldStep { id: HoldId { store: StoreId(1), job }, action }.into()])
    }

    /// Job 1 holds "a" from before the merge of its region with that of "b".
    #[test]
    fn only_the_holder_passes_a_request_that_waits_for_it() {
        let engine = Arc::new(Memory::new());
        let command = Timed {
            time: 1,
            command: encode_chunk(&take(1, &["a"])),
            local: None,
            begins_entry: true,
        };
        let executed =
            RawMachine::default().execute(&*engine, &Region::default(), 0, vec![command]);
        engine
            .write(executed.expect("it is in memory").batch, Durability::Never)
            .expect("it is in memory");
        let (mut queue, mut view) = (HoldQueue::default(), RoundView::new(engine));
        let held = view.held_key(&take(2, &["a", "b"])).expect("job 1 holds it");
        queue.wait(held, Waiter::Write(RoutedWrite::of(10, take(2, &["a", "b"]))));
        for write in [RoutedWrite::of(11, take(3, &["b"])), RoutedWrite::of(12, take(1, &["b"]))] {
            let key = queue.needed_by_others(&write).expect("job 2 needs it");
            queue.wait(key, Waiter::Write(write));
        }
        let released: Vec<u64> = queue.release(&mut view).iter().map(|it| it.request().0).collect();
        assert_eq!(released, [12]);
    }
}
