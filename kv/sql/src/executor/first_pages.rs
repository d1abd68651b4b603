//! Lookups in long ranges of which the stores send little: the latest row of a history, or the few that pass a filter.
//!
//! Fetching their ranges would read far too much. So a [batch](super::ahead) sends the first request of each lookup, just as
//! its scan is going to, and waits for them together. The scan goes on from that page.

use std::hash::BuildHasher;
use std::ptr;

use foldhash::HashSet;

use super::Executor;
use super::fetched::{Fetched, is_full};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::plan::Scan;
use crate::store::{Cursor, Start};

/// Maximum number of requests in flight, for scans with a limit and for those without.
const LIMITED_MAX: usize = 64;
const UNLIMITED_MAX: usize = 16;

/// Maximum number of earlier lookups that are remembered for a scan.
const REMEMBERED_MAX: usize = 16 << 10;

/// The lookups of a scan that earlier batches have begun. A subquery keeps its results, so they are not sent again.
#[derive(Default)]
pub(super) struct Begun {
    hashes: HashSet<u64>,
    /// Whether the scan has run one of them again. Batches then send repeated lookups too.
    is_repeated: bool,
}

impl Begun {
    /// Returns whether a batch should send a lookup.
    fn add(&mut self, start: &Start) -> bool {
        let hash = self.hashes.hasher().hash_one(start);
        let is_new = !self.hashes.contains(&hash);
        self.hashes.extend((self.hashes.len() < REMEMBERED_MAX).then_some(hash));
        is_new || self.is_repeated
    }

    fn note_miss(&mut self, start: &Start) {
        self.is_repeated |= self.hashes.contains(&self.hashes.hasher().hash_one(start));
    }
}

/// Whether the first page of a scan is likely to be all that it needs.
pub(super) fn may_end_early(scan: &Scan) -> bool {
    (scan.expected.is_some() || !scan.pushed.is_empty())
        && scan.turn.is_none()
        && scan.leap.is_none()
        && scan.source.table.id < key::TEMPORARY_IDS
}

impl Executor<'_> {
    /// Returns the cursor with which a scan reads some ranges, if it begins with a single request.
    pub(super) fn single_cursor(
        &mut self,
        scan: &Scan,
        ranges: Vec<KeyRange>,
    ) -> Result<Option<Cursor>> {
        let [span] = &ranges[..] else { return Ok(None) };
        let cursor = self.cursor(scan, &span.clone(), ranges)?;
        Ok((!cursor.has_several_ranges()).then_some(cursor))
    }

    /// Returns a cursor that has its first page, if one was fetched for the start of a new one.
    pub(super) fn fetched_cursor(&mut self, scan: &Scan, new: &Cursor) -> Option<Cursor> {
        let start = self.long_scans.get(&ptr::from_ref(scan)).and_then(|_| new.start())?;
        let found = self.fetched(scan).and_then(|it| it.cursors.get(&start)).map(Cursor::copy);
        if found.is_none() {
            self.long_scans.entry(scan).or_default().note_miss(&start);
        }
        found
    }

    /// Reads the first page of each cursor, and the rows of index entries. `None` if they do not fit in memory.
    pub(super) fn fetch_first_pages(
        &mut self,
        scan: &Scan,
        cursors: Vec<Cursor>,
    ) -> Result<Option<Fetched>> {
        let mut fetched = Fetched::new(self.memory.sibling());
        let starts = cursors.into_iter().filter_map(|it| Some((it.start()?, it)));
        let begun = self.long_scans.entry(scan).or_default();
        fetched.cursors.extend(starts.filter(|(start, _)| begun.add(start)));
        // The order of requests must not depend on a hash.
        let mut cursors: Vec<_> = fetched.cursors.iter_mut().collect();
        cursors.sort_unstable_by_key(|(start, _)| *start);
        let width = if scan.expected.is_some() { LIMITED_MAX } else { UNLIMITED_MAX };
        for part in cursors.chunks_mut(width) {
            let mut part: Vec<&mut Cursor> = part.iter_mut().map(|it| &mut *it.1).collect();
            Cursor::read_first_pages(&mut part, self.txn()?)?;
            if is_full(&mut fetched.memory, part.iter().map(|it| it.bytes()).sum()) {
                return Ok(None);
            }
        }
        self.with_rows(scan, fetched)
    }
}
