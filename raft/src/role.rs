//! The roles of a member (section 5.1, figure 4). Each owns what only it needs, so that a follower
//! cannot hold a stale vote count or a leader's progress: leaving a role drops its data.

use crate::leader::Leader;
use crate::membership::Membership;
use crate::quorum::VoteResult;
use crate::types::{EntryId, NodeId, RoleKind};

/// A member's role, with its role-specific state.
#[derive(Debug)]
pub(crate) enum Role {
    Follower,
    PreCandidate(Votes),
    Candidate(Votes),
    Leader(Box<Leader>),
}

/// The answers to a candidate. A voter's first answer counts, and only once.
#[derive(Debug, Default)]
pub(crate) struct Votes {
    answers: Vec<(NodeId, bool)>,
    /// The last entry that a voter reported as committed.
    committed: EntryId,
}

/// Why and how a node campaigns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Campaign {
    /// Ask first, without a new term.
    PreVote,
    /// Ask for votes.
    Election,
    /// Request votes for a leadership transfer, overriding leases.
    Transfer,
}

impl Role {
    pub(crate) fn kind(&self) -> RoleKind {
        match self {
            Role::Follower => RoleKind::Follower,
            Role::PreCandidate(_) => RoleKind::PreCandidate,
            Role::Candidate(_) => RoleKind::Candidate,
            Role::Leader(_) => RoleKind::Leader,
        }
    }

    pub(crate) fn leader(&self) -> Option<&Leader> {
        match self {
            Role::Leader(leader) => Some(leader),
            _ => None,
        }
    }
}

impl Votes {
    /// Records a voter's answer, unless it has answered before.
    ///
    /// The network may deliver a message twice. If messages were counted instead of voters, one
    /// voter could elect a leader.
    pub(crate) fn record(&mut self, voter: NodeId, granted: bool) {
        // stage 2aa
        if self.answers.iter().all(|(id, _)| *id != voter) {
            self.answers.push((voter, granted));
        }
    }

    pub(crate) fn has_answer(&self, voter: NodeId) -> bool {
        self.answers.iter().any(|(id, _)| *id == voter)
    }

    pub(crate) fn has_refusal(&self) -> bool {
        self.answers.iter().any(|(_, granted)| !granted)
    }

    /// Notes what a voter knows to be committed.
    pub(crate) fn note_committed(&mut self, committed: EntryId) {
        self.committed = self.committed.max(committed);
    }

    /// Returns the last entry that a voter reported as committed.
    pub(crate) fn committed(&self) -> EntryId {
        self.committed
    }

    /// Returns the state of the election: `vote_result` of the membership's voters, over the
    /// recorded answers.
    pub(crate) fn result(&self, membership: &Membership) -> VoteResult {
        // stage 2aa
        membership
            .voters
            .vote_result(|id| self.answers.iter().find(|(voter, _)| *voter == id).map(|(_, v)| *v))
    }
}
