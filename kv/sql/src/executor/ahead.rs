//! Lookups for many rows at once.
//!
//! A join runs its inner side for each outer row, and so does a correlated subquery. One at a time, each lookup would wait
//! for a round trip. So the operator collects a batch of outer rows, fetches what their lookups are going to read, and
//! then passes the rows on as it would have. The scans find their pairs [fetched](super::fetched), or else ask the stores.
//! If the inner side has joins or subqueries itself, a [rehearsal](super::rehearsal) finds their keys.
//!
//! The result is the same, since nothing shows that the input has run ahead: it has no effects, and its warnings and
//! errors wait in the batch for their turn.

use std::ptr;

use foldhash::HashSet;

use super::fetched::{Ahead, Needs, PAIRS_MAX, is_full};
use super::join_filter::Filterable;
use super::memory::Reservation;
use super::rehearsal::Rehearsed;
use super::{Consumer, Executor, Partials, first_pages, runtime_filter};
use crate::datum::Value;
use crate::error::{Error, Result};
use crate::plan::{Expr, Lookup, Plan, RANKS, Scan, Slot, has_subquery, have_effects, lookups_in};

/// Rows of the first batch, unless the query has a limit. Each further batch is four times as large.
const BATCH_FIRST: usize = 32;
const BATCH_MAX: usize = 512;

/// Maximum number of batches that the rows of one filter pass in turn.
const BATCHES_MAX: usize = 4;

/// Number of pairs that a fetch of long ranges aims at.
const FETCHED_PAIRS: usize = PAIRS_MAX * BATCH_MAX;

/// Rows that wait to be passed on.
struct Batch<'l, 'p> {
    lookups: &'l [Lookup<'p>],
    /// The hash table that they probe, as long as they are all rows so far.
    filterable: Option<Filterable<'p>>,
    /// The slots of the input whose values matter.
    slots: Vec<Slot>,
    rows: Vec<Held>,
    rows_max: usize,
    /// Whether the consumer probably stops after some rows.
    is_limited: bool,
    /// The number of rows whose lookups are fetched at once. It shrinks if they have many pairs, or do not fit in memory.
    fetched_max: usize,
    /// The number of the statement's warnings that are not held back.
    warnings: usize,
    memory: Reservation,
}

/// A row of a batch.
#[derive(Default)]
struct Held {
    values: Vec<Value>,
    partials: Partials,
    /// The warnings that came before it.
    warnings: Vec<Error>,
}

/// Result of the fetch of one lookup.
enum Fetch {
    Done(Ahead),
    /// Its rehearsal was [incomplete](Rehearsed::Incomplete).
    Incomplete,
    /// Its pairs do not fit in memory.
    TooLarge,
}

impl<'a> Executor<'a> {
    /// Runs `right` for each row of `left`. If it can take a runtime filter, the rows are held until they are too many.
    pub(super) fn join(
        &mut self,
        left: &Plan,
        right: &Plan,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        self.with_join_filters(left, right, |executor, filterable| {
            executor.run_batched(left, &[], (&right.lookups(), filterable), &mut |executor| {
                executor.multiplying(|it, consume| it.run(right, consume), consume)
            })
        })
    }

