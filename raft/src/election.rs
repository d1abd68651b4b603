//! Leader election (section 5.2), its restriction (5.4.1), and pre-vote (thesis 9.6).

use crate::error::CampaignError;
use crate::message::{Body, Message, Vote};
use crate::quorum::VoteResult;
use crate::raft::Raft;
use crate::role::{Campaign, Role, Votes};
use crate::storage::Storage;
use crate::types::{EntryId, NodeId};

impl<S: Storage> Raft<S> {
    /// Starts an election because the application wants one.
    pub(crate) fn campaign_by_request(&mut self) -> Result<(), CampaignError> {
        let state = &self.state;
        let leads = matches!(self.role, Role::Leader(_));
        // A leader's lease may depend on this node's response. Voting for itself would break that promise,
        // with or without pre-vote.
        if !leads && state.owes_lease() {
            let ticks = state.config.election_ticks - state.leader_unheard;
            return Err(CampaignError::OwesLease { ticks });
        }
        let pre_vote = state.config.pre_vote;
        self.campaign(if pre_vote { Campaign::PreVote } else { Campaign::Election })
    }

    /// Starts an election, or a pre-vote that asks whether one could be won.
    ///
    /// After the checks, `become_pre_candidate` for a pre-vote, and `become_candidate` in the next
    /// term otherwise. Send each other voter, in ascending order, a `RequestPreVote` or
    /// `RequestVote` with the log's last entry; `transfer` is set for `Campaign::Transfer`. Use
    /// `State::send_in` with the next term, which a pre-candidate has not entered.
    ///
    /// Do not count this node's vote here. Send it to itself, as a response with `Vote::GRANTED`,
    /// which arrives once it is durable. The one exception is a pre-vote with `config.slow_disks`:
    /// pass that straight to `on_vote_response`, after the requests.
    pub(crate) fn campaign(&mut self, campaign: Campaign) -> Result<(), CampaignError> {
        if matches!(self.role, Role::Leader(_)) {
            return Err(CampaignError::AlreadyLeader);
        }
        self.state.promotable()?;
        let told = match &self.role {
            Role::PreCandidate(votes) | Role::Candidate(votes) => votes.committed(),
            _ => EntryId::default(),
        };
        self.learn_committed_change(told);
        let log = &mut self.state.log;
        // A restart may have forgotten the commit index, and two changes apart two quorums need not overlap.
        let is_unread = self.state.config.validate_changes && log.commit_passed_changes().is_err();
        // With a committed change unapplied, this node would count a quorum that is no longer one:
        // of {1,2,3} with a committed removal of 3, node 1 could win with the vote of 3 while 2
        // wins alone with itself under {1,2} and a later {2}.
        if is_unread || log.has_change(log.applied(), log.committed()) {
            crate::mark!("a committed change stands against a campaign");
            let applied = log.applied();
            // The election timer restarts, so a leader that stayed known would count as heard, and others get no vote.
            if self.state.leader_unheard >= self.state.config.election_ticks {
                self.state.set_leader(None);
            }
            return Err(CampaignError::UnappliedChange { applied });
        }
        let term = self.state.term;
        let next = term.next().ok_or(CampaignError::TermExhausted { term })?;
        // stage 2aa: become a candidate in `next`, and ask each voter; this node sends its own vote to itself
        match campaign {
            Campaign::PreVote => self.become_pre_candidate(),
            Campaign::Election | Campaign::Transfer => self.become_candidate(next),
        }
        let last = self.state.log.last();
        let is_own_counted = self.state.config.slow_disks && campaign == Campaign::PreVote;
        for voter in self.state.membership.voters.ids().collect::<Vec<_>>() {
            let to_self = voter == self.state.id();
            if to_self && is_own_counted {
                continue;
            }
            // The node's own vote is treated like a peer's: it counts once it is durable.
            let body = match (campaign, to_self) {
                (Campaign::PreVote, true) => Body::PreVoteResponse(Vote::GRANTED),
                (Campaign::PreVote, false) => Body::RequestPreVote { last },
                (_, true) => Body::VoteResponse(Vote::GRANTED),
                (_, false) => Body::RequestVote { last, transfer: campaign == Campaign::Transfer },
            };
            self.state.send_in(next, voter, body);
        }
        if is_own_counted {
            self.on_vote_response(self.state.id(), Vote::GRANTED, true);
        }
        Ok(())
    }

