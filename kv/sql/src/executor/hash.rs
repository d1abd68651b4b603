//! The inner side of a join: a [`HashTable`], or lookups until they have cost as much as building one.

use std::ptr;
use std::rc::Rc;

use super::hash_table::{HashTable, Size};
use super::{Consumer, Executor, partials};
use crate::error::{Kind, Result};
use crate::plan::{Hash, Operator, Plan};

/// The number of scanned rows that cost about as much as one index lookup.
const ROWS_PER_LOOKUP: usize = 32;

/// The same for one of many keys that are [fetched together](super::ahead).
const ROWS_PER_KEY: usize = 3;

/// The number of rows in a hash table whose comparison costs about as much as scanning one.
const COMPARED_PER_ROW: usize = 4;

/// The cost of a lookup, in scanned rows, from which the probe of a table in a file is cheaper.
const ROWS_PER_READ: usize = 16;

/// The cost of lookups, in scanned rows, at which a hash table is first considered.
const COST_MIN: usize = 1024;

/// The cost of an operator's lookups so far, and at the last attempt to build its table, in scanned rows.
#[derive(Default)]
pub(super) struct Spent {
    now: usize,
    tried: usize,
    /// The number of those lookups.
    probes: usize,
}

impl<'a> Executor<'a> {
    pub(super) fn probe(
        &mut self,
        input: &Plan,
        hash: &Hash,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let table = match &hash.lookup {
            None => self.table_for(input, hash)?,
            Some(_) if let Some(table) = self.cached(input, &hash.outer) => table,
            Some(lookup) if self.is_rehearsing => return self.run(lookup, consume),
            Some(lookup) => match self.build_if_cheaper(input, hash, lookup)? {
                Some(table) => table,
                None => return self.look_up(input, lookup, consume),
            },
        };
        let mut buffer = std::mem::take(&mut self.key_buffer);
        let key = self.hash_key_of((&hash.probe, hash.strict), &mut buffer)?;
        let rows = key.map(|it| table.get(Some(it)));
        self.key_buffer = buffer;
        let mut rows = rows.into_iter().flatten().peekable();
        table.note_probe(rows.peek().is_some());
        self.each(rows, |executor, row| {
            let row = row?;
            executor.restore(&table.slots, &row);
            executor.partials = partials::from_values(&row[table.slots.len()..]);
            // If a filter drops the row, its partial results must not stay for the next one.
            consume(executor).inspect(|_| executor.partials = None)
        })
    }

    /// Returns the table of a hash operator without lookups, which it may have to build now.
    pub(super) fn table_for(&mut self, input: &Plan, hash: &Hash) -> Result<Rc<HashTable>> {
        self.cached(input, &hash.outer).map_or_else(|| self.build_for(input, hash, Size::ANY), Ok)
    }

    /// Runs the lookup of a hash operator. It may read far more rows than the join keeps.
    fn look_up(&mut self, input: &Plan, lookup: &Plan, consume: Consumer<'_, 'a>) -> Result<bool> {
        // The request of a scan, and as many rows as that costs, are counted already.
        let (request_rows, counted) = match lookup {
            Plan::Scan(_) => (0, ROWS_PER_LOOKUP),
            _ => (ROWS_PER_LOOKUP, 0),
        };
        let requests = |it: &Self| it.txn.as_ref().map_or(0, |it| it.requests as usize);
        let work = |it: &Self| it.scanned + request_rows * requests(it);
        let mut before = work(self);
        // A hash table would not save the work of the later tables of the join.
        let wants_more = self.run(lookup, &mut |executor| {
            let own = work(executor);
            consume(executor).inspect(|_| before += work(executor) - own)
        })?;
        self.lookups.entry(input).or_default().now += (work(self) - before).saturating_sub(counted);
        Ok(wants_more)
    }

    /// Accounts for a lookup in place of a plan, and returns the number of those so far.
    pub(super) fn count_lookup(&mut self, plan: &Plan) -> usize {
        let spent = self.lookups.entry(plan).or_default();
        spent.now += ROWS_PER_LOOKUP;
        spent.now / ROWS_PER_LOOKUP
    }

    /// Adds what was fetched for an operator to the cost of its lookups: pairs, keys or ranges, and requests.
    pub(super) fn count_fetched(
        &mut self,
        input: &Plan,
        pairs: usize,
        keys: usize,
        requests: usize,
    ) {
        self.lookups.entry(input).or_default().now +=
            pairs + ROWS_PER_KEY * keys + ROWS_PER_LOOKUP * requests;
    }

    /// Tries to read a table for the cost of the lookups so far, once that reaches its expected size and whenever it has
    /// doubled. So a join costs a small multiple of the better of both methods, even without statistics.
    ///
    /// A table is dropped if a probe would compare so many rows that a [finer lookup](Hash::has_finer_lookup) costs less.
    /// Only lookups that read many rows give way to a table that does not fit in memory.
    fn build_if_cheaper(
        &mut self,
        input: &Plan,
        hash: &Hash,
        lookup: &Plan,
    ) -> Result<Option<Rc<HashTable>>> {
        let is_fetched = lookup.first_scan().is_some_and(|it| self.has_fetched(it));
        let cost = if is_fetched { 1 } else { ROWS_PER_LOOKUP };
        let spent = self.lookups.entry(input).or_default();
        (spent.now, spent.probes) = (spent.now + cost, spent.probes + 1);
        let cost = spent.now;
        if cost < COST_MIN.max(hash.rows).max(2 * spent.tried) {
            return Ok(None);
        }
        spent.tried = cost;
        let compared_max = COMPARED_PER_ROW * cost / spent.probes;
        let may_spill = cost / spent.probes >= ROWS_PER_READ && !hash.has_finer_lookup;
        // The table may have grown a little.
        let limit = cost + cost / 2;
        if self.txn()?.is_serializable() {
            return Ok(None);
        }
        let size = if may_spill { Size::AtMost(limit) } else { Size::InMemory(limit) };
        match self.build_for(input, hash, size) {
            Ok(table)
                if table.len < limit
                    && !(hash.has_finer_lookup && table.rows_per_key() > compared_max)
                    && (may_spill || self.memory.check(self.resources.memory_max / 2).is_ok()) =>
            {
                self.release_tables(lookup);
                Ok(Some(table))
            }
            Err(error) if error.kind != Kind::OutOfMemory => Err(error),
            _ => Ok(self.tables.remove(&ptr::from_ref(input)).and(None)),
        }
    }

    /// Reads the input of a hash operator.
    fn build_for(&mut self, input: &Plan, hash: &Hash, size: Size) -> Result<Rc<HashTable>> {
        self.end_rehearsal()?;
        let keys = (&hash.build[..], hash.strict);
        let table = self.build(
            input,
            keys,
            (self.read_among(&hash.kept), hash.partials),
            &hash.outer,
            size,
        );
        if hash.outer.is_empty() {
            self.release_tables(input);
        }
        table
    }

    /// Drops the hash tables of the joins in a plan that is not expected to run again.
    fn release_tables(&mut self, plan: &Plan) {
        if let Plan::Unary(input, Operator::Hash(_)) = plan {
            self.tables.remove(&ptr::from_ref(&**input));
        }
        plan.inputs().for_each(|it| self.release_tables(it));
    }
}
