//! Messages that concern all regions of a pair of stores: [`LinkMessage`].
//!
//! ```text
//!   Heartbeat ------------------------------>   liveness, and commit indexes that no append has carried
//!   Confirm{round, claims} ----------------->   is each of these regions still in this term?
//!   <------------- Confirmed{round, refused}
//!   <------------ Vouch{request, followers}    the next request for read indexes needs no such round
//! ```
//!
//! A store sends them only to stores that have announced that they read them: see [`is_announced`].

use raft::{Index, NodeId, Term};
use serde::{Deserialize, Serialize};

use crate::peer::RegionId;

/// The word in `proto::peer_frame::PeerHello::agent` by which a store announces that it reads link
/// messages and packed peer messages.
pub const ANNOUNCEMENT: &str = "+links";

/// Whether the agent of a greeting contains the [`ANNOUNCEMENT`].
#[must_use]
pub fn is_announced(agent: &str) -> bool {
    agent.split(' ').any(|word| word == ANNOUNCEMENT)
}

/// A message from one store to another about all regions that they share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LinkMessage {
    /// Sign of life, in place of the heartbeats of the regions that the sender leads.
    #[serde(rename = "h")]
    Heartbeat {
        /// Whether the sender has recently had a heartbeat from the receiver.
        hears: bool,
        /// Commit indexes for followers on the receiver.
        commits: Vec<Commit>,
        /// Whether the sender's disk is slow, so that it should lead nothing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_slow: bool,
    },
    /// Request to confirm that the sender still leads regions, for reads (Raft thesis, section 6.4).
    #[serde(rename = "c")]
    Confirm {
        /// The sender's number of the round, which no other life of that store uses.
        round: u64,
        /// The regions.
        claims: Vec<Claim>,
    },
    /// Answer to a [`LinkMessage::Confirm`].
    #[serde(rename = "C")]
    Confirmed {
        /// Number of the round.
        round: u64,
        /// Regions whose claim does not hold on the sender. All others are confirmed.
        refused: Vec<RegionId>,
    },
    /// Sent just before a request for read indexes: the sender's peers follow the receiver's. If it is lost or late, the
    /// receiver confirms that request by a round.
    #[serde(rename = "v")]
    Vouch {
        /// The sender's number of the request.
        request: u64,
        /// The sender's peer of each region, in the order of the request.
        followers: Vec<Follower>,
    },
}

/// A follower as its leader addresses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Follower {
    /// The region.
    pub region: RegionId,
    /// The follower's id in the raft group.
    pub peer: NodeId,
    /// The leader's term.
    pub term: Term,
}

impl Follower {
    /// Creates the address.
    #[must_use]
    pub fn new(region: RegionId, peer: NodeId, term: Term) -> Follower {
        Follower { region, peer, term }
    }
}

/// A commit index, up to which the follower is known to have the leader's entries.
pub type Commit = (Follower, Index);

/// A leader's claim that a follower is still in its term, with the time of the region.
pub type Claim = (Follower, u64);

impl LinkMessage {
    /// Returns its approximate size in bytes, for limits of queues.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let items = match self {
            LinkMessage::Heartbeat { commits, .. } => commits.len(),
            LinkMessage::Confirm { claims, .. } => claims.len(),
            LinkMessage::Confirmed { refused, .. } => refused.len(),
            LinkMessage::Vouch { followers, .. } => followers.len(),
        };
        64 + 32 * items
    }
}
