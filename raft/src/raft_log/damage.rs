//! Damaged entries, and how they are fetched again.
//!
//! Another member's entry at a damaged index is a copy of the original if both members know that index to
//! be committed, if the term is known and the same, or if the neighbours leave no other term. All before an
//! entry that two logs have in common are copies, too (Log Matching, section 5.3).
//!
//! If nothing is known of the log from the damaged place to its end, not even terms, the entries need not be copies. It is
//! enough that the other log has the same entry before that place, and that a leader would have put them there: they are
//! committed, or lead up to an entry of the latest term that the lost ones can have.
//!
//! Entries after a damaged one may have been acknowledged, so they must be kept unless the leader's log
//! diverges. The next intact entry decides that. Until the leader has sent that far, its entries are held
//! in memory and the log is reported intact up to the last of them, so that the leader continues from
//! there. This acknowledges nothing: a damage report never raises the leader's match index.

use super::RaftLog;
use crate::entry::{Entries, Entry};
use crate::storage::Storage;
use crate::types::{EntryId, Index, Term};

/// Entries of a leader from the first damaged place on, without a gap.
#[derive(Debug, Default)]
pub(super) struct Held {
    /// The term of that leader.
    term: Term,
    entries: Vec<Entry>,
}

/// The action to take on an append to a log with damaged entries.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fetched {
    /// Proceed with this previous entry and these entries, which may include held ones.
    Ready(EntryId, Entries),
    /// It cannot be taken yet; the leader should go on after this entry.
    Asks(EntryId),
}

impl<S: Storage> RaftLog<S> {
    /// Looks at an append of the leader of `term`, which may bring what is damaged.
    pub(crate) fn fetch(&mut self, term: Term, prev: EntryId, entries: Entries) -> Fetched {
        let Some(first) = self.first_faulty() else { return Fetched::Ready(prev, entries) };
        let held = self.held(term);
        if prev.index >= first {
            // The append may continue the held entries.
            if held.last().is_none_or(|last| last.id() != prev) {
                return Fetched::Asks(self.intact(term));
            }
            let all: Vec<Entry> = held.iter().chain(entries.iter()).cloned().collect();
            let before =
                EntryId { term: self.term(first.prev()).unwrap_or_default(), index: first.prev() };
            return self.judge(term, before, Entries::from(all));
        }
        self.judge(term, prev, entries)
    }

    /// The last entry up to which a leader of `term` need not send.
    pub(crate) fn intact(&self, term: Term) -> EntryId {
        match (self.held(term).last(), self.first_faulty()) {
            (Some(last), _) => last.id(),
            (None, Some(first)) => self.conflict_hint(first.prev(), Term(u64::MAX)),
            (None, None) => self.last(),
        }
    }

    /// Returns the entries held from the leader of `term`.
    fn held(&self, term: Term) -> &[Entry] {
        let held = &self.held.entries[..];
        match held.first().map(|entry| entry.index) == self.first_faulty() && self.held.term == term
        {
            true => held,
            false => &[],
        }
    }

    /// Repairs entries known to match, and holds those that may.
    fn judge(&mut self, term: Term, prev: EntryId, entries: Entries) -> Fetched {
        if prev.index < self.committed {
            // Ignore entries past the commit index: they may not extend our log.
            let known = entries.between(Index(0), self.committed.next());
            self.repair(&known, self.committed);
            return Fetched::Ready(prev, entries);
        }
        let first = self.first_faulty();
        let mut before = entries.iter().take_while(|entry| Some(entry.index) < first);
        if !self.matches(prev) || before.any(|entry| !self.is_ours(entry.id())) {
            // It is refused, or replaces what is before the damage.
            return Fetched::Ready(prev, entries);
        }
        self.repair(&entries, self.committed);
        let end = entries.last_id();
        let first = self.first_faulty().filter(|first| *first <= end.index);
        let Some(first) = first.filter(|first| self.storage.term(*first).is_err()) else {
            return Fetched::Ready(prev, entries);
        };
        let next = self.sound_after(first);
        // Terms do not go back within a log, so with a later one the leader's is another log.
        if end.index >= next.index || end.term > next.term {
            return Fetched::Ready(prev, entries);
        }
        let held = entries.iter().filter(|entry| entry.index >= first).cloned();
        self.held = Held { term, entries: held.collect() };
        Fetched::Asks(end)
    }

