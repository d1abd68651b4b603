//! The node: inputs are methods, output is a [`Ready`].

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use rand::rngs::SmallRng;

use crate::confchange::Change;
use crate::config::{Config, ReadMode, SendPolicy};
use crate::entry::{Entries, Payload};
use crate::error::{
    CampaignError, ChangeError, ConfigError, ProposeError, ReadError, StepError, StorageError,
    TransferError,
};
use crate::membership::Membership;
use crate::message::Message;
use crate::progress::Progress;
use crate::proposal::Proposed;
use crate::raft::Raft;
use crate::raft_log::RaftLog;
use crate::ready::{Ready, WriteReport};
use crate::role::Role;
use crate::short_queue::ShortQueue;
use crate::state::State;
use crate::status::Status;
use crate::storage::Storage;
use crate::types::{EntryId, HardState, Index, NodeId, RoleKind, SoftState, Term};

/// One member of a Raft group, without clock, network, disk, threads or logging.
///
/// The caller owns time and I/O:
///
/// ```text
///   tick(), step(message), propose(..), read_index(..)          inputs
///        |
///   ready() -> Ready { messages, entries, hard_state, .. }      output, numbered
///        |
///        |-- send `messages` at once
///        |-- write `hard_state`, `snapshot`, `entries`, `repaired`; sync if `must_sync`
///        |      then persisted(number), then send the `promises` to other nodes
///        `-- apply `committed`; for each membership change in it apply_change(..)
///               then applied(index)
/// ```
///
/// Further `Ready`s may be taken while earlier ones are being written and applied, but they must be written
/// in order and applied in order. [`Node::advance`] reports both at once, for a caller that finishes each
/// `Ready` before taking the next.
#[derive(Debug)]
pub struct Node<S> {
    raft: Raft<S>,
    /// The states last reported to the caller.
    told_soft: SoftState,
    told_hard: HardState,
    /// Number of the `Ready` that carried the last reported term and vote.
    vote_number: u64,
    /// The number of the last `Ready`.
    number: u64,
    /// `Ready`s being written, oldest first.
    writing: ShortQueue<Writing>,
    /// Something was written since buffers were released.
    buffers_used: bool,
    /// [`Node::has_ready`] found nothing, and no input came since. Drivers poll after every input to any
    /// node, so most polls find nothing.
    quiet: AtomicBool,
}

/// A `Ready` being written that needs follow-up once it is durable.
#[derive(Debug)]
struct Writing {
    number: u64,
    report: Option<WriteReport>,
    /// A leader's own acknowledgement and its term. It counts when it is durable, like a peer's.
    own: Option<(Term, Index)>,
    /// Rarely needed fields.
    rest: Option<Box<Rest>>,
}

/// Follow-up work that few `Ready`s have.
#[derive(Debug)]
struct Rest {
    /// This node's own votes; and its acknowledgements, if it sends at once.
    own: Vec<Message>,
    /// The indexes of damaged entries that got fresh copies.
    repaired: Vec<Index>,
}

impl<S: Storage> Node<S> {
    /// Starts a member from what its storage holds.
    ///
    /// `rng` draws the election timeouts, and nothing else: with the same seed and the same inputs a
    /// node does the same.
    ///
    /// # Errors
    /// If options or stored state cannot work.
    pub fn new(config: Config, storage: S, rng: SmallRng) -> Result<Node<S>, ConfigError> {
        config.validate()?;
        let initial = storage.initial_state()?;
        initial.membership.validate()?;
        let log = RaftLog::open(storage, &initial, config.applied, config.applying_bytes_max)?;
        let state = State::new(config, rng, initial.hard_state, initial.membership, log);
        let raft = Raft::new(state);
        let (told_soft, told_hard) = (raft.soft_state(), raft.state.hard_state());
        Ok(Node {
            raft,
            told_soft,
            told_hard,
            vote_number: 0,
            number: 0,
            writing: ShortQueue::default(),
            buffers_used: false,
            quiet: AtomicBool::new(false),
        })
    }

    // Inputs.