    /// Resends vote requests, in the same term, to voters that have not responded. Returns `false` if a new
    /// campaign is needed instead: a rejection is final, but silence may mean a slow vote write or a lost
    /// message.
    pub(crate) fn ask_again(&mut self) -> bool {
        let (Role::Candidate(votes), state) = (&self.role, &mut self.state) else { return false };
        // A committed membership change that a voter reported is only picked up by a new campaign.
        let is_open = !votes.has_refusal() && votes.committed().index <= state.log.committed();
        if !state.config.slow_disks || !is_open {
            return false;
        }
        crate::mark!("a candidate asks again in its term");
        let voters = state.membership.voters.ids().filter(|id| !votes.has_answer(*id));
        let voters: Vec<NodeId> = voters.filter(|id| *id != state.config.id).collect();
        let last = state.log.last();
        for voter in voters {
            state.send(voter, Body::RequestVote { last, transfer: false });
        }
        state.draw_election_timeout();
        true
    }

    fn become_pre_candidate(&mut self) {
        // The leader timed out, so forget it. Otherwise this node would reject the pre-votes of others in
        // the same situation.
        self.state.set_leader(None);
        self.leave_role();
        self.role = Role::PreCandidate(Votes::default());
    }

    /// Becomes a candidate in the new `term`: calls `reset`, and sets `state.vote` to this node.
    ///
    /// The role starts with empty `Votes`, because the node's own vote counts only once it is
    /// durable.
    fn become_candidate(&mut self, term: crate::types::Term) {
        // stage 2aa
        self.reset(term);
        self.state.vote = Some(self.state.id());
        self.role = Role::Candidate(Votes::default());
    }

    /// Answers a request for a vote or a pre-vote. Its term is ours, or it is a pre-vote for a
    /// later one.
    ///
    /// Grant it if the candidate's log `is_up_to_date` and one of these holds:
    ///
    /// - This node has voted for the same candidate already; the answer may have been lost.
    /// - It has not voted, knows no leader, and does not owe a lease (`State::owes_lease`). A
    ///   `transfer` overrides the lease.
    /// - It is a pre-vote for a later term, and this node is not writing a vote
    ///   (`State::is_voting`).
    ///
    /// Learners vote too. Granting a real vote sets `state.vote`, and restarts
    /// the election timer; a pre-vote changes nothing. Always answer, with `State::vote` in the
    /// matching response and `State::send_in`: a grant carries the request's term, and a refusal
    /// ours.
    pub(crate) fn on_vote_request(&mut self, message: &Message, last: EntryId, transfer: bool) {
        // stage 2aa
        let state = &mut self.state;
        let candidate = message.from;
        let pre_vote = matches!(message.body, Body::RequestPreVote { .. });
        // A repeated request gets the same answer: the first answer may have been lost.
        let repeated = state.vote == Some(candidate);
        let owes_lease = state.owes_lease() && !transfer;
        let free = state.vote.is_none() && state.leader.is_none() && !owes_lease;
        let future = pre_vote && message.term > state.term && !state.is_voting();
        // A learner votes too: the candidate may know a newer membership in which it is a voter.
        // If it refused, a group whose promoted learner has not heard of it could stay leaderless.
        let granted = (repeated || free || future) && state.log.is_up_to_date(last);
        if (repeated || free || future) && !granted {
            crate::mark!("a vote is refused to a log that lacks entries");
        }
        if owes_lease && !granted {
            crate::mark!("a vote is refused because of a lease");
        }
        let vote = state.vote(granted);
        let body = match pre_vote {
            true => Body::PreVoteResponse(vote),
            false => Body::VoteResponse(vote),
        };
        // A refusal carries our own term, from which a candidate of an older one learns.
        let term = if granted { message.term } else { state.term };
        if granted && !pre_vote {
            state.election_elapsed = 0;
            state.vote = Some(candidate);
            // since 2ac: a granted vote sets `state.awaited` to its candidate
            state.awaited = Some(candidate);
        }
        state.send_in(term, candidate, body);
    }

