//! The keys that transactions have written in regions of which clients keep copies: [`Journals`].
//!
//! A value changes only after a prewrite of its key, so a leader notes the keys of prewrites as it proposes them. A client
//! [asks](proto::txn::changes) again for those that were pending, and so learns of their commits. A journal begins with the first
//! query, after a read index, and ends with its leadership. Other regions cost nothing.
//!
//! All journals of a store share one queue, in which each write is linked to the one before it in its region. So a busy region
//! can push the writes of others out, but one without writes never loses its place.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mark::mark;
use proto::peer::{RegionId, StoreId};
use proto::txn::changes::Position;
use proto::txn::{Op, Write as Step};

use super::commit_ts::Leadership;
use super::key_index::steps;
use crate::raw::command::Chunk;

/// Maximum number of writes that one query reports. A journal ends once it has recorded more than this without a query.
const BEHIND_MAX: usize = 4096;

/// Maximum memory of the queue, as [`size_bytes`] counts it.
const BYTES_MAX: usize = 8 << 20;

/// The journals of a store.
#[derive(Debug, Default)]
pub(super) struct Journals {
    regions: BTreeMap<RegionId, Journal>,
    queue: VecDeque<Written>,
    /// The number of the first write in the queue.
    first: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Journal {
    id: u64,
    leadership: Leadership,
    /// The number of its last write.
    last: Option<u64>,
    /// The number of writes since the last query.
    unasked: usize,
}

#[derive(Debug)]
struct Written {
    key: Bytes,
    /// The number of the write before it in the same journal.
    previous: Option<u64>,
}

impl Journals {
    /// Records a proposal.
    pub(super) fn proposes(&mut self, chunk: &Chunk, region: RegionId) {
        let Some(journal) = self.regions.get_mut(&region) else { return };
        let Some(keys) = changed_keys(chunk) else { return self.end(region) };
        for key in keys {
            journal.unasked += 1;
            if journal.unasked > BEHIND_MAX {
                return self.end(region);
            }
            let previous = journal.last.replace(self.first + self.queue.len() as u64);
            // A slice could keep a whole request in memory.
            self.queue.push_back(Written { key: Bytes::copy_from_slice(key), previous });
            self.bytes += size_bytes(key);
            while let Some(old) = self.queue.pop_front_if(|_| self.bytes > BYTES_MAX) {
                (self.first, self.bytes) = (self.first + 1, self.bytes - size_bytes(&old.key));
            }
        }
    }

    /// Returns the present position in a region's journal. If the leadership has no journal yet, this starts one with `new_id`.
    pub(super) fn follow(
        &mut self,
        store: StoreId,
        leadership: Leadership,
        new_id: u64,
    ) -> Position {
        let new = || Journal { id: new_id, leadership, last: None, unasked: 0 };
        let journal = self.regions.entry(leadership.0).or_insert_with(new);
        if journal.leadership != leadership {
            *journal = new();
        }
        journal.unasked = 0;
        Position::new(store.0, journal.id, self.first + self.queue.len() as u64)
    }

    /// Returns the keys that were written in a region from `since` until the present position `now`. `None` means that the
    /// journal no longer has them all.
    pub(super) fn keys(
        &self,
        region: RegionId,
        since: Position,
        now: Position,
    ) -> Option<Vec<Bytes>> {
        if (since.store, since.journal) != (now.store, now.journal) || since.next > now.next {
            mark!("a client asks for changes in a journal that has ended");
            return None;
        }
        let (mut keys, mut last) = (Vec::new(), self.regions.get(&region)?.last);
        while let Some(number) = last.filter(|it| *it >= since.next) {
            let at = usize::try_from(number.checked_sub(self.first)?).ok()?;
            let written = self.queue.get(at).filter(|_| keys.len() < BEHIND_MAX)?;
            keys.push(written.key.clone());
            last = written.previous;
        }
        Some(keys)
    }

