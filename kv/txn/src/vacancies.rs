//! A view for steps with many keys, which remembers where the engine has none: [`Vacancies`].
//!
//! A prewrite looks for a lock and for newer records of each key. New rows and the entries of a new index mostly lie side
//! by side in a range without either, so one seek to the next stored key answers the lookups of all keys before it.
//!
//! A step takes its keys in order. If they are stored neighbours, as the rows of a large update and the locks of a commit
//! are, the cursor of that seek steps from one to the next.

mod cursor;
mod ranges;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, Result, View};
use parking_lot::Mutex;
use proto::txn::Target;
use proto::txn::keys::encode_key;
use self_cell::self_cell;

use crate::keys::after_versions;
use cursor::Cursor;
use ranges::Vacant;

/// Number of keys from which a step gets such a view.
const KEYS_MIN: usize = 16;

/// A seek costs this much credit, and a lookup that it has saved earns as much. Any other lookup earns 1, so that
/// scattered keys cause few seeks in vain.
const SEEK_COST: u32 = 16;
const CREDIT_MAX: u32 = 8 * SEEK_COST;

/// After this many lookups in a row that the cursor has not reached, it tries only one in [`RETRY_EVERY`].
const MISSES_MAX: u32 = 4;
const RETRY_EVERY: u32 = 32;

/// Those of locks and of records; `None` once the cursor has failed.
type Families<'a> = [Mutex<Option<Family<'a>>>; 2];

self_cell!(
    struct Searched {
        owner: Arc<dyn View>,

        #[not_covariant]
        dependent: Families,
    }
);

/// Returns the same as the view below it.
pub(crate) struct Vacancies(Searched);

/// The search in one column family.
struct Family<'a> {
    view: &'a dyn View,
    cf: Cf,
    /// The engine's key after the last one of the step.
    end: Bytes,
    vacant: Vacant,
    cursor: Option<Cursor<'a>>,
    credit: u32,
    misses: u32,
}

impl Vacancies {
    /// Wraps a view for a step with these keys; `None` if they are few.
    pub(crate) fn for_keys(view: &Arc<dyn View>, keys: &Target<'_>) -> Option<Vacancies> {
        let Target::Keys(keys) = keys else { return None };
        let last = keys.iter().filter(|_| keys.len() >= KEYS_MIN).max()?;
        let end = after_versions(&encode_key(last));
        Some(Vacancies(Searched::new(Arc::clone(view), |view| {
            [Cf::Lock, Cf::Write].map(|cf| Mutex::new(Some(Family::new(&**view, cf, end.clone()))))
        })))
    }

    /// Puts a lookup to the search of its family. `None` means that the view below must answer.
    fn ask<T>(
        &self,
        cf: Cf,
        lookup: impl FnOnce(&mut Family<'_>) -> Result<Option<T>>,
    ) -> Option<T> {
        self.0.with_dependent(|_, [locks, records]| {
            let mut slot = match cf {
                Cf::Lock => locks.lock(),
                Cf::Write => records.lock(),
                _ => return None,
            };
            let family = slot.as_mut()?;
            let Ok(answer) = lookup(family) else {
                *slot = None;
                return None;
            };
            family.credit =
                CREDIT_MAX.min(family.credit + if answer.is_some() { SEEK_COST } else { 1 });
            answer
        })
    }
}

impl<'a> Family<'a> {
    fn new(view: &'a dyn View, cf: Cf, end: Bytes) -> Family<'a> {
        Family {
            view,
            cf,
            end,
            vacant: Vacant::default(),
            cursor: None,
            credit: CREDIT_MAX,
            misses: 0,
        }
    }

    /// Returns the value or the absence of a key, if it can tell.
    fn get(&mut self, key: &[u8]) -> Result<Option<Option<Bytes>>> {
        // Finding a record absent costs less than the steps to it, and much less than a seek.
        if self.cf == Cf::Write {
            self.cursor = None;
        }
        if self.bound(key, 4 * SEEK_COST)?.is_some_and(|bound| key < bound) {
            return Ok(Some(None));
        }
        let cursor = self.cursor.as_ref().filter(|it| it.key == key);
        Ok(cursor.and_then(|it| it.value.clone()).map(Some))
    }

    /// Returns a key before which nothing is stored from `start` on; `None` if that takes a seek that it cannot afford.
    fn bound(&mut self, start: &[u8], seek_cost: u32) -> Result<Option<&[u8]>> {
        let after = match self.vacant.search(start) {
            Ok(at) => return Ok(Some(self.vacant.end(at))),
            Err(after) => after,
        };
        if self.end <= start {
            return Ok(None);
        }
        let steps = self.misses < MISSES_MAX || self.misses.is_multiple_of(RETRY_EVERY);
        let cursor = self.cursor.as_mut().filter(|_| steps);
        let is_reached = cursor.map_or(Ok(false), |it| it.approach(start))?;
        if !is_reached && self.credit < seek_cost {
            self.cursor = None;
            return Ok(None);
        }
        let cursor = match &mut self.cursor {
            Some(cursor) if is_reached => {
                self.misses = 0;
                cursor
            }
            old => {
                // Without an old cursor, the keys may have become neighbours unnoticed.
                self.misses = if old.is_some() { self.misses + 1 } else { 0 };
                self.credit -= seek_cost;
                old.insert(Cursor::seek(self.view, self.cf, start, &self.end)?)
            }
        };
        self.vacant.insert(after, start..&cursor.key[..]);
        Ok(Some(self.vacant.end(after)))
    }
}

impl fmt::Debug for Vacancies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Vacancies").field(self.0.borrow_owner()).finish()
    }
}

impl View for Vacancies {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        let known = self.ask(cf, |family| family.get(key));
        known.map_or_else(|| self.0.borrow_owner().get(cf, key), Ok)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let vacant = self.ask(cf, |family| {
            let bound = family.bound(&range.start, SEEK_COST)?;
            Ok(range.end.as_deref().zip(bound).is_some_and(|(end, it)| end <= it).then_some(()))
        });
        match vacant {
            Some(()) => Box::new(std::iter::empty()),
            None => self.0.borrow_owner().iter(cf, range, direction),
        }
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.0.borrow_owner().keys(cf, range, direction)
    }
}
