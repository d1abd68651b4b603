//! Rows that are read once and used many times: the inner sides of joins, and subqueries.

use std::collections::HashMap;
use std::ptr;
use std::rc::Rc;

use expr::connect;

use super::memory::Reservation;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::datum::{Type, Value};
use crate::error::{Kind, Result, bail};
use crate::plan::{Expr, Hash, Plan, Slot, Subquery, Test, slots_of};
use crate::syntax::ast::Comparison;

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
    len: usize,
    /// The values of the outer slots for which it was built.
    outer: Vec<Value>,
    memory: Reservation,
}

impl HashTable {
    fn get(&self, key: Option<Vec<u8>>) -> &[Vec<Value>] {
        self.rows.get(&key).map_or(&[], Vec::as_slice)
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
        let Some(key) = hash_key(&self.eval_all(&hash.probe)?) else { return Ok(true) };
        self.each(table.get(Some(key)), |executor, row| {
            executor.restore(&hash.kept, row);
            consume(executor)
        })
    }

    /// Runs the lookup of a hash operator. That of a derived table may read far more rows than it produces.
    fn look_up(&mut self, input: &Plan, lookup: &Plan, consume: Consumer<'_, 'a>) -> Result<bool> {
        let before = self.scanned;
        let wants_more = self.run(lookup, consume)?;
        if !matches!(lookup, Plan::Scan(_)) {
            self.lookups.entry(input).or_default().now += self.scanned - before;
        }
        Ok(wants_more)
    }

    /// Adds the pairs and the keys that were fetched for an operator to the cost of its lookups.
    pub(super) fn count_fetched(&mut self, input: &Plan, pairs: usize, keys: usize) {
        self.lookups.entry(input).or_default().now += pairs / 2 + ROWS_PER_KEY * keys;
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

    /// Returns the values of a subquery with one column that is compared with a key.
    pub(super) fn values_of(&mut self, subquery: &Subquery, ty: &Type) -> Result<Vec<Value>> {
        let table = self.rows_of(subquery, ty.has_keys_of(&subquery.query.fields[0].ty))?;
        let values = table.rows.values().flatten().map(|row| row[0].clone());
        Ok(values.collect())
    }

    /// Returns the rows of a subquery, under their values if it `is_keyed`.
    fn rows_of(
        &mut self,
        Subquery { query, test, outer, is_volatile, .. }: &Subquery,
        is_keyed: bool,
    ) -> Result<Rc<HashTable>> {
        if let Some(table) = self.cached(&query.plan, outer).filter(|_| !is_volatile) {
            return Ok(table);
        }
        let keys: Vec<Expr> =
            query.fields.iter().filter(|_| is_keyed).cloned().map(Expr::Field).collect();
        let limit = match test {
            Test::Exists => 1,
            Test::Scalar => 2,
            Test::Any(_) => usize::MAX,
        };
        self.build(&query.plan, &keys, &slots_of(&query.fields), outer, limit)
    }

    /// Returns the value of a subquery, whose rows may be compared with `row`.
    pub(super) fn test(
        &mut self,
        subquery @ Subquery { query, test, .. }: &Subquery,
        row: &[Expr],
    ) -> Result<Value> {
        if let Some(value) = self.test_by_probes(subquery, row)? {
            return Ok(value);
        }
        let is_keyed = *test == Test::Any(Comparison::Eq)
            && row.iter().zip(&query.fields).all(|(a, b)| a.ty().has_keys_of(&b.ty));
        let table = self.rows_of(subquery, is_keyed)?;
        let mut all = table.rows.values().flatten();
        let comparison = match test {
            Test::Exists => return Ok((table.len > 0).into()),
            Test::Scalar if table.len > 1 => {
                bail!(SubqueryRows, "Subquery returns more than 1 row")
            }
            Test::Scalar => return Ok(all.next().map(|row| row[0].clone()).into()),
            Test::Any(comparison) => comparison,
        };
        let row = self.eval_all(row)?;
        let holds = |other: &Vec<Value>| {
            connect(
                row.iter().zip(other).map(|(a, b)| Ok(a.compare(b).map(|it| comparison.holds(it)))),
                false,
            )
        };
        match hash_key(&row).filter(|_| is_keyed) {
            None => self.work(table.len).and_then(|()| connect(all.map(holds), true)),
            key => connect(table.get(key).iter().chain(table.get(None)).map(holds), true),
        }
        .map(Value::from)
    }

    /// Returns the value of `IN` by lookups, until they have cost as much as reading its subquery.
    fn test_by_probes(&mut self, subquery: &Subquery, row: &[Expr]) -> Result<Option<Value>> {
        let (Some(probes), [Expr::Field(operand)]) = (&subquery.probes, row) else {
            return Ok(None);
        };
        let plan = ptr::from_ref(&subquery.query.plan);
        if self.tables.contains_key(&plan)
            || probes.equal.outer != [operand.slot]
            || self.slots[operand.slot].is_null()
        {
            return Ok(None);
        }
        let spent = self.lookups.entry(plan).or_default();
        spent.now += ROWS_PER_LOOKUP;
        if spent.now > ROWS_PER_LOOKUP * probes.count_max {
            return Ok(None);
        }
        if self.rows_of(&probes.equal, false)?.len > 0 {
            return Ok(Some(true.into()));
        }
        let nulls = probes.null.as_ref().map(|it| self.rows_of(it, false)).transpose()?;
        Ok(Some(nulls.is_none_or(|it| it.len == 0).then_some(false).into()))
    }

    fn cached(&self, plan: &Plan, outer: &[Slot]) -> Option<Rc<HashTable>> {
        self.tables.get(&ptr::from_ref(plan)).filter(|it| it.outer == self.save(outer)).cloned()
    }

    /// Reads and caches at most `limit` rows of a plan.
    fn build(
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
            outer: self.save(outer),
            memory: self.memory.sibling(),
        };
        self.run(plan, &mut |executor| {
            let (key, row) = (hash_key(&executor.eval_all(keys)?), executor.save(kept));
            table.memory.add(key.as_ref().map_or(0, Vec::len))?;
            table.memory.add_row(&row)?;
            table.rows.entry(key).or_default().push(row);
            table.len += 1;
            Ok(table.len < limit)
        })?;
        Ok(self.tables.entry(plan).or_insert(Rc::new(table)).clone())
    }
}

fn hash_key(values: &[Value]) -> Option<Vec<u8>> {
    (!values.iter().any(Value::is_null)).then(|| key::transient(values))
}
