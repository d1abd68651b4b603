//! A view for steps with many keys, which remembers where the engine has none: [`Vacancies`].
//!
//! A prewrite looks for a lock and for newer records of each key. New rows and the entries of a new index mostly lie side
//! by side in a range without either, so one search for the next stored key answers the lookups of all keys before it.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Pairs, Range, Result, View};
use parking_lot::Mutex;
use proto::txn::Target;
use proto::txn::keys::encode_key;

use crate::keys::after_versions;

/// Number of keys from which a step gets such a view.
const KEYS_MIN: usize = 16;

/// A search costs this much credit, and a lookup that it has saved earns as much. Any other lookup earns 1, so that
/// scattered keys cause few searches in vain.
const SEARCH_COST: u32 = 16;
const CREDIT_MAX: u32 = 8 * SEARCH_COST;

/// Returns the same as the view below it.
#[derive(Debug)]
pub(crate) struct Vacancies {
    view: Arc<dyn View>,
    /// The engine's key after the last one of the step.
    end: Bytes,
    /// By [`Cf::index`].
    families: Mutex<[Family; Cf::ALL.len()]>,
}

#[derive(Debug)]
struct Family {
    /// Ranges without a key, sorted by their start.
    vacant: Vec<std::ops::Range<Bytes>>,
    credit: u32,
}

impl Vacancies {
    /// Wraps a view for a step with these keys; `None` if they are few.
    pub(crate) fn for_keys(view: &Arc<dyn View>, keys: &Target<'_>) -> Option<Vacancies> {
        let Target::Keys(keys) = keys else { return None };
        let last = keys.iter().filter(|_| keys.len() >= KEYS_MIN).max()?;
        let families = std::array::from_fn(|_| Family { vacant: Vec::new(), credit: CREDIT_MAX });
        let (end, families) = (after_versions(&encode_key(last)), Mutex::new(families));
        Some(Vacancies { view: Arc::clone(view), end, families })
    }

    /// Whether the keys from `start` on are known to be absent up to a bound that `reaches` accepts. A search costs no more
    /// than an iteration that it replaces.
    fn is_vacant(
        &self,
        cf: Cf,
        start: &[u8],
        iterates: bool,
        reaches: impl Fn(&[u8]) -> bool,
    ) -> bool {
        let family = &mut self.families.lock()[cf.index()];
        let after = family.vacant.partition_point(|it| it.start <= start);
        let known = family.vacant[..after].last().filter(|it| it.end >= start);
        let is_vacant = known.is_some_and(|it| reaches(&it.end));
        let may_search = known.is_none() && family.credit >= SEARCH_COST && self.end > start;
        if may_search && let Some(vacant) = self.search(cf, Bytes::copy_from_slice(start)) {
            let is_vacant = reaches(&vacant.end);
            family.credit -= if is_vacant && iterates { 0 } else { SEARCH_COST };
            family.vacant.insert(after, vacant);
            return is_vacant;
        }
        family.credit = CREDIT_MAX.min(family.credit + if is_vacant { SEARCH_COST } else { 1 });
        is_vacant
    }

    /// Returns the range from a key to the next stored one.
    ///
    /// It asks only an index in memory. On disk the search could step over any number of tombstones, and fail on
    /// damaged data that the step does not need.
    fn search(&self, cf: Cf, start: Bytes) -> Option<std::ops::Range<Bytes>> {
        let range = Range::new(start.clone(), self.end.clone());
        let next = self.view.indexed_sizes(cf, range, Direction::Forward)?.next();
        Some(start..next.transpose().ok()?.map_or_else(|| self.end.clone(), |(key, _)| key))
    }
}

impl View for Vacancies {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        match self.is_vacant(cf, key, false, |bound| key < bound) {
            true => Ok(None),
            false => self.view.get(cf, key),
        }
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let reaches = |bound: &[u8]| range.end.as_ref().is_some_and(|end| *end <= bound);
        match self.is_vacant(cf, &range.start, true, reaches) {
            true => Box::new(std::iter::empty()),
            false => self.view.iter(cf, range, direction),
        }
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.view.keys(cf, range, direction)
    }
}
