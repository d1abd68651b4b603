//! The rows of a session's temporary tables: [`LocalRows`].
//!
//! A transaction buffers writes to them like any others, so savepoints and rollbacks apply. Its commit moves them here
//! instead of to the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use client::Page;
use parking_lot::Mutex;

use super::buffer::{ENTRY_BYTES, Entry};
use crate::codec::key;
use crate::error::{Result, bail};

/// The next id of a temporary table in this process.
static NEXT_ID: AtomicU64 = AtomicU64::new(key::TEMPORARY_IDS);

#[derive(Debug, Default)]
pub(crate) struct LocalRows(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    pairs: BTreeMap<Bytes, Bytes>,
    bytes: usize,
    /// The prefixes of the tables that exist. A transaction may still have writes to others.
    tables: BTreeSet<Vec<u8>>,
}

impl LocalRows {
    /// Adds an empty table, and returns its id.
    pub(crate) fn add_table(&self) -> u64 {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        self.0.lock().tables.insert(key::table_prefix(id));
        id
    }

    pub(crate) fn remove_table(&self, id: u64) {
        let (state, prefix) = (&mut *self.0.lock(), key::table_prefix(id));
        let removed = state.pairs.extract_if(.., |key, _| key.starts_with(&prefix));
        state.bytes -= removed.map(|(key, value)| bytes_of(&key, Some(&value))).sum::<usize>();
        state.tables.remove(&prefix);
    }

    pub(super) fn get(&self, key: &Bytes) -> Option<Bytes> {
        self.0.lock().pairs.get(key).cloned()
    }

    /// Returns the first or last pairs of a range, as a store does.
    pub(super) fn page(&self, range: Range<Bytes>, is_reverse: bool, limit: usize) -> Page {
        let state = self.0.lock();
        let all = state.pairs.range(range).map(|(key, value)| (key.clone(), value.clone()));
        let pairs: Vec<_> =
            if is_reverse { all.rev().take(limit).collect() } else { all.take(limit).collect() };
        let after =
            |last: &Bytes| if is_reverse { last.clone() } else { [last, &[0][..]].concat().into() };
        Page { next: pairs.get(limit - 1).map(|it| after(&it.0)), pairs }
    }

    /// Fails if some writes would make the rows larger than a limit in bytes.
    pub(super) fn check_room(&self, writes: &BTreeMap<Bytes, Entry>, limit: usize) -> Result<()> {
        let state = self.0.lock();
        let added: usize = writes.iter().map(|(key, it)| bytes_of(key, it.value.as_ref())).sum();
        let freed: usize = writes.keys().map(|key| bytes_of(key, state.pairs.get(key))).sum();
        if state.bytes + added - freed > limit {
            bail!(
                TableFull,
                "The temporary tables of a session can hold {limit} bytes; raise --txn-memory"
            );
        }
        Ok(())
    }

    pub(super) fn apply(&self, writes: BTreeMap<Bytes, Entry>) {
        let state = &mut *self.0.lock();
        for (key, entry) in writes {
            state.bytes -= bytes_of(&key, state.pairs.remove(&key).as_ref());
            if let Some(value) =
                entry.value.filter(|_| state.tables.iter().any(|it| key.starts_with(it)))
            {
                state.bytes += bytes_of(&key, Some(&value));
                state.pairs.insert(key, value);
            }
        }
    }
}

fn bytes_of(key: &Bytes, value: Option<&Bytes>) -> usize {
    value.map_or(0, |it| ENTRY_BYTES + key.len() + it.len())
}
