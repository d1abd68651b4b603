//! Overlaps the cache misses of lookups that run one after the other: [`prefetching`].
//!
//! In a large index, the search for the records of a key waits for about ten loads from memory, each of which depends on the one
//! before. Those of different keys do not depend on each other.

use engine::{Cf, View};
use proto::txn::keys::lookup_key;

/// Maximum number of keys that are prefetched together.
pub(crate) const WINDOW: usize = 14;

/// Returns the user's keys in their order, and prefetches the records of each few before the first of them.
pub(crate) fn prefetching<'a, K: AsRef<[u8]>>(
    view: &'a dyn View,
    keys: &'a [K],
) -> impl Iterator<Item = &'a K> {
    keys.chunks(WINDOW).inspect(move |keys| prefetch_records(view, keys)).flatten()
}

fn prefetch_records(view: &dyn View, keys: &[impl AsRef<[u8]>]) {
    if keys.len() < 2 {
        return;
    }
    let encoded: [_; WINDOW] = std::array::from_fn(|at| Some(lookup_key(keys.get(at)?.as_ref())));
    let encoded = encoded.each_ref().map(|it| it.as_deref().unwrap_or_default());
    view.prefetch(Cf::Write, &encoded[..keys.len()]);
}
