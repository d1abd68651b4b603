//! Window functions. The input is sorted by partition and order, once for each function.

use std::cmp::Ordering;
use std::ops::Range;

use super::memory::Reservation;
use super::paged::Paged;
use super::sliding::Sliding;
use super::sorter::{Keyed, Sorted};
use super::{Consumer, Executor};
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::function::{Function, arithmetic};
use crate::plan::{Plan, Slot, WindowCall, WindowFunction};
use crate::syntax::ast::{Arithmetic, FrameBound};

/// The rows of a partition, and what carries over from one to the next.
///
/// A row holds the arguments, then the value of `ORDER BY` if the frame has a distance, and last the kept slots.
struct Partition<'a> {
    call: &'a WindowCall,
    rows: &'a Paged<'a>,
    /// The rows that have the sort key of the present one.
    peers: Range<usize>,
    frame: Range<usize>,
    dense_rank: usize,
    /// `Some` if the function is an aggregate.
    sliding: Option<Sliding<'a>>,
}

impl<'a> Executor<'a> {
    pub(super) fn window(
        &mut self,
        input: &Plan,
        call: &WindowCall,
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut sorted = self.window_rows(input, call, kept)?;
        let mut next = sorted.next().transpose()?;
        while let Some((key, row)) = &next {
            let prefix = key[..row.last().map_or(0, Value::to_i64) as usize].to_vec();
            let mut rows =
                Paged::new(&self.resources.store.temp, &self.memory, self.resources.interrupt);
            while let Some(mut row) = next.take_if(|it| it.0.starts_with(&prefix)) {
                self.step()?;
                row.1.pop();
                rows.push(row)?;
                next = sorted.next().transpose()?;
            }
            let mut partition = Partition::new(call, &rows, &self.memory);
            let wants_more = self.each(0..rows.len(), |executor, at| {
                let row @ (_, values) = &*rows.get(at)?;
                executor.restore(kept, &values[values.len() - kept.len()..]);
                partition.move_to(at, row)?;
                let value = partition.value(at, &values[..call.arguments.len()])?;
                executor.slots[call.result.slot] = call.result.ty.cast(value);
                consume(executor)
            })?;
            if !wants_more {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Sorts the rows of all [partitions](Partition). Each ends with the length of its partition's part of the key.
    fn window_rows(&mut self, input: &Plan, call: &WindowCall, kept: &[Slot]) -> Result<Sorted> {
        let bounds = [&call.frame.start, &call.frame.end];
        let has_distance = bounds.iter().any(|it| matches!(it, Some(FrameBound::Distance { .. })));
        let position = has_distance.then(|| &call.order[0].expr);
        let mut sorter = self.sorter(None);
        self.for_each_evaluating(input, call.exprs(), |executor| {
            let mut key = Vec::with_capacity(32);
            executor.write_key(&call.partition, &mut key)?;
            let prefix = key.len();
            key.extend(executor.sort_key(&call.order)?);
            let mut row = executor.eval_all(call.arguments.iter().chain(position))?;
            row.reserve_exact(kept.len() + 1);
            row.extend(executor.values(kept));
            row.push(prefix.into());
            sorter.add(key, row)
        })?;
        sorter.finish()
    }
}

impl<'a> Partition<'a> {
    fn new(call: &'a WindowCall, rows: &'a Paged<'a>, memory: &Reservation) -> Partition<'a> {
        let sliding = match &call.function {
            WindowFunction::Aggregate(function) => {
                let argument = call.arguments[0].ty();
                Some(Sliding::new(function, &argument, &call.result.ty, memory.sibling()))
            }
            _ => None,
        };
        Partition { call, rows, peers: 0..0, frame: 0..0, dense_rank: 0, sliding }
    }

    /// Finds the peers and the frame of the next row.
    fn move_to(&mut self, at: usize, (key, values): &Keyed) -> Result<()> {
        if self.peers.end == at {
            self.peers = at..self.rows.count_from(at + 1, |it| it.0 == *key)?;
            self.dense_rank += 1;
        }
        let (start, end) = (self.call.frame.start.as_ref(), self.call.frame.end.as_ref());
        self.frame = start.map_or(Ok(0), |it| self.border(it, false, at, values))?
            ..end.map_or(Ok(self.rows.len()), |it| self.border(it, true, at, values))?;
        Ok(())
    }

    /// Returns the start or the end of the rows that a bound of a row's frame names. If there are none, it is where they would be.
    fn border(
        &self,
        bound: &FrameBound,
        is_end: bool,
        at: usize,
        values: &[Value],
    ) -> Result<usize> {
        let own = |range: &Range<usize>| if is_end { range.end } else { range.start };
        let position = self.call.arguments.len();
        match bound {
            FrameBound::Rows(offset) => Ok(at
                .saturating_add_signed((offset + i64::from(is_end)) as isize)
                .min(self.rows.len())),
            FrameBound::Distance { amount, unit, is_preceding } if !values[position].is_null() => {
                let is_descending = self.call.order[0].is_descending;
                let is_lower = *is_preceding != is_descending;
                let target = moved(&values[position], amount, *unit, is_lower);
                // Nulls sort first, and a null target lies beyond all other values.
                self.rows.count_from(own(&self.frame), |(_, row)| {
                    let is_above = is_lower && !row[position].is_null();
                    let otherwise = if is_above { Ordering::Greater } else { Ordering::Less };
                    let side = row[position].compare(&target).unwrap_or(otherwise);
                    if side.is_eq() { is_end } else { side.is_lt() != is_descending }
                })
            }
            _ => Ok(own(&self.peers)),
        }
    }

    /// Computes the function for the present row.
    fn value(&mut self, at: usize, arguments: &[Value]) -> Result<Value> {
        let (rows, peers) = (self.rows, &self.peers);
        let mut frame = self.frame.start..self.frame.end.max(self.frame.start);
        let first_argument = |at| rows.get(at).map(|it| it.1[0].clone());
        let number = arguments.get(1).map_or(1, Value::to_i64);
        Ok(match &self.call.function {
            WindowFunction::RowNumber => (at + 1).into(),
            WindowFunction::Rank => (peers.start + 1).into(),
            WindowFunction::DenseRank => self.dense_rank.into(),
            WindowFunction::PercentRank => {
                (peers.start as f64 / (rows.len() - 1).max(1) as f64).into()
            }
            WindowFunction::CumeDist => (peers.end as f64 / rows.len() as f64).into(),
            WindowFunction::Ntile => tile(at, rows.len(), arguments[0].to_i64()).into(),
            WindowFunction::Shift(direction) => {
                let other = at.checked_add_signed(number.saturating_mul(*direction) as isize);
                let value = other.filter(|it| *it < rows.len()).map(first_argument).transpose()?;
                value.or_else(|| arguments.get(2).cloned()).into()
            }
            WindowFunction::NthValue => {
                frame.nth((number as usize).wrapping_sub(1)).map(first_argument).transpose()?.into()
            }
            WindowFunction::LastValue => frame.next_back().map(first_argument).transpose()?.into(),
            WindowFunction::Aggregate(_) => self
                .sliding
                .as_mut()
                .expect("an aggregate has one")
                .result(frame, first_argument)?,
        })
    }
}

/// Returns the value at a distance below or above another; null if that is out of range.
fn moved(value: &Value, amount: &Value, unit: Option<&str>, is_lower: bool) -> Value {
    let ty = Type::of(value);
    let result = match unit {
        Some(unit) => {
            let name = if is_lower { "date_sub" } else { "date_add" };
            let shift = Function::named(name).expect("it is a function");
            let ty = if ty.is_time() { Type::Time(6) } else { Type::DateTime(6) };
            shift.apply(&[value.clone(), amount.clone(), unit.into()], &ty).map(|it| it.0)
        }
        None => {
            let operator = if is_lower { Arithmetic::Subtract } else { Arithmetic::Add };
            // A decimal, since the result may lie outside of an integer's range.
            let ty = ty.unify(&Type::of(amount)).unify(&Type::decimal(0));
            arithmetic::apply(operator, value, amount, &ty)
        }
    };
    result.unwrap_or_default()
}

/// Returns the number of a row's tile. The first tiles have one row more than the others.
fn tile(at: usize, rows: usize, tiles: i64) -> Option<usize> {
    let tiles = usize::try_from(tiles).ok()?;
    let (size, larger) = (rows.checked_div(tiles)?, rows % tiles);
    Some(1 + if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size })
}
