//! One region's replica on this store: [`Peer`].

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mark::mark;
use proto::link::Follower;
use proto::peer::{self, PeerBody, PeerMessage, Region, RegionError, StoreId};
use raft::confchange::Change;
use raft::{
    Entries, Entry, EntryId, HardState, Index, Node, NodeId, ProgressState, ProposeError, Proposed,
    ReadError,
};

use crate::clock::RegionClock;
use crate::collections::Few;
use crate::config::Config;
use crate::consistency::{Comparison, OwnChecksum};
use crate::envelope::{COMMAND_OVERHEAD_BYTES, Envelope};
use crate::format::{MergeState, SnapshotMeta};
use crate::hibernation::Hibernation;
use crate::machine::StateMachine;
use crate::proposals::{Failed, Proposals, QueuedCommand, Tag};
use crate::reads::{ReadRequest, Reads};
use crate::ready::PermittedRead;
use crate::repair::{Committed, Repair, last_of};
use crate::snapshot::{Incoming, Outgoing, Source};
use crate::storage::PeerStorage;
use crate::task::Task;

/// Approximate maximum bytes of commands in one entry: larger entries would delay others.
const GROUP_BYTES_MAX: usize = 256 << 10;

/// Maximum number of senders that a region remembers without their being members.
const STRANGERS_MAX: usize = 64;

/// One region's replica on this store.
#[derive(Debug)]
pub(crate) struct Peer<L> {
    /// The region as of the applied entry. Without peers it waits for its first snapshot, and the epoch
    /// is that of the message that created it.
    pub(crate) region: Region,
    pub(crate) me: peer::Peer,
    /// Tells it from earlier peers of the region on this store.
    pub(crate) token: u64,
    pub(crate) node: Node<PeerStorage>,
    /// Last entry that the applier reported as applied.
    pub(crate) applied: EntryId,
    /// Last committed entry that was handed to the applier.
    pub(crate) handed: Index,
    /// Portions of committed entries that are on their way through the store, after `handed`.
    pub(crate) referred: u32,
    /// Whether it led at its last output.
    pub(crate) has_led: bool,
    /// Hard state as written last.
    pub(crate) written: HardState,
    pub(crate) clock: RegionClock,
    pub(crate) proposals: Proposals<L>,
    pub(crate) reads: Reads,
    /// A membership change that was proposed here.
    pub(crate) change: Option<(EntryId, Tag)>,
    /// Whether it has proposed the last applied change of its region, since the store started.
    pub(crate) owns_last_change: bool,
    /// Its part in a merge, as of the applied entry.
    pub(crate) merge: MergeState,
    /// The last entry of a merge that was proposed here.
    pub(crate) merge_step: Option<Box<MergeStep>>,
    /// Version of the region in the last snapshot that was refused for its keys.
    pub(crate) offered_version: u64,
    /// Senders of messages that are no members of the known region.
    pub(crate) strangers: BTreeMap<NodeId, peer::Peer>,
    /// Random number of its question whether it is still a member; 0 if it has not asked.
    pub(crate) question: u64,
    /// Ticks for which it has led although it is being demoted.
    demoted_ticks: u32,
    /// Ticks since it led or received a message of a leader of its term.
    pub(crate) silent_ticks: u32,
    pub(crate) hibernation: Hibernation,

    /// Approximate bytes of entries in the log.
    pub(crate) log_bytes: u64,
    /// Index up to which the log is truncated once the engine is flushed.
    pub(crate) compact: Option<Index>,
    /// Whether this region's log keeps the wal's oldest segments in use.
    pub(crate) is_blocking: bool,

