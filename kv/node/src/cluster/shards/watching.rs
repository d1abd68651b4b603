//! Watched keys at the leader of their region: see [`crate::raw::watch`].
//!
//! A request to watch goes through the log, so that it is answered after all earlier writes. A chunk that depends on a
//! stamp is checked when it is proposed. If a write of its key is in the log and not applied yet, the chunk waits for
//! the outcome, and later writes of the key wait behind it.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use proto::outcome::Response;

use super::commit_ts::Leadership;
use crate::cluster::job::RoutedWrite;
use crate::raw::command::Chunk;
use crate::raw::hold::{Key, Stamp};
use crate::raw::watch::{Watches, guards, involves_watches, written_keys};

/// The watched keys of the regions that a store leads.
#[derive(Debug, Default)]
pub(super) struct Watching {
    table: Watches<Leadership>,
    /// The leadership in which each job that involves watches was proposed, by its arrival.
    proposed: BTreeMap<u64, Leadership>,
    /// The keys on whose stamps the waiting writes depend.
    blocked_keys: BTreeSet<Key>,
    /// The number of writes in flight of each key. It covers the proposals below the tag `uncounted`, and catches up only
    /// when a chunk depends on a stamp, so that other writes cost nothing here.
    in_flight: BTreeMap<Key, usize>,
    uncounted: u64,
}

/// Decision about a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Propose,
    /// It waits until a proposed write has ended.
    Wait,
    /// A watched key was written.
    Abort,
    NotLeader,
}

impl Watching {
    /// Decides about a write, given those in flight by their tags. `led` is present if the chunk involves watches, and then
    /// tells the leadership of its region.
    pub(super) fn check<R>(
        &mut self,
        write: &RoutedWrite<R>,
        led: Option<Option<Leadership>>,
        proposed: &BTreeMap<u64, Box<RoutedWrite<R>>>,
    ) -> Verdict {
        let (arrival, chunk) = (write.job.arrival, &*write.chunk);
        let mut must_wait = writes_any(chunk, &self.blocked_keys);
        if let Some(led) = led {
            let Some(leadership) = led else { return Verdict::NotLeader };
            if !self.table.admits(chunk, leadership) {
                return Verdict::Abort;
            }
            for (key, _) in guards(chunk) {
                self.count(proposed);
                must_wait |= self.in_flight.contains_key(key);
            }
            match must_wait {
                true => self.blocked_keys.extend(guards(chunk).map(|(key, _)| key.clone())),
                false => drop(self.proposed.insert(arrival, leadership)),
            }
        }
        if must_wait { Verdict::Wait } else { Verdict::Propose }
    }

    fn count<R>(&mut self, proposed: &BTreeMap<u64, Box<RoutedWrite<R>>>) {
        for (tag, write) in proposed.range(self.uncounted..) {
            for command in &write.chunk.commands {
                written_keys(command, &mut |key| *self.in_flight.entry(key).or_default() += 1);
            }
            self.uncounted = tag + 1;
        }
    }

    /// Takes note that a proposal is no longer in flight.
    pub(super) fn uncount(&mut self, tag: u64, chunk: &Chunk) {
        for command in chunk.commands.iter().take_while(|_| tag < self.uncounted) {
            written_keys(command, &mut |key| {
                if let btree_map::Entry::Occupied(mut writes) = self.in_flight.entry(key) {
                    *writes.get_mut() -= 1;
                    if *writes.get() == 0 {
                        writes.remove();
                    }
                }
            });
        }
    }

    /// Takes note of the responses to a proposal, and puts stamps into those of requests to watch.
    pub(super) fn executed(
        &mut self,
        arrival: u64,
        chunk: &Chunk,
        responses: &mut [Response],
        new_stamp: impl FnMut() -> Stamp,
    ) {
        if !self.table.is_empty() || involves_watches(chunk) {
            self.table.executed(chunk, responses, self.proposed.remove(&arrival), new_stamp);
        }
    }

    /// Takes note of a proposal that has ended without responses. An `undetermined` one may still be applied, unseen, so
    /// the stamps of its keys become void, and so do those that are about to be given out.
    pub(super) fn ended(&mut self, arrival: u64, undetermined: Option<&Chunk>) {
        self.proposed.remove(&arrival);
        for command in undetermined.iter().flat_map(|chunk| &chunk.commands) {
            written_keys(command, &mut |key| {
                self.table.forget(&key);
                self.proposed.clear();
            });
        }
    }

    /// Forgets the waiting writes, which are about to be checked again.
    pub(super) fn unblock(&mut self) {
        self.blocked_keys.clear();
    }
}

fn writes_any(chunk: &Chunk, keys: &BTreeSet<Key>) -> bool {
    let mut is_found = false;
    for command in chunk.commands.iter().take_while(|_| !keys.is_empty()) {
        written_keys(command, &mut |key| is_found |= keys.contains(&key));
    }
    is_found
}