    /// Counts a vote for a candidate, or a pre-vote for a pre-candidate. Other responses do not
    /// count.
    ///
    /// Use `Votes::record` and `Votes::result`. A won election calls `become_leader`, a won
    /// pre-vote starts a `campaign`, and a lost one of either kind calls `become_follower` in the
    /// same term.
    ///
    /// An election is not won without this node's own vote (`Votes::has_answer`), which arrives
    /// here once it is durable. Otherwise a leader could lose its term in a crash, win the same
    /// term again from voters that repeat their responses, and reuse an index for a different
    /// entry.
    ///
    /// From stage 3a on, a response that does not win also reports `vote.committed`: to
    /// `Votes::note_committed` if it is granted and the election is still open, and otherwise to
    /// `learn_committed_change`, even if it does not count.
    pub(crate) fn on_vote_response(&mut self, voter: NodeId, vote: Vote, pre_vote: bool) {
        self.tell_committed(voter, vote);
        self.state.log.bound_unknown_end(vote.committed);
        // stage 2aa
        let votes = match (&mut self.role, pre_vote) {
            (Role::PreCandidate(votes), true) | (Role::Candidate(votes), false) => votes,
            // A late pre-vote must not start a second campaign, nor a late vote a second term.
            _ => {
                // since 3a: an answer may tell that a change of the members is committed
                self.learn_committed_change(vote.committed);
                return;
            }
        };
        votes.record(voter, vote.granted);
        let result = match votes.result(&self.state.membership) {
            VoteResult::Won if !pre_vote && !votes.has_answer(self.state.config.id) => {
                crate::mark!("a majority waits for the candidate's own vote");
                VoteResult::Pending
            }
            result => result,
        };
        match (result, pre_vote) {
            (VoteResult::Won, true) => {
                *votes = Votes::default();
                // If a change applied in the meantime prevents the campaign, this node keeps waiting.
                let _ = self.campaign(Campaign::Election);
            }
            (VoteResult::Won, false) => self.become_leader(),
            // since 3a: the next campaign begins with what this one told
            // Further votes may win it yet; if not, the next campaign begins with what this one told.
            (VoteResult::Pending, _) if vote.granted => votes.note_committed(vote.committed),
            // since 3a: who learns of a committed change waits until it is applied
            _ if self.learn_committed_change(vote.committed) => {}
            (VoteResult::Pending, _) => {}
            (VoteResult::Lost, _) => self.become_follower(self.state.term, None),
        }
    }

    /// Tells a voter that refuses this candidate what is committed, if it knows less. With the longer log it may be the
    /// only one that can win, and not know that the change which made it a voter is committed.
    fn tell_committed(&mut self, voter: NodeId, vote: Vote) {
        let state = &mut self.state;
        let is_candidate = matches!(self.role, Role::PreCandidate(_) | Role::Candidate(_));
        // A refusal must not follow a vote that was granted.
        let may_refuse = is_candidate && state.vote != Some(voter);
        if may_refuse && !vote.granted && vote.committed.index < state.log.committed() {
            let refusal = state.vote(false);
            state.send(voter, Body::VoteResponse(refusal));
        }
    }

    /// Learns from a vote response that a membership change in our log is committed. Returns
    /// whether it did.
    ///
    /// That needs `committed` to be above our commit index, to be in our log (`RaftLog::is_ours`),
    /// and to cover a change (`RaftLog::has_change`). A leader never learns this way. Commit up to
    /// there, and become a follower if not one already: a node with an unapplied change must not
    /// campaign.
    ///
    /// Changes take effect when applied, so without this a group could wait for a quorum that no
    /// longer exists. Of {1,2}, node 1 removes itself, and alone knows that this is committed. Node
    /// 2 needs its vote, which it refuses if its log is longer. The refusal tells node 2 what is
    /// committed, and it goes on alone.
    fn learn_committed_change(&mut self, committed: EntryId) -> bool {
        // before 3a: false
        let log = &mut self.state.log;
        let known = log.committed();
        let news = committed.index > known
            && log.is_ours(committed)
            && log.has_change(known, committed.index)
            // A leader commits by what its followers acknowledge.
            && !matches!(self.role, Role::Leader(_));
        if news {
            log.commit_to(committed.index);
            // A node with a committed but unapplied change does not campaign.
            if !matches!(self.role, Role::Follower) {
                self.become_follower(self.state.term, None);
            }
        }
        news
    }
}
