//! Requests that wait for keys which are held for an atomic chunk: [`HoldQueue`].
//!
//! They are served in the order of their arrival. A request that would hold keys itself, a *taker*, does not pass an
//! older one that needs one of them, even while the keys are free, and runs alone. The others run together.
//!
//! Waiting causes no deadlock: a chunk takes all its keys of a region at once, and waits only while it keeps none of a later
//! region. After a merge that region may be the same one, so a taker for whose holds a request
//! here waits passes the queue.

use std::collections::{BTreeMap, BTreeSet, HashSet};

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
    /// Queues a request that found the key `held`. A request that was queued before keeps its place.
    pub(super) fn wait(&mut self, held: Key, waiter: Waiter<R>) {
        mark!("a request waits for a key that is held");
        let (arrival, chunk) = waiter.request();
        let (mut keys, is_taker) = (keys_of(chunk), taker(chunk).is_some());
        // A range names no keys.
        keys.push(held);
        self.turns.insert(arrival, Turn { keys, is_taker, waiter: Some(waiter) });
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
        let keys: HashSet<Key> = keys_of(&write.chunk).into_iter().collect();
        self.turns.values().flat_map(|turn| &turn.keys).find(|key| keys.contains(*key)).cloned()
    }

    /// Takes the requests whose turn it is.
    pub(super) fn release(&mut self, view: &mut RoundView) -> Vec<Waiter<R>> {
        if !std::mem::take(&mut self.is_due) {
            return Vec::new();
        }
        // Keys that no later request may use, and those that no later taker may.
        let (mut closed, mut used) = (HashSet::new(), HashSet::new());
        let mut released = Vec::new();
        let waiters = self.turns.values().filter_map(|turn| turn.waiter.as_ref());
        let awaited: BTreeSet<HoldId> =
            waiters.filter_map(|it| view.holder(it.request().1)).collect();
        for Turn { keys, is_taker, waiter } in self.turns.values_mut() {
            let is_behind =
                keys.iter().any(|key| closed.contains(key) || *is_taker && used.contains(key));
            released.extend(waiter.take_if(|it| {
                let chunk = it.request().1;
                let may_pass = taker(chunk).is_some_and(|id| awaited.contains(&id));
                (!is_behind || may_pass) && view.held_key(chunk).is_none()
            }));
            let claimed = if *is_taker || waiter.is_some() { &mut closed } else { &mut used };
            claimed.extend(keys.iter());
        }
        released
    }

    /// Ends the turn of a job that leaves the shards.
    pub(super) fn leave(&mut self, arrival: u64) {
        self.is_due |= self.turns.remove(&arrival).is_some();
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
        let is_own = |waiter: &mut Waiter<R>| taker(waiter.request().1) == Some(step.id);
        self.turns.values_mut().filter_map(|turn| turn.waiter.take_if(is_own)).collect()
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
