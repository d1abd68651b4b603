//! Truncation of logs: when they are long, and when the wal needs the space.
//!
//! Truncated entries must be durable in the engine, whose batches are not synced one by one. So the
//! applier flushes first, once for all regions:
//!
//! ```text
//!   due? -> Task::Flush -> Done::Flushed(applied) -> compact_to(min(wanted, applied)) in the wal
//! ```

use mark::mark;
use proto::peer::RegionId;
use raft::{EntryId, Index};
use wal::{GroupId, WalReader};

use super::Store;
use crate::entry::LogEntry;
use crate::format;
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::task::Task;

impl<M: StateMachine> Store<M> {
    /// Adds those of these regions whose logs must be truncated to `self.compacting`, and notes how far in `peer.compact`.
    ///
    /// Nothing is truncated here. If any is due and no flush is in flight, set `is_flushing` and
    /// add one `Task::Flush` for all regions to `self.out.tasks`; `flushed` takes over when it is
    /// done.
    pub(super) fn plan_compaction(&mut self, regions: Vec<RegionId>) {
        let mut is_any = false;
        for region in regions {
            let Some(peer) = self.peers.get_mut(&region) else { continue };
            if peer.is_initialised() && !peer.is_installing() {
                peer.compact = peer.compaction_due(&self.config).max(peer.compact);
                is_any |= peer.compact.is_some();
                self.compacting.extend(peer.compact.map(|_| region));
            }
        }
        if is_any && !self.is_flushing {
            // stage 2c
            self.is_flushing = true;
            self.out.tasks.push(Task::Flush);
        }
    }

    /// Truncates the logs of groups that block a purge of the wal, up to their applied index. Entries of
    /// other groups are moved by the purge.
    pub fn free_log(&mut self, blocking: &[(GroupId, u32)]) {
        self.unblock(blocking, |peer, _| peer.is_blocking = true);
    }

    /// Like [`Store::free_log`], but keeps the entries in the newer half of the wal. A store that is away for a moment then
    /// needs no snapshots.
    pub fn free_old_log(&mut self, blocking: &[(GroupId, u32)]) {
        self.unblock(blocking, |peer, reader| {
            let old = reader.last_old_index(format::group(peer.region.id));
            peer.compact = peer.compact.max(old.map(Index));
        });
    }

    /// Lets `choose` decide how far each of these logs is truncated, and plans that.
    fn unblock(
        &mut self,
        blocking: &[(GroupId, u32)],
        choose: impl Fn(&mut Peer<M::Local>, &WalReader<LogEntry>),
    ) {
        let regions: Vec<RegionId> = blocking.iter().map(|(group, _)| RegionId(group.0)).collect();
        for region in &regions {
            if let Some(peer) = self.peers.get_mut(region) {
                mark!("a region's log holds up the wal");
                choose(peer, &self.reader);
            }
        }
        self.plan_compaction(regions);
    }

    /// Truncates a region's log up to and including `to`, which is durable in the engine.
    ///
    /// Get the entry's term first (`Node::entry_term`), and do nothing without it. Tell the storage
    /// (`truncated_to`). In `self.log.batch`, put the id under `format::TRUNCATED_KEY` and call
    /// `compact_to`, which takes the first index to keep.
    ///
    /// Reduce `log_bytes` in proportion to the entries removed, clear `is_blocking`, and count it
    /// in `metrics.compactions`.
    pub(super) fn cut_log(&mut self, region: RegionId, to: Index) {
        // stage 2c
        let Some(peer) = self.peers.get_mut(&region) else { return };
        // The entry is applied, so it is in the log or the last truncated one.
        let Some(term) = peer.node.entry_term(to) else { return };
        let truncated = EntryId { term, index: to };
        let before = peer.node.storage().truncated.index;
        let (entries, cut) = (peer.node.last().index.0 - before.0, to.0 - before.0);
        peer.log_bytes -= peer.log_bytes.saturating_mul(cut) / entries.max(1);
        peer.is_blocking = false;
        peer.node.storage_mut().truncated_to(truncated);
        let group = format::group(region);
        self.log.batch.compact_to(group, to.0 + 1);
        self.log.batch.put(group, format::TRUNCATED_KEY, format::encode_id(truncated));
        self.metrics.compactions += 1;
    }
}
