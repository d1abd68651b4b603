//! `INTERSECT`, `EXCEPT` and recursive unions.

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use super::sorter::Sorter;
use super::{Consumer, Executor};
use crate::codec::key;
use crate::error::{Result, bail};
use crate::plan::{Expr, Plan, Slot};

/// The keys of the right side take this part of a statement's memory.
const PARTNERS_SHARE: usize = 4;

/// Maximum number of rows of a recursion that share their lookups.
const BATCH_ROWS: usize = 4096;

impl<'a> Executor<'a> {
    /// Pairs rows of `left` with equal ones of `right`, and produces either those with a partner or those without, in
    /// the order of `left`.
    pub(super) fn match_rows(
        &mut self,
        [left, right]: [&Plan; 2],
        slots: &[Slot],
        wants_paired: bool,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut partners, mut memory) = (HashMap::<_, u64>::new(), self.memory.sibling());
        let mut spilled: Option<Sorter> = None;
        self.for_each(right, |executor| {
            if memory.is_beyond(PARTNERS_SHARE) {
                memory = memory.sibling();
                spill(&mut partners, spilled.get_or_insert_with(|| executor.sorter(None)))?;
            }
            let key = executor.key_of(slots);
            let (bytes, count) = (key.capacity(), partners.entry(key).or_default());
            *count += 1;
            if *count == 1 { memory.add(bytes) } else { Ok(()) }
        })?;
        if let Some(mut sorter) = spilled {
            drop(memory);
            spill(&mut partners, &mut sorter)?;
            return self.match_sorted(left, sorter, slots, wants_paired, consume);
        }
        self.run(left, &mut |executor| {
            let partner = partners.get_mut(&executor.key_of(slots)).filter(|count| **count > 0);
            Ok(partner.map(|count| *count -= 1).is_some() != wants_paired || consume(executor)?)
        })
    }

    /// Does the same for the [`spill`]ed partners in `sorter`. The rows of `left` are sorted behind their partners, and
    /// then back into their order.
    fn match_sorted(
        &mut self,
        left: &Plan,
        mut sorter: Sorter,
        slots: &[Slot],
        wants_paired: bool,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut number = 0_u64;
        self.for_each(left, |executor| {
            let mut row = executor.save(slots);
            number += 1;
            row.push(number.into());
            sorter.add(executor.key_of(slots), row)
        })?;
        let (mut chosen, mut previous, mut partners) = (self.sorter(None), None, 0);
        self.each(sorter.finish()?, |_, keyed| {
            let (key, mut row) = keyed?;
            if previous.as_ref() != Some(&key) {
                (previous, partners) = (Some(key), 0);
            }
            let number = row.pop().unwrap_or_default().to_i64();
            if row.is_empty() {
                partners += number;
                return Ok(true);
            }
            if (partners > 0) == wants_paired {
                chosen.add(number.to_be_bytes().into(), row)?;
            }
            partners -= 1;
            Ok(true)
        })?;
        self.produce_sorted(chosen, slots, consume)
    }

    /// Produces the rows of `anchor`, and round by round those that `step` derives from the rows of the round before.
    pub(super) fn recurse(
        &mut self,
        [anchor, step]: [&Plan; 2],
        derived: &[Expr],
        slots: &[Slot],
        is_distinct: bool,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        // With equal keys, a sorter is a queue.
        let mut next = self.sorter(None);
        self.for_each(anchor, |executor| next.add(Vec::new(), executor.save(slots)))?;
        let (mut seen, mut memory) = (HashSet::new(), self.memory.sibling());
        let lookups = step.lookups();
        for _ in 0..=self.resources.recursion_max {
            let mut round = std::mem::replace(&mut next, self.sorter(None)).finish()?;
            let mut is_last = true;
            while let batch = round.batch(BATCH_ROWS)?
                && !batch.is_empty()
            {
                let mut rows = Vec::with_capacity(batch.len());
                for row in batch {
                    if is_distinct {
                        if !seen.insert(key::of(&row)) {
                            continue;
                        }
                        memory.add_row(&row)?;
                    }
                    rows.push(row.into_iter().map(Expr::Constant).collect());
                }
                let batch = Plan::Values { rows, slots: slots.to_vec() };
                let wants_more = self.run_ahead(&batch, &lookups, &mut |executor| {
                    let derive = |executor: &mut Self| {
                        is_last = false;
                        next.add(Vec::new(), executor.eval_all(derived)?)
                    };
                    Ok(consume(executor)? && executor.for_each(step, derive).map(|()| true)?)
                })?;
                if !wants_more {
                    return Ok(false);
                }
            }
            if is_last {
                return Ok(true);
            }
        }
        bail!(
            RecursionLimit,
            "Recursive query aborted after {} iterations; try increasing @@cte_max_recursion_depth",
            self.resources.recursion_max + 1
        )
    }
}

/// Moves keys to a sorter, each with a row that holds only its count.
fn spill(partners: &mut HashMap<Vec<u8>, u64>, sorter: &mut Sorter) -> Result<()> {
    let mut partners = std::mem::take(partners).into_iter();
    partners.try_for_each(|(key, count)| sorter.add(key, vec![count.into()]))
}
