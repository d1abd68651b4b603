//! The rules for all members (figure 2): which message counts, and when a role ends.
//!
//! A message first passes the **term gate**: an older term is answered or dropped, a newer one makes
//! this node a follower, and only then does the message reach its handler, where sender and receiver
//! are of one term. The handlers stand in the modules named after the paper's parts: `election`,
//! `replication`, `snapshot`, `transfer`, `read_index`, `proposal`, `reconfigure`; and in `repair`.

use crate::error::{StepError, TransferError};
use crate::leader::Leader;
use crate::message::{Body, Message, Vote};
use crate::role::{Campaign, Role};
use crate::state::State;
use crate::storage::Storage;
use crate::types::{Index, NodeId, SoftState, Term};

/// A member: its state and its role.
#[derive(Debug)]
pub(crate) struct Raft<S> {
    pub(crate) state: State<S>,
    pub(crate) role: Role,
}

/// No log gets here: at a billion entries a second it would take 292 years. So a peer that names a
/// higher index is wrong, and counting on from any index that was let in cannot wrap.
const INDEX_MAX: Index = Index(u64::MAX / 2);

/// Maximum term increase per message. Elections raise the term by one, so only a faulty peer is further
/// ahead, and trusting it could leave no term for the next election.
const TERM_STEP_MAX: u64 = 1 << 32;

/// The result of checking a message's term.
enum Gate {
    /// Handle it.
    Pass,
    /// Nothing more to do.
    Done,
}

impl<S: Storage> Raft<S> {
    pub(crate) fn new(state: State<S>) -> Raft<S> {
        Raft { state, role: Role::Follower }
    }

    pub(crate) fn soft_state(&self) -> SoftState {
        SoftState { leader: self.state.leader, role: self.role.kind() }
    }

    /// Advances time by one tick.
    ///
    /// A node that does not lead campaigns once `election_elapsed` reaches `election_timeout`,
    /// provided that it is `promotable` and, asked last, not `is_given_time`. It restarts
    /// `election_elapsed`, and calls `campaign` with `PreVote` if `config.pre_vote` is set, or else
    /// with `Election`. A refused campaign is retried after the next timeout.
    pub(crate) fn tick(&mut self) {
        self.state.election_elapsed = self.state.election_elapsed.saturating_add(1);
        self.state.leader_unheard = self.state.leader_unheard.saturating_add(1);
        if let Role::Leader(leader) = &mut self.role {
            if !leader.tick(&mut self.state) {
                self.become_follower(self.state.term, None);
            }
            return;
        }
        if self.state.election_elapsed.is_multiple_of(self.state.election_timeout) {
            self.request_entries();
            // The changes that it has passed may make it a voter. Entries that cannot be read are tried again.
            if self.state.config.validate_changes
                && !self.state.membership.is_voter(self.state.id())
            {
                let _ = self.state.log.commit_passed_changes();
            }
        }
        // stage 2aa: campaign when the election timeout has passed, unless `is_given_time`
        if self.state.election_elapsed < self.state.election_timeout
            || self.state.promotable().is_err()
            || self.is_given_time()
        {
            return;
        }
        self.state.election_elapsed = 0;
        let campaign =
            if self.state.config.pre_vote { Campaign::PreVote } else { Campaign::Election };
        // If the campaign cannot start now, it is retried after the next timeout.
        let _ = self.campaign(campaign);
    }

    /// Returns whether a due campaign is deferred for slow disks: this node's vote is being persisted, or
    /// its current campaign continues.
    fn is_given_time(&mut self) -> bool {
        if self.state.is_voting() {
            crate::mark!("a campaign waits for a vote that is being written");
            return true;
        }
        self.ask_again()
    }

    /// Accounts for skipped ticks.
    pub(crate) fn skip_ticks(&mut self, ticks: u32) {
        self.state.election_elapsed = 0;
        self.state.leader_unheard = self.state.leader_unheard.saturating_add(ticks);
        if let Role::Leader(leader) = &mut self.role {
            leader.reads.skip_ticks(ticks);
        }
    }

