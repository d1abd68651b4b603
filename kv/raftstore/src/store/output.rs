//! Collects the output of the raft groups into one [`Ready`].

use std::mem::take;

use proto::peer::{RegionError, RegionId};

use super::{Store, Write};
use crate::format::{self, LocalState};
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::ready::Ready;

impl<M: StateMachine> Store<M> {
    /// Whether [`Store::ready`] would return work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        self.has_shard_work()
            || self.backlog.has_due()
            || self.task_gate.has_due(self.durable())
            || !self.log_reads.is_empty()
            || !self.out.is_empty()
            || !self.log.batch.is_empty()
            || !self.log.portions.is_empty() && self.writes.is_empty()
            || self.rounds.is_due()
            || self.is_pacing_over()
            || self.links.has_messages(self.tick)
    }

    /// Returns the number of the oldest log write that is not [persisted](Store::persisted).
    #[must_use]
    pub fn oldest_write(&self) -> Option<u64> {
        self.writes.front().map(|write| write.number)
    }

    /// Returns the number up to which all log writes have ended.
    fn durable(&self) -> u64 {
        self.oldest_write().map_or(self.number, |number| number - 1)
    }

    /// Closes the batch of the log if it is full. Call it before the writes of each region: one input can concern thousands,
    /// and the wal refuses a batch beyond its limit.
    pub(super) fn roll_log(&mut self) {
        self.log.roll(0, &mut self.out.logs, &self.config);
    }

    /// Empties the log of a region in the next write, for a new peer.
    pub(crate) fn begin_log(&mut self, region: RegionId, local: &LocalState) {
        self.roll_log();
        let group = format::group(region);
        self.log.batch.clean(group);
        self.log.batch.put(group, format::LOCAL_KEY, format::pack(local));
        self.out.must_sync = true;
        self.task_gate.log_begins(self.number + 1);
    }

    /// Whether the log write has ended for which proposals wait.
    fn is_pacing_over(&self) -> bool {
        let (regions, number) = &self.paced;
        !regions.is_empty() && self.writes.front().is_none_or(|write| write.number > *number)
    }

    /// Schedules the proposals of a region. While the log is being written they wait, since they could not become durable
    /// before that ends. Those of all regions then share one batch, and one frame for each store.
    pub(super) fn pace(&mut self, region: RegionId) {
        let (regions, number) = &mut self.paced;
        match self.writes.front().filter(|_| self.links.is_on()) {
            Some(write) if regions.is_empty() => (*regions, *number) = (vec![region], write.number),
            Some(_) => regions.push(region),
            None => self.dirty.insert(region),
        }
    }

    /// Reports that readers wait for entries to be applied, so that the next [`Store::ready`] keeps none back.
    pub fn hurry_applier(&mut self) {
        self.backlog.is_due = true;
    }

    /// Returns the accumulated work.
    pub fn ready(&mut self) -> Ready<M> {
        self.stall.is_refused = false;
        if self.rounds.is_due() {
            self.begin_round();
        }
        if self.is_pacing_over() {
            self.paced.0.drain(..).for_each(|region| self.dirty.insert(region));
        }
        loop {
            self.run_shards();
            // A portion without writes is durable with the write before it.
            let writes_nothing = self.log.batch.is_empty() && self.out.logs.is_empty();
            let waits = !self.log.portions.is_empty() || !self.log.promises.is_empty();
            if !writes_nothing || !waits {
                break;
            }
            let portions = take(&mut self.log.portions);
            let promises = take(&mut self.log.promises);
            match self.writes.back_mut() {
                Some(write) => {
                    write.portions.extend(portions);
                    write.promises.extend(promises);
                }
                None => self.release(portions, promises),
            }
        }
        self.log.close(&mut self.out.logs);
        if !self.out.logs.is_empty() {
            self.metrics.log_batches += self.out.logs.len() as u64;
            self.number += 1;
            self.out.number = self.number;
            let portions = take(&mut self.log.portions);
            let promises = take(&mut self.log.promises);
            let tasks = take(&mut self.after_write);
            let (number, received_before) = (self.number, self.quota.given_out());
            self.writes.push_back(Write { number, received_before, portions, promises, tasks });
        }
        self.quota.give_out();
        if self.links.is_on() {
            let peers = &self.peers;
            let follows = |region| peers.get(&region).is_some_and(|peer| !peer.node.is_leader());
            self.backlog.pass(&mut self.out.tasks, follows);
        }
        let durable = self.durable();
        self.task_gate.pass(&mut self.out.tasks, durable);
        take(&mut self.out)
    }

    /// Returns the answers and the news among the accumulated work, for a driver that has no room for more writes or tasks.
    /// The raft groups do not run, and their messages stay.
    pub fn ready_without_work(&mut self) -> Ready<M> {
        self.stall.is_refused = true;
        let out = &mut self.out;
        Ready {
            answers: take(&mut out.answers),
            changes: take(&mut out.changes),
            reads: take(&mut out.reads),
            region_changes: take(&mut out.region_changes),
            leader_changes: take(&mut out.leader_changes),
            damage: take(&mut out.damage),
            alarms: take(&mut out.alarms),
            ..Ready::default()
        }
    }

    /// Fails all requests of a removed peer.
    pub(super) fn give_up_all(&mut self, peer: &mut Peer<M::Local>) {
        self.quota.forget(peer.region.id);
        let mut failed = Vec::new();
        let gone = RegionError::RegionNotFound { region: peer.region.id };
        peer.proposals.give_up(&gone, "the peer was removed", &mut failed);
        peer.reads.give_up(&gone, &mut failed);
        self.fail(failed);
        if let Some((_, tag)) = peer.change.take() {
            let reason = "the peer was removed".to_owned();
            let result = Err(RegionError::Undetermined { reason });
            self.out.changes.push(crate::Answer { tag: tag.tag, result });
        }
    }
}
