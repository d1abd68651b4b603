//! Read indexes that are remembered by timestamp: a transaction needs one for each region, not one for each read.
//!
//! Once a read at a timestamp is permitted, every transaction that commits in the region at that timestamp or before has
//! left its commit or its lock in the applied log: one with two phases takes its commit timestamp after its prewrites, and
//! [`commit_ts`](super::commit_ts) sees to the others. So any later state of the region answers reads at that
//! timestamp, whoever leads by then.
//!
//! A read that went past prewrites of other keys proves less, and leaves a *provisional* entry. Only the leader that
//! proposed those prewrites knows their keys, so the entry ends with its term, and each read through it is checked
//! against the prewrites that are still in flight.
//!
//! The same holds for smaller timestamps, but one client that reads in the future would then make the reads of all others
//! stale. Only [`proofs`](super::proofs) go that far, at the leader and for timestamps that are known to be issued.

use std::collections::BTreeMap;

use proto::peer::RegionId;
use proto::txn::Timestamp;
use raft::{Index, Term};

use crate::raw::command::Chunk;
use crate::read_task::snapshot_of;

/// All is forgotten at this interval in ticks, and when there are this many entries.
const KEPT_TICKS: u64 = 20;
const ENTRIES_MAX: usize = 1024;

/// A timestamp, and a region with the version of its epoch.
type Key = (Timestamp, RegionId, u64);

/// The states of regions in which reads were permitted.
#[derive(Debug, Default)]
pub(super) struct ConfirmedReads(BTreeMap<Key, Confirmed>);

#[derive(Debug)]
struct Confirmed {
    applied: Index,
    /// The term in which a provisional entry is valid; `None` for any other.
    only_in: Option<Term>,
}

impl ConfirmedReads {
    /// Records a permitted read; provisionally, if `only_in` is the term in which this store leads.
    pub(super) fn insert(&mut self, key: Key, applied: Index, only_in: Option<Term>) {
        if self.0.len() >= ENTRIES_MAX {
            self.0.clear();
        }
        self.0.insert(key, Confirmed { applied, only_in });
    }

    /// Whether a chunk may be read from a region that has applied its log up to `applied`, and that this store leads
    /// in the term `led`, if at all. The caller checks the prewrites in flight.
    pub(super) fn permits(
        &self,
        chunk: &Chunk,
        region: RegionId,
        version: u64,
        applied: Index,
        led: Option<Term>,
    ) -> bool {
        let is_confirmed = |command| {
            let entry = snapshot_of(command).and_then(|ts| self.0.get(&(ts, region, version)));
            entry.is_some_and(|it| {
                it.applied <= applied && (it.only_in.is_none() || it.only_in == led)
            })
        };
        applied > Index(0) && !chunk.commands.is_empty() && chunk.commands.iter().all(is_confirmed)
    }

    pub(super) fn expire(&mut self, now: u64) {
        if now.is_multiple_of(KEPT_TICKS) {
            self.0.clear();
        }
    }
}
