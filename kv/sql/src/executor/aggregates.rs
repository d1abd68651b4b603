//! The aggregates of some groups: [`Groups`].
//!
//! `DISTINCT` remembers the arguments that it has seen while memory lasts. Further ones are sorted, and each is added once
//! when the input has ended.

use std::collections::BTreeSet;

use foldhash::HashMap;

use super::memory::Reservation;
use super::rows::{Key, Rows};
use super::sorter::Sorter;
use super::{Evaluator, Executor, Partials, Resources};
use crate::codec::key;
use crate::datum::Value;
use crate::error::{Result, error};
use crate::fiber;
use crate::function::aggregate::{Accumulator, Aggregate};
use crate::plan::{AggregateCall, Slot};

/// Groups take this part of a statement's memory.
const MEMORY_SHARE: usize = 4;

/// Bytes of kept values from which they are joined on another thread.
const LARGE_BYTES: usize = 256 << 10;

/// State of one aggregate in one group.
#[derive(Default)]
struct State {
    accumulator: Accumulator,
    /// The arguments that were added, under `DISTINCT`.
    seen: BTreeSet<Vec<u8>>,
    /// Bytes of the values that it keeps.
    collected: usize,
}

/// Groups, which are numbered in the order in which they began.
pub(super) struct Groups<'p> {
    calls: &'p [AggregateCall],
    /// The slots of a group's first row.
    kept: &'p [Slot],
    numbers: HashMap<Key, usize>,
    first_rows: Rows,
    /// Those of all calls, for each group in turn.
    states: Vec<State>,
    /// Arguments of `DISTINCT` that did not fit, with the positions of their states.
    deferred: Option<Sorter>,
    is_full: bool,
    memory: Reservation,
}

impl<'p> Groups<'p> {
    pub(super) fn new(
        calls: &'p [AggregateCall],
        kept: &'p [Slot],
        memory: &Reservation,
    ) -> Groups<'p> {
        let (numbers, memory) = (HashMap::default(), memory.sibling());
        let (first_rows, states) = (Rows::new(kept.len()), Vec::new());
        Groups { calls, kept, numbers, first_rows, states, deferred: None, is_full: false, memory }
    }

    pub(super) fn number_of(&self, key: &[u8]) -> Option<usize> {
        self.numbers.get(key).copied()
    }

    /// Whether it has used up its memory. It then stays full.
    pub(super) fn is_full(&mut self) -> bool {
        self.is_full |= self.memory.is_beyond(MEMORY_SHARE);
        self.is_full
    }

    /// Begins a group without rows, and returns its number.
    pub(super) fn begin(
        &mut self,
        key: &[u8],
        first_row: impl Iterator<Item = Value>,
    ) -> Result<usize> {
        let number = self.first_rows.len();
        self.memory.add(key.len() + self.calls.len() * size_of::<State>())?;
        self.memory.add_row(self.first_rows.push(first_row))?;
        self.numbers.insert(key.into(), number);
        self.states.extend(self.calls.iter().map(|_| State::default()));
        Ok(number)
    }

    /// Adds the row in the slots to a group, or else the rows for which it stands.
    pub(super) fn add(
        &mut self,
        executor: &mut Executor<'_>,
        group: usize,
        partials: Partials,
    ) -> Result<()> {
        let mut each = self.calls.iter().zip(group * self.calls.len()..);
        match partials {
            None => each.try_for_each(|(call, at)| self.accumulate(executor, call, at)),
            Some(partials) => each.zip(&*partials).try_for_each(|((call, at), partial)| {
                if !call.is_weighted {
                    let AggregateCall { function, result, .. } = call;
                    return Ok(self.states[at].accumulator.merge(
                        function,
                        &result.ty,
                        partial.clone(),
                    )?);
                }
                let times = if call.counts_repeats() { partial.0 } else { 1 };
                (0..times).try_for_each(|_| {
                    executor.step().and_then(|()| self.accumulate(executor, call, at))
                })
            }),
        }
    }

    /// Ends the input. Returns the keys and the numbers of the groups, in the order of the keys.
    pub(super) fn close(&mut self, executor: &mut Executor<'_>) -> Result<Vec<(Key, usize)>> {
        let mut previous = Vec::new();
        for keyed in self.deferred.take().map(Sorter::finish).transpose()?.into_iter().flatten() {
            executor.step()?;
            let (key, mut row) = keyed?;
            if key != previous {
                let at = row[1].to_i64() as usize;
                let AggregateCall { function, result, .. } = &self.calls[at % self.calls.len()];
                self.states[at].accumulator.add(
                    function,
                    &result.ty,
                    row.swap_remove(0),
                    Vec::new(),
                )?;
            }
            previous = key;
        }
        let mut numbers = Vec::from_iter(std::mem::take(&mut self.numbers));
        fiber::sort_by(&mut numbers, |a, b| a.0[..].cmp(&b.0));
        Ok(numbers)
    }

    /// Puts the first row and the results of a closed group into the slots.
    pub(super) fn finish(&mut self, executor: &mut Executor<'_>, group: usize) -> Result<()> {
        executor.fill(self.kept, self.first_rows.take(group));
        let states = &mut self.states[group * self.calls.len()..];
        for (AggregateCall { function, result, .. }, state) in self.calls.iter().zip(states) {
            let State { mut accumulator, collected, .. } = std::mem::take(state);
            let mut value = if collected < LARGE_BYTES {
                accumulator.result(function, &result.ty)?
            } else {
                let (function, ty) = (function.clone(), result.ty.clone());
                let Resources { store, interrupt, .. } = executor.resources;
                store.compute(interrupt, move || accumulator.result(&function, &ty))??
            };
            if let Aggregate::Concat(_) = function {
                value = executor.cut_concatenation(value)?;
            }
            executor.slots[result.slot] = value;
        }
        Ok(())
    }

    fn accumulate(
        &mut self,
        executor: &mut Executor<'_>,
        call: &AggregateCall,
        at: usize,
    ) -> Result<()> {
        if let [argument] = &call.arguments[..]
            && !call.is_distinct
            && !call.function.collects()
        {
            let (function, accumulator) = (&call.function, &mut self.states[at].accumulator);
            let add = |value: &Value| accumulator.add_borrowed(function, &call.result.ty, value);
            return Ok(executor.with_value(argument, add)??);
        }
        let mut arguments = executor.eval_all(&call.arguments)?;
        if arguments.iter().any(Value::is_null) {
            return Ok(());
        }
        if call.is_distinct {
            let key = key::transient(&arguments);
            if self.is_full() && !call.function.collects() && !self.states[at].seen.contains(&key) {
                let deferred = self.deferred.get_or_insert_with(|| executor.sorter(None));
                let key = [&at.to_be_bytes()[..], &key].concat();
                return deferred.add(key, vec![arguments.swap_remove(0), at.into()]);
            }
            let bytes = key.capacity();
            if !self.states[at].seen.insert(key) {
                return Ok(());
            }
            if !call.function.collects() {
                self.memory.add(bytes)?;
            }
        }
        let sort_key = executor.sort_key(&call.order)?;
        if call.function.collects() {
            let bytes = sort_key.len() + arguments.iter().map(Value::memory_bytes).sum::<usize>();
            self.memory.add(bytes)?;
            self.states[at].collected += bytes;
        }
        let accumulator = &mut self.states[at].accumulator;
        Ok(accumulator.add(&call.function, &call.result.ty, arguments.swap_remove(0), sort_key)?)
    }
}

impl Executor<'_> {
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
}
