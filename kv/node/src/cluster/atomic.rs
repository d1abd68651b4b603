//! Atomic chunks whose keys are in several regions: [`AtomicChunk`].
//!
//! The store that a client asked takes all steps, each in a job of its own that finds its region as others do. The
//! commands themselves are executed here, on the values of the held keys:
//!
//! ```text
//!   Take, region by region ──> execute ──> Decide ──> Settle, all other keys ──> answer ──> Settle, the first key
//!        │                        │           └── no: another store took the chunk for abandoned
//!        └── no                   └── nothing changes: Decide only confirms that the holds still stand
//!            └────────────────────────┴──> the keys are free again, and the client is answered
//! ```
//!
//! Keys are held in their order, so that chunks do not wait for each other in a circle. What the steps do in the
//! regions, and what happens if this store is lost: see [`crate::raw::hold`].

mod chunk;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Effect, Failure, Outcome, RequestError, Response, Time};
use proto::peer::RegionId;

use super::Raft;
use super::jobs::{JobWork, Origin};
use crate::raw::command::Chunk;
use crate::raw::format::encode_key;
use crate::raw::hold::{Change, Hold, HoldAction, HoldId, HoldStep, Key, decode_changes};
use crate::raw::span::for_keys;
use crate::raw::watch::guards;
use chunk::Phase;

pub(super) use chunk::AtomicChunk;

/// Ticks for which a decided chunk is tried to be settled.
const SETTLE_TICKS: u64 = 100;

impl<R> Raft<R> {
    /// Begins to execute an atomic chunk whose keys are in several regions.
    pub(super) fn begin_atomic(&mut self, number: u64, chunk: Chunk) {
        mark!("an atomic chunk has keys in several regions");
        let mut keys = BTreeMap::new();
        for command in &chunk.commands {
            for_keys(command, &mut |cf, key| drop(keys.insert((cf, key.clone()), None)));
        }
        let id = HoldId { store: self.store.id(), job: number };
        let atomic = AtomicChunk { id, chunk, keys, phase: Phase::Taking(Vec::new()) };
        let Some(job) = self.jobs.get_mut(number) else { return };
        job.work = JobWork::Atomic(Box::new(atomic));
        self.take_next(number);
    }

    /// Holds the next keys that are in one region.
    fn take_next(&mut self, number: u64) {
        let Some(atomic) = self.atomic(number) else { return };
        let first = atomic.keys.keys().next().cloned();
        let left = atomic.keys.iter().filter(|(_, held)| held.is_none());
        let left: Vec<Key> = left.map(|(key, _)| key.clone()).collect();
        let keys = self.by_region(left, |key| key).into_iter().next();
        let (Some(first), Some(keys)) = (first, keys) else { return self.decide(number) };
        let Some(atomic) = self.atomic(number) else { return };
        atomic.phase = Phase::Taking(keys.clone());
        let watched = guards(&atomic.chunk).filter(|(key, _)| keys.binary_search(key).is_ok());
        let watched = watched.map(|(key, stamp)| (key.clone(), stamp)).collect();
        self.begin_step(number, HoldAction::Take { first, keys, watched });
    }

    /// Executes the commands on the values of the held keys, and has the region of the first key decide on the
    /// changes.
    fn decide(&mut self, number: u64) {
        let (now, ahead_ms) = (self.now, self.ahead_ms);
        let Some(atomic) = self.atomic(number) else { return };
        let (responses, mut changes) = match atomic.execute(now, ahead_ms) {
            Ok(executed) => executed,
            Err(error) => {
                let failure = crate::engine_failure(&error);
                return self.give_up(number, Err(RequestError::Engine(failure)));
            }
        };
        let Some(first) = changes.first().map(|change| change.key.clone()) else { return };
        if changes.iter().all(|change| change.value.is_none()) {
            mark!("an atomic chunk over several regions changes nothing");
            changes.truncate(1);
            atomic.phase = Phase::Confirming(responses);
        } else {
            atomic.phase = Phase::Deciding { changes: changes.clone(), responses };
        }
        self.begin_step(number, HoldAction::Decide { first, changes });
    }

