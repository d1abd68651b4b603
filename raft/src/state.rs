//! State common to all roles: "state on all servers" of the paper's figure 2.

use rand::RngExt;
use rand::rngs::SmallRng;

use crate::config::{Config, ReadMode};
use crate::error::{CampaignError, ReadError};
use crate::membership::Membership;
use crate::message::{Body, Message, Vote};
use crate::raft_log::RaftLog;
use crate::read_index::queue::ReadOutcome;
use crate::short_queue::ShortQueue;
use crate::storage::Storage;
use crate::types::{EntryId, HardState, NodeId, Term};

/// The state of a member beside its role.
#[derive(Debug)]
pub(crate) struct State<S> {
    pub(crate) config: Config,
    rng: SmallRng,
    /// `currentTerm`. Changed only by [`State::enter_term`].
    pub(crate) term: Term,
    /// `votedFor` in `term`.
    pub(crate) vote: Option<NodeId>,
    /// Term and vote that are known to be durable.
    durable_vote: (Term, Option<NodeId>),
    /// The candidate that this node voted for, until it is heard as leader or given up on.
    pub(crate) awaited: Option<NodeId>,
    /// The leader of `term`, if known. A leader is its own leader.
    pub(crate) leader: Option<NodeId>,
    /// The term whose leader has told this node to campaign, while a membership change was not applied yet.
    pub(crate) campaign_due: Option<Term>,
    pub(crate) log: RaftLog<S>,
    /// The membership as of the applied index.
    pub(crate) membership: Membership,
    /// Ticks since a leader was heard, a vote was given or an election began. For a leader: since
    /// the last check of its quorum.
    pub(crate) election_elapsed: u32,
    /// When an election begins, drawn from `[election_ticks, 2 * election_ticks)`.
    pub(crate) election_timeout: u32,
    /// Ticks since any leader was heard, of whatever term. Unlike `election_elapsed` and `leader`,
    /// nothing but time ends it: see [`State::owes_lease`]. Starts at zero in a node that restarts,
    /// which may have answered a leader and forgotten it.
    pub(crate) leader_unheard: u32,
    /// Messages that may leave at once.
    pub(crate) outbox: Vec<Message>,
    /// Messages that wait until what was written before them is durable: votes and acknowledgements,
    /// among them this node's own to itself.
    pub(crate) promises: ShortQueue<Message>,
    /// Reads that were confirmed or failed.
    pub(crate) reads: Vec<ReadOutcome>,
    /// Reads that were forwarded to `leader` and are not answered.
    pub(crate) forwarded_reads: Vec<u64>,
}

impl<S: Storage> State<S> {
    pub(crate) fn new(
        config: Config,
        rng: SmallRng,
        hard_state: HardState,
        membership: Membership,
        log: RaftLog<S>,
    ) -> State<S> {
        let leader_unheard = if hard_state.term > Term(0) { 0 } else { u32::MAX };
        let mut state = State {
            config,
            rng,
            term: hard_state.term,
            vote: hard_state.vote,
            durable_vote: (hard_state.term, hard_state.vote),
            awaited: None,
            leader: None,
            campaign_due: None,
            log,
            membership,
            election_elapsed: 0,
            election_timeout: 0,
            leader_unheard,
            outbox: Vec::new(),
            promises: ShortQueue::default(),
            reads: Vec::new(),
            forwarded_reads: Vec::new(),
        };
        state.draw_election_timeout();
        state
    }

    pub(crate) fn id(&self) -> NodeId {
        self.config.id
    }