    /// The first entry after `index` that is not damaged, or the last one, if its term has only an upper
    /// bound.
    fn sound_after(&self, index: Index) -> EntryId {
        let mut index = index;
        while index < self.last.index {
            index = index.next();
            if self.faulty.binary_search(&index).is_err()
                && let Ok(term) = self.term(index)
            {
                return EntryId { term, index };
            }
        }
        self.last
    }

    /// Returns whether the log holds the leader's entry. An unrepaired damaged entry does not count.
    pub(crate) fn is_ours(&self, entry: EntryId) -> bool {
        let is_damaged = self.faulty.binary_search(&entry.index).is_ok();
        !is_damaged && self.matches(entry) || self.is_fetched(entry)
    }

    /// Replaces damaged entries by those of a member that need not lead, and has committed up to `committed`.
    /// In its log they follow `prev`.
    pub(crate) fn repair_from_member(
        &mut self,
        prev: EntryId,
        entries: &Entries,
        committed: Index,
    ) {
        let known = if self.is_unknown_to_the_end() && self.is_continued_after(prev) {
            let of_last_term = entries.iter().rfind(|entry| entry.term == self.last.term);
            of_last_term.map_or(committed, |entry| committed.max(entry.index))
        } else {
            committed.min(self.committed)
        };
        self.repair(entries, known);
    }

    /// Lowers the bound of the last entry's unknown term, if an entry at or after its place is committed. Entries of a later
    /// term before that one can never be committed, so no candidate needs them. The others may have compacted their copies.
    pub(crate) fn bound_unknown_end(&mut self, committed: EntryId) {
        let last = self.last.index;
        let is_unknown = self.faulty.last() == Some(&last) && self.storage.term(last).is_err();
        if !is_unknown || committed.index < last {
            return;
        }
        // Terms do not go back within a log.
        let mut before = (self.storage.first_index().prev().0..last.0).rev();
        let known = before.find_map(|index| self.term(Index(index)).ok()).unwrap_or_default();
        self.last.term = self.last.term.min(committed.term.max(known));
    }

    /// Whether another log that has `prev` agrees with this one on all that is before the first damaged entry.
    fn is_continued_after(&self, prev: EntryId) -> bool {
        let intact = self.first_faulty().unwrap_or_default().prev();
        intact <= self.committed || prev.index == intact && self.is_ours(prev)
    }

    /// Replaces damaged entries by those up to `known`, and by later ones that are known to be copies.
    fn repair(&mut self, entries: &Entries, known: Index) {
        let is_same = |entry: &Entry| entry.index <= known || self.is_same(entry);
        let Some(last) = entries.iter().rposition(is_same) else { return };
        for entry in &entries[..=last] {
            let Ok(place) = self.faulty.binary_search(&entry.index) else { continue };
            crate::mark!("a damaged entry is replaced by a copy");
            self.faulty.remove(place);
            self.repairing.push(entry.index);
            self.repaired.push(entry.clone());
            if entry.index == self.last.index {
                self.last.term = entry.term;
            }
        }
    }

    /// Whether all entries from the first damaged one on are damaged, and their terms unknown.
    fn is_unknown_to_the_end(&self) -> bool {
        let Some(first) = self.first_faulty() else { return false };
        first.plus(self.faulty.len() as u64) == self.last.index.next()
            && self.faulty.iter().all(|index| self.storage.term(*index).is_err())
    }

    /// Returns whether another log's entry is known to be the one that stands here, damaged or not.
    fn is_same(&self, entry: &Entry) -> bool {
        let known = match self.faulty.binary_search(&entry.index) {
            // Storage may know the id of what it cannot read.
            Ok(_) => self.storage.term(entry.index),
            Err(_) => self.term(entry.index),
        };
        match known {
            Ok(known) => known == entry.term,
            // Terms never decrease within a log, so an entry between two of the same term has that term too.
            Err(_) => {
                self.term(entry.index.prev()) == Ok(entry.term) && {
                    let next = self.sound_after(entry.index);
                    entry.index <= next.index && entry.term == next.term
                }
            }
        }
    }

    /// Whether this is the fresh copy of a damaged entry, which is not in storage yet.
    fn is_fetched(&self, entry: EntryId) -> bool {
        self.repaired.iter().any(|repaired| repaired.id() == entry)
    }

    /// Records that fresh copies of damaged entries are durable.
    pub(crate) fn repairs_stored(&mut self, indexes: &[Index]) {
        if !indexes.is_empty() {
            self.repairing.retain(|index| !indexes.contains(index));
        }
    }
}
