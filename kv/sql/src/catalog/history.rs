//! The keys of the objects that the last changes of a catalog, or of the statistics, have written: [`History`].
//!
//! A server whose copy is a few changes old reads only those objects. Other writers, such as `tinykv restore` and servers of
//! version 0.1.0, raise the version without an entry. That leaves a gap, and the server reads the whole catalog.

use std::collections::BTreeSet;

use bytes::Bytes;
use client::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) const HISTORY_KEY: Bytes = Bytes::from_static(b"m_history");

/// Maximum number of keys in all entries.
const KEYS_MAX: usize = 64;

/// Consecutive changes, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct History(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    /// The version that the change has left.
    version: u64,
    /// The start of its transaction. A restored catalog may have the same version after other changes.
    start_ts: Timestamp,
    keys: BTreeSet<Bytes>,
}

impl History {
    /// Decodes the history that is stored beside a version. It is empty unless it leads to that version.
    pub(crate) fn decode(stored: Option<Bytes>, version: u64) -> History {
        let history = stored.and_then(|it| rmp_serde::from_slice::<History>(&it).ok());
        history.filter(|it| it.0.last().is_some_and(|it| it.version == version)).unwrap_or_default()
    }

    /// Returns the stored form after one more change.
    pub(crate) fn extended(
        &self,
        version: u64,
        start_ts: Timestamp,
        keys: BTreeSet<Bytes>,
    ) -> Bytes {
        let mut entries = self.0.clone();
        entries.push(Entry { version, start_ts, keys });
        // The oldest entry only identifies a state, so its keys are never needed.
        let (mut oldest, mut keys) = (entries.len() - 1, 0);
        while oldest > 0 && keys + entries[oldest].keys.len().max(1) <= KEYS_MAX {
            keys += entries[oldest].keys.len().max(1);
            oldest -= 1;
        }
        entries[oldest].keys.clear();
        rmp_serde::to_vec(&entries[oldest..]).expect("entries can be encoded").into()
    }

    /// Returns the keys that were written after the last change of an older history; `None` if that is not known.
    pub(crate) fn keys_since(&self, older: &History) -> Option<BTreeSet<Bytes>> {
        let last = older.0.last()?;
        let is_last = |it: &Entry| (it.version, it.start_ts) == (last.version, last.start_ts);
        let later = &self.0[self.0.iter().position(is_last)? + 1..];
        Some(later.iter().flat_map(|it| it.keys.iter().cloned()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(numbers: std::ops::Range<usize>) -> BTreeSet<Bytes> {
        numbers.map(|it| it.to_string().into()).collect()
    }

    fn after(history: &History, version: u64, keys: BTreeSet<Bytes>) -> History {
        History::decode(Some(history.extended(version, Timestamp(version), keys)), version)
    }

    #[test]
    fn keys_are_known_only_for_an_unbroken_series_of_changes() {
        let first = after(&History::default(), 1, keys(0..1));
        let second = after(&first, 3, keys(1..3));
        let third = after(&second, 4, keys(2..KEYS_MAX + 2));
        assert_eq!(second.keys_since(&first), Some(keys(1..3)));
        assert_eq!(third.keys_since(&second), Some(keys(2..KEYS_MAX + 2)));
        assert_eq!(third.keys_since(&first), None, "too many keys");
        assert_eq!(first.keys_since(&second), None, "a later state");

        let stored = first.extended(3, Timestamp(3), keys(1..3));
        let gapped = after(&History::decode(Some(stored), 4), 5, keys(3..4));
        assert_eq!(gapped.keys_since(&second), None);
        let foreign = History::default().extended(1, Timestamp(9), keys(0..1));
        assert_eq!(second.keys_since(&History::decode(Some(foreign), 1)), None);
    }
}
