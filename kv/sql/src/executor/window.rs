//! Window functions. The input is sorted by partition and order, once for each function.

use std::ops::Range;

use super::{Consumer, Evaluator, Executor};
use crate::codec::key;
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::function::aggregate::Accumulator;
use crate::function::arithmetic;
use crate::plan::{Plan, Slot, WindowCall, WindowFunction};
use crate::syntax::ast::Arithmetic;

struct Row {
    partition: Vec<u8>,
    order: Vec<u8>,
    arguments: Vec<Value>,
    kept: Vec<Value>,
}

/// The rows of a partition, and what carries over from one to the next.
struct Partition<'a> {
    call: &'a WindowCall,
    rows: &'a [Row],
    dense_rank: usize,
    accumulator: Accumulator,
    /// The rows in the accumulator.
    accumulated: Range<usize>,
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
        self.for_each(input, |executor| {
            let row = Row {
                partition: key::of(&executor.eval_all(&call.partition)?),
                order: executor.sort_key(&call.order)?,
                arguments: executor.eval_all(&call.arguments)?,
                kept: executor.save(kept),
            };
            memory.add(row.partition.len() + row.order.len())?;
            memory.add_row(&row.arguments)?;
            memory.add_row(&row.kept).map(|()| rows.push(row))
        })?;
        rows.sort_by(|a, b| (&a.partition, &a.order).cmp(&(&b.partition, &b.order)));
        self.each(rows.chunk_by(|a, b| a.partition == b.partition), |executor, rows| {
            let mut partition = Partition {
                call,
                rows,
                dense_rank: 0,
                accumulator: Accumulator::default(),
                accumulated: 0..0,
            };
            executor.each(0..rows.len(), |executor, at| {
                executor.restore(kept, &rows[at].kept);
                let mut around = |offset| executor.rows_at_offset(&partition, at, offset);
                let start = call.frame.start.map(&mut around).transpose()?.map_or(0, |it| it.start);
                let end =
                    call.frame.end.map(&mut around).transpose()?.map_or(rows.len(), |it| it.end);
                if start != partition.accumulated.start {
                    executor.work(end.saturating_sub(start))?;
                }
                executor.slots[call.result.slot] =
                    call.result.ty.cast(partition.value(at, start..end.max(start))?);
                consume(executor)
            })
        })
    }

    /// Returns the rows that a bound of the frame names. If there are none, the range is where they would be.
    fn rows_at_offset(
        &mut self,
        partition: &Partition<'_>,
        at: usize,
        offset: i64,
    ) -> Result<Range<usize>> {
        if partition.call.frame.is_rows {
            let position =
                |offset: i64| at.saturating_add_signed(offset as isize).min(partition.rows.len());
            return Ok(position(offset)..position(offset + 1));
        }
        let Some(order) = partition.call.order.first().filter(|_| offset != 0) else {
            return Ok(partition.peers(&partition.rows[at].order));
        };
        let offset = if order.is_descending { -offset } else { offset };
        let value = match self.eval(&order.expr)? {
            Value::Int(int) => {
                Value::Int((int + i128::from(offset)).clamp(i64::MIN.into(), u64::MAX.into()))
            }
            other => arithmetic::apply(Arithmetic::Add, &other, &offset.into(), &Type::of(&other))?,
        };
        let mut key = key::of([&value]);
        if order.is_descending {
            key::invert(&mut key);
        }
        Ok(partition.peers(&key))
    }
}

impl Partition<'_> {
    /// Returns the rows with a sort key.
    fn peers(&self, order: &[u8]) -> Range<usize> {
        self.rows.partition_point(|it| *it.order < *order)
            ..self.rows.partition_point(|it| *it.order <= *order)
    }

    /// Computes the function for a row. It is called for each row in turn.
    fn value(&mut self, at: usize, frame: Range<usize>) -> Result<Value> {
        let (rows, ty) = (self.rows, &self.call.result.ty);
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
            WindowFunction::Aggregate(function) => {
                if frame.start != self.accumulated.start || frame.end < self.accumulated.end {
                    (self.accumulator, self.accumulated) =
                        (Accumulator::default(), frame.start..frame.start);
                }
                for row in &rows[self.accumulated.end..frame.end] {
                    self.accumulator.add(function, ty, first_argument(row), Vec::new())?;
                }
                self.accumulated = frame;
                self.accumulator.result(function, ty)?
            }
        })
    }
}

/// Returns the number of a row's tile. The first tiles have one row more than the others.
fn tile(at: usize, rows: usize, tiles: i64) -> Option<usize> {
    let tiles = usize::try_from(tiles).ok()?;
    let (size, larger) = (rows.checked_div(tiles)?, rows % tiles);
    Some(1 + if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size })
}
