//! The values of subqueries.

use std::ptr;
use std::rc::Rc;

use expr::connect;
use foldhash::{HashMap, HashMapExt, HashSet};

use super::hash_table::{HashTable, Row, Size, hash_key};
use super::memory::Reservation;
use super::{Evaluator, Executor};
use crate::datum::{Type, Value};
use crate::error::{Error, Kind, Result, error};
use crate::plan::{Expr, Plan, Subquery, Test, slots_of};

/// The results of correlated subqueries take this part of a statement's memory.
const RESULTS_SHARE: usize = 32;

/// The values of correlated subqueries, by their address and the exact values of their outer slots.
#[derive(Default)]
pub(super) struct Results {
    values: HashMap<(*const Subquery, Vec<u8>), Value>,
    memory: Option<Reservation>,
    /// Whether each subquery is without effects. Finding that out visits its whole plan.
    pure: HashMap<*const Subquery, bool>,
    /// The plans of uncorrelated subqueries, which run once.
    constant: HashSet<*const Plan>,
}

impl Results {
    fn forget_values(&mut self) {
        (self.values, self.memory) = (HashMap::new(), None);
    }
}

impl Executor<'_> {
    /// Returns the values of a subquery in the column at a position, which is compared with a key of a type.
    pub(super) fn values_of(
        &mut self,
        subquery: &Subquery,
        at: usize,
        ty: &Type,
    ) -> Result<Vec<Value>> {
        let fields = &subquery.query.fields;
        let is_keyed = ty.has_keys_of(&fields[at].ty);
        let table =
            self.rows_of(subquery, &Vec::from_iter((0..fields.len()).filter(|_| is_keyed)))?;
        let mut memory = self.memory.sibling();
        let value = |row: Result<Row<'_>>| match row? {
            Row::Borrowed(row) => Ok(row[at].clone()),
            Row::Owned(row) => memory.add_row(&row).map(|()| row[at].clone()),
        };
        table.all().map(|row| self.step().and(row)).map(value).collect()
    }

    /// Returns the rows of a subquery, under their values in the `keyed` columns.
    pub(super) fn rows_of(
        &mut self,
        subquery @ Subquery { query, test, outer, is_volatile, probes, .. }: &Subquery,
        keyed: &[usize],
    ) -> Result<Rc<HashTable>> {
        if let Some(table) = self.cached(&query.plan, outer).filter(|_| !is_volatile) {
            return Ok(table);
        }
        // An uncorrelated one would run again in each rehearsal.
        if self.is_rehearsing && (outer.is_empty() || !self.is_pure(subquery)) {
            self.end_rehearsal()?;
        }
        let keys: Vec<Expr> =
            keyed.iter().map(|at| Expr::Field(query.fields[*at].clone())).collect();
        self.results.constant.extend(outer.is_empty().then_some(ptr::from_ref(&query.plan)));
        let size = match test {
            Test::Exists => Size::InMemory(1),
            Test::Scalar => Size::InMemory(2),
            // Only the probes for a single operand have an answer for every row, and so can replace rows that do not fit.
            Test::Any(_) if probes.is_some() && query.fields.len() == 1 || keyed.is_empty() => {
                Size::InMemory(usize::MAX)
            }
            Test::Any(_) | Test::Rows => Size::ANY,
        };
        let table =
            self.build(&query.plan, (&keys, keys.len()), (slots_of(&query.fields), 0), outer, size);
        if !self.is_rehearsing && table.as_ref().is_err_and(|it| it.kind == Kind::OutOfMemory) {
            self.too_large.entry(&query.plan).or_default();
        }
        table
    }

    /// Returns the value of a subquery, whose rows may be compared with `row`.
    pub(super) fn test(&mut self, subquery: &Subquery, row: &[Expr]) -> Result<Value> {
        if subquery.outer.is_empty() || subquery.is_volatile || !row.is_empty() {
            return self.compute(subquery, row);
        }
        // The scan of the outer table may have read its keys.
        if let Some(listed @ Expr::Subquery(keys, _)) = &subquery.equivalent
            && self.tables.contains_key(&ptr::from_ref(&keys.query.plan))
        {
            return Ok((self.truth(listed)? == Some(true)).into());
        }
        let outer = rmp_serde::to_vec(&self.save(&subquery.outer)).expect("memory takes all bytes");
        let key = (ptr::from_ref(subquery), outer);
        if let Some(value) = self.results.values.get(&key) {
            return Ok(value.clone());
        }
        // A subquery with effects, such as those of `GET_LOCK`, runs for each row.
        if self.is_rehearsing || !self.is_pure(subquery) {
            return self.compute(subquery, row);
        }
        let value = self.single_value(subquery)?;
        let memory = self.results.memory.get_or_insert_with(|| self.memory.sibling());
        if memory.add(key.1.len() + value.memory_bytes()).is_err()
            || memory.is_beyond(RESULTS_SHARE)
        {
            self.results.forget_values();
        } else {
            self.results.values.insert(key, value.clone());
        }
        Ok(value)
    }

    /// Runs a scalar subquery or that of `EXISTS`. A table of its rows would cost more than most such runs do.
    fn single_value(&mut self, Subquery { query, test, .. }: &Subquery) -> Result<Value> {
        let mut found = None;
        self.run(&query.plan, &mut |executor| {
            let value = match test {
                Test::Exists => true.into(),
                _ => executor.slots[query.fields[0].slot].clone(),
            };
            match found.replace(value) {
                Some(_) => Err(several_rows()),
                None => Ok(*test != Test::Exists),
            }
        })?;
        Ok(found.or_else(|| (*test == Test::Exists).then(|| false.into())).into())
    }

    fn is_pure(&mut self, subquery: &Subquery) -> bool {
        let known = self.results.pure.entry(subquery);
        *known.or_insert_with(|| subquery.query.plan.may_run_ahead(self.slots.len()))
    }

    /// Forgets what correlated subqueries may have read of a table. An upsert evaluates them between its writes.
    pub(super) fn forget_rows_of(&mut self, table: u64) {
        if self.scanned_tables.contains(&table) {
            self.results.forget_values();
            let constant = &self.results.constant;
            self.tables.retain(|plan, it| constant.contains(plan) || !it.may_depend_on(table));
            self.scanned_tables.clear();
        }
    }

    fn compute(
        &mut self,
        subquery @ Subquery { query, test, .. }: &Subquery,
        row: &[Expr],
    ) -> Result<Value> {
        if let Some(value) = self.test_by_probes(subquery, row)? {
            return Ok(value);
        }
        let keyed = subquery.keyed_columns(row);
        let table = match self.rows_of(subquery, &keyed) {
            Err(error) if error.kind == Kind::OutOfMemory => {
                return self.test_by_probes(subquery, row)?.ok_or(error);
            }
            table => table?,
        };
        let mut all = table.all();
        let comparison = match test {
            Test::Exists => return Ok((table.len > 0).into()),
            Test::Scalar if table.len > 1 => return Err(several_rows()),
            Test::Scalar => return Ok(all.next().transpose()?.map(|row| row[0].clone()).into()),
            Test::Any(comparison) => comparison,
            Test::Rows => unreachable!("no expression has such a subquery"),
        };
        let is_sorted = subquery.outer.is_empty()
            && matches!(row, [operand] if is_ordered_alike(&operand.ty(), &query.fields[0].ty));
        let is_indexed =
            subquery.is_keyed(row) && subquery.outer.is_empty() && !subquery.is_volatile;
        let row = self.eval_all(row)?;
        if is_indexed && let Some(value) = self.test_by_partial_keys(&table, &row)? {
            return Ok(value);
        }
        let holds = |other: Result<Row<'_>>| {
            connect(
                row.iter()
                    .zip(other?.iter())
                    .map(|(a, b)| Ok(a.compare(b).map(|it| comparison.holds(it)))),
                false,
            )
        };
        // With one column, all rows that involve a null have the same result.
        let nulls = if row.len() == 1 { 1 } else { usize::MAX };
        match hash_key(keyed.iter().map(|at| &row[*at]), keyed.len()) {
            _ if let [Value::Null] = row[..] => connect(all.take(1).map(holds), true),
            key @ Some(_) if !keyed.is_empty() => {
                let rows = table.get(key.as_deref()).chain(table.get(None).take(nulls));
                connect(rows.map(|row| self.step().and(row)).map(holds), true)
            }
            Some(_) if is_sorted => connect(table.deciding(&row[0]).map(holds), true),
            _ => connect(all.map(|row| self.step().and(row)).map(holds), true),
        }
        .map(Value::from)
    }

    /// Returns the value of `IN` by lookups, until they have cost as much as reading its subquery, if that fits in memory.
    fn test_by_probes(&mut self, subquery: &Subquery, row: &[Expr]) -> Result<Option<Value>> {
        let Some(probes) = &subquery.probes else { return Ok(None) };
        let plan = &subquery.query.plan;
        if (subquery.outer.is_empty() && self.tables.contains_key(&ptr::from_ref(plan)))
            || !row.iter().flat_map(Expr::slots).eq(probes.operands.iter().copied())
        {
            return Ok(None);
        }
        let is_too_large = self.too_large.contains_key(&ptr::from_ref(plan));
        let warnings = self.warnings.len();
        let has_null = self.eval_all(row)?.iter().any(Value::is_null);
        // The probes compute the operands again, and would repeat the warning.
        if self.warnings.len() > warnings && !is_too_large {
            self.warnings.truncate(warnings);
            return Ok(None);
        }
        if has_null {
            let is_decided = is_too_large && subquery.outer.is_empty() && row.len() == 1;
            let has_rows = is_decided.then(|| self.has_rows(plan));
            return Ok(has_rows.transpose()?.map(|it| (!it).then_some(false).into()));
        }
        if !is_too_large && !self.is_rehearsing && self.count_lookup(plan) > probes.count_max {
            return Ok(None);
        }
        if self.rows_of(&probes.equal, &[])?.len > 0 {
            return Ok(Some(true.into()));
        }
        let nulls = probes.null.as_ref().map(|it| self.rows_of(it, &[])).transpose()?;
        Ok(Some(nulls.is_none_or(|it| it.len == 0).then_some(false).into()))
    }

    /// Whether an uncorrelated subquery that is too large to be kept has any rows.
    fn has_rows(&mut self, plan: &Plan) -> Result<bool> {
        if let Some(Some(known)) = self.too_large.get(&ptr::from_ref(plan)) {
            return Ok(*known);
        }
        let mut has_rows = false;
        self.run(plan, &mut |_| {
            has_rows = true;
            Ok(false)
        })?;
        self.too_large.insert(plan, Some(has_rows));
        Ok(has_rows)
    }
}

fn several_rows() -> Error {
    error!(SubqueryRows, "Subquery returns more than 1 row")
}

/// Whether values of a column that are in their own order are also in the order in which an operand compares with them.
fn is_ordered_alike(operand: &Type, column: &Type) -> bool {
    (operand.is_number() && column.is_number())
        || (operand.is_moment() && column.is_moment())
        || (operand.has_keys_of(column) && *column != Type::Json)
}