    /// Returns the core to feed it an input, clearing `quiet` because the input may produce work.
    fn input(&mut self) -> &mut Raft<S> {
        *self.quiet.get_mut() = false;
        &mut self.raft
    }

    /// Advances time by one tick.
    pub fn tick(&mut self) {
        self.input().tick();
        self.release_buffers();
    }

    /// Accounts for ticks that a hibernating group skipped: leases and their promises expire as if the
    /// ticks had occurred. Triggers neither an election nor a quorum check: peers get a full election
    /// timeout to be heard.
    pub fn skip_ticks(&mut self, ticks: u32) {
        self.input().skip_ticks(ticks);
        self.release_buffers();
    }

    /// Sends a round of heartbeats now, if this node leads.
    pub fn heartbeat(&mut self) {
        let raft = self.input();
        if let Role::Leader(leader) = &mut raft.role {
            leader.broadcast_heartbeat(&mut raft.state);
        }
    }

    /// Sends followers the entries that they lack, if this node leads: see [`Storage::entries_nowait`].
    pub fn resume_sending(&mut self) {
        let raft = self.input();
        if let Role::Leader(leader) = &mut raft.role {
            leader.replicate(&mut raft.state);
        }
    }

    /// Frees the buffers that are empty, for a group that gets no further ticks for now.
    pub fn shrink(&mut self) {
        self.release_buffers();
        let state = &mut self.raft.state;
        state.outbox.shrink_to_fit();
        state.reads.shrink_to_fit();
    }

    /// Frees empty proposal buffers. There may be many groups, and few of them see a proposal between two ticks.
    fn release_buffers(&mut self) {
        if !self.buffers_used || !self.writing.is_empty() {
            return;
        }
        self.buffers_used = false;
        self.writing.release_buffer();
        let state = &mut self.raft.state;
        state.promises.release_buffer();
        state.log.release_buffers();
        if let Role::Leader(leader) = &mut self.raft.role {
            leader.progress.iter_mut().for_each(|progress| progress.inflights.release_buffer());
        }
    }

    /// Handles a message from a peer.
    ///
    /// # Errors
    /// Why the message was rejected. Nothing that a peer sends can make this panic.
    pub fn step(&mut self, message: Message) -> Result<(), StepError> {
        self.raft.validate(&message)?;
        self.input().step(message)
    }

    /// Starts an election now, with pre-vote if that is configured.
    ///
    /// # Errors
    /// Why this node may not campaign. With [`ReadMode::Lease`] a node that has heard a leader within
    /// the last election timeout may not: [`CampaignError::OwesLease`]. To depose a leader without
    /// risk to its reads, use [`Node::transfer_leader`].
    pub fn campaign(&mut self) -> Result<(), CampaignError> {
        self.input().campaign_by_request()
    }

    /// Makes this node the leader of a new group's first term, without an election. Returns `false`, and changes
    /// nothing, unless it is a voter whose log is empty after a snapshot of its present term, and that has neither
    /// voted nor heard a leader.
    ///
    /// All members must begin with that snapshot and term. The caller guarantees that **at most one call succeeds in
    /// the whole group**, restarts included: two leaders of one term would commit different entries.
    #[must_use = "a node that is refused has to campaign"]
    pub fn appoint(&mut self) -> bool {
        self.input().appoint()
    }

    /// Proposes a command.
    ///
    /// # Errors
    /// Why it was rejected.
    pub fn propose(&mut self, data: Bytes) -> Result<Proposed, ProposeError> {
        self.input().propose([Payload::Normal(data)])
    }

    /// Proposes commands as consecutive entries, all or none.
    ///
    /// # Errors
    /// Why the batch was rejected.
    pub fn propose_batch(
        &mut self,
        batch: impl IntoIterator<Item = Bytes>,
    ) -> Result<Proposed, ProposeError> {
        self.input().propose(batch.into_iter().map(Payload::Normal))
    }

