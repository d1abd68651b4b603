//! Holds that may be in a log and not applied yet: [`PendingHolds`].

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::peer::RegionId;
use raft::Index;

use super::Raft;
use crate::raw::command::{Chunk, Command, Write};

/// Ticks after its proposal by which a step is taken to be applied or lost: the life of a hold.
const STEP_TICKS: u64 = 200;

/// Tracks whether a leader's log may contain holds that are not applied yet.
#[derive(Debug, Default)]
pub(super) struct PendingHolds {
    /// Tick until which a step that this store proposed may be in flight.
    steps_until: u64,
    /// The last entry that each led region had when this store began to lead it.
    inherited: BTreeMap<RegionId, Index>,
}

impl<R> Raft<R> {
    /// Makes a chunk of reads and writes atomic if a key may be held when it is applied. Only then do its reads wait for
    /// the hold, since only then are they in the log; otherwise they could see a part of another chunk's changes.
    pub(super) fn with_reads_in_log(
        &mut self,
        chunk: &Chunk,
        region: RegionId,
    ) -> Option<Arc<Chunk>> {
        if let [Command::Write(Write::Hold(_))] = &chunk.commands[..] {
            self.holds.steps_until = self.ticks + STEP_TICKS;
        }
        if chunk.is_atomic || !chunk.commands.iter().any(Command::is_read) {
            return None;
        }
        let applied = self.store.readable_index(region);
        let has_inherited = self.holds.inherited.get(&region).is_some_and(|last| applied < *last);
        let may_hold = has_inherited
            || self.ticks < self.holds.steps_until
            || self.view().is_ok() && self.may_hold;
        may_hold.then(|| Arc::new(Chunk { is_atomic: true, ..chunk.clone() }))
    }

    /// Notes the entries that a new leader has from earlier ones, among which there may be holds.
    pub(super) fn note_inherited(&mut self, region: RegionId) {
        let status = self.leads(region).then(|| self.store.status(region)).flatten();
        match status.filter(|it| it.applied.index < it.last.index) {
            Some(status) => drop(self.holds.inherited.insert(region, status.last.index)),
            None => drop(self.holds.inherited.remove(&region)),
        }
    }
}