    /// Source for outgoing snapshots, and the ticks since it was last used.
    pub(crate) source: Option<(Arc<Source>, u32)>,
    /// Whether a view for a snapshot was requested.
    pub(crate) is_viewing: bool,
    /// Whether it waits for its turn to take one.
    pub(crate) awaits_turn: bool,
    pub(crate) outgoing: BTreeMap<NodeId, Outgoing>,
    /// Peers that need a snapshot to repair their data, with the first index at which it may end.
    pub(crate) repairing: BTreeMap<NodeId, Index>,
    pub(crate) incoming: Option<Box<Incoming>>,
    /// Metadata of a snapshot whose chunks are all staged, while raft decides on it or it repairs the region.
    pub(crate) staged: Option<Box<SnapshotMeta>>,
    pub(crate) installing: Option<Box<Installing>>,
    /// Id of the last completely received snapshot.
    pub(crate) received: Option<u64>,

    /// The last comparison of the region's peers, if this peer leads.
    pub(crate) comparison: Option<Box<Comparison>>,
    /// Checksum of the data in the engine for the last comparison.
    pub(crate) checksum: Option<Box<OwnChecksum>>,

    /// Repair of the region's data in the engine, if some is damaged.
    pub(crate) repair: Option<Box<Repair<L>>>,
    /// Tick at which the last repair was completed.
    pub(crate) repaired_at: Option<u64>,
}

/// A proposed entry of a merge.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MergeStep {
    pub(crate) id: EntryId,
    /// Whether it ends the service of the region.
    pub(crate) is_last: bool,
}

/// A portion of raft's output that waits for the installation of its snapshot.
#[derive(Debug)]
pub(crate) struct Installing {
    pub(crate) last: EntryId,
    /// The region as of the snapshot.
    pub(crate) region: Region,
    /// Number of the portion.
    pub(crate) number: u64,
    pub(crate) hard_state: HardState,
    pub(crate) entries: Vec<Entries>,
    pub(crate) repaired: Vec<Entry>,
    pub(crate) promises: Vec<raft::Message>,
}

impl<L> Peer<L> {
    pub(crate) fn new(
        region: Region,
        (me, token): (peer::Peer, u64),
        node: Node<PeerStorage>,
        applied: EntryId,
    ) -> Peer<L> {
        Peer {
            region,
            me,
            token,
            written: node.hard_state(),
            node,
            applied,
            clock: RegionClock::default(),
            handed: applied.index,
            referred: 0,
            has_led: false,
            proposals: Proposals::default(),
            reads: Reads::default(),
            change: None,
            owns_last_change: false,
            merge: MergeState::None,
            merge_step: None,
            offered_version: 0,
            strangers: BTreeMap::new(),
            question: 0,
            demoted_ticks: 0,
            silent_ticks: 0,
            hibernation: Hibernation::default(),
            log_bytes: 0,
            compact: None,
            is_blocking: false,
            source: None,
            is_viewing: false,
            awaits_turn: false,
            outgoing: BTreeMap::new(),
            repairing: BTreeMap::new(),
            incoming: None,
            staged: None,
            installing: None,
            received: None,
            comparison: None,
            checksum: None,
            repair: None,
            repaired_at: None,
        }
    }

    /// Starts to load it into the processor's cache. With many regions it has left that since its last input, and the
    /// fields of a step would otherwise arrive one after the other.
    pub(crate) fn prefetch(&self) {
        engine::prefetch(&self.node);
        engine::prefetch(&self.region);
        engine::prefetch(&self.proposals);
        engine::prefetch(&self.hibernation);
        engine::prefetch(&self.reads);
        engine::prefetch(&self.region.peers[..]);
        engine::prefetch(self.node.progress());
    }

    /// Whether it has the region's data.
    pub(crate) fn is_initialised(&self) -> bool {
        !self.region.peers.is_empty()
    }

    /// Whether the applier is installing a snapshot, so that the engine contains a part of it.
    pub(crate) fn is_installing(&self) -> bool {
        self.installing.is_some() || self.repair.as_ref().is_some_and(|it| it.is_installing)
    }

    /// Returns the entry of a merge that was proposed here and is still to be applied.
    pub(crate) fn pending_merge_step(&self) -> Option<MergeStep> {
        let is_pending = |step: &MergeStep| {
            let MergeStep { id, .. } = *step;
            id.index > self.applied.index && self.node.entry_term(id.index) == Some(id.term)
        };
        self.merge_step.as_deref().copied().filter(is_pending)
    }

