//! State of a region that hibernates or is about to: [`Hibernation`].

use std::collections::BTreeSet;

use raft::{Index, NodeId, Term};

/// State of a peer with regard to hibernation; `store/hibernate.rs` describes the protocol.
#[derive(Debug, Default)]
pub(crate) struct Hibernation {
    /// Tick of the store since which it hibernates, if it does.
    pub(crate) since: Option<u64>,
    /// Whether it is queued to wake: see `store/waking.rs`.
    pub(crate) has_turn: bool,
    /// Ticks since anything was asked of the region here.
    pub(crate) idle_ticks: u32,
    /// Raft messages sent to other peers, which number the offers: an offer is void once there are more.
    pub(crate) sent: u64,
    /// Offer of this leader to its followers.
    pub(crate) offer: Option<Box<Offer>>,
    /// Offer of the leader to this follower that is not answered yet.
    pub(crate) offered: Option<Box<(NodeId, Term, u64)>>,
    /// Last index of the log at the previous tick.
    pub(crate) last_at_tick: Index,
    /// Ticks that it was awake since a message from the leader itself.
    pub(crate) unheard_ticks: u32,
    /// Whether the link to the leader's store no longer shows that the leader leads.
    pub(crate) is_in_doubt: bool,
    /// A `conf_ver` at which this peer is said to be no member. Until the peer has got that far itself, the link shows
    /// nothing: the leader's store is up, but the leader no longer sends to this peer.
    pub(crate) removed_at: u32,
    /// Ticks for which this peer, if it leads, must hear a quorum itself: it is said to be gone, and links would not show that.
    pub(crate) trial_ticks: u16,
}

/// Offer of a leader to hibernate.
#[derive(Debug)]
pub(crate) struct Offer {
    pub(crate) term: Term,
    pub(crate) number: u64,
    /// Peers that accepted it, and hibernate.
    pub(crate) accepted: BTreeSet<NodeId>,
}

impl Hibernation {
    /// Ends hibernation. Returns the ticks that passed until tick `now`, if it hibernated.
    pub(crate) fn end(&mut self, now: u64) -> Option<u32> {
        (self.offer, self.offered) = (None, None);
        let since = self.since.take()?;
        Some(u32::try_from(now - since).unwrap_or(u32::MAX))
    }
}
