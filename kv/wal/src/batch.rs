//! Atomic writes: [`LogBatch`].

use std::marker::PhantomData;

use crate::entry::WalEntry;
use crate::error::{Error, Result};
use crate::id::GroupId;
use crate::record::{Item, Run, RunKind, Short, Stored};

/// Operations on any number of groups, written atomically and in order.
#[derive(Clone, Debug)]
pub struct LogBatch<E> {
    ops: Ops,
    /// Upper bound on the encoded bytes of the items, kept up to date since callers ask after each addition.
    item_bytes: usize,
    entry: PhantomData<fn(E)>,
}

/// A batch whose entries are already encoded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ops {
    pub(crate) items: Vec<Item>,
    /// The entries' bytes in the order of the items.
    pub(crate) payload: Vec<u8>,
}

impl<E> Default for LogBatch<E> {
    fn default() -> LogBatch<E> {
        LogBatch { ops: Ops::default(), item_bytes: 0, entry: PhantomData }
    }
}

impl<E: WalEntry> LogBatch<E> {
    /// An empty batch.
    #[must_use]
    pub fn new() -> LogBatch<E> {
        LogBatch::default()
    }

    /// Appends entries to a group. If the group has entries from the first index on, these are
    /// gone: this is how raft replaces a conflicting suffix.
    ///
    /// # Errors
    /// [`Error::Gap`] if the entries do not follow each other.
    pub fn append(&mut self, group: GroupId, entries: &[E]) -> Result<()> {
        self.push_run(RunKind::Append, group, entries)
    }

    /// Puts back entries that were damaged: the group must have them, with the same terms. Unlike
    /// an append, this leaves what comes after them.
    ///
    /// # Errors
    /// [`Error::Gap`] if the entries do not follow each other.
    pub fn repair(&mut self, group: GroupId, entries: &[E]) -> Result<()> {
        self.push_run(RunKind::Rewrite, group, entries)
    }

    fn push_run(&mut self, kind: RunKind, group: GroupId, entries: &[E]) -> Result<()> {
        for pair in entries.windows(2) {
            let (index, next) = (pair[1].index(), pair[0].index().saturating_add(1));
            if index != next {
                return Err(Error::Gap { group, index, low: next, high: next });
            }
        }
        // The last item may be a run that grows.
        let last = self.ops.items.len().saturating_sub(1);
        self.item_bytes -= bytes_max(&self.ops.items[last..]);
        let placed = entries.iter().try_for_each(|entry| {
            let start = self.ops.payload.len();
            entry.encode(&mut self.ops.payload);
            let len = self.ops.payload.len() - start;
            self.ops.place(kind, group, (entry.index(), entry.term()), len)
        });
        self.item_bytes += bytes_max(&self.ops.items[last..]);
        placed
    }

    fn push(&mut self, item: Item) {
        self.item_bytes += item.encoded_len_max();
        self.ops.items.push(item);
    }

    /// Sets a key of a group, such as its hard state.
    pub fn put(&mut self, group: GroupId, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        let (key, value) = (Short::from_vec(key.into()), Short::from_vec(value.into()));
        self.push(Item::Put { group, key, value });
    }

    /// Like [`LogBatch::put`], but copies the key and the value. If they are short, that takes no allocation.
    pub fn put_slices(&mut self, group: GroupId, key: &[u8], value: &[u8]) {
        self.push(Item::Put { group, key: Short::from(key), value: Short::from(value) });
    }

    /// Removes a key of a group.
    pub fn delete(&mut self, group: GroupId, key: impl Into<Vec<u8>>) {
        self.push(Item::Delete { group, key: key.into() });
    }

    /// Removes a group's entries below index `to`, so that this is the first one left.
    pub fn compact_to(&mut self, group: GroupId, to: u64) {
        self.push(Item::Compact { group, to });
    }

    /// Removes a group with all its entries and keys. It may be created again afterwards.
    pub fn clean(&mut self, group: GroupId) {
        self.push(Item::Clean { group });
    }

