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
    memory: Reservation,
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
    /// Returns the number of scanned pairs, and that of the keys and ranges that were asked for.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.pairs.len(), self.values.len() + self.ranges.len())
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

    fn fetched(&self, scan: &Scan) -> Option<&Fetched> {
        self.fetched_among(scan, 0..RANKS)
    }

    /// Returns the pairs of a scan that were fetched at the highest of some [ranks](crate::plan::Lookup::rank).
    pub(super) fn fetched_among(&self, scan: &Scan, ranks: Range<usize>) -> Option<&Fetched> {
        ranks.rev().find_map(|rank| match self.ahead.get(&(ptr::from_ref(scan), rank))? {
            Ahead::Fetched(fetched) => Some(fetched),
            Ahead::Wide => None,
        })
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
        let mut fetched = Fetched {
            ranges: Vec::new(),
            pairs: Vec::new(),
            values: HashMap::new(),
            memory: self.memory.sibling(),
        };
        let needs_rows = scan.index.is_some() && !self.is_covered(scan);
        let handles: Vec<Bytes> = if scan.is_point_get() {
            let keys = ranges.into_iter().filter_map(|it| checked(it.start.into()).ok());
            if !self.fetch_values(keys.collect(), &mut fetched)? {
                return Ok(None);
            }
            fetched.values.values().flatten().filter(|_| needs_rows).cloned().collect()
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
            fetched.pairs.iter().filter(|_| needs_rows).map(|(_, it)| it.clone()).collect()
        };
        if needs_rows {
            let keys = handles.iter().map(|it| key::row_key(scan.source.table.id, it).into());
            if !self.fetch_values(keys.collect(), &mut fetched)? {
                return Ok(None);
            }
        }
        Ok(Some(Ahead::Fetched(fetched)))
    }

    /// Returns `false` if the values do not fit in memory.
    fn fetch_values(&mut self, mut keys: Vec<Bytes>, fetched: &mut Fetched) -> Result<bool> {
        keys.sort_unstable();
        keys.dedup();
        let (mut rest, mut count) = (&keys[..], FETCH_FIRST);
        while let Some(keys) = rest.split_off(..count.min(rest.len())).filter(|it| !it.is_empty()) {
            let values = self.txn()?.get_many(keys)?;
            let sizes =
                keys.iter().chain(values.iter().flatten()).map(|it| size_of::<Bytes>() + it.len());
            if is_full(&mut fetched.memory, sizes.sum()) {
                return Ok(false);
            }
            fetched.values.extend(keys.iter().cloned().zip(values));
            count *= 2;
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