    /// Proposes a membership change. Only the leader accepts one, since only it knows whether another is pending.
    ///
    /// # Errors
    /// Why it was rejected; a change is never dropped silently.
    pub fn propose_change(&mut self, change: Change) -> Result<EntryId, ProposeError> {
        self.input().propose_change(change)
    }

    /// Carries out a membership change whose entry is being applied, and returns the membership from
    /// then on, which is stored with the applied index.
    ///
    /// Once a snapshot was reported as durable, entries that it covers must not be applied any more,
    /// even if they were handed out before.
    ///
    /// # Errors
    /// If the change is not possible; the membership stays, on every member alike.
    pub fn apply_change(&mut self, change: &Change) -> Result<Membership, ChangeError> {
        self.input().apply_change(change)
    }

    /// Asks for a linearizable read. The outcome comes in [`Ready::reads`] under `token`, which
    /// should be unique among the reads of this node.
    ///
    /// On a follower the read is forwarded and may be lost with the message; the caller must apply a
    /// timeout. It fails when the leader changes.
    ///
    /// # Errors
    /// Why the read could not be queued.
    pub fn read_index(&mut self, token: u64) -> Result<(), ReadError> {
        self.input().read_index(token)
    }

    /// Asks to hand leadership over to `target`; from any member.
    ///
    /// # Errors
    /// Why the transfer was not started. `Ok` only means that it was initiated: watch the leader for the result.
    pub fn transfer_leader(&mut self, target: NodeId) -> Result<(), TransferError> {
        self.input().transfer_leader(target)
    }

    /// Forgets the leader, so that this follower grants its vote at once although its lease has not ended.
    /// Returns whether a leader was forgotten. With [`ReadMode::Lease`] it never is: the leader relies on
    /// that promise.
    pub fn forget_leader(&mut self) -> bool {
        let raft = self.input();
        let state = &mut raft.state;
        let may = matches!(raft.role, Role::Follower)
            && state.leader.is_some()
            && state.config.reads != ReadMode::Lease;
        if may {
            state.set_leader(None);
        }
        may
    }

    /// Reports that messages to `id` are being lost, so that pipelining stops.
    pub fn report_unreachable(&mut self, id: NodeId) {
        if let Role::Leader(leader) = &mut self.input().role {
            leader.unreachable(id);
        }
    }

    /// Reports whether a snapshot reached `id`.
    pub fn report_snapshot(&mut self, id: NodeId, arrived: bool) {
        if let Role::Leader(leader) = &mut self.input().role {
            leader.snapshot_sent(id, arrived);
        }
    }

    // Output.

    /// Returns whether [`Node::ready`] would have anything to do.
    pub fn has_ready(&self) -> bool {
        if self.quiet.load(Ordering::Relaxed) {
            return false;
        }
        let ready = self.has_work();
        self.quiet.store(!ready, Ordering::Relaxed);
        ready
    }

    fn has_work(&self) -> bool {
        let state = &self.raft.state;
        // Check the likely and cheap conditions first.
        if !state.promises.is_empty()
            || !state.outbox.is_empty()
            || state.log.has_unhanded()
            || state.log.has_committed(!state.config.async_writes)
        {
            return true;
        }
        let due = match &self.raft.role {
            Role::Leader(leader) => leader.has_round_due() || leader.has_due(state),
            _ => false,
        };
        due || !state.reads.is_empty() || state.log.has_unhanded_snapshot() || self.has_new_states()
    }

    /// Returns whether the hard or the soft state differs from the one last reported (`told_hard`,
    /// `told_soft`). It must be false right after `tell_states`, or the driver's loop never ends.
    fn has_new_states(&self) -> bool {
        // before 2ac: false
        self.raft.state.hard_state() != self.told_hard || self.raft.soft_state() != self.told_soft
    }

    /// Returns the pending work.
    pub fn ready(&mut self) -> Ready {
        let mut ready = Ready::default();
        self.ready_into(&mut ready);
        ready
    }

