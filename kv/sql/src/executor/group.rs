//! `GROUP BY` and aggregates. Groups are produced in the order of their keys.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::memory::Reservation;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Result, error};
use crate::function::aggregate::{Accumulator, Aggregate};
use crate::plan::{AggregateCall, Expr, Plan, Slot};

/// State of one aggregate in one group.
#[derive(Default)]
struct State {
    accumulator: Accumulator,
    /// The arguments so far, under `DISTINCT`.
    seen: BTreeSet<Vec<u8>>,
}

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
        let (mut groups, mut memory) = (BTreeMap::new(), self.memory.sibling());
        let states = || calls.iter().map(|_| State::default()).collect::<Vec<_>>();
        self.for_each(input, |executor| {
            let (_, states) = match groups.entry(key::of(&executor.eval_all(keys)?)) {
                Entry::Occupied(group) => group.into_mut(),
                Entry::Vacant(group) => {
                    let row = executor.save(kept);
                    memory.add(group.key().len() + calls.len() * size_of::<State>())?;
                    memory.add_row(&row)?;
                    group.insert((row, states()))
                }
            };
            calls
                .iter()
                .zip(states)
                .try_for_each(|(call, state)| executor.accumulate(call, state, &mut memory))
        })?;
        if keys.is_empty() && groups.is_empty() {
            groups.insert(Vec::new(), (vec![Value::Null; kept.len()], states()));
        }
        self.each(groups.into_values(), |executor, (row, states)| {
            executor.restore(kept, &row);
            for (AggregateCall { function, result, .. }, mut state) in calls.iter().zip(states) {
                let mut value = state.accumulator.result(function, &result.ty)?;
                if let Aggregate::Concat(_) = function {
                    value = executor.cut_concatenation(value)?;
                }
                executor.slots[result.slot] = value;
            }
            consume(executor)
        })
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
        state.accumulator.add(&call.function, &call.result.ty, arguments.swap_remove(0), sort_key)
    }
}