    /// Whether the region has stopped serving requests, since it is being merged into another one.
    pub(crate) fn is_merged_away(&self) -> bool {
        self.merge.is_source() || self.pending_merge_step().is_some_and(|step| step.is_last)
    }

    /// Whether it has applied its own removal.
    pub(crate) fn was_removed(&self) -> bool {
        self.is_initialised() && self.region.peer(self.me.id).is_none()
    }

    /// Whether this peer leads, and loses its vote when the joint configuration is left.
    fn is_demoted(&self) -> bool {
        self.node.is_leader() && self.node.membership().learners_next.contains(self.me.id)
    }

    /// Has a demoted leader transfer leadership: in attempt 0 to the voter that replaces it, and in later ones to each
    /// of the others in turn.
    pub(crate) fn hand_over_if_demoted(&mut self, attempt: u32) {
        if !self.is_demoted() {
            return;
        }
        mark!("a leader hands over to the peer that replaces it");
        let voters = &self.node.membership().voters;
        let mut successors = voters.incoming.ids().to_vec();
        successors.sort_by_key(|id| voters.outgoing.contains(*id));
        // A refused transfer is followed by the next attempt.
        let _ = self.node.transfer_leader(successors[attempt as usize % successors.len()]);
    }

    /// Has the leader of a joint configuration leave it. A demoted one leaves that to its successor: were it to step
    /// down, no voter might be able to lead. Writes wait during a transfer, so attempts are spaced.
    pub(crate) fn tick_joint(&mut self, config: &Config) {
        if self.is_demoted() {
            self.demoted_ticks = self.demoted_ticks.wrapping_add(1);
            let interval = 2 * config.election_ticks;
            if self.demoted_ticks.is_multiple_of(interval) {
                self.hand_over_if_demoted(self.demoted_ticks / interval);
            }
            return;
        }
        self.demoted_ticks = 0;
        if self.node.membership().voters.is_joint() {
            // It is refused on followers, and while a change is pending.
            let _ = self.node.propose_change(Change::leave_joint());
        }
    }

    /// Counts ticks without a leader. Returns whether it is time to ask whether it is still a member.
    ///
    /// The leader of a merge source counts them too: it is not notified that the merge is over if its target skipped
    /// the merge by a snapshot.
    pub(crate) fn is_stale(&mut self, stale_ticks: u32) -> bool {
        self.silent_ticks = match self.node.is_leader() && !self.merge.is_source() {
            true => 0,
            false => self.silent_ticks.saturating_add(1),
        };
        self.silent_ticks > 0 && self.silent_ticks.is_multiple_of(stale_ticks)
    }

    /// Whether it has nothing to do until something is asked of it: it may hibernate.
    pub(crate) fn is_quiet(&self, config: &Config) -> bool {
        self.is_initialised() && self.node.is_settled() && !self.has_own_work(config)
    }

    /// Whether it has work on this store, whatever the other peers need.
    pub(crate) fn has_own_work(&self, config: &Config) -> bool {
        let is_whole = self.applied.index == self.node.last().index
            && self.node.storage().damaged().is_empty();
        let waits = self.proposals.len() > 0
            || self.reads.len() > 0
            || self.change.is_some()
            || self.merge.source().is_some()
            || self.comparison.as_ref().is_some_and(|it| !it.is_over);
        let has_snapshot = self.source.is_some()
            || self.is_viewing
            || self.node.storage().is_reading()
            || !self.outgoing.is_empty()
            || self.incoming.is_some()
            || self.staged.is_some()
            || self.installing.is_some()
            || self.repair.is_some() && self.region.peers.len() > 1;
        let has_long_log = self.compact.is_some() || self.compaction_due(config).is_some();
        !is_whole || waits || has_snapshot || has_long_log
    }