    /// Settles a decided chunk: its first key last, since it tells what was decided.
    fn settle(&mut self, number: u64, mut changes: Vec<Change>, responses: Vec<Response>) {
        let first = changes.remove(0);
        let parts = self.by_region(changes, |change| &change.key);
        let Some(atomic) = self.atomic(number) else { return };
        let (left, is_settled) = (parts.len(), true);
        atomic.phase = Phase::Settling { left, is_settled, first, responses };
        for changes in parts {
            self.begin_step(number, HoldAction::Settle { changes });
        }
        if left == 0 {
            self.settled(number);
        }
    }

    /// Answers a chunk whose keys are settled but for the first one, and settles that.
    fn settled(&mut self, number: u64) {
        let deadline = self.ticks + SETTLE_TICKS;
        let Some(atomic) = self.atomic(number) else { return };
        let (id, phase) = (atomic.id, std::mem::replace(&mut atomic.phase, Phase::Taking(vec![])));
        let Phase::Settling { is_settled, first, responses, .. } = phase else { return };
        if !is_settled {
            mark!("a decided chunk is left to be settled later");
            let text = "it is decided, and not visible everywhere yet".to_owned();
            return self.leave(number, first.key, RequestError::Undetermined(text));
        }
        let settle = HoldAction::Settle { changes: vec![first] };
        self.enqueue(step(id, settle), Origin::Own, deadline);
        self.finish(number, Ok(responses));
    }

    /// Handles the outcome of a step. Each way that the chunk can take from here ends with an answer.
    pub(super) fn step_done(&mut self, number: u64, outcome: Outcome) {
        let Some(atomic) = self.atomic(number) else { return };
        // The region of the keys was divided meanwhile, and has done nothing.
        let is_divided = outcome == Ok(vec![Response::Failed(Failure::SeveralRegions)]);
        let response = outcome.map(|mut responses| responses.pop());
        match (&mut atomic.phase, response) {
            (Phase::Taking(keys), _) if is_divided => {
                let first = keys.first().map(|(_, key)| encode_key(key)).unwrap_or_default();
                self.forget_if_remote(&first);
                self.take_next(number);
            }
            // A watched key was written.
            (Phase::Taking(_), Ok(Some(aborted @ Response::Changed(false)))) => {
                self.give_up(number, Ok(vec![aborted]));
            }
            (Phase::Confirming(responses), Ok(Some(Response::Changed(true)))) => {
                let responses = std::mem::take(responses);
                self.give_up(number, Ok(responses));
            }
            (Phase::Taking(keys), Ok(Some(Response::Held { time, values }))) => {
                let keys = std::mem::take(keys).into_iter();
                atomic.keys.extend(keys.zip(values).map(|(key, value)| (key, Some((time, value)))));
                self.take_next(number);
            }
            (Phase::Deciding { changes, responses }, Ok(Some(Response::Changed(true)))) => {
                mark!("an atomic chunk over several regions is decided");
                let (changes, responses) = (std::mem::take(changes), std::mem::take(responses));
                self.settle(number, changes, responses);
            }
            (Phase::Settling { left, is_settled, .. }, response) => {
                *left -= 1;
                *is_settled &= matches!(response, Ok(Some(Response::Done)));
                if *left == 0 {
                    self.settled(number);
                }
            }
            (Phase::Resolving { first }, Ok(Some(Response::Value(decided)))) => {
                let first = first.clone();
                match decided.and_then(decode_changes) {
                    Some(changes) => {
                        mark!("a decided chunk of a lost store is settled");
                        self.settle(number, changes, Vec::new());
                    }
                    None => {
                        atomic.keys.remove(&first);
                        self.give_up(number, Ok(Vec::new()));
                    }
                }
            }
            // Nobody knows whether it is decided, so its keys stay held until that is found out.
            (Phase::Deciding { changes, .. }, Err(error)) if error.effect() == Effect::Unknown => {
                mark!("nobody knows whether an atomic chunk is decided");
                let first = changes.remove(0);
                self.leave(number, first.key, error);
            }
            (Phase::Resolving { .. }, Err(error)) => self.finish(number, Err(error)),
            (_, Ok(Some(response @ Response::Failed(_)))) => {
                let responses = vec![response; atomic.chunk.commands.len()];
                self.give_up(number, Ok(responses));
            }
            // Nothing is changed yet, whatever became of the step.
            (_, Err(error)) if error.effect() == Effect::Unknown => {
                self.give_up(number, Err(RequestError::NoLeader));
            }
            (_, Err(error)) => self.give_up(number, Err(error)),
            (_, Ok(_)) => {
                let text = "the keys could not be changed together in time".to_owned();
                self.give_up(number, Err(RequestError::Busy(text)));
            }
        }
    }

