//! An aggregate over a frame that moves through some values: [`Sliding`].
//!
//! ```text
//!   values     . . a b c d e f . .      the frame is b to f
//!   suffixes       abcd bcd cd d        built when the frame's start had passed the last ones
//!   tail                     ef         result: bcd merged with ef
//! ```
//!
//! So each value is added twice, however wide the frame is. An aggregate whose parts do not merge exactly, such as a sum of
//! doubles, begins anew whenever the start moves.

use std::ops::Range;

use super::memory::Reservation;
use crate::datum::{Type, Value};
use crate::error::Result;
use crate::function::aggregate::{Accumulator, Aggregate, Partial};

pub(super) struct Sliding<'a> {
    function: &'a Aggregate,
    /// The type of the result.
    ty: &'a Type,
    merges: bool,
    /// The aggregates of the last value before the tail, of the last two, and so on.
    suffixes: Vec<Partial>,
    tail: Accumulator,
    /// The positions of the values in the tail.
    in_tail: Range<usize>,
    memory: Reservation,
}

impl<'a> Sliding<'a> {
    pub(super) fn new(
        function: &'a Aggregate,
        argument: &Type,
        ty: &'a Type,
        memory: Reservation,
    ) -> Sliding<'a> {
        let (merges, tail) = (function.merges(argument), Accumulator::default());
        Sliding { function, ty, merges, suffixes: Vec::new(), tail, in_tail: 0..0, memory }
    }

    /// Whether the result for a frame needs all its values again.
    fn begins_anew(&self, frame: &Range<usize>) -> bool {
        let starts = self.in_tail.start - self.suffixes.len()..=self.in_tail.start;
        !starts.contains(&frame.start) || frame.end < self.in_tail.end
    }

    /// Returns the result for a frame, given the value at each position.
    pub(super) fn result(
        &mut self,
        frame: Range<usize>,
        value: impl Fn(usize) -> Result<Value>,
    ) -> Result<Value> {
        let (function, ty) = (self.function, self.ty);
        if self.begins_anew(&frame) {
            let border = if self.merges { frame.end } else { frame.start };
            (self.tail, self.in_tail) = (Accumulator::default(), border..border);
            self.build_suffixes((frame.start..border).rev().map(&value))?;
        }
        for at in self.in_tail.end..frame.end {
            self.tail.add(function, ty, value(at)?, Vec::new())?;
        }
        self.in_tail.end = frame.end;
        let Some(at) = (self.in_tail.start - frame.start).checked_sub(1) else {
            return Ok(self.tail.result(function, ty)?);
        };
        let mut whole = Accumulator::default();
        whole.merge(function, ty, self.suffixes[at].clone())?;
        whole.merge(function, ty, self.tail.clone().into_partial())?;
        Ok(whole.result(function, ty)?)
    }

    fn build_suffixes(&mut self, last_first: impl Iterator<Item = Result<Value>>) -> Result<()> {
        (self.suffixes, self.memory) = (Vec::new(), self.memory.sibling());
        for value in last_first {
            // Of equal extremes, the first one counts.
            let mut suffix = Accumulator::default();
            suffix.add(self.function, self.ty, value?, Vec::new())?;
            let rest = self.suffixes.last().cloned().unwrap_or_default();
            suffix.merge(self.function, self.ty, rest)?;
            let partial = suffix.into_partial();
            self.memory.add(partial.1.memory_bytes())?;
            self.suffixes.push(partial);
        }
        Ok(())
    }
}
