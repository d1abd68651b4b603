//! Reads of many keys ahead of their use, as far as their rows fit in memory: [`Txn::prefetch`].

use bytes::Bytes;
use foldhash::HashMap;

use super::{LOCKS_MAX, Txn};
use crate::error::Result;
use crate::store::widths::{READ_BYTES, Widths};

/// Bytes of values beyond which those of earlier reads are dropped.
const KEPT_BYTES_MAX: usize = 4 * READ_BYTES;

/// The values that the running statement has read in advance. A key that is missing is read when it is needed.
#[derive(Default)]
pub(super) struct Prefetched {
    values: HashMap<Bytes, Option<Bytes>>,
    bytes: usize,
}

impl Prefetched {
    pub(super) fn get(&self, key: &Bytes) -> Option<&Option<Bytes>> {
        self.values.get(key)
    }

    pub(super) fn insert(&mut self, key: Bytes, value: Option<Bytes>) {
        self.bytes += value.as_ref().map_or(0, Bytes::len);
        self.values.insert(key, value);
    }

    fn clear(&mut self) {
        self.values.clear();
        self.bytes = 0;
    }
}

impl Txn {
    /// Returns the values of the first keys: of all unless their rows are long, and of at least one.
    pub(crate) fn get_first(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        self.get_first_with(keys, 0, Txn::get_many)
    }

    /// Reads at once the keys that a writing statement is about to claim one by one, and others that it only reads.
    pub(crate) fn prefetch(&mut self, claims: Vec<Bytes>, others: Vec<Bytes>) -> Result<()> {
        self.begin_batch(&claims)?;
        let new_keys = claims.len();
        if !others.is_empty() {
            return self.read_and_keep(&[claims, others].concat(), new_keys).map(drop);
        }
        let values =
            self.get_first_with(&claims, new_keys, |txn, it| txn.get_to_lock(it, false))?;
        claims.into_iter().zip(values).for_each(|(key, value)| self.prefetched.insert(key, value));
        Ok(())
    }

    /// Reads further keys in advance, without locking them. Returns what [`Txn::get_first`] does.
    pub(crate) fn prefetch_more(&mut self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        if self.prefetched.values.len() > LOCKS_MAX || self.prefetched.bytes > KEPT_BYTES_MAX {
            self.prefetched.clear();
        }
        self.read_and_keep(keys, 0)
    }

    /// Claims the keys of the next rows, and forgets what was read for the last ones.
    pub(super) fn begin_batch(&mut self, claims: &[Bytes]) -> Result<()> {
        self.prefetched.clear();
        claims.iter().try_for_each(|key| self.claim(key))
    }

    fn read_and_keep(&mut self, keys: &[Bytes], new_keys: usize) -> Result<Vec<Option<Bytes>>> {
        let values = self.get_first_with(keys, new_keys, Txn::get_many)?;
        for (key, value) in keys.iter().zip(&values) {
            // An own write may yet be undone.
            if self.buffer.get(key)?.is_none() {
                self.prefetched.insert(key.clone(), value.clone());
            }
        }
        Ok(values)
    }

    /// Reads keys in parts until their values take enough memory. The first `new_keys` are those of new rows.
    fn get_first_with(
        &mut self,
        keys: &[Bytes],
        new_keys: usize,
        get: impl Fn(&mut Txn, &[Bytes]) -> Result<Vec<Option<Bytes>>>,
    ) -> Result<Vec<Option<Bytes>>> {
        if Widths::are_few(keys) {
            return get(self, keys);
        }
        self.tables.values().for_each(|table| self.store.widths.note_table(table));
        let (mut values, mut bytes) = (Vec::with_capacity(keys.len()), 0);
        while values.len() < keys.len() && bytes < READ_BYTES {
            let (rest, new_keys) = (&keys[values.len()..], new_keys.saturating_sub(values.len()));
            let part = &rest[..self.store.widths.keys_among(rest, new_keys)];
            let read = get(self, part)?;
            self.store.widths.note_keys(part, &read);
            bytes += read.iter().flatten().map(Bytes::len).sum::<usize>();
            values.extend(read);
        }
        Ok(values)
    }
}