    /// Begins hibernation at tick `now`, unless it has begun, and frees the memory that its last requests took.
    pub(crate) fn hibernate(&mut self, now: u64) {
        self.hibernation.since.get_or_insert(now);
        self.hibernation.offer = None;
        self.node.shrink();
        self.proposals.shrink();
        self.reads.shrink();
    }

    /// Ends hibernation at tick `now`, and voids offers. Returns whether it hibernated.
    pub(crate) fn wake(&mut self, now: u64) -> bool {
        self.wake_late(now, 0)
    }

    /// Wakes it as if that had happened `missed_ticks` ago, or when it began to hibernate.
    pub(crate) fn wake_late(&mut self, now: u64, missed_ticks: u32) -> bool {
        let Some(ticks) = self.hibernation.end(now) else { return false };
        let missed_ticks = missed_ticks.min(ticks);
        self.node.skip_ticks(ticks - missed_ticks);
        (0..missed_ticks).for_each(|_| self.node.tick());
        self.silent_ticks = self.silent_ticks.saturating_add(missed_ticks);
        true
    }

    /// Permits a read whose read index is applied, unless the region's range has changed since it began.
    pub(crate) fn permit(&self, read: ReadRequest) -> Result<PermittedRead, RegionError> {
        self.check_epoch(read.epoch)?;
        Ok(PermittedRead { tag: read.tag.tag, time: read.time.max(self.clock.last_executed()) })
    }

    /// Drops the source for new snapshots; transfers in flight continue.
    pub(crate) fn drop_source(&mut self) {
        self.source = None;
        self.node.storage_mut().snapshot = None;
    }

    /// Returns the peer with an id, if it is a member or known from a message.
    pub(crate) fn find(&self, id: NodeId) -> Option<peer::Peer> {
        self.region.peer(id).or_else(|| self.strangers.get(&id).copied())
    }

    /// Returns a message of this peer without a receiver.
    pub(crate) fn message(&self, body: PeerBody) -> PeerMessage {
        let (region, from, epoch) = (self.region.id, self.me, self.region.epoch);
        PeerMessage { region, from, to: from, epoch, time: 0, body }
    }

    /// Addresses a message to all other peers.
    pub(crate) fn to_others(&self, body: &PeerBody) -> Vec<PeerMessage> {
        let others = self.region.peers.iter().filter(|it| it.id != self.me.id);
        others.map(|to| PeerMessage { to: *to, ..self.message(body.clone()) }).collect()
    }

    /// Returns the request for a snapshot that contains the entries up to `index`, if the leader is known.
    pub(crate) fn ask_for_snapshot(&self, index: Index) -> Option<PeerMessage> {
        let to = self.node.leader().and_then(|leader| self.find(leader))?;
        Some(PeerMessage { to, ..self.message(PeerBody::SnapshotWanted { index }) })
    }

    /// Returns the id of the leader if this peer is the addressed follower, and follows a peer on that store.
    pub(crate) fn follows(&self, store: StoreId, follower: Follower) -> Option<NodeId> {
        let leader = self.find(self.node.leader()?)?;
        let is_addressed = (self.me.id, self.node.term()) == (follower.peer, follower.term);
        (is_addressed && leader.store == store && leader.id != self.me.id).then_some(leader.id)
    }

    /// Returns the task that applies committed entries, which count as handed over from now on.
    pub(crate) fn apply_task<M: StateMachine<Local = L>>(
        &mut self,
        (entries, locals): Committed<L>,
    ) -> Task<M> {
        self.handed = last_of(&entries).unwrap_or_default().max(self.handed);
        Task::Apply { region: self.region.id, entries, locals }
    }

    /// Remembers the sender of a message that is no member of the known region.
    pub(crate) fn met(&mut self, stranger: peer::Peer) {
        self.strangers.insert(stranger.id, stranger);
        if self.strangers.len() > STRANGERS_MAX {
            // A real new member will send again, so a flood of unknown ids cannot lock it out.
            let other = self.strangers.keys().copied().find(|id| *id != stranger.id);
            other.and_then(|id| self.strangers.remove(&id));
        }
    }

