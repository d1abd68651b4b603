//! Rows that are read once and used many times: the inner sides of joins, and those of [subqueries](super::subquery).

use std::cell::OnceCell;
use std::cmp::Ordering;
use std::collections::HashMap;
use std::ptr;
use std::rc::Rc;

use super::memory::Reservation;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Kind, Result};
use crate::plan::{Expr, Hash, Plan, Slot};

/// The number of scanned rows that cost about as much as one index lookup.
const ROWS_PER_LOOKUP: usize = 32;

/// The same for one of many keys that are [fetched together](super::ahead).
const ROWS_PER_KEY: usize = 3;

/// The cost of lookups, in scanned rows, at which a hash table is first considered.
const COST_MIN: usize = 1024;

/// The cost of an operator's lookups so far, and at the last attempt to build its table, in scanned rows.
#[derive(Default)]
pub(super) struct Spent {
    now: usize,
    tried: usize,
}

/// Rows by their keys. Those with a null in the key are under `None`.
pub(super) struct HashTable {
    rows: HashMap<Option<Vec<u8>>, Vec<Vec<Value>>>,
    pub(super) len: usize,
    /// The positions of its rows in the order of their first values, if it has no keys.
    order: OnceCell<Vec<usize>>,
    /// The values of the outer slots for which it was built.
    outer: Vec<Value>,
    /// The ids of the tables that were scanned for it.
    scanned_tables: Vec<u64>,
    memory: Reservation,
}

impl HashTable {
    pub(super) fn get(&self, key: Option<Vec<u8>>) -> &[Vec<Value>] {
        self.rows.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Whether it depends on an outer row, or on the rows of a table.
    pub(super) fn may_depend_on(&self, table: u64) -> bool {
        !self.outer.is_empty() || self.scanned_tables.contains(&table)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Vec<Value>> {
        self.rows.values().flatten()
    }

    /// Returns the rows of a table without keys that decide every comparison of a value with any of its first values:
    /// a null, the least, the greatest, and the first that is not less than the value.
    pub(super) fn deciding(&self, value: &Value) -> impl Iterator<Item = &Vec<Value>> {
        let rows = self.get(Some(Vec::new()));
        let order = self.order.get_or_init(|| {
            let mut order: Vec<usize> = (0..rows.len()).collect();
            order.sort_by(|a, b| {
                let (a, b) = (&rows[*a][0], &rows[*b][0]);
                a.compare(b).unwrap_or_else(|| b.is_null().cmp(&a.is_null()))
            });
            order
        });
        let least = order.partition_point(|at| rows[*at][0].is_null());
        let is_less = |at: &usize| rows[*at][0].compare(value).is_none_or(Ordering::is_lt);
        let places = [0, least, order.len().saturating_sub(1), order.partition_point(is_less)];
        places.into_iter().filter_map(|it| Some(&rows[*order.get(it)?]))
    }
}

impl<'a> Executor<'a> {
    pub(super) fn probe(
        &mut self,
        input: &Plan,
        hash: &Hash,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let table = match (self.cached(input, &hash.outer), &hash.lookup) {
            (Some(table), _) => table,
            (None, None) => self.build(input, &hash.build, &hash.kept, &hash.outer, usize::MAX)?,
            (None, Some(lookup)) => match self.build_if_cheaper(input, hash, lookup)? {
                Some(table) => table,
                None => return self.look_up(input, lookup, consume),
            },
        };
        let key = hash_key(&self.eval_all(&hash.probe)?);
        if key.is_none() && !hash.matches_nulls {
            return Ok(true);
        }
        self.each(table.get(key), |executor, row| {
            executor.restore(&hash.kept, row);
            consume(executor)
        })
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
        let before = work(self);
        let wants_more = self.run(lookup, consume)?;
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
    fn build_if_cheaper(
        &mut self,
        input: &Plan,
        hash: &Hash,
        lookup: &Plan,
    ) -> Result<Option<Rc<HashTable>>> {
        let is_fetched = lookup.first_scan().is_some_and(|it| self.has_fetched(it));
        let cost = if is_fetched { 1 } else { ROWS_PER_LOOKUP };
        let spent = self.lookups.entry(input).or_default();
        spent.now += cost;
        let cost = spent.now;
        if cost < COST_MIN.max(hash.rows).max(2 * spent.tried) {
            return Ok(None);
        }
        spent.tried = cost;
        // The table may have grown a little.
        let limit = cost + cost / 2;
        if self.txn()?.is_serializable() {
            return Ok(None);
        }
        match self.build(input, &hash.build, &hash.kept, &hash.outer, limit) {
            Ok(table)
                if table.len < limit
                    && self.memory.check(self.resources.memory_max / 2).is_ok() =>
            {
                Ok(Some(table))
            }
            Err(error) if error.kind != Kind::OutOfMemory => Err(error),
            _ => Ok(self.tables.remove(&ptr::from_ref(input)).and(None)),
        }
    }

    pub(super) fn cached(&self, plan: &Plan, outer: &[Slot]) -> Option<Rc<HashTable>> {
        self.tables.get(&ptr::from_ref(plan)).filter(|it| it.outer == self.save(outer)).cloned()
    }

    /// Reads and caches at most `limit` rows of a plan.
    pub(super) fn build(
        &mut self,
        plan: &Plan,
        keys: &[Expr],
        kept: &[Slot],
        outer: &[Slot],
        limit: usize,
    ) -> Result<Rc<HashTable>> {
        self.tables.remove(&ptr::from_ref(plan));
        let mut table = HashTable {
            rows: HashMap::new(),
            len: 0,
            order: OnceCell::new(),
            outer: self.save(outer),
            scanned_tables: Vec::new(),
            memory: self.memory.sibling(),
        };
        let earlier = std::mem::take(&mut self.scanned_tables);
        let ended = self.run(plan, &mut |executor| {
            let (key, row) = (hash_key(&executor.eval_all(keys)?), executor.save(kept));
            table.memory.add(key.as_ref().map_or(0, Vec::len))?;
            table.memory.add_row(&row)?;
            table.rows.entry(key).or_default().push(row);
            table.len += 1;
            Ok(table.len < limit)
        });
        table.scanned_tables = std::mem::replace(&mut self.scanned_tables, earlier);
        table.scanned_tables.iter().for_each(|it| self.note_scan(*it));
        ended.map(|_| self.tables.entry(plan).or_insert(Rc::new(table)).clone())
    }

    pub(super) fn note_scan(&mut self, table: u64) {
        if !self.scanned_tables.contains(&table) {
            self.scanned_tables.push(table);
        }
    }
}

pub(super) fn hash_key<'v>(values: impl IntoIterator<Item = &'v Value> + Clone) -> Option<Vec<u8>> {
    (!values.clone().into_iter().any(Value::is_null)).then(|| key::transient(values))
}
