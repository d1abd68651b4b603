//! The pairs that the lookups of a [batch of rows](super::ahead) are going to read: [`Fetched`].

use std::ops::Range;
use std::ptr;

use bytes::Bytes;
use foldhash::{HashMap, HashMapExt};

use super::Executor;
use super::memory::Reservation;
use crate::codec::key;
use crate::codec::range::{self, KeyRange};
use crate::error::Result;
use crate::plan::{RANKS, Scan};
use crate::store::rows::checked;
use crate::store::{Cursor, Start};

/// Average number of pairs of a lookup from which it is worth a round trip of its own.
pub(super) const PAIRS_MAX: usize = 64;

/// The same if all pairs are needed, and the stores could neither filter nor combine them.
const PLAIN_PAIRS_MAX: usize = 512;

/// Rows of the first request by keys. Their size is not known before.
const FETCH_FIRST: usize = 256;

/// A batch, and the pairs for each of its lookups, take this part of a statement's memory.
const MEMORY_SHARE: usize = 16;

type Pairs = Vec<(Bytes, Bytes)>;

/// The state of a scan that is a lookup.
pub(super) enum Ahead {
    Fetched(Fetched),
    /// Its ranges are so long that it reads them by itself.
    Wide,
}

/// Holds the pairs that were fetched for one scan and the present batch. The scan asks the stores for any that are missing.
pub(super) struct Fetched {
    /// Sorted ranges, and all their pairs.
    ranges: Vec<KeyRange>,
    pairs: Pairs,
    /// Keys that are read one by one: whole keys of the scan, and the rows of its index entries.
    values: HashMap<Bytes, Option<Bytes>>,
    /// The cursors that have their [first pages](super::first_pages).
    pub(super) cursors: HashMap<Start, Cursor>,
    pub(super) memory: Reservation,
}

/// The reads of some runs of a scan.
pub(super) enum Needs {
    Ranges(Vec<KeyRange>),
    FirstPages(Vec<Cursor>),
}

/// The scans that have not run since their pairs were last fetched. Their subquery may have its results cached, or stand in a
/// branch that no row takes. Nothing more is fetched for them until they run again.
#[derive(Default)]
pub(super) struct Idle {
    /// Each with whether a batch has passed it over.
    scans: HashMap<*const Scan, bool>,
    /// How often a scan has run that was passed over.
    pub(super) misses: usize,
}

impl Idle {
    pub(super) fn note_fetch(&mut self, scan: &Scan) {
        self.scans.insert(scan, false);
    }

    pub(super) fn note_run(&mut self, scan: &Scan) {
        self.misses += usize::from(self.scans.remove(&ptr::from_ref(scan)) == Some(true));
    }

    pub(super) fn forget(&mut self, scan: &Scan) {
        self.scans.remove(&ptr::from_ref(scan));
    }

    /// Returns whether a batch should do without the pairs of a scan.
    pub(super) fn passes_over(&mut self, scan: &Scan) -> bool {
        self.scans.get_mut(&ptr::from_ref(scan)).map(|it| *it = true).is_some()
    }
}

impl Fetched {
    pub(super) fn new(memory: Reservation) -> Fetched {
        let (values, cursors) = (HashMap::new(), HashMap::new());
        Fetched { ranges: Vec::new(), pairs: Vec::new(), values, cursors, memory }
    }

    /// Returns the number of scanned pairs, and that of the keys and ranges that were asked for.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.scanned().count(), self.values.len() + self.ranges.len())
    }

    fn scanned(&self) -> impl Iterator<Item = &(Bytes, Bytes)> {
        self.pairs.iter().chain(self.cursors.values().flat_map(Cursor::arrived))
    }

    /// Returns the pairs of some ranges in ascending order, if it has them all.
    fn pairs_of(&self, ranges: &[KeyRange]) -> Option<Pairs> {
        let mut pairs = Vec::new();
        for KeyRange { start, end } in ranges {
            let around = self.ranges.get(self.ranges.partition_point(|it| it.end < *end))?;
            if around.start > *start {
                return None;
            }
            let place = |bound: &Vec<u8>| self.pairs.partition_point(|(key, _)| key < bound);
            pairs.extend_from_slice(&self.pairs[place(start)..place(end)]);
        }
        Some(pairs)
    }
}