    /// Checks the epoch of a request.
    pub(crate) fn check_epoch(&self, epoch: peer::Epoch) -> Result<(), RegionError> {
        // A request for keys depends on the range alone, not on the members.
        if epoch.version != self.region.epoch.version {
            mark!("an old epoch is refused");
            return Err(RegionError::EpochNotMatch { current: vec![self.region.clone()] });
        }
        Ok(())
    }

    /// Proposes the commands in `proposals.gathered`, in order and several per entry. Returns the
    /// number of entries.
    ///
    /// An entry is an `Envelope` of commands with the same epoch version, stamped with the region's
    /// time (`self.clock.read(now)`). It takes at least one command, and more within both
    /// `GROUP_BYTES_MAX` and `config.entry_bytes_max`; each costs `COMMAND_OVERHEAD_BYTES` besides
    /// its length. By the result of `propose`:
    ///
    /// - Accepted: record its tags and local parts, in order, with `Proposals::proposed`.
    /// - `QuotaExceeded`: put the commands back at the front, in order, and stop for now.
    /// - Any other error: add each tag to `failed` with the `refusal`, and tell
    ///   `Proposals::failed`.
    ///
    /// No tag may be lost.
    pub(crate) fn propose_gathered(
        &mut self,
        config: &Config,
        now: u64,
        failed: &mut Vec<Failed>,
    ) -> u64 {
        // stage 2b
        let (mut entries, time) = (0, self.clock.read(now));
        while let Some(first) = self.proposals.gathered.front() {
            let version = first.epoch.version;
            let mut envelope = Envelope { epoch: first.epoch, time, commands: Few::new() };
            let mut proposed: Few<(Tag, Option<L>)> = Few::new();
            let mut bytes = 0;
            let limit = GROUP_BYTES_MAX.min(config.entry_bytes_max);
            while let Some(next) = self.proposals.gathered.pop_front_if(|next| {
                let size = COMMAND_OVERHEAD_BYTES + next.command.len();
                let fits = bytes == 0 || bytes + size <= limit;
                next.epoch.version == version && fits
            }) {
                bytes += COMMAND_OVERHEAD_BYTES + next.command.len();
                envelope.commands.push(next.command);
                proposed.push((next.tag, next.local));
            }
            match self.propose(envelope.encode()) {
                Ok(id) => {
                    entries += 1;
                    self.proposals.proposed(id, proposed);
                }
                // They are proposed once entries are applied, or given up at their deadline.
                Err(ProposeError::QuotaExceeded { .. }) => {
                    let Envelope { epoch, commands, .. } = envelope;
                    for (command, (tag, local)) in commands.into_iter().zip(proposed).rev() {
                        let queued = QueuedCommand { tag, epoch, command, local };
                        self.proposals.gathered.push_front(queued);
                    }
                    break;
                }
                Err(error) => {
                    let error = self.refusal(error);
                    self.proposals.failed(proposed.len());
                    failed.extend(proposed.iter().map(|(tag, _)| (tag.tag, error.clone())));
                }
            }
        }
        entries
    }

    pub(crate) fn propose(&mut self, entry: Bytes) -> Result<EntryId, ProposeError> {
        match self.node.propose(entry)? {
            Proposed::Appended { last } => Ok(last),
            Proposed::Forwarded { .. } => unreachable!("forwarding is off"),
        }
    }

    /// Converts a refusal of a proposal. The leader's address is added later.
    pub(crate) fn refusal(&self, error: ProposeError) -> RegionError {
        let busy = |reason: String| RegionError::ServerIsBusy { reason };
        let not_leader = |leader: Option<NodeId>| {
            let leader = leader.and_then(|id| self.find(id));
            let leader = leader.map(|peer| peer::LeaderHint { peer, address: None });
            RegionError::NotLeader { region: self.region.id, leader }
        };
        match error {
            ProposeError::NotLeader { leader } => not_leader(Some(leader)),
            ProposeError::Transferring { target } => not_leader(Some(target)),
            ProposeError::NoLeader | ProposeError::NotMember => not_leader(None),
            ProposeError::QuotaExceeded { .. }
            | ProposeError::BatchSize { .. }
            | ProposeError::Change(_) => busy(error.to_string()),
        }
    }

