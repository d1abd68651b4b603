//! Lookups for many rows at once.
//!
//! A join runs its inner side for each outer row, and so does a correlated subquery. One at a time, each lookup would wait
//! for a round trip. So the operator collects a batch of outer rows, fetches what their lookups are going to read, and
//! then passes the rows on as it would have. The scans find their pairs in [`Fetched`], or else ask the stores.
//!
//! The result is the same, since nothing shows that the input has run ahead: it has no effects, and its warnings and
//! errors wait in the batch for their turn.

use std::collections::HashMap;
use std::ptr;

use bytes::Bytes;

use super::memory::Reservation;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::codec::range::{self, KeyRange};
use crate::datum::Value;
use crate::error::{Error, Kind, Result};
use crate::plan::{Expr, Lookup, Plan, Scan, Slot};
use crate::store::rows::checked;

/// Rows of the first batch, unless the query has a limit. Each further batch is four times as large.
const BATCH_FIRST: usize = 32;
const BATCH_MAX: usize = 512;

/// Average number of pairs of a lookup from which it is worth a round trip of its own.
const PAIRS_MAX: usize = 64;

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

/// Rows that wait to be passed on.
struct Batch<'l, 'p> {
    lookups: &'l [Lookup<'p>],
    /// The slots whose values matter.
    slots: Vec<Slot>,
    /// Each with the warnings that came before it.
    rows: Vec<(Vec<Value>, Vec<Error>)>,
    rows_max: usize,
    /// The number of the statement's warnings that are not held back.
    warnings: usize,
    memory: Reservation,
}

impl Fetched {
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

impl<'a> Executor<'a> {
    /// Passes on the rows of a plan that satisfy some conditions, to a consumer that makes `lookups` for each.
    pub(super) fn run_ahead(
        &mut self,
        input: &Plan,
        conditions: &[Expr],
        lookups: &[Lookup<'_>],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        // All that a serializable transaction reads can conflict.
        if !lookups.iter().any(|it| self.is_worth_fetching(*it))
            || self.txn()?.is_serializable()
            || conditions.iter().any(Expr::is_volatile)
            || !input.may_run_ahead(self.slots.len())
        {
            return self.filter(input, conditions, consume);
        }
        let mut batch = Batch {
            lookups,
            slots: (0..self.slots.len()).filter(|it| self.reads(*it)).collect(),
            rows: Vec::new(),
            rows_max: input.expected().unwrap_or(BATCH_FIRST).clamp(1, BATCH_MAX),
            warnings: self.warnings.len(),
            memory: self.memory.sibling(),
        };
        let ended =
            self.filter(input, conditions, &mut |executor| executor.hold(&mut batch, consume));
        let wants_more = match ended {
            Err(error) if !is_of_row(error.kind) => Err(error),
            // The consumer may stop before the row that has failed.
            ended => {
                self.pass_on(&mut batch, consume).and_then(|it| if it { ended } else { Ok(false) })
            }
        };
        for lookup in lookups.iter().filter(|it| self.has_fetched(it.scan)).collect::<Vec<_>>() {
            self.ahead.remove(&ptr::from_ref(lookup.scan));
        }
        wants_more
    }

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
        match self.ahead.get(&ptr::from_ref(scan))? {
            Ahead::Fetched(fetched) => Some(fetched),
            Ahead::Wide => None,
        }
    }

    fn is_worth_fetching(&self, Lookup { scan, hashed }: Lookup<'_>) -> bool {
        !matches!(self.ahead.get(&ptr::from_ref(scan)), Some(Ahead::Wide))
            && hashed.is_none_or(|input| !self.tables.contains_key(&ptr::from_ref(input)))
    }

    /// Adds the row in the slots to a batch, and passes that on if it is full.
    fn hold(&mut self, batch: &mut Batch<'_, '_>, consume: Consumer<'_, 'a>) -> Result<bool> {
        if batch.rows.is_empty() && !batch.lookups.iter().any(|it| self.is_worth_fetching(*it)) {
            let wants_more = consume(self);
            batch.warnings = self.warnings.len();
            return wants_more;
        }
        let row = self.save(&batch.slots);
        let is_full = is_full(&mut batch.memory, row.iter().map(Value::memory_bytes).sum());
        batch.rows.push((row, self.warnings.split_off(batch.warnings)));
        if is_full || batch.rows.len() >= batch.rows_max {
            self.pass_on(batch, consume)
        } else {
            Ok(true)
        }
    }

