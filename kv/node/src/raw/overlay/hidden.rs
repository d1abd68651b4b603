//! The stored keys that a batch hides at the beginning of a range: [`Hidden`].
//!
//! Each pop of a sorted set reads the same range, and removes its first key. Without this note it would step over the keys of
//! all earlier pops of its group.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use engine::{Cf, Direction, Range};

/// The column family of a pass, whether it goes forward, and the bound at which it begins.
pub(super) type Origin = (Cf, bool, Option<Bytes>);

/// For each origin, a key up to which the batch sets or removes all stored keys. Later writes keep that true.
#[derive(Debug, Default)]
pub(super) struct Hidden(Mutex<BTreeMap<Origin, Bytes>>);

impl Clone for Hidden {
    fn clone(&self) -> Hidden {
        Hidden(Mutex::new(self.keys().clone()))
    }
}

impl Hidden {
    /// Returns the part of a range in which stored keys may be visible, and the origin of a pass over the range.
    pub(super) fn narrow(&self, cf: Cf, range: &Range, direction: Direction) -> (Range, Origin) {
        let Range { start, end } = range.clone();
        let is_forward = direction == Direction::Forward;
        let origin = (cf, is_forward, if is_forward { Some(start.clone()) } else { end.clone() });
        let rest = match self.keys().get(&origin).cloned() {
            Some(key) if is_forward => Range { start: key, end },
            Some(key) => Range::new(start, key),
            None => Range { start, end },
        };
        (rest, origin)
    }

    /// Notes that a pass has met only hidden keys up to this one.
    pub(super) fn extend(&self, origin: &Origin, key: &Bytes) {
        self.keys().insert(origin.clone(), key.clone());
    }

    fn keys(&self) -> MutexGuard<'_, BTreeMap<Origin, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
