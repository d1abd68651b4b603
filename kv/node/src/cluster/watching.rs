//! Watched keys at the leader of their region: see [`crate::raw::watch`].
//!
//! A request to watch goes through the log, so that it is answered after all earlier writes. A chunk that depends on a
//! stamp is checked when it is proposed. If a write of its key is in the log and not applied yet, the chunk waits for
//! the outcome, and later writes of the key wait behind it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::outcome::Response;
use proto::peer::RegionId;

use super::Raft;
use super::commit_ts::Leadership;
use super::jobs::{JobState, JobWork};
use crate::raw::command::Chunk;
use crate::raw::hold::{Key, Stamp};
use crate::raw::watch::{Watches, guards, involves_watches, written_keys};

/// The watched keys of the regions that a store leads.
#[derive(Debug, Default)]
pub(super) struct Watching {
    table: Watches<Leadership>,
    /// The leadership in which each job that involves watches was proposed.
    proposed: BTreeMap<u64, Leadership>,
    /// Jobs that wait for writes in flight, in order, and the keys on whose stamps they depend.
    blocked: Vec<u64>,
    blocked_keys: BTreeSet<Key>,
}

impl<R> Raft<R> {
    /// Decides whether a write may be proposed now. Otherwise it waits, or is answered as aborted.
    pub(super) fn passes_watches(&mut self, number: u64, chunk: &Chunk, region: RegionId) -> bool {
        let mut must_wait = writes_any(chunk, &self.watching.blocked_keys);
        if involves_watches(chunk) {
            let Some(leadership) = self.leadership(region) else {
                self.park(region, number);
                return false;
            };
            if !self.watching.table.admits(chunk, leadership) {
                self.finish(number, Ok(vec![Response::Changed(false)]));
                return false;
            }
            let keys: BTreeSet<Key> = guards(chunk).map(|(key, _)| key.clone()).collect();
            must_wait |= self.is_being_written(&keys);
            match must_wait {
                true => self.watching.blocked_keys.extend(keys),
                false => drop(self.watching.proposed.insert(number, leadership)),
            }
        }
        if must_wait {
            self.watching.blocked.push(number);
        }
        !must_wait
    }

    fn is_being_written(&self, keys: &BTreeSet<Key>) -> bool {
        !keys.is_empty()
            && !self
                .jobs
                .select(|job| match &job.work {
                    JobWork::Commands { chunk, .. } if job.state == JobState::Proposed => {
                        writes_any(chunk, keys)
                    }
                    _ => false,
                })
                .is_empty()
    }

    /// Takes note of the responses to a proposal, and puts stamps into those of requests to watch.
    pub(super) fn watch_applied(&mut self, number: u64, responses: &mut [Response]) {
        let Some(JobWork::Commands { chunk, .. }) = self.jobs.get(number).map(|job| &job.work)
        else {
            return;
        };
        if self.watching.table.is_empty() && !involves_watches(chunk) {
            return;
        }
        let (chunk, store) = (Arc::clone(chunk), self.store.id());
        let leadership = self.watching.proposed.remove(&number);
        let new_stamp = || Stamp { store, job: self.jobs.next_number() };
        self.watching.table.executed(&chunk, responses, leadership, new_stamp);
    }

    /// Takes note of the end of a job. An `undetermined` proposal may still be applied, unseen, so the stamps of its
    /// keys become void, and so do those that are about to be given out.
    pub(super) fn watch_finished(&mut self, number: u64, undetermined: Option<&Chunk>) {
        self.watching.proposed.remove(&number);
        for command in undetermined.iter().flat_map(|chunk| &chunk.commands) {
            written_keys(command, &mut |key| {
                self.watching.table.forget(&key);
                self.watching.proposed.clear();
            });
        }
    }

    /// Routes the jobs that wait for writes in flight again, before all others.
    pub(super) fn unblock_watched(&mut self) {
        self.watching.blocked_keys.clear();
        self.watching.blocked.drain(..).rev().for_each(|number| self.queue.push_front(number));
    }
}

fn writes_any(chunk: &Chunk, keys: &BTreeSet<Key>) -> bool {
    let mut is_found = false;
    for command in chunk.commands.iter().take_while(|_| !keys.is_empty()) {
        written_keys(command, &mut |key| is_found |= keys.contains(&key));
    }
    is_found
}