    /// Takes a message, from a peer or this node's own promise that has become durable.
    pub(crate) fn step(&mut self, message: Message) -> Result<(), StepError> {
        match self.gate(&message) {
            Gate::Done => return Ok(()),
            Gate::Pass => {}
        }
        let from = message.from;
        match message.body {
            Body::RequestPreVote { last } => {
                self.on_vote_request(&message, last, false);
                self.relay_log(from, last);
            }
            Body::RequestVote { last, transfer } => {
                self.on_vote_request(&message, last, transfer);
                self.relay_log(from, last);
            }
            Body::PreVoteResponse(vote) => self.on_vote_response(from, vote, true),
            Body::VoteResponse(vote) => self.on_vote_response(from, vote, false),
            Body::Append { prev, commit, entries } => {
                self.follow(from)?;
                return self.on_append(from, prev, commit, entries);
            }
            Body::Heartbeat { commit, round } => {
                self.follow(from)?;
                self.state.log.check_acknowledged(commit)?;
                self.on_heartbeat(from, commit, round);
                self.report_damage(from);
            }
            Body::Commit { index } => {
                self.follow(from)?;
                self.state.log.check_acknowledged(index)?;
                self.state.log.commit_to(index);
            }
            Body::Snapshot(snapshot) => {
                self.follow(from)?;
                return self.on_snapshot(from, snapshot);
            }
            Body::AppendAccepted { index } => self.on_append_accepted(from, index)?,
            Body::AppendRejected { rejected, hint, damaged } => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.on_append_rejected(&mut self.state, from, rejected, hint, damaged);
                }
            }
            Body::HeartbeatResponse { round } => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.on_heartbeat_response(&mut self.state, from, round);
                }
            }
            Body::TimeoutNow => self.on_timeout_now(from)?,
            Body::TransferLeader { target } => {
                // There is no response: the requester sees the result by watching the leader.
                let _: Result<(), TransferError> = self.transfer_leader(target);
            }
            Body::Propose { payloads } => {
                self.propose(payloads)?;
            }
            Body::ReadIndex { token } => self.on_read_index(from, token)?,
            Body::ReadIndexResponse { token, index } => self.on_read_response(from, token, index),
            Body::RequestEntries { first } => self.on_entries_request(from, first),
            Body::EntriesResponse { prev_term, commit, entries } => {
                self.on_entries_response(from, prev_term, commit, &entries)
            }
        }
        Ok(())
    }

    /// Compares the message's term with ours (section 5.1), and says whether to handle the message.
    ///
    /// - An older term: `answer_old_term` decides.
    /// - A later term: `become_follower` in it, and pass. The sender is the new leader only if the
    ///   body `is_from_leader`.
    /// - Our term: pass.
    fn gate(&mut self, message: &Message) -> Gate {
        if message.body.is_termless() {
            return Gate::Pass;
        }
        if let Some(gate) = self.keep_term(message) {
            return gate;
        }
        // stage 2aa
        if message.term < self.state.term {
            return self.answer_old_term(message);
        }
        if message.term > self.state.term {
            let leader = message.body.is_from_leader().then_some(message.from);
            self.become_follower(message.term, leader);
        }
        Gate::Pass
    }

    /// Handles a message with a higher term that this node must not adopt; returns `None` for any other message.
    fn keep_term(&mut self, message: &Message) -> Option<Gate> {
        let state = &self.state;
        if message.term <= state.term {
            return None;
        }
        match message.body {
            // A node that lost its connection must not depose a leader that others still hear
            // (thesis 4.2.3). A transfer is the leader's own wish.
            Body::RequestPreVote { .. } | Body::RequestVote { transfer: false, .. }
                if state.in_lease() =>
            {
                Some(Gate::Done)
            }
            // A pre-vote is about a term that may never be. A refused one teaches the term, though:
            // without it, a long log at a low term and a short log at a high term would refuse each
            // other for ever.
            Body::RequestPreVote { .. } | Body::PreVoteResponse(Vote { granted: true, .. }) => {
                Some(Gate::Pass)
            }
            _ => {
                let reachable = Term(state.term.0.saturating_add(TERM_STEP_MAX));
                // If the term is genuine, further messages close the gap.
                (message.term > reachable).then(|| {
                    self.become_follower(reachable, None);
                    Gate::Done
                })
            }
        }
    }

    /// Answers a message of an older term, where silence would do harm.
    fn answer_old_term(&mut self, message: &Message) -> Gate {
        let state = &mut self.state;
        // Would the leader hear of our term by our next campaign? Not with leases or pre-vote; and a
        // learner, say one that campaigned in vain when it was a voter, does not campaign. It answers
        // once it has missed a leader of its own term for as long as others wait for one.
        let stuck = state.election_elapsed >= state.election_timeout && state.promotable().is_err();
        let heard = !state.config.check_quorum && !state.config.pre_vote && !stuck;
        let is_awaited = match message.body {
            // This node may be stuck at a higher term, in which it cannot follow the leader. The answer
            // carries our term and makes the leader step down, so that all meet in a new term.
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Commit { .. } => !heard,
            // The candidate would ask for ever in a term that has passed. A refusal could be taken for the
            // answer to a later request.
            Body::RequestVote { .. } if state.config.slow_disks => true,
            // This node's own campaigns raise its term, but do not reach a member that it does not know yet.
            Body::RequestVote { .. } => {
                state.leader.is_none() && !state.membership.contains(message.from)
            }
            _ => false,
        };
        match message.body {
            _ if is_awaited => {
                state.send(message.from, Body::AppendAccepted { index: Index(0) });
            }
            // A candidate without pre-vote may have a higher term and a shorter log; a refusal tells
            // the pre-candidate of it.
            Body::RequestPreVote { .. } => {
                let vote = state.vote(false);
                state.send(message.from, Body::PreVoteResponse(vote));
            }
            _ => {}
        }
        Gate::Done
    }

    /// Records contact with the leader of our term.
    ///
    /// A follower restarts its election timer and calls `set_leader`. A candidate or pre-candidate
    /// calls `become_follower` (section 5.2). Both reset `leader_unheard`, on which leases depend.
    /// A leader fails with `StepError::Malformed`, since a term has only one.
    fn follow(&mut self, leader: NodeId) -> Result<(), StepError> {
        // stage 2aa
        match self.role {
            Role::Leader(_) => {
                return Err(StepError::Malformed("this node leads the term of the message"));
            }
            Role::Follower => {
                self.state.election_elapsed = 0;
                self.state.set_leader(Some(leader));
            }
            _ => self.become_follower(self.state.term, Some(leader)),
        }
        self.state.leader_unheard = 0;
        Ok(())
    }

    /// Becomes a follower of `leader`, if one is known, in `term`.
    ///
    /// Call `reset` first, while the old role is still in place, and then `State::set_leader`.
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        // stage 2aa
        self.reset(term);
        self.state.set_leader(leader);
        self.role = Role::Follower;
    }

    /// Becomes the leader of the current term.
    ///
    /// `reset`, make this node its own leader (`State::set_leader`), and take the role with a
    /// `Leader::new`. From stage 2ab on, also append the term's no-op with `Leader::open_term`.
    pub(crate) fn become_leader(&mut self) {
        // stage 2aa
        self.reset(self.state.term);
        let id = self.state.id();
        self.state.set_leader(Some(id));
        let mut leader = Leader::new(&self.state);
        // since 2ab: a term begins with an empty entry (5.4.2, 8)
        leader.open_term(&mut self.state);
        self.role = Role::Leader(Box::new(leader));
    }

    /// Prepares a change of role; the caller sets the new one.
    ///
    /// Calls `leave_role`, enters `term` (`State::enter_term`), clears the known leader
    /// (`State::set_leader`), and draws a new election timeout.
    pub(crate) fn reset(&mut self, term: Term) {
        // stage 2aa
        self.leave_role();
        self.state.enter_term(term);
        self.state.set_leader(None);
        self.state.draw_election_timeout();
    }

    /// Fails pending requests that only the current role could serve.
    pub(crate) fn leave_role(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.fail_reads(&mut self.state);
        }
    }

    /// Records that entries up to `index` are applied.
    pub(crate) fn applied_to(&mut self, index: Index) {
        let freed = self.state.log.applied_to(index);
        if let Role::Leader(leader) = &mut self.role {
            leader.free_quota(freed);
            // since 3a: a joint configuration may be left now
            leader.leave_joint_if_due(&mut self.state);
        } else if self.state.campaign_due == Some(self.state.term) {
            self.take_over();
        }
    }

    /// Checks that a message makes sense at all, before it can change anything.
    pub(crate) fn validate(&self, message: &Message) -> Result<(), StepError> {
        let malformed = |what| Err(StepError::Malformed(what));
        let id = self.state.id();
        if message.to != id {
            return Err(StepError::NotForUs { to: message.to });
        }
        if message.from == id || message.from == NodeId(0) {
            return malformed("a message cannot come from this node or from node 0");
        }
        if message.body.is_termless() != (message.term == Term(0)) {
            return malformed("term 0 is for messages that are not bound to a term");
        }
        match &message.body {
            Body::Append { prev, entries, .. } => {
                let joined = match entries.as_slice() {
                    [] => true,
                    all @ [first, ..] => {
                        prev.index.next() == first.index
                            && prev.term <= first.term
                            && all[all.len() - 1].term <= message.term
                            && entries.is_well_formed()
                    }
                };
                if !joined || prev.index > INDEX_MAX {
                    return malformed("entries do not follow each other");
                }
            }
            Body::Snapshot(snapshot)
                if snapshot.last.index == Index(0)
                    || snapshot.last.index > INDEX_MAX
                    || snapshot.last.term > message.term
                    || snapshot.membership.validate().is_err() =>
            {
                return malformed("a snapshot needs an index and a valid membership");
            }
            Body::EntriesResponse { entries, .. } if !entries.is_well_formed() => {
                return malformed("entries do not follow each other");
            }
            _ => {}
        }
        let response = message.body.is_response();
        if response && !self.state.membership.contains(message.from) {
            return Err(StepError::PeerNotFound);
        }
        Ok(())
    }
}
