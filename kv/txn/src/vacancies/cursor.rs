//! A position among the stored keys of a column family: [`Cursor`].
//!
//! It reads only what is in memory, and gives up at any error. On disk it could step over any number of tombstones, and fail
//! on damaged data that nobody needs.

use bytes::Bytes;
use engine::{Cf, Direction, Pairs, Range, Result, Sizes, View};

/// Maximum number of keys that it steps over to reach another one. A seek costs about as much.
const STEPS_MAX: usize = 8;

/// A forward cursor up to a bound.
pub(super) struct Cursor<'a> {
    rest: Rest<'a>,
    end: Bytes,
    /// The stored key that it is at, or `end`.
    pub(super) key: Bytes,
    /// The value of that key, if it was read.
    pub(super) value: Option<Bytes>,
}

enum Rest<'a> {
    Keys(Sizes<'a>),
    Pairs(Pairs<'a>),
}

impl<'a> Cursor<'a> {
    /// Finds the first stored key of a range.
    pub(super) fn seek(
        view: &'a dyn View,
        cf: Cf,
        start: &[u8],
        end: &Bytes,
    ) -> Result<Cursor<'a>> {
        let range = || Range::new(Bytes::copy_from_slice(start), end.clone());
        // A step needs the locks that it finds, but rarely the records.
        let keys = (cf != Cf::Lock).then(|| view.indexed_sizes(cf, range(), Direction::Forward));
        let rest = match keys.flatten() {
            Some(keys) => Rest::Keys(keys),
            None => Rest::Pairs(view.iter_nowait(cf, range(), Direction::Forward)),
        };
        let mut cursor = Cursor { rest, end: end.clone(), key: Bytes::new(), value: None };
        cursor.step().map(|()| cursor)
    }

    /// Steps to the first stored key that is not before `target`. Returns `false` if that lies behind, or too far ahead.
    pub(super) fn approach(&mut self, target: &[u8]) -> Result<bool> {
        if self.key >= target {
            return Ok(self.key == target);
        }
        for _ in 0..STEPS_MAX {
            self.step()?;
            if self.key >= target {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn step(&mut self) -> Result<()> {
        let next = match &mut self.rest {
            Rest::Keys(keys) => keys.next().transpose()?.map(|(key, _)| (key, None)),
            Rest::Pairs(pairs) => pairs.next().transpose()?.map(|(key, value)| (key, Some(value))),
        };
        (self.key, self.value) = next.unwrap_or_else(|| (self.end.clone(), None));
        Ok(())
    }
}