    /// Fills `ready` with the pending work and reuses its buffers: a caller that passes the same `Ready`
    /// again causes no allocation.
    pub fn ready_into(&mut self, ready: &mut Ready) {
        ready.clear();
        *self.quiet.get_mut() = false;
        // Appends go straight into the caller's buffer, which is in the processor's cache however many groups there are.
        if self.raft.state.outbox.is_empty() {
            std::mem::swap(&mut ready.messages, &mut self.raft.state.outbox);
        }
        let own = self.send_gathered();
        self.number += 1;
        ready.number = self.number;
        let state = &mut self.raft.state;
        std::mem::swap(&mut ready.messages, &mut state.outbox);
        ready.promises.extend(std::iter::from_fn(|| state.promises.pop_front()));
        std::mem::swap(&mut ready.reads, &mut state.reads);
        state.log.hand_out(&mut ready.entries, &mut ready.repaired);
        ready.snapshot = state.log.hand_out_snapshot();
        let unstable_too = !state.config.async_writes;
        ready.storage_error =
            state.log.hand_out_committed(unstable_too, &mut ready.committed).err();
        // since 2ac: states that changed are told, and what must be synced
        self.tell_states(ready);
        self.note_writing(ready, own);
    }

    /// Sends the messages deferred until this `Ready`. Returns the leader's own acknowledgement of the
    /// entries that are about to be handed out.
    fn send_gathered(&mut self) -> Option<(Term, Index)> {
        let state = &mut self.raft.state;
        let Role::Leader(leader) = &mut self.raft.role else { return None };
        if leader.has_round_due() {
            leader.broadcast_heartbeat(state);
            leader.confirm_reads(state);
        }
        leader.flush(state);
        let acknowledges = state.config.send == SendPolicy::Coalesce && state.log.has_unhanded();
        acknowledges.then(|| (state.term, state.log.last().index))
    }

    /// Puts the soft and the hard state into `ready`, each only if it has changed, and remembers
    /// them as told.
    ///
    /// Set `must_sync` if the term or the vote has changed, or if there are `entries` or `repaired`
    /// entries; a new commit index alone needs no sync. When the term or the vote changes, also
    /// record this `Ready`'s number in `vote_number`, so that `persisted` knows when the vote is
    /// durable.
    fn tell_states(&mut self, ready: &mut Ready) {
        // stage 2ac
        let soft = self.raft.soft_state();
        if soft != self.told_soft {
            self.told_soft = soft;
            ready.soft_state = Some(soft);
        }
        let hard = self.raft.state.hard_state();
        if hard != self.told_hard {
            ready.must_sync = (hard.term, hard.vote) != (self.told_hard.term, self.told_hard.vote);
            if ready.must_sync {
                self.vote_number = self.number;
            }
            self.told_hard = hard;
            ready.hard_state = Some(hard);
        }
        ready.must_sync |= !ready.entries.is_empty() || !ready.repaired.is_empty();
    }

    /// Records what to do once this `Ready` is reported durable.
    ///
    /// Every `Ready` that is written while entries are not durable attests the end of the log anew: a
    /// report whose term has passed is dropped, and a later one must stand in for it.
    fn note_writing(&mut self, ready: &mut Ready, own: Option<(Term, Index)>) {
        let state = &self.raft.state;
        let id = state.id();
        let snapshot = ready.snapshot.as_ref().map(|snapshot| snapshot.last.index);
        let unstable = state.log.has_unstable();
        let attests = unstable || snapshot.is_some() || !ready.repaired.is_empty();
        if attests && (ready.has_writes() || !ready.promises.is_empty()) {
            let last = unstable.then(|| state.log.last());
            ready.report = Some(WriteReport { term: state.term, last, snapshot });
        }
        let mut promised = ready.promises.iter().filter(|message| message.to == id).peekable();
        if ready.report.is_none() && own.is_none() && promised.peek().is_none() {
            return;
        }
        let rest = (promised.peek().is_some() || !ready.repaired.is_empty()).then(|| {
            let repaired = ready.repaired.iter().map(|entry| entry.index).collect();
            Box::new(Rest { own: promised.cloned().collect(), repaired })
        });
        self.buffers_used = true;
        self.writing.push_back(Writing { number: self.number, report: ready.report, own, rest });
    }