    /// Ends an undecided chunk: its keys are free again, with their values.
    fn give_up(&mut self, number: u64, outcome: Outcome) {
        let deadline = self.ticks + SETTLE_TICKS;
        let Some(atomic) = self.atomic(number) else { return };
        let id = atomic.id;
        let keep = |key: &Key| Change { key: key.clone(), value: None };
        let changes = atomic.keys.keys().map(keep).collect();
        self.finish(number, outcome);
        if self.halted.is_none() {
            for changes in self.by_region(changes, |change: &Change| &change.key) {
                self.enqueue(step(id, HoldAction::Settle { changes }), Origin::Own, deadline);
            }
        }
    }

    /// Answers a chunk that is decided, or may be, and finds out what becomes of it without its client.
    fn leave(&mut self, number: u64, first: Key, error: RequestError) {
        let Some(id) = self.atomic(number).map(|atomic| atomic.id) else { return };
        self.finish(number, Err(error));
        if self.halted.is_none() {
            self.resolve(id, first, BTreeMap::new());
        }
    }

    /// Finds out what became of a chunk, and settles its keys, or at least those that are named. Returns the job.
    fn resolve(
        &mut self,
        id: HoldId,
        first: Key,
        keys: BTreeMap<Key, Option<(Time, Option<Bytes>)>>,
    ) -> u64 {
        let phase = Phase::Resolving { first: first.clone() };
        let atomic = AtomicChunk { id, chunk: Chunk::default(), keys, phase };
        let work = JobWork::Atomic(Box::new(atomic));
        let number = self.enqueue(work, Origin::Own, self.ticks + SETTLE_TICKS);
        self.begin_step(number, HoldAction::Resolve { first });
        number
    }

    /// Finds out what became of chunks whose stores are lost, and ends their holds.
    pub(super) fn resolve_abandoned(&mut self, abandoned: Vec<(Key, Hold)>) {
        let mut chunks: BTreeMap<HoldId, (Key, BTreeSet<Key>)> = BTreeMap::new();
        for (key, Hold { id, first, .. }) in abandoned {
            chunks.entry(id).or_insert((first, BTreeSet::new())).1.insert(key);
        }
        for (id, (first, keys)) in chunks {
            mark!("the holds of a lost store are ended");
            let keys = keys.into_iter().map(|key| (key, None)).collect();
            let number = self.resolve(id, first, keys);
            self.removals.push(number);
        }
    }

    /// Forgets the region of a key if it is on other stores, after it has turned out to be stale. This store would not
    /// learn of its split otherwise.
    fn forget_if_remote(&mut self, key: &[u8]) {
        if let Some(id) =
            self.directory.region_of(key).map(|it| it.id).filter(|id| !self.has_region(*id))
        {
            self.directory.forget(id);
        }
    }

    fn atomic(&mut self, number: u64) -> Option<&mut AtomicChunk> {
        match &mut self.jobs.get_mut(number)?.work {
            JobWork::Atomic(atomic) => Some(atomic),
            _ => None,
        }
    }

    /// Has a region take a step, whose outcome comes to [`Raft::step_done`].
    fn begin_step(&mut self, number: u64, action: HoldAction) {
        let Some(id) = self.atomic(number).map(|atomic| atomic.id) else { return };
        let deadline = self.jobs.get(number).map_or(0, |job| job.deadline);
        self.enqueue(step(id, action), Origin::Part { whole: number, place: 0 }, deadline);
    }

    /// Divides what concerns keys, in their order, where their regions end, as far as these are known.
    fn by_region<T>(&self, items: Vec<T>, key: impl Fn(&T) -> &Key) -> Vec<Vec<T>> {
        let mut parts: Vec<(Option<RegionId>, Vec<T>)> = Vec::new();
        for item in items {
            let region = self.directory.region_of(&encode_key(&key(&item).1)).map(|it| it.id);
            match parts.last_mut() {
                Some((last, part)) if last.is_some() && *last == region => part.push(item),
                _ => parts.push((region, vec![item])),
            }
        }
        parts.into_iter().map(|(_, part)| part).collect()
    }
}

fn step(id: HoldId, action: HoldAction) -> JobWork {
    let step = HoldStep { id, action };
    JobWork::Commands { chunk: Chunk::from(vec![step.into()]).into(), encoded: None }
}