    /// Adds the operations of another batch, after its own.
    pub fn extend(&mut self, mut other: LogBatch<E>) {
        if self.is_empty() {
            *self = other;
            return;
        }
        self.item_bytes += other.item_bytes;
        self.ops.items.append(&mut other.ops.items);
        self.ops.payload.append(&mut other.ops.payload);
    }

    /// Whether there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ops.items.is_empty()
    }

    /// Returns an estimate of the encoded size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        (self.item_bytes + self.ops.payload.len()) as u64
    }

    pub(crate) fn into_ops(self) -> Ops {
        self.ops
    }
}

/// Upper bound on the encoded bytes of items, without their payload.
fn bytes_max(items: &[Item]) -> usize {
    items.iter().map(Item::encoded_len_max).sum()
}

impl Ops {
    /// Adds the entry whose `len` bytes were just put at the end of the payload.
    fn place(
        &mut self,
        kind: RunKind,
        group: GroupId,
        (index, term): (u64, u64),
        len: usize,
    ) -> Result<()> {
        if index == u64::MAX {
            return Err(Error::Gap { group, index, low: 0, high: u64::MAX - 1 });
        }
        // Larger than any block can hold.
        let limit = 1 << 30;
        let stored_len = u32::try_from(len).ok().filter(|len| *len < limit);
        let Some(stored_len) = stored_len else {
            return Err(Error::TooLarge { bytes: len as u64, limit: u64::from(limit) });
        };
        let stored = Stored { len: stored_len, crc: 0, lz4: false };
        self.push_entry(kind, group, (index, term), stored);
        Ok(())
    }

    /// Adds a stored entry as it is, for rewriting.
    pub(crate) fn place_stored(
        &mut self,
        kind: RunKind,
        group: GroupId,
        (index, term): (u64, u64),
        (stored, bytes): (Stored, &[u8]),
    ) {
        self.payload.extend_from_slice(bytes);
        self.push_entry(kind, group, (index, term), stored);
    }

    /// Adds an entry to the last run if it follows it, else to a new one.
    fn push_entry(
        &mut self,
        kind: RunKind,
        group: GroupId,
        (index, term): (u64, u64),
        stored: Stored,
    ) {
        match self.items.last_mut() {
            Some(Item::Run(run)) if (run.kind, run.group, run.end()) == (kind, group, index) => {
                run.push(term, stored);
            }
            _ => {
                let mut run = Run::new(kind, group, index);
                run.push(term, stored);
                self.items.push(Item::Run(run));
            }
        }
    }

    /// Upper bound on the bytes that the batch adds to a block.
    pub(crate) fn bytes_max(&self) -> u64 {
        (bytes_max(&self.items) + self.payload.len()) as u64
    }

    /// Whether the batch only makes the log smaller or records small facts, so that it may use the
    /// last prepared segment of a full disk.
    pub(crate) fn frees_space(&self) -> bool {
        !self.items.iter().any(|item| matches!(item, Item::Run(run) if run.kind == RunKind::Append))
    }

    /// Compresses the entries of at least `bytes_min` where that saves an eighth of their bytes.
    pub(crate) fn compress(&mut self, bytes_min: usize) {
        let long = |stored: &Stored| !stored.lz4 && stored.len as usize >= bytes_min;
        let any = self.items.iter().any(|item| match item {
            Item::Run(run) => run.entries.iter().any(long),
            _ => false,
        });
        if !any {
            return;
        }
        let mut payload = Vec::with_capacity(self.payload.len());
        let mut at = 0;
        for item in &mut self.items {
            let Item::Run(run) = item else { continue };
            for stored in &mut run.entries {
                let bytes = &self.payload[at..at + stored.len as usize];
                at += bytes.len();
                let packed = long(stored).then(|| lz4_flex::block::compress_prepend_size(bytes));
                match packed {
                    Some(packed) if packed.len() <= bytes.len() / 8 * 7 => {
                        *stored = Stored { len: packed.len() as u32, crc: 0, lz4: true };
                        payload.extend_from_slice(&packed);
                    }
                    _ => payload.extend_from_slice(bytes),
                }
            }
        }
        self.payload = payload;
    }
}