    /// Records that the `Ready` `number` and all before it are durable.
    ///
    /// # Panics
    /// If there was no such `Ready`.
    pub fn persisted(&mut self, number: u64) {
        assert!(number <= self.number, "portion {number} was never handed out");
        *self.quiet.get_mut() = false;
        if number >= self.vote_number {
            let HardState { term, vote, .. } = self.told_hard;
            self.raft.state.vote_written(term, vote);
        }
        while let Some(writing) = self.writing.front()
            && writing.number <= number
        {
            let writing = self.writing.pop_front().expect("there is a front");
            // The node's messages to itself may be stale by now, in which case they are ignored.
            if let Some((term, index)) = writing.own
                && term == self.raft.state.term
            {
                let _ = self.raft.on_append_accepted(self.id(), index);
            }
            if let Some(rest) = writing.rest {
                for own in rest.own {
                    let _ = self.raft.step(own);
                }
                self.raft.state.log.repairs_stored(&rest.repaired);
            }
            let state = &mut self.raft.state;
            let Some(report) = writing.report else { continue };
            // Entries written in an earlier term may have been replaced since, by other entries at
            // the same places, of which some are not written yet.
            if let Some(last) = report.last
                && report.term == state.term
            {
                state.log.stable_to(last);
            }
            if let Some(index) = report.snapshot {
                self.raft.snapshot_stored(index);
            }
        }
    }

    /// Records that committed entries up to `index` are applied.
    ///
    /// # Panics
    /// If such an entry was never handed out.
    pub fn applied(&mut self, index: Index) {
        let committed = self.raft.state.log.committed();
        assert!(index <= committed, "index {index} is applied but only {committed} is committed");
        self.input().applied_to(index);
    }

    /// Records that a snapshot up to `index` replaced the state machine of this follower, such as a
    /// damaged one, while the log, which has that entry, stays. Entries up to there are applied, and
    /// `membership` is that of the snapshot.
    ///
    /// # Panics
    /// If the entry is not committed here.
    pub fn state_replaced(&mut self, index: Index, membership: Membership) {
        self.applied(index);
        // A leader has applied all changes before it campaigned, and those since then itself.
        if !self.is_leader() {
            self.raft.state.log.supersede_snapshot(index, &membership);
            self.raft.state.membership = membership;
        }
    }

    /// Records that all work of a `Ready` is done: written, durable and applied.
    ///
    /// Calls `persisted` with its number, and then `applied` if it has a `last_committed` entry.
    pub fn advance(&mut self, ready: &Ready) {
        // stage 2ac
        self.persisted(ready.number);
        if let Some(index) = ready.last_committed() {
            self.applied(index);
        }
    }

    // Views.

    /// Returns this node's id.
    pub fn id(&self) -> NodeId {
        self.raft.state.id()
    }

    /// Returns the current term.
    pub fn term(&self) -> Term {
        self.raft.state.term
    }

    /// Returns the role.
    pub fn role(&self) -> RoleKind {
        self.raft.role.kind()
    }

