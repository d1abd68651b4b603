//! Window functions. The input is sorted by partition and order, once for each function.

use std::cmp::Ordering;
use std::ops::Range;

use super::memory::Reservation;
use super::sliding::Sliding;
use super::{Consumer, Evaluator, Executor};
use crate::codec::key;
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::function::{Function, arithmetic};
use crate::plan::{Plan, Slot, WindowCall, WindowFunction};
use crate::syntax::ast::{Arithmetic, FrameBound};

struct Row {
    partition: Vec<u8>,
    order: Vec<u8>,
    /// The value of `ORDER BY`, if the frame has a distance.
    position: Value,
    arguments: Vec<Value>,
    kept: Vec<Value>,
}

/// The rows of a partition, and what carries over from one to the next.
struct Partition<'a> {
    call: &'a WindowCall,
    rows: &'a [Row],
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
        let (mut rows, mut memory) = (Vec::new(), self.memory.sibling());
        let (start, end) = (call.frame.start.as_ref(), call.frame.end.as_ref());
        let has_distance =
            [start, end].iter().any(|it| matches!(it, Some(FrameBound::Distance { .. })));
        self.for_each(input, |executor| {
            let row = Row {
                partition: key::of(&executor.eval_all(&call.partition)?),
                order: executor.sort_key(&call.order)?,
                position: if has_distance {
                    executor.eval(&call.order[0].expr)?
                } else {
                    Value::Null
                },
                arguments: executor.eval_all(&call.arguments)?,
                kept: executor.save(kept),
            };
            memory.add(row.partition.len() + row.order.len() + row.position.memory_bytes())?;
            memory.add_row(&row.arguments)?;
            memory.add_row(&row.kept).map(|()| rows.push(row))
        })?;
        rows.sort_by(|a, b| (&a.partition, &a.order).cmp(&(&b.partition, &b.order)));
        self.each(rows.chunk_by(|a, b| a.partition == b.partition), |executor, rows| {
            let mut partition = Partition::new(call, rows, &memory);
            executor.each(0..rows.len(), |executor, at| {
                executor.restore(kept, &rows[at].kept);
                let start = start.map_or(0, |it| partition.rows_at(it, at).start);
                let end = end.map_or(rows.len(), |it| partition.rows_at(it, at).end);
                let frame = start..end.max(start);
                if partition.sliding.as_ref().is_some_and(|it| it.begins_anew(&frame)) {
                    executor.work(frame.len())?;
                }
                executor.slots[call.result.slot] = call.result.ty.cast(partition.value(at, frame)?);
                consume(executor)
            })
        })
    }
}

impl<'a> Partition<'a> {
    fn new(call: &'a WindowCall, rows: &'a [Row], memory: &Reservation) -> Partition<'a> {
        let sliding = match &call.function {
            WindowFunction::Aggregate(function) => {
                let argument = call.arguments[0].ty();
                Some(Sliding::new(function, &argument, &call.result.ty, memory.sibling()))
            }
            _ => None,
        };
        Partition { call, rows, dense_rank: 0, sliding }
    }

    /// Returns the rows that a bound of a row's frame names. If there are none, the range is where they would be.
    fn rows_at(&self, bound: &FrameBound, at: usize) -> Range<usize> {
        let Row { order, position, .. } = &self.rows[at];
        match bound {
            FrameBound::Rows(offset) => {
                let row =
                    |offset: i64| at.saturating_add_signed(offset as isize).min(self.rows.len());
                row(*offset)..row(offset + 1)
            }
            FrameBound::Distance { amount, unit, is_preceding } if !position.is_null() => {
                let is_descending = self.call.order[0].is_descending;
                let is_lower = *is_preceding != is_descending;
                let target = moved(position, amount, *unit, is_lower);
                // Nulls sort first, and a null target lies beyond all other values.
                let side = |row: &Row| {
                    let is_above = is_lower && !row.position.is_null();
                    let otherwise = if is_above { Ordering::Greater } else { Ordering::Less };
                    let side = row.position.compare(&target).unwrap_or(otherwise);
                    if is_descending { side.reverse() } else { side }
                };
                self.rows.partition_point(|it| side(it).is_lt())
                    ..self.rows.partition_point(|it| side(it).is_le())
            }
            _ => self.peers(order),
        }
    }

    /// Returns the rows with a sort key.
    fn peers(&self, order: &[u8]) -> Range<usize> {
        self.rows.partition_point(|it| *it.order < *order)
            ..self.rows.partition_point(|it| *it.order <= *order)
    }

    /// Computes the function for a row. It is called for each row in turn.
    fn value(&mut self, at: usize, frame: Range<usize>) -> Result<Value> {
        let rows = self.rows;
        let (arguments, peers) = (&rows[at].arguments, self.peers(&rows[at].order));
        let first_argument = |row: &Row| row.arguments[0].clone();
        let number = arguments.get(1).map_or(1, Value::to_i64);
        self.dense_rank += usize::from(peers.start == at);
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
                let other = at
                    .checked_add_signed(number.saturating_mul(*direction) as isize)
                    .and_then(|at| rows.get(at));
                other.map(first_argument).or_else(|| arguments.get(2).cloned()).into()
            }
            WindowFunction::NthValue => {
                rows[frame].get((number as usize).wrapping_sub(1)).map(first_argument).into()
            }
            WindowFunction::LastValue => rows[frame].last().map(first_argument).into(),
            WindowFunction::Aggregate(_) => {
                let sliding = self.sliding.as_mut().expect("an aggregate has one");
                sliding.result(frame, |at| first_argument(&rows[at]))?
            }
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