    pub(crate) fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.log.committed() }
    }

    /// Advances to `term` if it is higher than the current one, and clears the vote.
    ///
    /// For the current term nothing changes: forgetting the vote would allow a second one.
    pub(crate) fn enter_term(&mut self, term: Term) {
        // stage 2aa
        if term > self.term {
            self.term = term;
            self.vote = None;
        }
    }

    /// Returns whether a vote of this node is being written. Until that is done, the present term is
    /// the one with the best prospects: a vote in a later one could only be written after it.
    pub(crate) fn is_voting(&self) -> bool {
        self.config.slow_disks && self.vote.is_some() && !self.is_vote_durable()
    }

    pub(crate) fn is_vote_durable(&self) -> bool {
        (self.term, self.vote) == self.durable_vote
    }

    /// Records that term and vote are durable. The candidate has a whole election timeout from now on to
    /// make use of it, however long the disk took.
    pub(crate) fn vote_written(&mut self, term: Term, vote: Option<NodeId>) {
        let is_news = self.durable_vote != (term, vote);
        self.durable_vote = (term, vote);
        if is_news && vote.is_some() && self.leader.is_none() {
            self.election_elapsed = 0;
        }
    }

    /// Sets the known leader. If it changes, forwarded reads fail, since their responses may never arrive.
    pub(crate) fn set_leader(&mut self, leader: Option<NodeId>) {
        self.awaited = None;
        if leader != self.leader {
            let failed = self.forwarded_reads.drain(..);
            self.reads.extend(
                failed.map(|token| ReadOutcome { token, result: Err(ReadError::LeaderChanged) }),
            );
        }
        self.leader = leader;
    }

    /// Restarts the election timer with a new random timeout (section 5.2).
    ///
    /// Draw it uniformly from `election_ticks` up to, but excluding, twice that: equal timeouts
    /// would split the vote again and again. Use only `self.rng`, so that a seed replays a run.
    pub(crate) fn draw_election_timeout(&mut self) {
        // stage 2aa
        self.election_elapsed = 0;
        let ticks = self.config.election_ticks;
        self.election_timeout = self.rng.random_range(ticks..2 * ticks);
    }

    /// Returns whether a leader was heard so lately that votes are refused (thesis 4.2.3).
    pub(crate) fn in_lease(&self) -> bool {
        let hears_leader =
            self.leader.is_some() && self.election_elapsed < self.config.election_ticks;
        self.config.check_quorum && hears_leader || self.owes_lease()
    }

    /// Returns whether a leader's lease may rely on this node's promise not to elect another for an election timeout.
    ///
    /// The promise must not end with the knowledge of the leader. Say node 2 answers leader 1, and
    /// then a late refusal of a pre-vote teaches it the term of candidate 3: it has no leader in that
    /// term, but were it to vote for 3 now, 1 would go on reading while 3 writes.
    pub(crate) fn owes_lease(&self) -> bool {
        self.config.reads == ReadMode::Lease && self.leader_unheard < self.config.election_ticks
    }

    /// Returns whether this node may become the leader.
    pub(crate) fn promotable(&self) -> Result<(), CampaignError> {
        if !self.membership.is_voter(self.id()) {
            return Err(CampaignError::NotVoter);
        }
        if self.log.pending_snapshot().is_some() {
            return Err(CampaignError::Restoring);
        }
        match self.log.first_faulty() {
            // This node could not replicate the damaged entry; a node with an intact copy must lead.
            Some(index) => {
                crate::mark!("a damaged log does not campaign");
                Err(CampaignError::Faulty { index })
            }
            None => Ok(()),
        }
    }

    /// Creates an answer to a candidate.
    pub(crate) fn vote(&self, granted: bool) -> Vote {
        let index = self.log.committed();
        let term = self.log.term(index).unwrap_or(Term(0));
        Vote { granted, committed: EntryId { term, index } }
    }

    /// Sends in the present term.
    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        let term = if body.is_termless() { Term(0) } else { self.term };
        self.send_in(term, to, body);
    }

    /// Sends in another term: pre-votes and their answers.
    pub(crate) fn send_in(&mut self, term: Term, to: NodeId, body: Body) {
        let waits = match body {
            // A voter looks at the end of the log, which a crash must not take back.
            Body::RequestVote { .. } => self.log.has_unstable(),
            // Promises nothing that a crash could undo, and need not wait for a slow disk.
            Body::PreVoteResponse(_) => !self.config.slow_disks,
            _ => body.is_promise(),
        };
        let message = Message { from: self.config.id, to, term, body };
        if waits || to == message.from {
            self.promises.push_back(message);
        } else {
            if self.outbox.capacity() == 0 {
                // Enough for the heartbeats of a group of three, which most groups are.
                self.outbox.reserve_exact(2);
            }
            self.outbox.push(message);
        }
    }
}