    /// Ends the journal of a region.
    pub(super) fn end(&mut self, region: RegionId) {
        if self.regions.remove(&region).is_some() && self.regions.is_empty() {
            (self.first, self.bytes) = (self.first + self.queue.len() as u64, 0);
            self.queue = VecDeque::new();
        }
    }
}

/// Returns the keys whose values a chunk may change, now or by a later commit; `None` if it removes a range.
pub(super) fn changed_keys(chunk: &Chunk) -> Option<impl Iterator<Item = &Bytes>> {
    let mutations = steps(chunk).flat_map(|step| match step {
        Step::Prewrite(prewrite) => &prewrite.mutations[..],
        _ => &[],
    });
    let keys = mutations.filter(|it| !matches!(it.op, Op::Lock | Op::CheckNotExists));
    let keys = keys.map(|it| &it.key);
    steps(chunk).all(|it| !matches!(it, Step::DestroyRange { .. })).then_some(keys)
}

fn size_bytes(key: &Bytes) -> usize {
    size_of::<Written>() + key.len()
}

#[cfg(test)]
mod tests {
    use proto::txn::{Mutation, Prewrite};
    use raft::Term;

    use super::*;

    const STORE: StoreId = StoreId(1);
    const QUIET: Leadership = (RegionId(1), Term(5), 1);
    const BUSY: Leadership = (RegionId(2), Term(5), 1);

    fn write(journals: &mut Journals, (region, ..): Leadership, key: impl Into<Bytes>) {
        let mutations =
            vec![Mutation { key: key.into(), op: Op::Delete, is_locked: false, assertion: None }];
        let step = Step::from(Prewrite { mutations, ..Prewrite::default() });
        journals.proposes(&Chunk::from(vec![step.into()]), region);
    }

    fn since(journals: &mut Journals, led: Leadership, position: Position) -> Option<Vec<Bytes>> {
        let now = journals.follow(STORE, led, position.journal + 100);
        journals.keys(led.0, position, now)
    }

    #[test]
    fn a_position_holds_only_in_its_store_term_and_range() {
        for (led, store, is_known) in [
            (QUIET, STORE, true),
            (QUIET, StoreId(2), false),
            ((QUIET.0, Term(6), 1), STORE, false),
            ((QUIET.0, Term(5), 2), STORE, false),
        ] {
            let mut journals = Journals::default();
            let position = journals.follow(store, QUIET, 1);
            write(&mut journals, QUIET, "a");
            assert_eq!(since(&mut journals, led, position), is_known.then(|| vec!["a".into()]));
        }
    }

    #[test]
    fn a_full_queue_loses_only_the_positions_before_its_dropped_writes() {
        let mut journals = Journals::default();
        let before = journals.follow(STORE, QUIET, 1);
        write(&mut journals, QUIET, "a");
        let after = journals.follow(STORE, QUIET, 2);
        for _ in 0..BYTES_MAX / 4000 {
            journals.follow(STORE, BUSY, 3);
            write(&mut journals, BUSY, vec![0; 4000]);
        }
        assert!(journals.bytes <= BYTES_MAX);
        assert_eq!(since(&mut journals, QUIET, before), None);
        assert_eq!(since(&mut journals, QUIET, after), Some(vec![]));
    }

    #[test]
    fn a_client_that_is_far_behind_begins_anew_and_a_forgotten_journal_ends() {
        let mut journals = Journals::default();
        let slow = journals.follow(STORE, BUSY, 1);
        (0..BEHIND_MAX).for_each(|_| write(&mut journals, BUSY, "a"));
        assert_eq!(since(&mut journals, BUSY, slow).map(|it| it.len()), Some(BEHIND_MAX));
        write(&mut journals, BUSY, "a");
        assert_eq!(since(&mut journals, BUSY, slow), None);
        (0..=BEHIND_MAX).for_each(|_| write(&mut journals, BUSY, "a"));
        assert!(journals.regions.is_empty() && journals.queue.is_empty());
    }
}