    /// Requests one read index for all queued reads, with `Node::read_index` under `token`.
    ///
    /// Only a leader that is not `is_merged_away` asks; treat anything else as
    /// `ReadError::NoLeader`. A follower's request could be answered after a restart, when tokens
    /// are reused.
    ///
    /// On success call `Reads::asked` with the region's time (`self.clock.read(now)`). Otherwise
    /// call `Reads::refuse_gathered` with the `read_refusal`.
    pub(crate) fn ask_reads(&mut self, token: u64, now: u64, failed: &mut Vec<Failed>) {
        // stage 2b
        // Only on the leader: a follower's request could be answered after a restart, when tokens are
        // used again.
        let asked = match self.node.is_leader() && !self.is_merged_away() {
            true => self.node.read_index(token),
            false => Err(ReadError::NoLeader),
        };
        match asked {
            Ok(()) => self.reads.asked(token, self.clock.read(now)),
            Err(error) => {
                let error = self.read_refusal(error);
                self.reads.refuse_gathered(&error, failed);
            }
        }
    }

    /// Converts a refusal of a read.
    pub(crate) fn read_refusal(&self, error: ReadError) -> RegionError {
        match error {
            ReadError::TooMany { .. } => RegionError::ServerIsBusy { reason: error.to_string() },
            ReadError::NoLeader | ReadError::LeaderChanged => self.not_leader(),
        }
    }

    /// Returns the error that names another leader.
    pub(crate) fn not_leader(&self) -> RegionError {
        match self.node.leader() {
            Some(leader) if leader != self.me.id => {
                self.refusal(ProposeError::NotLeader { leader })
            }
            _ => self.refusal(ProposeError::NoLeader),
        }
    }

    /// Returns the index up to which the log should be truncated now, if any.
    ///
    /// A log that `is_blocking` the wal goes up to the applied index. A long one keeps its newest
    /// applied entries: half of them, and at most half of `log_entries_max`. It also keeps those
    /// after `needed_by_followers`, unless it exceeds twice `log_entries_max` or twice
    /// `log_bytes_max`.
    ///
    /// The result is above the truncated index, and never above the applied one.
    pub(crate) fn compaction_due(&self, config: &Config) -> Option<Index> {
        let (applied, truncated) = (self.applied.index, self.node.storage().truncated.index);
        let entries = applied.0.saturating_sub(truncated.0);
        let is_long = entries > config.log_entries_max || self.log_bytes > config.log_bytes_max;
        if entries == 0 || !(is_long || self.is_blocking) {
            return None;
        }
        // stage 2c
        if self.is_blocking {
            return Some(applied);
        }
        // A follower delays truncation up to twice the configured length.
        let is_forced = entries > config.log_entries_max.saturating_mul(2)
            || self.log_bytes > config.log_bytes_max.saturating_mul(2);
        let needed = self.needed_by_followers().unwrap_or(applied);
        if is_forced && needed < applied {
            mark!("a log is cut off though a follower needs it");
        }
        let keep = entries.min(config.log_entries_max) / 2;
        let target = match is_forced || needed >= applied {
            true => Index(applied.0 - keep),
            false => needed.min(Index(applied.0 - keep)),
        };
        (target > truncated).then_some(target)
    }

    /// Returns the lowest match index of the active followers, after their snapshots.
    fn needed_by_followers(&self) -> Option<Index> {
        let status = self.node.is_leader().then(|| self.node.status())?;
        let others = status.progress.iter().filter(|it| it.id != self.me.id);
        // Raft clears all flags once in each election timeout, which may be the very tick of each compaction.
        let is_known = others.clone().any(|it| it.recent_active);
        let has = others.filter(|it| it.recent_active || !is_known).map(|it| match it.state {
            ProgressState::Snapshot(index) => it.matched.max(index),
            _ => it.matched,
        });
        has.min()
    }
}
