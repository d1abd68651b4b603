//! A voter that cannot campaign passes its log on to one that can.
//!
//! A node with a committed membership change unapplied does not campaign, yet denies its vote to a shorter log. Its
//! state machine may be stuck until a leader sends a snapshot. If its vote is needed, nobody could ever win. So a
//! refusal comes with the entries that the candidate lacks:
//!
//! ```text
//!   log ends at 7/26     RequestPreVote { last: 7/26 } -->      log ends at 8/42, cannot campaign
//!                    <-- PreVoteResponse(no)
//!                    <-- EntriesResponse { 27, 28, .. }
//!                        RequestEntries { first: 43 } -->       until nothing is left
//! ```
//!
//! Safety: the receiver's log becomes a prefix of the sender's, and so of the log of some leader. It only ever becomes
//! more up-to-date, so it keeps every entry that is or will be committed (section 5.4). Nothing is acknowledged.
//!
//! Limit: a divergent end is replaced only if one message brings a log that is more up-to-date than it.

use crate::entry::Entries;
use crate::message::Body;
use crate::raft::Raft;
use crate::storage::Storage;
use crate::types::{EntryId, NodeId};

impl<S: Storage> Raft<S> {
    /// Sends entries to a candidate whose log ends at `last`, if this node's longer log is of no use to itself.
    pub(crate) fn relay_log(&mut self, candidate: NodeId, last: EntryId) {
        // A node that is still a learner by what it has applied never tries to campaign, and so never forgets its leader.
        let is_heard = self.state.leader_unheard < self.state.config.election_ticks;
        let is_led = self.state.leader.is_some_and(|it| is_heard || it == self.state.id());
        let log = &mut self.state.log;
        if is_led || log.is_up_to_date(last) || !log.has_change(log.applied(), log.committed()) {
            return;
        }
        let shared = log.conflict_hint(last.index.min(log.last().index), last.term);
        self.on_entries_request(candidate, shared.index.next());
    }

    /// Takes entries that follow `prev` in the log of a member, while nobody leads.
    pub(crate) fn take_relayed(&mut self, from: NodeId, prev: EntryId, entries: &Entries) {
        let (state, end) = (&mut self.state, entries.last_id());
        let is_waiting = state.leader.is_none() && state.promotable().is_ok();
        let is_valid = entries.first().is_some_and(|first| prev.term <= first.term);
        let committed = state.log.committed();
        if !is_waiting || !is_valid || end.term > state.term || prev.index < committed {
            return;
        }
        let last = state.log.last();
        if !state.log.matches(prev) {
            if prev.index > committed {
                let shared = state.log.conflict_hint(prev.index.prev().min(last.index), prev.term);
                state
                    .send(from, Body::RequestEntries { first: shared.index.max(committed).next() });
            }
            return;
        }
        // Only news is answered, or each duplicate would begin a transfer of its own.
        if end <= last {
            return;
        }
        let replaces =
            entries.iter().any(|it| it.index <= last.index && !state.log.is_ours(it.id()));
        // A leader of this term may count on what is replaced. In the next term this node has acknowledged nothing.
        if replaces && end.term < state.term {
            let Some(next) = state.term.next() else { return };
            self.become_follower(next, None);
        }
        crate::mark!("a candidate gets entries from a voter that cannot campaign");
        if self.state.log.merge(prev, entries).is_ok() {
            self.state.send(from, Body::RequestEntries { first: end.index.next() });
        }
    }
}
