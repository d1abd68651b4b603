//! Collects the output of the raft groups into one [`Ready`].

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionError, RegionId};
use raft::{Body, Entries, Entry, HardState, Index, Message};

use super::hibernate::to_others;
use super::{Portion, Store, Write};
use crate::entry::LogEntry;
use crate::format;
use crate::machine::StateMachine;
use crate::peer::{Installing, Peer};
use crate::ready::Ready;
use crate::snapshot::Outgoing;
use crate::task::Task;

impl<M: StateMachine> Store<M> {
    /// Whether [`Store::ready`] would return work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        !self.dirty.is_empty()
            || !self.out.is_empty()
            || !self.batch.is_empty()
            || !self.portions.is_empty() && self.writes.is_empty()
            || self.rounds.is_due()
            || self.is_pacing_over()
            || self.links.has_messages(self.tick)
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
            None => drop(self.dirty.insert(region)),
        }
    }

    /// Returns the accumulated work.
    pub fn ready(&mut self) -> Ready<M> {
        if self.rounds.is_due() {
            self.begin_round();
        }
        if self.is_pacing_over() {
            self.dirty.extend(self.paced.0.drain(..));
        }
        loop {
            while !self.is_batch_full() {
                let Some(region) = self.dirty.pop_first() else { break };
                self.collect(region);
            }
            // A portion without writes is durable with the write before it.
            let writes_nothing = self.batch.is_empty() && self.out.logs.is_empty();
            let waits = !self.portions.is_empty() || !self.promises.is_empty();
            if !writes_nothing || !waits {
                break;
            }
            let portions = std::mem::take(&mut self.portions);
            let promises = std::mem::take(&mut self.promises);
            match self.writes.back_mut() {
                Some(write) => {
                    write.portions.extend(portions);
                    write.promises.extend(promises);
                }
                None => self.release(portions, promises),
            }
        }
        self.close_batch();
        if !self.out.logs.is_empty() {
            self.metrics.log_batches += self.out.logs.len() as u64;
            self.number += 1;
            self.out.number = self.number;
            let portions = std::mem::take(&mut self.portions);
            let promises = std::mem::take(&mut self.promises);
            let tasks = std::mem::take(&mut self.after_write);
            self.writes.push_back(Write { number: self.number, portions, promises, tasks });
        }
        std::mem::take(&mut self.out)
    }

    fn is_batch_full(&self) -> bool {
        !self.out.logs.is_empty() || self.batch.bytes() >= self.config.batch_bytes_max
    }

    /// Closes the accumulating batch.
    fn close_batch(&mut self) {
        if !self.batch.is_empty() {
            self.out.logs.push(std::mem::take(&mut self.batch));
        }
    }

    /// Closes the accumulating batch if it would become too large with these bytes.
    fn roll_batch(&mut self, more: u64) {
        if self.batch.bytes() + more > self.config.batch_bytes_max {
            self.close_batch();
        }
    }

    /// Collects the output of a region.
    fn collect(&mut self, region: RegionId) {
        let Some(mut peer) = self.peers.remove(&region) else { return };
        let mut failed = Vec::new();
        if peer.proposals.is_batch() || !peer.node.is_leader() {
            self.metrics.entries_proposed +=
                peer.propose_gathered(&self.config, self.now, &mut failed);
        }
        if peer.reads.has_gathered() && (peer.reads.is_batch() || !peer.node.is_leader()) {
            self.next_token += 1;
            peer.ask_reads(self.next_token, self.now, &mut failed);
        }
        self.fail(failed);
        if peer.installing.is_none() && peer.node.has_ready() {
            self.take_output(&mut peer);
        }
        self.deliver_reads(&mut peer);
        self.want_snapshot(&mut peer);
        self.settle(&mut peer);
        self.peers.insert(region, peer);
    }

    /// Collects a portion of a raft group's output.
    fn take_output(&mut self, peer: &mut Peer<M::Local>) {
        // stage 2b
        let region = peer.region.id;
        let mut ready = std::mem::take(&mut self.scratch);
        peer.node.ready_into(&mut ready);
        self.note_role(peer, &ready);
        for message in ready.messages.drain(..) {
            self.send(peer, message);
        }
        let mut failed = Vec::new();
        for read in ready.reads.drain(..) {
            match read.result {
                Ok(index) => peer.reads.confirmed(read.token, index),
                Err(error) => {
                    let error = peer.read_refusal(error);
                    peer.reads.refused(read.token, &error, &mut failed);
                }
            }
        }
        self.fail(failed);
        if !ready.committed.is_empty() {
            let entries = std::mem::take(&mut ready.committed);
            let last = entries.last().and_then(|run| run.last()).map(|entry| entry.index);
            let locals = peer.proposals.take_locals(last.unwrap_or_default());
            self.apply(peer, (entries, locals));
        }
        if let Some(error) = ready.storage_error {
            self.alarm(region, format!("committed entries cannot be read: {error}"));
        }
        // A promise of this node to itself takes effect with the report that the portion is durable.
        let own = peer.me.id;
        let is_awaited = ready.report.is_some() || !ready.promises.is_empty() || ready.has_writes();
        let promises = ready.promises.drain(..).filter(|it| it.to != own).collect();
        match ready.snapshot.take() {
            Some(snapshot) => {
                let staged = peer.staged.as_ref().map(|meta| meta.state.region.clone());
                let installing = Installing {
                    last: snapshot.last,
                    region: staged.unwrap_or_default(),
                    number: ready.number,
                    hard_state: peer.node.hard_state(),
                    entries: std::mem::take(&mut ready.entries),
                    repaired: std::mem::take(&mut ready.repaired),
                    promises,
                };
                self.begin_install(peer, installing);
            }
            None => {
                let changed = ready.hard_state.filter(|new| {
                    // A commit index alone is not written: a leader repeats it.
                    let old = peer.written;
                    (new.term, new.vote) != (old.term, old.vote)
                });
                if changed.is_some() || !ready.entries.is_empty() || !ready.repaired.is_empty() {
                    let state = peer.node.hard_state();
                    self.write(peer, state, &ready.entries, &ready.repaired);
                }
                self.out.must_sync |= ready.must_sync;
                if is_awaited {
                    let (token, number) = (peer.token, ready.number);
                    self.portions.push(Portion { region, peer: token, number, restored: None });
                }
                self.promise(peer, promises);
            }
        }
        if peer.node.has_ready() && ready.storage_error.is_none() && peer.installing.is_none() {
            self.dirty.insert(region);
        }
        self.scratch = ready;
    }

    /// Records a change of the leader.
    fn note_role(&mut self, peer: &mut Peer<M::Local>, ready: &raft::Ready) {
        if ready.soft_state.is_none() {
            return;
        }
        self.out.leader_changes.push(peer.region.id);
        let leads = peer.node.is_leader();
        let is_changed = match leads {
            true => self.led.insert(peer.region.id),
            false => self.led.remove(&peer.region.id),
        };
        if leads && is_changed {
            peer.clock.lead(self.now);
            self.metrics.elections_won += 1;
            peer.silent_ticks = 0;
        }
        if is_changed && !leads && peer.node.leader().is_none() && self.links.is_on() {
            // Its followers would go on taking the link for a sign of their leader.
            self.out.messages.extend(to_others(peer, &PeerBody::WakeUp));
        }
        if is_changed {
            peer.hibernation.idle_ticks = 0;
            let mut failed = Vec::new();
            peer.proposals.retain(|index| peer.node.entry_term(index), &mut failed);
            self.fail(failed);
        }
        match leads {
            true => self.release_held(peer),
            false => {
                peer.outgoing.clear();
                peer.repairing.clear();
                peer.comparison = None;
            }
        }
    }

    /// Adds writes of a region to the batch.
    pub(super) fn write(
        &mut self,
        peer: &mut Peer<M::Local>,
        state: HardState,
        entries: &[Entries],
        repaired: &[Entry],
    ) {
        // stage 2b
        let group = format::group(peer.region.id);
        let first = entries.iter().find_map(|run| run.first().map(|entry| entry.index));
        // If the commit index became durable before the entries that it covers, a crash could commit
        // the entries that they replace.
        let commit = first.map_or(state.commit, |first| state.commit.min(first.prev()));
        let commit = commit.max(peer.written.commit.min(state.commit));
        if commit < state.commit {
            mark!("a commit index is held back");
        }
        let state = HardState { commit, ..state };
        self.batch.put(group, format::HARD_STATE_KEY, format::encode_hard_state(state));
        peer.written = state;
        if !repaired.is_empty() {
            let end = first.map_or(peer.node.last().index, Index::prev);
            for entry in repaired {
                let own = [LogEntry(entry.clone())];
                // The last entry may have another term than the damaged one, so it is appended like an
                // entry that a leader overwrites.
                let put = match entry.index == end {
                    true => {
                        mark!("the last entry is repaired");
                        self.batch.append(group, &own)
                    }
                    false => {
                        mark!("an entry is repaired in its place");
                        self.batch.repair(group, &own)
                    }
                };
                put.expect("one entry has no gap");
            }
            self.out.must_sync = true;
        }
        for run in entries {
            let own: Vec<LogEntry> = run.iter().cloned().map(LogEntry).collect();
            for part in parts(&own, self.config.batch_bytes_max) {
                self.roll_batch(bytes_of(part));
                self.batch.append(group, part).expect("raft's entries follow each other");
            }
            peer.log_bytes += run.iter().map(Entry::size_bytes).sum::<u64>();
        }
        if let Some(first) = first {
            peer.node.storage_mut().replaced_from(first);
        }
        let repaired: Vec<Index> = repaired.iter().map(|entry| entry.index).collect();
        peer.node.storage_mut().repaired(&repaired);
    }

    /// Holds messages until the accumulating batch is durable.
    pub(super) fn promise(&mut self, peer: &Peer<M::Local>, promises: Vec<Message>) {
        for message in promises {
            if let Some(message) = addressed(peer, message, self.now) {
                self.promises.push(message);
            }
        }
    }

    /// Sends a message of a raft group.
    fn send(&mut self, peer: &mut Peer<M::Local>, message: Message) {
        if matches!(message.body, Body::Snapshot(_)) {
            return self.begin_sending(peer, message);
        }
        if let Some(message) = addressed(peer, message, self.now) {
            peer.hibernation.sent += 1;
            if !self.defers(peer, &message) {
                self.out.messages.push(message);
            }
        }
    }

    /// Begins to send a snapshot in place of raft's message.
    pub(super) fn begin_sending(&mut self, peer: &mut Peer<M::Local>, message: Message) {
        let to = message.to;
        let sending: usize = self.peers.values().map(|peer| peer.outgoing.len()).sum();
        let is_free = sending + peer.outgoing.len() < self.config.snapshots_max;
        let Some((source, _)) = peer.source.as_ref().filter(|_| is_free) else {
            return peer.node.report_snapshot(to, false);
        };
        let sizes = (self.config.chunk_bytes, self.config.chunk_window);
        self.next_token += 1;
        let name = (peer.region.id, to, self.next_token);
        let mut outgoing = Outgoing::new(name, message, source, sizes);
        self.out.chunks.extend(outgoing.next_task());
        peer.outgoing.insert(to, outgoing);
    }

    /// Requests a view if raft needs a snapshot.
    fn want_snapshot(&mut self, peer: &mut Peer<M::Local>) {
        if peer.node.storage_mut().take_wanted() {
            self.take_view(peer);
        }
    }

    /// Has the applier take a view for snapshots, unless it is doing so.
    pub(super) fn take_view(&mut self, peer: &mut Peer<M::Local>) {
        if !std::mem::replace(&mut peer.is_viewing, true) {
            let snapshot = rand::Rng::next_u64(&mut self.rng);
            self.out.tasks.push(Task::Snapshot { region: peer.region.id, snapshot });
        }
    }

    /// Begins to install a completely received snapshot.
    fn begin_install(&mut self, peer: &mut Peer<M::Local>, installing: Installing) {
        match peer.staged.take().filter(|staged| staged.last == installing.last) {
            Some(meta) => {
                self.out.tasks.push(Task::Install { meta: *meta });
                peer.installing = Some(Box::new(installing));
            }
            // Raft receives a snapshot only after all its chunks.
            None => unreachable!("a snapshot without chunks"),
        }
    }

    /// Permits reads whose read index is applied.
    pub(super) fn deliver_reads(&mut self, peer: &mut Peer<M::Local>) {
        // stage 2b
        // During an installation the engine contains a part of the snapshot.
        if peer.is_installing() {
            return;
        }
        let mut failed = Vec::new();
        for read in peer.reads.due(peer.applied.index) {
            match peer.permit(read) {
                Ok(permitted) => {
                    self.metrics.reads += 1;
                    self.out.reads.push(permitted);
                }
                Err(error) => failed.push((read.tag.tag, error)),
            }
        }
        self.fail(failed);
    }

    /// Fails all requests of a removed peer.
    pub(super) fn give_up_all(&mut self, peer: &mut Peer<M::Local>) {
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

/// Addresses a message of a raft group, sent at the time `now` of this store; `None` if the store of the
/// receiver is unknown.
fn addressed<L>(peer: &Peer<L>, message: Message, now: u64) -> Option<PeerMessage> {
    let to = peer.find(message.to)?;
    Some(PeerMessage {
        region: peer.region.id,
        from: peer.me,
        to,
        epoch: peer.region.epoch,
        time: peer.clock.told(now),
        body: PeerBody::Raft(message),
    })
}

fn bytes_of(entries: &[LogEntry]) -> u64 {
    entries.iter().map(|entry| entry.0.size_bytes()).sum()
}

/// Splits entries into parts of at most `bytes_max`, which a single entry may exceed.
fn parts(entries: &[LogEntry], bytes_max: u64) -> Vec<&[LogEntry]> {
    let mut parts = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (at, entry) in entries.iter().enumerate() {
        let size = entry.0.size_bytes();
        if at > start && bytes + size > bytes_max {
            parts.push(&entries[start..at]);
            (start, bytes) = (at, 0);
        }
        bytes += size;
    }
    if start < entries.len() {
        parts.push(&entries[start..]);
    }
    parts
}
