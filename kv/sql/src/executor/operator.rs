//! The simple operators. Each returns whether its consumer wants more rows.

use super::{Consumer, Evaluator, Executor};
use crate::datum::Value;
use crate::error::Result;
use crate::plan::{Expr, Operator, Plan, RollupKey, Slot, is_same_for_all_rows, lookups_in};
use crate::syntax::ast::SetOperator;

impl<'a> Executor<'a> {
    pub(super) fn run(&mut self, plan: &Plan, consume: Consumer<'_, 'a>) -> Result<bool> {
        if self.profile.is_some() {
            self.run_profiled(plan, consume)
        } else {
            self.run_plain(plan, consume)
        }
    }

    pub(super) fn run_plain(&mut self, plan: &Plan, consume: Consumer<'_, 'a>) -> Result<bool> {
        match plan {
            Plan::Values { rows, slots } => self.each(rows, |executor, row| {
                let row = executor.eval_all(row)?;
                executor.fill(slots, row);
                consume(executor)
            }),
            Plan::File { format, slots, defaults } => {
                self.read_file(format, slots, defaults, consume)
            }
            Plan::Shared { rows, slots } => {
                let table = self.rows_of(rows, &[])?;
                self.each(table.all(), |executor, row| {
                    executor.restore(slots, &row?);
                    consume(executor)
                })
            }
            Plan::Scan(scan) => self.scan(scan, consume),
            Plan::Merge(scans) => self.merge(scans, consume),
            Plan::Join { left, right } => self.join(left, right, consume),
            Plan::Set { operator: SetOperator::Union, left, right, .. } => {
                Ok(self.run(left, consume)? && self.run(right, consume)?)
            }
            Plan::Set { operator, left, right, slots } => {
                self.match_rows([left, right], slots, *operator == SetOperator::Intersect, consume)
            }
            Plan::Recursive { anchor, step, derived, slots, is_distinct } => {
                self.recurse([anchor, step], derived, slots, *is_distinct, consume)
            }
            Plan::Unary(input, operator) => self.unary(input, operator, consume),
        }
    }

    fn unary(
        &mut self,
        input: &Plan,
        operator: &Operator,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        match operator {
            Operator::Filter(conditions) => self.filter_with_subqueries(input, conditions, consume),
            Operator::Project(columns) => self.project(input, columns, consume),
            Operator::OrNulls(slots) => {
                let mut is_empty = true;
                let wants_more = self.run(input, &mut |executor| {
                    is_empty = false;
                    consume(executor)
                })?;
                if !is_empty {
                    return Ok(wants_more);
                }
                slots.iter().for_each(|slot| self.slots[*slot] = Value::Null);
                consume(self)
            }
            Operator::Distinct { slots, kept } => self.distinct(input, slots, kept, consume),
            Operator::Limit { offset, count } => self.limit(input, *offset, *count, consume),
            Operator::LimitWithTies { count, slot } => {
                self.limit_with_ties(input, *count, *slot, consume)
            }
            Operator::Continue { count, all, .. } => {
                self.continue_with(input, *count, all, consume)
            }
            Operator::Lock(slots) => self.run(input, &mut |executor| {
                for value in executor.save(slots) {
                    if let Value::Bytes(key) = value {
                        executor.lock_row(key)?;
                    }
                }
                consume(executor)
            }),
            Operator::SkipLocked(slots) => self.run(input, &mut |executor| {
                let is_locked =
                    executor.each(executor.save(slots), |executor, value| match value {
                        Value::Bytes(key) => executor.txn()?.try_lock(key),
                        _ => Ok(true),
                    })?;
                Ok(!is_locked || consume(executor)?)
            }),
            Operator::CountAndLimit { offset, count } => {
                self.count_and_limit(input, *offset, *count, consume)
            }
            Operator::CountApart { offset, count, total } => {
                self.count_apart(input, (*offset, *count), total, consume)
            }
            Operator::Rollup(keys) => {
                let lookups = lookups_in(operator.exprs());
                self.run_ahead(input, &lookups, &mut |executor| {
                    executor.multiplying(|it, consume| it.roll_up(keys, consume), consume)
                })
            }
            Operator::Sort { keys, limit, kept } => self.sort(input, keys, *limit, kept, consume),
            Operator::Hash(hash) => self.probe(input, hash, consume),
            Operator::Group { keys, aggregates, kept, is_sorted: true } => {
                self.group_sorted(input, keys, aggregates, &self.read_among(kept), consume)
            }
            Operator::Group { keys, aggregates, kept, is_sorted: false } => {
                self.group(input, keys, aggregates, &self.read_among(kept), consume)
            }
            Operator::Window { call, kept } => {
                self.window(input, call, &self.read_among(kept), consume)
            }
        }
    }

    fn project(
        &mut self,
        input: &Plan,
        columns: &[(Slot, Expr)],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let exprs = || columns.iter().map(|(_, expr)| expr);
        let mut values = Vec::with_capacity(columns.len());
        self.run_ahead(input, &lookups_in(exprs()), &mut |executor| {
            executor.eval_into(exprs(), &mut values)?;
            columns
                .iter()
                .zip(values.drain(..))
                .for_each(|((slot, _), value)| executor.slots[*slot] = value);
            consume(executor)
        })
    }

    /// Passes on the rows of a plan that satisfy some conditions. It stops reading once no row can.
    pub(super) fn filter(
        &mut self,
        input: &Plan,
        conditions: &[Expr],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        if conditions.is_empty() {
            return self.run(input, consume);
        }
        let mut wants_more = true;
        self.run(input, &mut |executor| {
            for condition in conditions {
                executor.step()?;
                if executor.truth(condition)? != Some(true) {
                    return Ok(!is_same_for_all_rows(condition));
                }
            }
            wants_more = consume(executor)?;
            Ok(wants_more)
        })?;
        Ok(wants_more)
    }

    /// Whether the row in the slots satisfies all conditions.
    pub(super) fn passes(&mut self, conditions: &[Expr]) -> Result<bool> {
        self.each(conditions, |executor, it| Ok(executor.truth(it)? == Some(true)))
    }

    /// Produces the row in the slots with its keys, and again for each total, with one more key replaced by null.
    fn roll_up(&mut self, keys: &[RollupKey], consume: Consumer<'_, 'a>) -> Result<bool> {
        let values = self.eval_all(keys.iter().map(|it| &it.expr))?;
        self.each(0..=keys.len(), |executor, level| {
            for (at, (key, value)) in keys.iter().zip(&values).enumerate() {
                executor.slots[key.value.slot] = (at < level).then(|| value.clone()).into();
                executor.slots[key.is_total.slot] = (at >= level).into();
            }
            consume(executor)
        })
    }
}
