//! Caches the rows and the parents that a transaction has locked, so that its later statements need not read them: [`Settled`].
//!
//! If a lock is lost, the cache may be stale, but then the commit fails.

use bytes::Bytes;
use foldhash::{HashMap, HashSet};

use crate::codec::key;
use crate::store::buffer::ENTRY_BYTES;

/// Maximum memory of the rows and parents, in bytes.
const BYTES_MAX: usize = 64 << 10;

/// Maximum number of rows, and of parents, that one statement notes. A large statement would otherwise fill the cache.
const READS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Settled {
    /// The committed values of locked rows.
    rows: HashMap<Bytes, Option<Bytes>>,
    /// Committed keys of which the transaction has locked a [guard](crate::store::guard).
    parents: HashSet<Bytes>,
    bytes: usize,
    /// The rows that the running statement has read, and the parents on which it relies. Its locks are yet to confirm them.
    read: Vec<(Bytes, Option<Bytes>)>,
    relied_on: Vec<Bytes>,
}

impl Settled {
    /// Returns the committed value of a row, if that is known.
    pub(super) fn row(&self, key: &Bytes) -> Option<&Option<Bytes>> {
        self.rows.get(key)
    }

    pub(super) fn has_parent(&self, key: &Bytes) -> bool {
        self.parents.contains(key)
    }

    pub(super) fn add_row(&mut self, key: Bytes, value: Option<Bytes>) {
        if self.take_room(key.len() + value.as_ref().map_or(0, Bytes::len)) {
            self.rows.insert(key, value);
        }
    }

    /// Notes values from the snapshot of the running statement.
    pub(super) fn note_read(&mut self, keys: &[Bytes], values: &[Option<Bytes>]) {
        let is_kept = |(key, value): &(&Bytes, &Option<Bytes>)| {
            key::is_row_key(key) && value.iter().all(|it| it.len() < BYTES_MAX)
        };
        let rows = keys.iter().zip(values).filter(is_kept).take(READS_MAX - self.read.len());
        self.read.extend(rows.map(|(key, value)| (key.clone(), value.clone())));
    }

    /// Notes a committed key whose guard the running statement is going to lock.
    pub(super) fn note_parent(&mut self, key: &Bytes) {
        if self.relied_on.len() < READS_MAX && !self.relied_on.contains(key) {
            self.relied_on.push(key.clone());
        }
    }

    /// Keeps the notes of a statement whose locks have found nothing changed.
    pub(super) fn confirm(&mut self, is_locked: impl Fn(&Bytes) -> bool) {
        for (key, value) in std::mem::take(&mut self.read) {
            if is_locked(&key) && !self.rows.contains_key(&key) {
                self.add_row(key, value);
            }
        }
        for key in std::mem::take(&mut self.relied_on) {
            if self.take_room(key.len()) {
                self.parents.insert(key);
            }
        }
    }

    /// Drops the notes of a statement that has failed, or runs again.
    pub(super) fn discard(&mut self) {
        self.read.clear();
        self.relied_on.clear();
    }

    fn take_room(&mut self, bytes: usize) -> bool {
        let total = self.bytes + ENTRY_BYTES + bytes;
        self.bytes = if total <= BYTES_MAX { total } else { self.bytes };
        total <= BYTES_MAX
    }
}
