//! The uncommitted writes of a transaction, with an undo log for statements and savepoints: [`Buffer`].

use std::collections::BTreeMap;

use bytes::Bytes;

/// Approximate memory of an entry beyond its key and value, in bytes.
pub(super) const ENTRY_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Buffer {
    pub(super) entries: BTreeMap<Bytes, Entry>,
    /// For each write: its key, the entry that it replaced, and `bytes` before it.
    undo: Vec<(Bytes, Option<Entry>, usize)>,
    /// Approximate memory of all writes, also of replaced ones.
    pub(super) bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// `None` means deleted.
    pub(super) value: Option<Bytes>,
    /// Whether the commit writes it. If not, it is only newer than the transaction's snapshot.
    pub(super) is_dirty: bool,
}

impl Buffer {
    pub(super) fn insert(&mut self, key: Bytes, entry: Entry) {
        let before = self.bytes;
        self.bytes += ENTRY_BYTES + key.len() + entry.value.as_ref().map_or(0, Bytes::len);
        self.undo.push((key.clone(), self.entries.insert(key, entry), before));
    }

    pub(super) fn is_dirty(&self, key: &Bytes) -> bool {
        self.entries.get(key).is_some_and(|it| it.is_dirty)
    }

    /// Returns a mark for [`Buffer::undo_to`].
    pub(super) fn mark(&self) -> usize {
        self.undo.len()
    }

    pub(super) fn undo_to(&mut self, mark: usize) {
        for (key, replaced, bytes) in self.undo.drain(mark..).rev() {
            self.bytes = bytes;
            match replaced {
                Some(entry) => self.entries.insert(key, entry),
                None => self.entries.remove(&key),
            };
        }
    }
}
