//! If an entry is committed in a term, it is in the logs of the leaders of all later terms (5.4.3).

use std::collections::BTreeMap;

use tinykv_raft::{EntryId, MemStorage, Node, NodeId, Term};

use super::Check;

#[derive(Default)]
pub(super) struct LeaderCompleteness {
    /// Leaders that were checked when they were first seen.
    seen: BTreeMap<Term, NodeId>,
    /// The last entry that a node in each term has known to be committed. By Log Matching, whoever has it has all before it.
    committed: BTreeMap<Term, EntryId>,
}

impl LeaderCompleteness {
    pub(super) fn check(&mut self, node: &Node<MemStorage>) -> Check {
        let (term, index) = (node.term(), node.committed());
        let known = self.committed.entry(term).or_default();
        if let Some(term) = node.entry_term(index).filter(|_| index > known.index) {
            *known = EntryId { term, index };
        }
        if !node.is_leader() || self.seen.insert(term, node.id()).is_some() {
            return Ok(());
        }
        // The term of the commit counts, not that of the entry: late votes may elect a leader that is outdated already.
        let earlier = self.committed.range(..term).map(|(_, id)| *id);
        let Some(committed) = earlier.max_by_key(|it| it.index) else { return Ok(()) };
        let has = node.entry_term(committed.index) == Some(committed.term)
            || node.applied_index() >= committed.index;
        match has {
            true => Ok(()),
            false => {
                let (id, last) = (node.id(), node.last());
                Err(format!(
                    "leader completeness: {id} leads {term} with a log up to {last}, without the committed {committed}"
                ))
            }
        }
    }
}