    /// Empties a batch. The slots are left with its last row, on which the input may go on.
    fn pass_on(&mut self, batch: &mut Batch<'_, '_>, consume: Consumer<'_, 'a>) -> Result<bool> {
        let rows = std::mem::take(&mut batch.rows);
        if rows.is_empty() {
            return Ok(true);
        }
        let last_warnings = self.warnings.split_off(batch.warnings);
        (batch.rows_max, batch.memory) = (BATCH_MAX.min(4 * batch.rows_max), self.memory.sibling());
        for lookup in batch.lookups {
            if rows.len() > 1 && self.is_worth_fetching(*lookup) {
                self.ahead.remove(&ptr::from_ref(lookup.scan));
                let ranges = self.ranges_for(lookup.scan, &batch.slots, &rows);
                let before = self.txn()?.requests;
                let ahead = self.fetch(lookup.scan, ranges, rows.len())?;
                let requests = (self.txn()?.requests - before) as usize;
                if let (Some(input), Ahead::Fetched(fetched)) = (lookup.hashed, &ahead) {
                    let keys = fetched.values.len() + fetched.ranges.len();
                    self.count_fetched(input, fetched.pairs.len(), keys, requests);
                }
                self.ahead.insert(lookup.scan, ahead);
            }
        }
        let wants_more = self.each(rows, |executor, (row, warnings)| {
            batch.slots.iter().zip(row).for_each(|(slot, value)| executor.slots[*slot] = value);
            warnings.into_iter().for_each(|it| executor.note(it));
            consume(executor)
        });
        if wants_more == Ok(true) {
            last_warnings.into_iter().for_each(|it| self.note(it));
        }
        batch.warnings = self.warnings.len();
        wants_more
    }

    /// Returns the ranges of a scan for some rows. The scan itself reports what is wrong with a key.
    fn ranges_for(
        &mut self,
        scan: &Scan,
        slots: &[Slot],
        rows: &[(Vec<Value>, Vec<Error>)],
    ) -> Vec<KeyRange> {
        let (mut ranges, warnings) = (Vec::new(), self.warnings.len());
        for (row, _) in rows {
            self.restore(slots, row);
            ranges.extend(self.key_ranges(scan).unwrap_or_default());
            if ranges.len() > PAIRS_MAX * BATCH_MAX {
                break;
            }
        }
        self.warnings.truncate(warnings);
        ranges
    }

    /// Reads the ranges of a number of lookups, and the rows of index entries, as far as the memory allows.
    fn fetch(&mut self, scan: &Scan, ranges: Vec<KeyRange>, lookups: usize) -> Result<Ahead> {
        let mut fetched = Fetched {
            ranges: Vec::new(),
            pairs: Vec::new(),
            values: HashMap::new(),
            memory: self.memory.sibling(),
        };
        let handles: Vec<Bytes> = if scan.is_point_get() {
            let keys = ranges.into_iter().filter_map(|it| checked(it.start.into()).ok());
            self.fetch_values(keys.collect(), &mut fetched)?;
            fetched.values.values().flatten().cloned().collect()
        } else {
            fetched.ranges = joined(ranges);
            let mut cursor = self.plain_cursor(fetched.ranges.clone())?;
            while let Some(pairs) = cursor.next_page(self.txn()?)? {
                let bytes = pairs
                    .iter()
                    .map(|(key, value)| size_of::<(Bytes, Bytes)>() + key.len() + value.len());
                let is_full = is_full(&mut fetched.memory, bytes.sum());
                fetched.pairs.extend(pairs);
                if is_full || fetched.pairs.len() > PAIRS_MAX * lookups {
                    return Ok(Ahead::Wide);
                }
            }
            fetched.pairs.iter().map(|(_, value)| value.clone()).collect()
        };
        if scan.index.is_some() && !self.is_covered(scan) {
            let keys = handles.iter().map(|it| key::row_key(scan.source.table.id, it).into());
            self.fetch_values(keys.collect(), &mut fetched)?;
        }
        Ok(Ahead::Fetched(fetched))
    }

    fn fetch_values(&mut self, mut keys: Vec<Bytes>, fetched: &mut Fetched) -> Result<()> {
        keys.sort_unstable();
        keys.dedup();
        let (mut rest, mut count) = (&keys[..], FETCH_FIRST);
        while let Some(keys) = rest.split_off(..count.min(rest.len())).filter(|it| !it.is_empty()) {
            let values = self.txn()?.get_many(keys)?;
            let sizes =
                keys.iter().chain(values.iter().flatten()).map(|it| size_of::<Bytes>() + it.len());
            if is_full(&mut fetched.memory, sizes.sum()) {
                (fetched.values, fetched.memory) = (HashMap::new(), self.memory.sibling());
                break;
            }
            fetched.values.extend(keys.iter().cloned().zip(values));
            count *= 2;
        }
        Ok(())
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
fn is_full(memory: &mut Reservation, bytes: usize) -> bool {
    memory.add(bytes).is_err() || memory.is_beyond(MEMORY_SHARE)
}

/// Whether an error is due to the values of a row, and not to the state of the statement or of the cluster.
fn is_of_row(kind: Kind) -> bool {
    use Kind::{Conflict, Interrupted, LockTimeout, SchemaChanged, Timeout, Unavailable};
    ![Conflict, Interrupted, LockTimeout, SchemaChanged, Timeout, Unavailable].contains(&kind)
}
