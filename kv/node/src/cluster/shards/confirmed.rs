//! Read indexes that are remembered by timestamp: a transaction needs one for each region, not one for each read.
//!
//! Once a read at a timestamp is permitted, every transaction that commits in the region at that timestamp or before has
//! left its commit or its lock in the applied log: one with two phases takes its commit timestamp after its prewrites, and
//! [`commit_ts`](super::commit_ts) sees to the others. So any later state of the region answers reads at that
//! timestamp, whoever leads by then.
//!
//! The same would hold for smaller timestamps, but then one client that reads in the future would make the reads of all
//! others stale.

use std::collections::BTreeMap;

use proto::peer::RegionId;
use proto::txn::{Read as TxnRead, Timestamp};
use raft::Index;

use crate::raw::command::{Chunk, Command};

/// All is forgotten at this interval in ticks, and when there are this many entries.
const KEPT_TICKS: u64 = 20;
const ENTRIES_MAX: usize = 1024;

/// A timestamp, and a region with the version of its epoch.
type Key = (Timestamp, RegionId, u64);

/// The applied indexes at which reads were permitted.
#[derive(Debug, Default)]
pub(super) struct ConfirmedReads(BTreeMap<Key, Index>);

impl ConfirmedReads {
    pub(super) fn insert(&mut self, key: Key, applied: Index) {
        if self.0.len() >= ENTRIES_MAX {
            self.0.clear();
        }
        self.0.insert(key, applied);
    }

    /// Whether a chunk may be read from a region that has applied its log up to `applied`.
    pub(super) fn permits(
        &self,
        chunk: &Chunk,
        region: RegionId,
        version: u64,
        applied: Index,
    ) -> bool {
        let is_confirmed = |command| {
            let index = snapshot_of(command).and_then(|ts| self.0.get(&(ts, region, version)));
            index.is_some_and(|index| *index <= applied && applied > Index(0))
        };
        !chunk.commands.is_empty() && chunk.commands.iter().all(is_confirmed)
    }

    pub(super) fn expire(&mut self, now: u64) {
        if now.is_multiple_of(KEPT_TICKS) {
            self.0.clear();
        }
    }
}

/// Returns the timestamp of a read whose result depends on nothing later.
fn snapshot_of(command: &Command) -> Option<Timestamp> {
    let read = command.txn_read()?;
    // Clients with signed timestamps ask for the newest state with their largest one.
    let is_fixed = (1..i64::MAX.unsigned_abs()).contains(&read.read_ts().0);
    (is_fixed && !matches!(read, TxnRead::ScanLocks { .. })).then(|| read.read_ts())
}
