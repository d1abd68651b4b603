//! Regions that wake because a store has come or gone do so in turns: [`Waking`].
//!
//! Thousands of elections at once would delay the heartbeats of the links, whose loss would wake the rest. A request or a
//! message still wakes its region at once.

use std::collections::VecDeque;
use std::mem::replace;

use mark::mark;
use proto::peer::RegionId;
use raft::RoleKind;

use super::Store;
use crate::machine::StateMachine;
use crate::peer::Peer;

/// Default of [`Store::limit_wakes`].
const WAKES_MAX: usize = 128;

/// The regions that wait for their turn to wake.
#[derive(Debug)]
pub(super) struct Waking {
    queue: VecDeque<RegionId>,
    per_tick: usize,
    /// Number of regions that may still wake in this tick.
    credit: usize,
}

impl Default for Waking {
    fn default() -> Waking {
        Waking { queue: VecDeque::new(), per_tick: WAKES_MAX, credit: WAKES_MAX }
    }
}

impl Waking {
    pub(super) fn begin_tick(&mut self) {
        self.credit = self.per_tick;
    }

    /// Returns whether a peer may be awake now. If not, it gets a turn.
    pub(super) fn admits<L>(&mut self, peer: &mut Peer<L>) -> bool {
        if self.credit > 0 {
            self.credit -= 1;
            return true;
        }
        mark!("a region waits for its turn to wake");
        self.queue
            .extend((!replace(&mut peer.hibernation.has_turn, true)).then_some(peer.region.id));
        false
    }

    fn next(&mut self) -> Option<RegionId> {
        self.credit = self.credit.checked_sub(usize::from(!self.queue.is_empty()))?;
        self.queue.pop_front()
    }
}

impl<M: StateMachine> Store<M> {
    /// Limits the number of regions that wake in a tick because another store has come or gone.
    pub fn limit_wakes(&mut self, per_tick: usize) {
        self.waking.per_tick = per_tick.max(1);
        self.waking.begin_tick();
    }

    /// Wakes the regions whose turn it is.
    pub(super) fn wake_next(&mut self) {
        while let Some(region) = self.waking.next() {
            self.wake(region);
            let Some(peer) = self.peers.get_mut(&region) else { continue };
            peer.hibernation.has_turn = false;
            peer.node.heartbeat();
            if peer.node.role() == RoleKind::PreCandidate {
                // A refused campaign waits for the timeout.
                let _ = peer.node.campaign();
            }
            self.dirty.insert(region);
        }
    }
}

impl<L> Peer<L> {
    /// Whether it is awake only to find a leader, which no request needs.
    pub(super) fn is_idle_without_leader(&self) -> bool {
        let hibernation = &self.hibernation;
        let is_asked = hibernation.is_in_doubt && hibernation.idle_ticks <= 1;
        let has_requests = self.proposals.len() + self.reads.len() > 0 || self.change.is_some();
        hibernation.since.is_none()
            && self.node.leader().is_none()
            && self.node.role() != RoleKind::Candidate
            && !is_asked
            && !has_requests
    }
}