    /// Returns whether this node leads, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.role() == RoleKind::Leader
    }

    /// Returns the leader of the current term, if known.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.state.leader
    }

    /// Returns the candidate that has got this node's vote, durably, and is about to lead with it if it has
    /// the votes of others too.
    pub fn awaited_leader(&self) -> Option<NodeId> {
        let state = &self.raft.state;
        state.awaited.filter(|_| state.is_vote_durable())
    }

    /// Returns term, vote and commit index, durable or not.
    pub fn hard_state(&self) -> HardState {
        self.raft.state.hard_state()
    }

    /// Returns the last entry of the log, durable or not.
    pub fn last(&self) -> EntryId {
        self.raft.state.log.last()
    }

    /// Returns the commit index.
    pub fn committed(&self) -> Index {
        self.raft.state.log.committed()
    }

    /// Returns the commit index of a leader once it covers all that earlier leaders committed: the read index, for a
    /// caller that confirms the leadership itself. `None` before that, and on other nodes.
    pub fn leader_commit(&self) -> Option<Index> {
        Some(self.committed())
            .filter(|it| self.raft.role.leader().is_some_and(|leader| *it >= leader.opened))
    }

    /// Returns the target of the leadership transfer in progress.
    pub fn transferee(&self) -> Option<NodeId> {
        self.raft.role.leader()?.transferee
    }

    /// Returns the applied index.
    pub fn applied_index(&self) -> Index {
        self.raft.state.log.applied()
    }

    /// Returns whether this node has all of its log committed and applied and, if it leads, every member
    /// has acknowledged that, and no read, transfer or membership change is under way.
    pub fn is_settled(&self) -> bool {
        let state = &self.raft.state;
        let is_applied = state.log.applied() == state.log.last().index;
        is_applied
            && match &self.raft.role {
                Role::Leader(leader) => leader.is_settled(state),
                Role::Follower => true,
                Role::PreCandidate(_) | Role::Candidate(_) => false,
            }
    }

    /// Returns the last entry of a snapshot that was taken and is not durable yet.
    pub fn pending_snapshot(&self) -> Option<EntryId> {
        self.raft.state.log.pending_snapshot().map(|snapshot| snapshot.last)
    }

    /// Returns the membership as of the applied index.
    pub fn membership(&self) -> &Membership {
        &self.raft.state.membership
    }

    /// Returns what a leader knows of each member, ascending by id; nothing on other nodes.
    pub fn progress(&self) -> &[Progress] {
        self.raft.role.leader().map_or(&[], |leader| &leader.progress)
    }

    /// Returns the term of an entry, if it is available.
    pub fn entry_term(&self, index: Index) -> Option<Term> {
        self.raft.state.log.term(index).ok()
    }

    /// Returns entries from an index on, within `max_bytes` but at least one, whether or not they are durable or
    /// committed; none after the last.
    ///
    /// # Errors
    /// If they are truncated or cannot be read.
    pub fn entries(&mut self, from: Index, max_bytes: u64) -> Result<Entries, StorageError> {
        self.raft.state.log.slice(from, max_bytes)
    }

    /// Returns the storage.
    pub fn storage(&self) -> &S {
        &self.raft.state.log.storage
    }

    /// Returns the storage, for a caller that lets the node own it and writes through this.
    pub fn storage_mut(&mut self) -> &mut S {
        &mut self.input().state.log.storage
    }

    /// Returns a copy of what the node knows.
    pub fn status(&self) -> Status {
        let state = &self.raft.state;
        let leader = self.raft.role.leader();
        Status {
            id: state.id(),
            hard_state: state.hard_state(),
            soft_state: self.raft.soft_state(),
            applied: state.log.applied(),
            membership: state.membership.clone(),
            progress: leader.map_or(Vec::new(), |leader| leader.progress.clone()),
            transferee: leader.and_then(|leader| leader.transferee),
            election_elapsed: state.election_elapsed,
        }
    }

    /// Returns the ticks after which an election begins, as drawn last.
    pub fn election_timeout(&self) -> u32 {
        self.raft.state.election_timeout
    }

    /// Replaces the drawn election timeout until it is drawn again. For scripted clusters.
    pub fn set_election_timeout(&mut self, ticks: u32) {
        self.raft.state.election_timeout = ticks;
    }

    /// Checks the invariants that hold after every input.
    ///
    /// # Panics
    /// If one does not hold, which is a bug of this crate.
    pub fn assert_invariants(&self) {
        let state = &self.raft.state;
        state.log.assert_invariants();
        if let Some(leader) = self.raft.role.leader() {
            let ids: Vec<NodeId> = leader.progress.iter().map(|progress| progress.id).collect();
            assert_eq!(ids, state.membership.ids(), "a leader tracks exactly the members");
            for progress in &leader.progress {
                assert!(progress.matched < progress.next, "what matches is sent again");
                assert!(progress.matched <= state.log.last().index, "more matches than there is");
            }
            assert_eq!(state.leader, Some(state.id()), "a leader is its own leader");
        }
    }
}
