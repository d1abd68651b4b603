//! The operators that count rows: `LIMIT` and its variants.

use super::{Consumer, Evaluator, Executor};
use crate::error::Result;
use crate::plan::{Expr, Plan, Slot};

impl<'a> Executor<'a> {
    pub(super) fn limit(
        &mut self,
        input: &Plan,
        offset: usize,
        count: usize,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        if count == 0 {
            return Ok(true);
        }
        let (mut seen, mut wants_more) = (0, true);
        self.run(input, &mut |executor| {
            seen += 1;
            wants_more = seen <= offset || consume(executor)?;
            Ok(wants_more && seen < offset.saturating_add(count))
        })?;
        Ok(wants_more)
    }

    pub(super) fn limit_with_ties(
        &mut self,
        input: &Plan,
        count: usize,
        slot: Slot,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let (mut seen, mut last, mut wants_more) = (0, Vec::new(), true);
        self.run(input, &mut |executor| {
            seen += 1;
            if seen == count {
                last = executor.key_of(&[slot]);
            } else if seen > count && executor.key_of(&[slot]) != last {
                return Ok(false);
            }
            wants_more = consume(executor)?;
            Ok(wants_more)
        })?;
        Ok(wants_more)
    }

    pub(super) fn continue_with(
        &mut self,
        first: &Plan,
        count: usize,
        all: &Plan,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut seen = 0;
        let wants_more = self.run(first, &mut |executor| {
            seen += 1;
            consume(executor)
        })?;
        if !wants_more || seen < count {
            return Ok(wants_more);
        }
        seen = 0;
        self.run(all, &mut |executor| {
            seen += 1;
            Ok(seen <= count || consume(executor)?)
        })
    }

    pub(super) fn count_and_limit(
        &mut self,
        input: &Plan,
        offset: usize,
        count: usize,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut seen = 0;
        let wants_more = self.run(input, &mut |executor| {
            seen += 1;
            Ok(seen <= offset || seen - offset > count || consume(executor)?)
        })?;
        self.found_rows = Some(seen as u64);
        Ok(wants_more)
    }

    pub(super) fn count_apart(
        &mut self,
        page: &Plan,
        (offset, count): (usize, usize),
        total: &Expr,
        consume: Consumer<'_, 'a>,
    ) -> Result<bool> {
        let mut seen = 0;
        let wants_more = self.run(page, &mut |executor| {
            seen += 1;
            consume(executor)
        })?;
        let is_last = wants_more && seen < count && (seen > 0 || offset == 0);
        self.found_rows =
            Some(if is_last { (offset + seen) as u64 } else { self.eval(total)?.to_int() as u64 });
        Ok(wants_more)
    }
}
