//! `GROUP BY` and aggregates. Groups are produced in the order of their keys, or in that of a sorted input.

use std::collections::{BTreeMap, BTreeSet};

use super::memory::Reservation;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Result, error};
use crate::function::aggregate::{Accumulator, Aggregate, Partial};
use crate::plan::{AggregateCall, Expr, Plan, Slot};

/// Groups take this part of a statement's memory. The rows of further ones are sorted instead.
const MEMORY_SHARE: usize = 4;

/// State of one aggregate in one group.
#[derive(Default)]
struct State {
    accumulator: Accumulator,
    /// The arguments so far, under `DISTINCT`.
    seen: BTreeSet<Vec<u8>>,
}

/// The first row of a group, and its aggregates so far.
type Group = (Vec<Value>, Vec<State>);

impl<'a> Executor<'a> {
    /// Produces the first row of each group, with the results of the aggregates.
    pub(super) fn group(
        &mut self,
        input: &Plan,
        keys: &[Expr],
        calls: &[AggregateCall],
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut groups, mut memory) = (BTreeMap::<Vec<u8>, Group>::new(), self.memory.sibling());
        let (mut later, mut is_full) = (self.sorter(None), false);
        let states = || calls.iter().map(|_| State::default()).collect::<Vec<_>>();
        let evaluated = keys.iter().chain(calls.iter().flat_map(|it| &it.arguments));
        self.for_each_evaluating(input, evaluated, |executor| {
            let partials = executor.partials.take();
            let key = key::transient(&executor.eval_all(keys)?);
            if let Some((_, states)) = groups.get_mut(&key) {
                return executor.add_row(calls, states, partials, &mut memory);
            }
            let mut row = executor.save(kept);
            is_full |= memory.is_beyond(MEMORY_SHARE);
            if is_full {
                row.extend(
                    partials.into_iter().flatten().flat_map(|(count, value)| [count.into(), value]),
                );
                return later.add(key, row);
            }
            memory.add(key.len() + calls.len() * size_of::<State>())?;
            memory.add_row(&row)?;
            executor.add_row(
                calls,
                &mut groups.entry(key).or_insert((row, states())).1,
                partials,
                &mut memory,
            )
        })?;
        if keys.is_empty() && groups.is_empty() {
            groups.insert(Vec::new(), (vec![Value::Null; kept.len()], states()));
        }
        let (mut groups, mut later) = (groups.into_iter().peekable(), later.finish()?);
        let mut next = later.next().transpose()?;
        loop {
            self.step()?;
            let is_first = |(key, _): &(Vec<u8>, Group)| next.as_ref().is_none_or(|it| *key < it.0);
            let group = match (groups.next_if(is_first), &next) {
                (Some((_, group)), _) => group,
                (None, None) => return Ok(true),
                (None, Some((key, row))) => {
                    let (key, mut group, mut memory) =
                        (key.clone(), (row.clone(), states()), self.memory.sibling());
                    while let Some((_, row)) = next.take_if(|it| it.0 == key) {
                        self.add_saved_row(calls, &mut group.1, (kept, &row), &mut memory)?;
                        next = later.next().transpose()?;
                    }
                    group
                }
            };
            self.finish_group(calls, kept, group)?;
            if !consume(self)? {
                return Ok(false);
            }
        }
    }

    /// The same for rows whose groups follow each other. It reads no further than the consumer needs.
    pub(super) fn group_sorted(
        &mut self,
        input: &Plan,
        keys: &[Expr],
        calls: &[AggregateCall],
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut open: Option<(Vec<u8>, Group, Reservation)> = None;
        let wants_more = self.run(input, &mut |executor| {
            let partials = executor.partials.take();
            let key = key::transient(&executor.eval_all(keys)?);
            if let Some((_, group, _)) = open.take_if(|it| it.0 != key) {
                let row = executor.save(kept);
                executor.finish_group(calls, kept, group)?;
                if !consume(executor)? {
                    return Ok(false);
                }
                executor.restore(kept, &row);
            }
            let (_, (_, states), memory) = open.get_or_insert_with(|| {
                let states = calls.iter().map(|_| State::default()).collect();
                (key, (executor.save(kept), states), executor.memory.sibling())
            });
            executor.add_row(calls, states, partials, memory).map(|()| true)
        })?;
        let Some((_, last, _)) = open else { return Ok(wants_more) };
        self.finish_group(calls, kept, last)?;
        consume(self)
    }

    /// Adds the row in the slots to a group, or else the rows for which it stands.
    fn add_row(
        &mut self,
        calls: &[AggregateCall],
        states: &mut [State],
        partials: Option<Vec<Partial>>,
        memory: &mut Reservation,
    ) -> Result<()> {
        let mut each = calls.iter().zip(states);
        match partials {
            None => each.try_for_each(|(call, state)| self.accumulate(call, state, memory)),
            Some(partials) => each.zip(partials).try_for_each(|((call, state), partial)| {
                Ok(state.accumulator.merge(&call.function, &call.result.ty, partial)?)
            }),
        }
    }

    /// The same for a sorted row, which has any partial results after its kept slots.
    fn add_saved_row(
        &mut self,
        calls: &[AggregateCall],
        states: &mut [State],
        (kept, row): (&[Slot], &[Value]),
        memory: &mut Reservation,
    ) -> Result<()> {
        self.step()?;
        self.restore(kept, row);
        let partials =
            row[kept.len()..].chunks_exact(2).map(|it| (it[0].to_int() as u64, it[1].clone()));
        self.add_row(calls, states, (row.len() > kept.len()).then(|| partials.collect()), memory)
    }

    /// Puts the first row and the results of a group into the slots.
    fn finish_group(
        &mut self,
        calls: &[AggregateCall],
        kept: &[Slot],
        (row, states): Group,
    ) -> Result<()> {
        self.restore(kept, &row);
        for (AggregateCall { function, result, .. }, mut state) in calls.iter().zip(states) {
            let mut value = state.accumulator.result(function, &result.ty)?;
            if let Aggregate::Concat(_) = function {
                value = self.cut_concatenation(value)?;
            }
            self.slots[result.slot] = value;
        }
        Ok(())
    }

    /// Applies `group_concat_max_len`.
    fn cut_concatenation(&mut self, value: Value) -> Result<Value> {
        let limit = self.resources.concat_bytes_max;
        let cut = match &value {
            Value::Text(text, collation) if text.len() > limit => {
                Value::Text(text[..text.floor_char_boundary(limit)].into(), *collation)
            }
            Value::Bytes(bytes) if bytes.len() > limit => Value::Bytes(bytes.slice(..limit)),
            _ => return Ok(value),
        };
        self.warn(error!(Truncated, "A row was cut by GROUP_CONCAT()")).map(|()| cut)
    }

    fn accumulate(
        &mut self,
        call: &AggregateCall,
        state: &mut State,
        memory: &mut Reservation,
    ) -> Result<()> {
        let mut arguments = self.eval_all(&call.arguments)?;
        if arguments.iter().any(Value::is_null)
            || (call.is_distinct && !state.seen.insert(key::of(&arguments)))
        {
            return Ok(());
        }
        let sort_key = self.sort_key(&call.order)?;
        if call.is_distinct || call.function.collects() {
            memory
                .add(sort_key.len() + arguments.iter().map(Value::memory_bytes).sum::<usize>())?;
        }
        Ok(state.accumulator.add(
            &call.function,
            &call.result.ty,
            arguments.swap_remove(0),
            sort_key,
        )?)
    }
}
