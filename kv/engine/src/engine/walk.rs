//! A pass over a range that copies neither keys nor values: see [`View::walk`](crate::View::walk).

use std::cell::Cell;

use bytes::Bytes;

use crate::{Cf, Direction, Range, Result};

/// The pairs of a walk.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Walk {
    /// The column family.
    pub cf: Cf,
    /// The keys.
    pub range: Range,
    /// Their order.
    pub direction: Direction,
    /// Whether it may wait for the disk.
    pub may_block: bool,
    /// Whether the visitor needs only the [`Prefix`](crate::Prefix) of each value. It may still get more.
    pub needs_prefixes_only: bool,
}

impl Walk {
    /// Creates a walk that may wait for the disk.
    #[must_use]
    pub fn new(cf: Cf, range: Range, direction: Direction) -> Walk {
        Walk { cf, range, direction, may_block: true, needs_prefixes_only: false }
    }
}

/// The pair that a visitor wants after the present one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Next {
    /// The following one.
    Pair,
    /// The next one whose key differs within this many first bytes. The values in between need not be read.
    Prefix(usize),
    /// None.
    Stop,
    /// As [`Next::Prefix`], but at most `keys` keys are skipped. A visitor that gets the same prefix again knows that a
    /// new walk beyond it may be cheaper.
    PrefixUpTo {
        /// Length of the prefix.
        len: usize,
        /// Maximum number of skipped keys.
        keys: usize,
    },
}

type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Next;

type Filter<'a> = &'a dyn Fn(&[u8]) -> bool;

/// A function that takes keys and values, with the prefix that it is skipping.
pub struct Visitor<'a> {
    visit: Visit<'a>,
    filter: Option<Filter<'a>>,
    /// Empty if no key is skipped.
    skipped: Vec<u8>,
    /// The number of further keys that may be skipped.
    skips_left: Cell<usize>,
    has_stopped: bool,
}

impl<'a> Visitor<'a> {
    /// Wraps a function.
    pub fn new(visit: Visit<'a>) -> Visitor<'a> {
        let (skipped, skips_left) = Default::default();
        Visitor { visit, filter: None, skipped, skips_left, has_stopped: false }
    }

    /// Lets it skip the keys for which `filter` returns `false`. Their values need not be read.
    #[must_use]
    pub fn filtered(self, filter: Filter<'a>) -> Visitor<'a> {
        Visitor { filter: Some(filter), ..self }
    }

    /// Whether the pair of a key is not wanted.
    #[must_use]
    pub fn skips(&self, key: &[u8]) -> bool {
        let left = self.skips_left.get();
        let skips = left > 0 && !self.skipped.is_empty() && key.starts_with(&self.skipped);
        self.skips_left.set(left - usize::from(skips));
        skips || self.filter.is_some_and(|filter| !filter(key))
    }

    /// Passes a pair on. Returns whether the walk continues.
    pub fn visit(&mut self, key: &[u8], value: &[u8]) -> bool {
        let next = (self.visit)(key, value);
        let (len, keys) = match next {
            Next::Prefix(len) => (len, usize::MAX),
            Next::PrefixUpTo { len, keys } => (len, keys),
            Next::Pair | Next::Stop => (0, 0),
        };
        key[..len.min(key.len())].clone_into(&mut self.skipped);
        self.skips_left.set(keys);
        self.has_stopped = next == Next::Stop;
        !self.has_stopped
    }

    /// Passes the wanted pairs of an iteration on, until the function stops or a read fails.
    pub(crate) fn visit_all(
        &mut self,
        pairs: impl Iterator<Item = Result<(Bytes, Bytes)>>,
    ) -> Result<()> {
        for pair in pairs {
            let (key, value) = pair?;
            if !self.skips(&key) && !self.visit(&key, &value) {
                break;
            }
        }
        Ok(())
    }

    /// Whether the function has ended the walk.
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.has_stopped
    }
}