    /// Passes on the rows of a plan to a consumer that makes `lookups` for each.
    pub(super) fn run_ahead(
        &mut self,
        input: &Plan,
        lookups: &[Lookup<'_>],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        self.run_batched(input, &[], (lookups, None), consume)
    }

    /// Filters rows, and fetches the lookups of subqueries for those that pass the conditions before them.
    pub(super) fn filter_with_subqueries(
        &mut self,
        input: &Plan,
        conditions: &[Expr],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let split = (!self.is_rehearsing).then(|| self.split(input, conditions)).flatten();
        let Some((early, late)) = split.map(|at| conditions.split_at(at)) else {
            return self.filter(input, conditions, consume);
        };
        self.run_batched(input, early, (&lookups_in(late), None), &mut |executor| {
            Ok(!executor.passes(late)? || consume(executor)?)
        })
    }

    /// Returns the number of conditions that a row passes before it enters the last batch; `None` if they make no lookups.
    fn split(&mut self, input: &Plan, conditions: &[Expr]) -> Option<usize> {
        let slots = self.slots.len();
        let find = || {
            let first = conditions.iter().position(|it| !lookups_in([it]).is_empty())?;
            // Under a limit, filling a later batch could take many more rows than are needed.
            let later =
                input.expected().is_none().then(|| last_batched(&conditions[first..], slots));
            Some(first + later.unwrap_or(0))
        };
        let has_subqueries = conditions.iter().any(has_subquery);
        has_subqueries.then(|| *self.splits.entry(conditions).or_insert_with(find))?
    }

    fn run_batched<'p>(
        &mut self,
        input: &Plan,
        conditions: &[Expr],
        (lookups, filterable): (&[Lookup<'p>], Option<Filterable<'p>>),
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        // All that a serializable transaction reads can conflict.
        if !self.is_worth_holding(lookups, filterable)
            || self.txn()?.is_serializable()
            || conditions.iter().any(Expr::is_volatile)
            || !input.may_run_ahead(self.slots.len())
        {
            return self.filter_with_subqueries(input, conditions, consume);
        }
        let mut batch = Batch {
            lookups,
            filterable,
            slots: self.read_among(&input.filled_slots()),
            rows: Vec::new(),
            rows_max: match filterable {
                Some(_) => runtime_filter::ROWS_MAX,
                None => input.expected().unwrap_or(BATCH_FIRST).clamp(1, BATCH_MAX),
            },
            is_limited: input.expected().is_some(),
            fetched_max: BATCH_MAX,
            warnings: self.warnings.len(),
            memory: self.memory.sibling(),
        };
        let ended =
            self.filter_with_subqueries(input, conditions, &mut |it| it.hold(&mut batch, consume));
        if let Some(table) = batch.filterable {
            self.filter_table(table, |slot| {
                let at = batch.slots.iter().position(|it| *it == slot)?;
                Some(batch.rows.iter().map(|it| it.values[at].clone()).collect())
            });
        }
        let wants_more = match ended {
            Err(error) if !error.is_of_row() => Err(error),
            // The consumer may stop before the row that has failed.
            ended => {
                self.pass_on(&mut batch, consume).and_then(|it| if it { ended } else { Ok(false) })
            }
        };
        lookups.iter().for_each(|it| self.drop_fetched(it));
        wants_more
    }

    fn drop_fetched(&mut self, lookup: &Lookup<'_>) {
        if let Some(Ahead::Fetched(_)) = self.ahead.get(&key_of(lookup)) {
            self.ahead.remove(&key_of(lookup));
        }
    }

    fn is_worth_holding(&self, lookups: &[Lookup<'_>], filterable: Option<Filterable<'_>>) -> bool {
        !self.is_rehearsing
            && (filterable.is_some() || lookups.iter().any(|it| self.is_worth_fetching(it)))
    }

    fn is_worth_fetching(&self, lookup: &Lookup<'_>) -> bool {
        let is_fetched_outside = self.fetched_among(lookup.scan, lookup.rank + 1..RANKS).is_some();
        let mut replacements = lookup.hashed.into_iter().chain(lookup.subquery);
        !(is_fetched_outside || matches!(self.ahead.get(&key_of(lookup)), Some(Ahead::Wide)))
            && replacements.all(|input| !self.tables.contains_key(&ptr::from_ref(input)))
    }

    /// Adds the row in the slots to a batch, and passes that on if it is full.
    fn hold(&mut self, batch: &mut Batch<'_, '_>, consume: Consumer<'_, 'a>) -> Result<bool> {
        if batch.rows.is_empty() && !self.is_worth_holding(batch.lookups, batch.filterable) {
            let wants_more = consume(self);
            batch.warnings = self.warnings.len();
            return wants_more;
        }
        let (values, partials) = (self.save(&batch.slots), self.partials.take());
        let held = values.iter().chain(partials.iter().flat_map(|it| it.iter().map(|it| &it.1)));
        let is_full = is_full(&mut batch.memory, held.map(Value::memory_bytes).sum());
        batch.rows.push(Held {
            values,
            partials,
            warnings: self.warnings.split_off(batch.warnings),
        });
        if is_full || batch.rows.len() >= batch.rows_max {
            batch.filterable = None;
            self.pass_on(batch, consume)
        } else {
            Ok(true)
        }
    }

    /// Empties a batch. The slots are left with its last row, on which the input may go on.
    fn pass_on(&mut self, batch: &mut Batch<'_, '_>, consume: Consumer<'_, 'a>) -> Result<bool> {
        let mut rows = std::mem::take(&mut batch.rows);
        if rows.is_empty() {
            return Ok(true);
        }
        let last_warnings = self.warnings.split_off(batch.warnings);
        (batch.rows_max, batch.memory) = (BATCH_MAX.min(4 * batch.rows_max), self.memory.sibling());
        let mut wants_more = Ok(true);
        while !rows.is_empty() && wants_more == Ok(true) {
            let count = rows.len().min(batch.fetched_max);
            batch.lookups.iter().for_each(|it| self.drop_fetched(it));
            if !self.fetch_all(batch, &rows[..count])? {
                batch.fetched_max = count / 2;
                // What was fetched in vain says nothing about its scan.
                batch.lookups.iter().for_each(|it| self.idle.forget(it.scan));
                continue;
            }
            let mut misses = self.idle.misses;
            wants_more = self.each(0..count, |executor, at| {
                if std::mem::replace(&mut misses, executor.idle.misses) != executor.idle.misses {
                    executor.fetch_all(batch, &rows[at..count])?;
                }
                let Held { values, partials, warnings } = std::mem::take(&mut rows[at]);
                executor.fill(&batch.slots, values);
                executor.partials = partials;
                warnings.into_iter().for_each(|it| executor.note(it));
                consume(executor)
            });
            rows.drain(..count);
        }
        if wants_more == Ok(true) {
            last_warnings.into_iter().for_each(|it| self.note(it));
        }
        batch.warnings = self.warnings.len();
        wants_more
    }

    /// Fetches the missing lookups for some rows of a batch, if they are several. Returns `false` if that takes too much memory.
    fn fetch_all(&mut self, batch: &mut Batch<'_, '_>, rows: &[Held]) -> Result<bool> {
        for lookup in batch.lookups {
            if rows.len() <= 1
                || self.ahead.contains_key(&key_of(lookup))
                || !self.is_worth_fetching(lookup)
                || self.idle.passes_over(lookup.scan)
            {
                continue;
            }
            let before = self.txn()?.requests;
            let ahead = match self.fetch_lookup(batch, lookup, rows)? {
                Fetch::Done(ahead) => ahead,
                Fetch::Incomplete => continue,
                Fetch::TooLarge => return Ok(false),
            };
            let requests = (self.txn()?.requests - before) as usize;
            if let Ahead::Fetched(fetched) = &ahead {
                let (pairs, keys) = fetched.counts();
                if let Some(input) = lookup.hashed.or(lookup.subquery) {
                    self.count_fetched(input, pairs, keys, requests);
                }
                let fitting = FETCHED_PAIRS * rows.len() / pairs.max(1);
                batch.fetched_max = batch.fetched_max.min(fitting.max(BATCH_FIRST));
                self.idle.note_fetch(lookup.scan);
            }
            self.ahead.insert(key_of(lookup), ahead);
        }
        Ok(true)
    }

    fn fetch_lookup(
        &mut self,
        batch: &Batch<'_, '_>,
        lookup @ Lookup { scan, .. }: &Lookup<'_>,
        rows: &[Held],
    ) -> Result<Fetch> {
        let found = match lookup.is_indirect() {
            true => self.rehearse(lookup, &batch.slots, rows.iter().map(|it| &it.values[..]))?,
            false => Rehearsed::Needs(self.needs_of(scan, &batch.slots, rows), rows.len()),
        };
        let ahead = match found {
            Rehearsed::Needs(Needs::Ranges(ranges), count) => {
                match self.fetch(scan, ranges, count, batch.is_limited)? {
                    Some(Ahead::Wide) if first_pages::may_end_early(scan) => {
                        self.long_scans.entry(*scan).or_default();
                        return self.fetch_lookup(batch, lookup, rows);
                    }
                    ahead => ahead,
                }
            }
            Rehearsed::Needs(Needs::FirstPages(cursors), _) if !cursors.is_empty() => {
                self.fetch_first_pages(scan, cursors)?.map(Ahead::Fetched)
            }
            // Lookups of several ranges have no single first page.
            Rehearsed::Needs(..) | Rehearsed::Useless => Some(Ahead::Wide),
            Rehearsed::Incomplete => return Ok(Fetch::Incomplete),
        };
        Ok(ahead.map_or(Fetch::TooLarge, Fetch::Done))
    }

    /// Returns the reads of a scan for some rows. The scan itself reports what is wrong with a key.
    fn needs_of(&mut self, scan: &Scan, slots: &[Slot], rows: &[Held]) -> Needs {
        let (mut needs, mut ranges, warnings) = (self.no_needs(scan), 0, self.warnings.len());
        for row in rows {
            self.restore(slots, &row.values);
            ranges += self.add_needs(scan, &mut needs).unwrap_or_default();
            if ranges > PAIRS_MAX * BATCH_MAX {
                break;
            }
        }
        self.warnings.truncate(warnings);
        needs
    }
}

/// Returns the position of the last condition that should get a batch of its own, with the rows that pass those before it.
fn last_batched(conditions: &[Expr], slots: usize) -> usize {
    let is_separable = |at: &usize| {
        let (early, late) = conditions.split_at(*at);
        // Each batch would drop the pairs that the other has fetched for a shared subquery.
        let scans: HashSet<*const Scan> =
            lookups_in(early).iter().map(|it| ptr::from_ref(it.scan)).collect();
        !have_effects(early, slots)
            && !lookups_in(late).iter().any(|it| scans.contains(&ptr::from_ref(it.scan)))
    };
    let later = (1..conditions.len()).filter(|at| !lookups_in([&conditions[*at]]).is_empty());
    later.take(BATCHES_MAX - 1).filter(is_separable).last().unwrap_or(0)
}

/// Returns the key under which the pairs of a lookup are kept.
fn key_of(lookup: &Lookup<'_>) -> (*const Scan, usize) {
    (lookup.scan, lookup.rank)
}
