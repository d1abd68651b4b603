//! Damaged entries are fetched from any member while there is no leader.
//!
//! A node with a damaged log does not campaign, and denies its vote to a shorter log. If a majority is
//! damaged, there may be no electable node even though every entry is intact somewhere. So instead of
//! campaigning, such a node asks all other members for copies:
//!
//! ```text
//!   entry 13 is damaged       RequestEntries { first: 13 } -->   whoever can read entry 13
//!                        <-- EntriesResponse { 13, 14, .. }
//! ```
//!
//! This promises nothing, and changes no term and no role. Another member's log may differ from this one,
//! so `raft_log::damage` decides what may be taken.
//!
//! Nothing is ever dropped, not even a last entry of which the disk cannot say that it was durable: it may
//! have been acknowledged just before the crash, and a commit may rest on that. Where a majority lacks it,
//! they elect a leader without this node, who replaces it.

use crate::entry::Entries;
use crate::message::Body;
use crate::raft::Raft;
use crate::storage::Storage;
use crate::types::{EntryId, Index, NodeId, Term};

impl<S: Storage> Raft<S> {
    /// Asks for the first damaged entry and what follows it.
    pub(crate) fn request_entries(&mut self) {
        let state = &mut self.state;
        let Some(first) = state.log.first_faulty() else { return };
        for id in state.membership.ids() {
            if id != state.id() {
                state.send(id, Body::RequestEntries { first });
            }
        }
    }

    /// Sends entries from `first` on, if that one can be read.
    pub(crate) fn on_entries_request(&mut self, from: NodeId, first: Index) {
        let state = &mut self.state;
        let Ok(entries) = state.log.slice(first, state.config.message_bytes_max) else { return };
        if !entries.is_empty() {
            let commit = state.log.committed();
            let prev_term = state.log.term(first.prev()).unwrap_or_default();
            state.send(from, Body::EntriesResponse { prev_term, commit, entries });
        }
    }

    /// Takes entries from a member that has committed up to `commit`: copies of damaged ones, or else relayed ones.
    pub(crate) fn on_entries_response(
        &mut self,
        from: NodeId,
        prev_term: Term,
        commit: Index,
        entries: &Entries,
    ) {
        let log = &mut self.state.log;
        let first = log.first_faulty();
        let prev = EntryId { term: prev_term, index: entries.first_index().prev() };
        if first.is_none() {
            return self.take_relayed(from, prev, entries);
        }
        log.repair_from_member(prev, entries, commit);
        if log.first_faulty() != first {
            crate::mark!("a damaged entry is fetched without a leader");
            self.request_entries();
        }
    }
}
