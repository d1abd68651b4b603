//! `GROUP BY`. Groups are produced in the order of their keys, or in that of a sorted input.

use super::aggregates::Groups;
use super::{Consumer, Executor, partials};
use crate::datum::Value;
use crate::error::Result;
use crate::plan::{AggregateCall, Expr, Plan, Slot, lookups_in};

impl<'a> Executor<'a> {
    /// Produces the first row of each group, with the results of the aggregates. The rows of groups that do not fit in
    /// memory are sorted, with any partial results after their kept slots.
    pub(super) fn group(
        &mut self,
        input: &Plan,
        keys: &[Expr],
        calls: &[AggregateCall],
        kept: &[Slot],
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut groups, mut later) = (Groups::new(calls, kept, &self.memory), self.sorter(None));
        let mut key = Vec::new();
        self.for_each_evaluating(input, evaluated(keys, calls), |executor| {
            let partials = executor.partials.take();
            executor.write_key(keys, &mut key)?;
            let number = match groups.number_of(&key) {
                Some(number) => number,
                None if groups.is_full() => {
                    let mut row = executor.save(kept);
                    if partials.is_some() {
                        row.extend(partials::to_values(&partials, calls.len()));
                    }
                    return later.add(key.clone(), row);
                }
                None => groups.begin(&key, executor.values(kept))?,
            };
            groups.add(executor, number, partials)
        })?;
        if keys.is_empty() && groups.number_of(&[]).is_none() {
            groups.begin(&[], kept.iter().map(|_| Value::Null))?;
        }
        let (mut in_memory, mut later) =
            (groups.close(self)?.into_iter().peekable(), later.finish()?);
        let mut next = later.next().transpose()?;
        loop {
            self.step()?;
            match (
                in_memory.next_if(|(key, _)| next.as_ref().is_none_or(|it| key[..] < it.0[..])),
                &next,
            ) {
                (Some((_, number)), _) => groups.finish(self, number)?,
                (None, None) => return Ok(true),
                (None, Some((key, row))) => {
                    let mut single = Groups::new(calls, kept, &self.memory);
                    single.begin(key, row[..kept.len()].iter().cloned())?;
                    while let Some((_, row)) = next.take_if(|it| single.number_of(&it.0).is_some())
                    {
                        self.step()?;
                        self.restore(kept, &row);
                        single.add(self, 0, partials::from_values(&row[kept.len()..]))?;
                        next = later.next().transpose()?;
                    }
                    self.finish_single(single)?;
                }
            }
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
        let mut open: Option<Groups<'_>> = None;
        let (lookups, mut key) = (lookups_in(evaluated(keys, calls)), Vec::new());
        let wants_more = self.run_ahead(input, &lookups, &mut |executor| {
            let partials = executor.partials.take();
            executor.write_key(keys, &mut key)?;
            if let Some(ended) = open.take_if(|it| it.number_of(&key).is_none()) {
                let row = executor.save(kept);
                executor.finish_single(ended)?;
                if !consume(executor)? {
                    return Ok(false);
                }
                executor.fill(kept, row);
            }
            let is_new = open.is_none();
            let single = open.get_or_insert_with(|| Groups::new(calls, kept, &executor.memory));
            if is_new {
                single.begin(&key, executor.values(kept))?;
            }
            single.add(executor, 0, partials).map(|()| true)
        })?;
        let Some(last) = open else { return Ok(wants_more) };
        self.finish_single(last)?;
        consume(self)
    }

    /// Puts the results of an only group into the slots.
    fn finish_single(&mut self, mut single: Groups<'_>) -> Result<()> {
        single.close(self)?.into_iter().try_for_each(|(_, number)| single.finish(self, number))
    }
}

fn evaluated<'p>(keys: &'p [Expr], calls: &'p [AggregateCall]) -> impl Iterator<Item = &'p Expr> {
    keys.iter().chain(calls.iter().flat_map(AggregateCall::exprs))
}