impl Executor<'_> {
    pub(super) fn has_fetched(&self, scan: &Scan) -> bool {
        self.fetched(scan).is_some()
    }

    /// Returns the pairs of a scan's ascending ranges in that order, if they were fetched.
    pub(super) fn fetched_pairs(&self, scan: &Scan, ranges: &[KeyRange]) -> Option<Pairs> {
        self.fetched(scan)?.pairs_of(ranges)
    }

    /// Returns the values of keys that a scan reads, if they were fetched.
    pub(super) fn fetched_values(&self, scan: &Scan, keys: &[Bytes]) -> Option<Vec<Option<Bytes>>> {
        let values = &self.fetched(scan)?.values;
        keys.iter().map(|key| values.get(key).cloned()).collect()
    }

    pub(super) fn fetched(&self, scan: &Scan) -> Option<&Fetched> {
        self.fetched_among(scan, 0..RANKS)
    }

    /// Returns the pairs of a scan that were fetched at the highest of some [ranks](crate::plan::Lookup::rank).
    pub(super) fn fetched_among(&self, scan: &Scan, ranks: Range<usize>) -> Option<&Fetched> {
        ranks.rev().find_map(|rank| match self.ahead.get(&(ptr::from_ref(scan), rank))? {
            Ahead::Fetched(fetched) => Some(fetched),
            Ahead::Wide => None,
        })
    }

    /// Returns an empty list of the reads that a batch should make for a scan.
    pub(super) fn no_needs(&self, scan: &Scan) -> Needs {
        match self.long_scans.contains_key(&ptr::from_ref(scan)) {
            true => Needs::FirstPages(Vec::new()),
            false => Needs::Ranges(Vec::new()),
        }
    }

    /// Adds the reads of a scan for the row in the slots, and returns the number of its ranges.
    pub(super) fn add_needs(&mut self, scan: &Scan, needs: &mut Needs) -> Result<usize> {
        let ranges = self.key_ranges(scan)?;
        let count = ranges.len();
        match needs {
            Needs::Ranges(all) => all.extend(ranges),
            Needs::FirstPages(all) => all.extend(self.single_cursor(scan, ranges)?),
        }
        Ok(count)
    }

    /// Reads the ranges of a number of lookups, and the rows of index entries. `None` if they do not fit in memory.
    /// `is_limited` says that the consumer may stop after the first few.
    pub(super) fn fetch(
        &mut self,
        scan: &Scan,
        ranges: Vec<KeyRange>,
        lookups: usize,
        is_limited: bool,
    ) -> Result<Option<Ahead>> {
        let mut fetched = Fetched::new(self.memory.sibling());
        if scan.is_point_get() {
            let keys = ranges.into_iter().filter_map(|it| checked(it.start.into()).ok());
            if !self.fetch_values(keys.collect(), &mut fetched)? {
                return Ok(None);
            }
        } else {
            fetched.ranges = joined(ranges);
            let mut cursor = self.lookup_cursor(scan, fetched.ranges.clone())?;
            let is_plain = !is_limited && scan.expected.is_none() && scan.pushed.is_empty();
            let pairs_max = lookups * if is_plain { PLAIN_PAIRS_MAX } else { PAIRS_MAX };
            while let Some(pairs) = cursor.next_page(self.txn()?)? {
                let bytes = pairs
                    .iter()
                    .map(|(key, value)| size_of::<(Bytes, Bytes)>() + key.len() + value.len());
                let is_full = is_full(&mut fetched.memory, bytes.sum());
                fetched.pairs.extend(pairs);
                let is_wide = fetched.pairs.len() > pairs_max;
                if is_wide || is_full {
                    return Ok(is_wide.then_some(Ahead::Wide));
                }
            }
        }
        Ok(self.with_rows(scan, fetched)?.map(Ahead::Fetched))
    }

    /// Adds the rows of fetched index entries, if the scan needs them. `None` if they do not fit in memory.
    pub(super) fn with_rows(
        &mut self,
        scan: &Scan,
        mut fetched: Fetched,
    ) -> Result<Option<Fetched>> {
        if scan.index.is_none() || self.is_covered(scan) {
            return Ok(Some(fetched));
        }
        let of_handle = |it: &Bytes| Ok(key::row_key(scan.source.table.id, it).into());
        let keys = fetched.values.values().flatten().map(of_handle);
        let keys =
            keys.chain(fetched.scanned().map(|it| scan.row_key(it))).collect::<Result<_>>()?;
        Ok(self.fetch_values(keys, &mut fetched)?.then_some(fetched))
    }

    /// Returns `false` if the values do not fit in memory.
    fn fetch_values(&mut self, mut keys: Vec<Bytes>, fetched: &mut Fetched) -> Result<bool> {
        keys.sort_unstable();
        keys.dedup();
        let (mut rest, mut count) = (&keys[..], FETCH_FIRST);
        while !rest.is_empty() {
            let values = self.txn()?.get_first(&rest[..count.min(rest.len())])?;
            let keys = rest.split_off(..values.len()).unwrap_or_default();
            let sizes =
                keys.iter().chain(values.iter().flatten()).map(|it| size_of::<Bytes>() + it.len());
            if is_full(&mut fetched.memory, sizes.sum()) {
                return Ok(false);
            }
            fetched.values.extend(keys.iter().cloned().zip(values));
            count = count.saturating_mul(2);
        }
        Ok(true)
    }
}

/// Sorts ranges, and joins neighbours so that they take one request.
pub(super) fn joined(ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    let mut ranges = range::union(ranges);
    ranges.dedup_by(|next, last| {
        let follows = next.start == last.end;
        if follows {
            last.end = std::mem::take(&mut next.end);
        }
        follows
    });
    ranges
}

/// Accounts for held bytes. Returns whether they are too many.
pub(super) fn is_full(memory: &mut Reservation, bytes: usize) -> bool {
    memory.add(bytes).is_err() || memory.is_beyond(MEMORY_SHARE)
}
