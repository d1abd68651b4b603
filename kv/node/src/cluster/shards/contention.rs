//! A guess at which prewrites will meet another transaction: [`Contention`].
//!
//! Nearly all prewrites succeed, and a [trial](super::trials) of one costs the raft thread about as much as the rest of
//! its work on it. This table picks the few that are worth one without reading the engine. A wrong guess costs a trial in
//! vain or an entry that changes nothing, and never changes an answer.

use bytes::Bytes;
use proto::txn::{CommitMode, Op, Prewrite, ReadPoint, Timestamp, Write as Step};
use raftstore::key_hash;

use crate::raw::command::{Chunk, Command, Write};

/// Number of slots, far more than the keys that a store writes during one short transaction.
const SLOTS: usize = 1 << 13;

/// The last proposed step on each key, as the latest `start_ts` that it would conflict with. Keys share slots.
#[derive(Debug, Default)]
pub(super) struct Contention {
    /// Empty until the first transaction.
    slots: Vec<Timestamp>,
}

impl Contention {
    /// Records a stamped proposal.
    pub(super) fn proposes(&mut self, chunk: &Chunk) {
        // A lock stops transactions of any age.
        const LOCKED: Timestamp = ReadPoint::LATEST;
        for command in &chunk.commands {
            let Command::Write(Write::Txn(step)) = command else { continue };
            match &step.write {
                Step::Prewrite(it) => {
                    let ts = match (&it.mode, step.max_read_ts) {
                        (CommitMode::OnePhase, Some(read)) => {
                            read.max(it.start_ts).max(it.for_update_ts).next().max(it.min_commit_ts)
                        }
                        _ => LOCKED,
                    };
                    self.set(it.mutations.iter().map(|it| &it.key), ts);
                }
                Step::PessimisticLock(it) => self.set(&it.keys, LOCKED),
                Step::Commit { keys, commit_ts, .. } => self.set(keys, *commit_ts),
                Step::Rollback { keys, start_ts }
                | Step::PessimisticRollback { keys, start_ts, .. } => self.set(keys, *start_ts),
                _ => {}
            }
        }
    }

    /// Whether a prewrite may well write nothing: it only checks keys, or one of them is locked or newer than it.
    pub(super) fn may_stop(&self, prewrite: &Prewrite) -> bool {
        let Prewrite { mutations, start_ts, .. } = prewrite;
        // The lock of a key that `is_locked` is the transaction's own.
        let mut unlocked = mutations.iter().filter(|it| !it.is_locked);
        mutations.iter().all(|it| it.op == Op::CheckNotExists)
            || unlocked.any(|it| self.slots.get(slot(&it.key)).is_some_and(|last| start_ts <= last))
    }

    fn set<'a>(&mut self, keys: impl IntoIterator<Item = &'a Bytes>, ts: Timestamp) {
        self.slots.resize(SLOTS, Timestamp::default());
        // A bulk write would fill the table, and make every other prewrite look contended.
        let keys = keys.into_iter().take(SLOTS / 128);
        keys.for_each(|key| self.slots[slot(key)] = ts);
    }
}

fn slot(key: &[u8]) -> usize {
    key_hash(key) as usize % SLOTS
}

#[cfg(test)]
mod tests {
    use proto::txn::Mutation;

    use super::*;

    fn prewrite(key: &'static str, start_ts: u64, mode: CommitMode) -> Prewrite {
        let op = Op::Put(Bytes::new());
        let mutations = vec![Mutation { key: key.into(), op, is_locked: false, assertion: None }];
        Prewrite { mutations, start_ts: Timestamp(start_ts), mode, ..Prewrite::default() }
    }

    fn propose(contention: &mut Contention, step: impl Into<Step>, max_read_ts: u64) {
        let step = txn::Command { write: step.into(), max_read_ts: Some(Timestamp(max_read_ts)) };
        contention.proposes(&Chunk::from(vec![Command::Write(Write::Txn(step.into()))]));
    }

    fn stops(contention: &Contention, key: &'static str, start_ts: u64) -> bool {
        contention.may_stop(&prewrite(key, start_ts, CommitMode::OnePhase))
    }

    #[test]
    fn a_commit_stops_only_older_prewrites_of_its_key() {
        let mut contention = Contention::default();
        propose(&mut contention, prewrite("a", 100, CommitMode::OnePhase), 120);
        assert!(stops(&contention, "a", 121));
        assert!(!stops(&contention, "a", 122) && !stops(&contention, "b", 50));
    }

    #[test]
    fn a_lock_stops_all_prewrites_until_it_ends() {
        let mut contention = Contention::default();
        propose(&mut contention, prewrite("a", 100, CommitMode::TwoPhase), 100);
        assert!(stops(&contention, "a", 900));
        let (keys, start_ts, commit_ts) = (vec!["a".into()], Timestamp(100), Timestamp(130));
        propose(&mut contention, Step::Commit { keys, start_ts, commit_ts }, 100);
        assert!(stops(&contention, "a", 125) && !stops(&contention, "a", 900));
    }
}
