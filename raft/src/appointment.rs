//! The first leader of a new group, which needs no election.
//!
//! All members of a new group begin with the same committed log, in the term of its last entry. Every campaign is for a
//! later term, so no election gives this one a leader, and the application may name one. The group then serves requests
//! without waiting for two rounds of votes and their syncs.

use crate::leader::Leader;
use crate::raft::Raft;
use crate::role::Role;
use crate::storage::Storage;

impl<S: Storage> Raft<S> {
    /// Becomes the leader of the present term, if this node is a voter that is as it began. Returns whether it does.
    pub(crate) fn appoint(&mut self) -> bool {
        let state = &mut self.state;
        let last = state.log.last();
        let is_as_begun = matches!(self.role, Role::Follower)
            && (state.leader, state.vote) == (None, None)
            && (last.term, last.index) == (state.term, state.log.applied())
            && state.log.first_index() == last.index.next();
        // No entry is of term 0, and no message of a leader.
        if !is_as_begun || state.term.0 == 0 || state.promotable().is_err() {
            return false;
        }
        state.set_leader(Some(state.id()));
        state.draw_election_timeout();
        let mut leader = Leader::new(state);
        // The log ends with a committed entry of this term, which is all that a no-op would bring.
        leader.opened = last.index;
        leader.broadcast_heartbeat(state);
        self.role = Role::Leader(Box::new(leader));
        true
    }
}
