//! The output of a raft group: messages, writes of the log, entries for the applier, and reads.

use mark::mark;
use proto::link::Follower;
use proto::peer::{PeerBody, PeerMessage};
use raft::{Body, Entries, Entry, HardState, Index, Message, ProgressState, RoleKind};

use super::{Portion, Referral, Shard};
use crate::collections::Few;
use crate::entry::LogEntry;
use crate::format::{self, MergeState};
use crate::machine::StateMachine;
use crate::merge::merge_commits;
use crate::peer::{Installing, Peer};
use crate::reads::ReadRequest;
use crate::repair::Committed;
use crate::task::Task;

impl<M: StateMachine> Shard<'_, M> {
    /// Collects the output of a region.
    pub(super) fn collect(&mut self, peer: &mut Peer<M::Local>) {
        let (config, now) = (self.shared.config, self.shared.now);
        let mut failed = Vec::new();
        if peer.proposals.is_batch() || !peer.node.is_leader() {
            self.metrics.entries_proposed += peer.propose_gathered(config, now, &mut failed);
        }
        if peer.reads.has_gathered() && (peer.reads.is_batch() || !peer.node.is_leader()) {
            self.state.read_token += 1;
            peer.ask_reads(self.state.read_token, now, &mut failed);
        }
        self.fail(failed);
        if peer.installing.is_none() && peer.node.has_ready() {
            self.take_output(peer);
        }
        self.deliver_reads(peer);
        if peer.node.storage_mut().take_wanted() {
            self.refer(Referral::View(peer.region.id));
        }
        if peer.node.storage_mut().wants_entries() {
            self.refer(Referral::LogRead(peer.region.id));
        }
        self.settle(peer);
    }

    /// Takes the output of a peer's raft node, and marks the region again if more follows.
    fn take_output(&mut self, peer: &mut Peer<M::Local>) {
        let region = peer.region.id;
        let mut ready = std::mem::take(&mut self.state.scratch);
        peer.node.ready_into(&mut ready);
        self.note_role(peer, &ready);
        // A candidate's log is final, and it may propose in the very round in which it wins.
        if peer.node.role() == RoleKind::Candidate {
            self.fail_replaced(peer);
        }
        self.handle_ready(peer, &mut ready);
        match ready.storage_error {
            Some(error) => self.alarm(region, format!("committed entries cannot be read: {error}")),
            None if peer.node.has_ready() && peer.installing.is_none() => {
                self.dirty.insert(region);
            }
            None => {}
        }
        self.state.scratch = ready;
    }

    /// Sorts raft's `Ready` into the shard's output.
    ///
    /// 1. `send` each of the `messages`.
    /// 2. Pass each read outcome to `Reads::confirmed`, or to `Reads::refused` with the
    ///    `read_refusal`; `fail` answers the refused ones.
    /// 3. Hand `committed` entries to `apply`, with `Proposals::take_locals` up to their last index.
    /// 4. Call `write` with the node's current hard state if there are `entries` or `repaired`
    ///    entries, or if the term or vote differs from `peer.written`. A commit index alone is not
    ///    written. Carry `must_sync` over to `self.out`; never clear it.
    /// 5. If the `Ready` `is_awaited`, add a `Portion` to `self.log.portions`, so that raft hears
    ///    when it is durable. Ask before you take its promises out.
    /// 6. Hold the promises to other peers back with `promise`. Raft delivers those to itself.
    ///
    /// With a `snapshot`, steps 4 to 6 must wait for its installation (stage 2c). Instead, call
    /// `begin_install` with an `Installing` that holds the snapshot's last id, the region of
    /// `peer.staged`, the current hard state, the `Ready`'s number, entries and repaired entries,
    /// and the promises to other peers.
    fn handle_ready(&mut self, peer: &mut Peer<M::Local>, ready: &mut raft::Ready) {
        // stage 2b
        let region = peer.region.id;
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
        let own = peer.me.id;
        let is_awaited = is_awaited(ready);
        let promises = ready.promises.drain(..).filter(|it| it.to != own);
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
                    promises: promises.collect(),
                };
                // since 2c: a snapshot is installed before anything after it is written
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
                    self.log.portions.push(Portion { region, peer: token, number, restored: None });
                }
                self.promise(peer, promises);
            }
        }
    }

    /// Records a change of the leader.
    fn note_role(&mut self, peer: &mut Peer<M::Local>, ready: &raft::Ready) {
        if ready.soft_state.is_none() {
            return;
        }
        self.out.leader_changes.push(peer.region.id);
        let leads = peer.node.is_leader();
        let is_changed = std::mem::replace(&mut peer.has_led, leads) != leads;
        if leads && is_changed {
            peer.clock.lead(self.shared.now);
            self.metrics.elections_won += 1;
            peer.silent_ticks = 0;
        }
        if is_changed && !leads && peer.node.leader().is_none() && self.shared.links.is_on() {
            // Its followers would go on taking the link for a sign of their leader.
            self.out.messages.extend(peer.to_others(&PeerBody::WakeUp));
        }
        if is_changed {
            self.refer(Referral::Role(peer.region.id));
            peer.hibernation.idle_ticks = 0;
            self.fail_replaced(peer);
        }
        match leads {
            true => self.release_held(peer),
            false => {
                peer.outgoing.clear();
                peer.drop_source();
                peer.repairing.clear();
                peer.comparison = None;
            }
        }
    }

    /// Fails the proposals whose entries another leader has replaced. New ones would get their indexes, and their answers.
    fn fail_replaced(&mut self, peer: &mut Peer<M::Local>) {
        let mut failed = Vec::new();
        peer.proposals.retain(|index| peer.node.entry_term(index), &mut failed);
        self.fail(failed);
    }

    /// Adds a region's hard state and entries to `self.log.batch`, in the wal group
    /// `format::group`.
    ///
    /// The hard state goes first, under `format::HARD_STATE_KEY` (`format::hard_state_bytes`), and
    /// into `peer.written`. The entries may land in later batches, so cap its commit index just
    /// before the first of them: otherwise a crash could commit the entries that they replace. Do
    /// not lower it below the commit index already written.
    ///
    /// Write each `repaired` entry in place with `LogBatch::repair`, and set `must_sync`. The
    /// exception is the last entry before `entries`, or of the log if there are none: its term may
    /// differ, so `append` it.
    ///
    /// Append `entries` as `LogEntry`s, split by `parts`, calling `NextWrite::roll` before each
    /// part. From stage 2c on, add their size to `peer.log_bytes`. Finally tell the peer's storage
    /// with `replaced_from` and `repaired`.
    pub(crate) fn write(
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
        self.log.batch.put_slices(group, format::HARD_STATE_KEY, &format::hard_state_bytes(state));
        peer.written = state;
        if !repaired.is_empty() {
            let end = first.map_or(peer.node.last().index, Index::prev);
            for entry in repaired {
                let own = [LogEntry(entry.clone())];
                // The last entry may have another term than the damaged one, so it is appended like an
                // entry that a leader overwrites.
                match entry.index == end {
                    true => {
                        mark!("the last entry is repaired");
                        self.log.batch.append(group, &own).expect("one entry has no gap");
                    }
                    false => {
                        mark!("an entry is repaired in its place");
                        self.log.batch.repair(group, &own).expect("one entry has no gap");
                    }
                }
            }
            self.out.must_sync = true;
        }
        for run in entries {
            let own: Few<LogEntry> = run.iter().cloned().map(LogEntry).collect();
            for part in parts(&own, self.shared.config.batch_bytes_max) {
                self.log.roll(bytes_of(part), &mut self.out.logs, self.shared.config);
                self.log.batch.append(group, part).expect("raft's entries follow each other");
            }
            // since 2c: the size of the log decides when it is compacted
            peer.log_bytes += run.iter().map(Entry::size_bytes).sum::<u64>();
        }
        if let Some(first) = first {
            peer.node.storage_mut().replaced_from(first);
        }
        let repaired: Vec<Index> = repaired.iter().map(|entry| entry.index).collect();
        peer.node.storage_mut().repaired(&repaired);
    }

    /// Holds messages until the accumulating batch is durable.
    pub(crate) fn promise(
        &mut self,
        peer: &Peer<M::Local>,
        promises: impl IntoIterator<Item = Message>,
    ) {
        for message in promises {
            if let Some(message) = addressed(peer, message, self.shared.now) {
                self.log.promises.push(message);
            }
        }
    }

    /// Sends a message of a raft group.
    fn send(&mut self, peer: &mut Peer<M::Local>, message: Message) {
        if matches!(message.body, Body::Snapshot(_)) {
            return self.refer(Referral::Snapshot(peer.region.id, Box::new(message)));
        }
        if let Some(mut message) = addressed(peer, message, self.shared.now) {
            peer.hibernation.sent += 1;
            if self.shared.links.is_called_slow(message.to.store) {
                empty_probe(peer, &mut message);
            }
            if !self.defers(peer, &message) {
                self.out.messages.push(message);
            }
        }
    }

    /// Defers a message that only tells a commit index. Returns whether it does.
    fn defers(&mut self, peer: &Peer<M::Local>, message: &PeerMessage) -> bool {
        let PeerBody::Raft(Message { body, to, term, .. }) = &message.body else { return false };
        match body {
            // Followers must apply a split or a change of members before they can take part in what follows.
            Body::Commit { index } if peer.change.is_none() && peer.merge == MergeState::None => {
                let follower = Follower::new(message.region, *to, *term);
                let is_up = self.shared.links.is_up(message.to.store);
                if is_up {
                    self.refer(Referral::Commit(message.to.store, (follower, *index)));
                }
                is_up
            }
            Body::Append { .. } | Body::Commit { .. } => {
                self.refer(Referral::CommitTold(message.to.store, message.region));
                false
            }
            _ => false,
        }
    }

    /// Hands committed entries to the applier, or keeps them back for a repair.
    fn apply(&mut self, peer: &mut Peer<M::Local>, committed: Committed<M::Local>) {
        let attempt = self.shared.config.snapshot_ticks;
        let is_leader = peer.node.is_leader();
        match &mut peer.repair {
            Some(repair) if !is_leader && (repair.holds(attempt) || repair.is_installing) => {
                repair.held.push(committed);
            }
            _ => self.hand_to_applier(peer, committed),
        }
    }

    /// Hands committed entries to the applier. Those that end a merge go through the store, and so do later ones of
    /// the same round.
    pub(crate) fn hand_to_applier(
        &mut self,
        peer: &mut Peer<M::Local>,
        committed: Committed<M::Local>,
    ) {
        if peer.referred > 0 || merge_commits(&committed.0).next().is_some() {
            peer.referred += 1;
            return self.refer(Referral::Merge(peer.region.id, committed));
        }
        self.out.tasks.push(peer.apply_task(committed));
    }

    /// Hands over the entries that were kept back.
    pub(crate) fn release_held(&mut self, peer: &mut Peer<M::Local>) {
        let held = peer.repair.as_mut().map(|repair| std::mem::take(&mut repair.held));
        for committed in held.unwrap_or_default() {
            self.hand_to_applier(peer, committed);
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

    /// Releases the reads whose read index is applied (`Reads::due` at `peer.applied`).
    ///
    /// Each goes to `release_read`. From stage 2c on, release none while the peer `is_installing`,
    /// because the engine then holds part of a snapshot.
    fn deliver_reads(&mut self, peer: &mut Peer<M::Local>) {
        // stage 2b
        // since 2c: no read is released while a snapshot is being installed
        // During an installation the engine contains a part of the snapshot.
        if peer.is_installing() {
            return;
        }
        for read in peer.reads.due(peer.applied.index) {
            self.release_read(peer, read);
        }
    }

    /// Permits a read, or refuses it if the region's range has changed.
    fn release_read(&mut self, peer: &mut Peer<M::Local>, read: ReadRequest) {
        match peer.permit(read) {
            Ok(permitted) => {
                self.metrics.reads += 1;
                self.out.reads.push(permitted);
            }
            Err(error) => self.fail(vec![(read.tag.tag, error)]),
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

/// Takes the entries out of an append that probes. A slow store answers it only after its log write, while raft repeats it
/// at each heartbeat, with all that has been proposed since. The answer to an empty one ends the probing as well.
fn empty_probe<L>(peer: &Peer<L>, message: &mut PeerMessage) {
    if let PeerBody::Raft(Message { to, body: Body::Append { entries, .. }, .. }) =
        &mut message.body
        && peer.node.progress().iter().any(|it| it.id == *to && it.state == ProgressState::Probe)
    {
        *entries = Entries::default();
    }
}

fn bytes_of(entries: &[LogEntry]) -> u64 {
    entries.iter().map(|entry| entry.0.size_bytes()).sum()
}

/// Splits entries into parts of at most `bytes_max`, which a single entry may exceed.
fn parts(entries: &[LogEntry], bytes_max: u64) -> Few<&[LogEntry]> {
    let mut parts = Few::new();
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

/// Whether raft must hear that a `Ready` is durable. Even a promise of the node to itself, such as its
/// own vote, takes effect only then.
fn is_awaited(ready: &raft::Ready) -> bool {
    ready.report.is_some() || !ready.promises.is_empty() || ready.has_writes()
}
