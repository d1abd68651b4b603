//! The entries and snapshot chunks that a store takes from leaders: [`Quota`].
//!
//! A leader knows only its own disk. A follower that catches up logs entries faster than it applies them, and keeps a snapshot
//! beside the data that it replaces. Once the disk is full, it can finish neither, and so frees nothing. The owner of the store
//! therefore says what there is [room](Intake) for. Further appends and chunks are dropped, and their senders repeat them.

use raft::Entry;

/// Limits on what a store takes from leaders, as values of [`Store::received_bytes`](crate::Store::received_bytes).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Intake {
    /// No entries are taken from here on.
    pub entries_until: u64,
    /// No snapshot may grow beyond this, counting the space that its installation will take.
    pub snapshots_until: u64,
    /// A snapshot of up to this size is taken anyway: it may well free more than it needs.
    pub small_snapshot_bytes: u64,
    /// The live bytes of the engine, chunks included. An installation is expected to free an average region's share of them.
    pub data_bytes: u64,
}

impl Default for Intake {
    /// No limits.
    fn default() -> Intake {
        Intake {
            entries_until: u64::MAX,
            snapshots_until: u64::MAX,
            small_snapshot_bytes: 0,
            data_bytes: 0,
        }
    }
}

/// What was taken, and what may be.
#[derive(Debug, Default)]
pub(crate) struct Quota {
    pub(crate) taken: u64,
    /// The value of `taken` when the store last gave out its work.
    pub(crate) given_out: u64,
    pub(crate) limits: Intake,
}

impl Quota {
    pub(crate) fn is_spent(&self) -> bool {
        self.taken >= self.limits.entries_until
    }

    /// Counts the entries of an append if they are taken, and returns whether they are. The last may exceed the limit, so that
    /// none is too large for it.
    pub(crate) fn admits_entries(&mut self, entries: &[Entry]) -> bool {
        if self.is_spent() {
            // Even an empty one: the answer to a probe would make the leader send a whole window again.
            return false;
        }
        self.taken += entries.iter().map(Entry::size_bytes).sum::<u64>();
        true
    }

    /// Counts a chunk that follows `staged` bytes of a snapshot if it is taken, and returns whether it is. `one_of` is the
    /// number of the store's regions if the snapshot replaces one of them.
    pub(crate) fn admits_chunk(&mut self, staged: u64, bytes: u64, one_of: Option<usize>) -> bool {
        let Intake { snapshots_until, small_snapshot_bytes, data_bytes, .. } = self.limits;
        let replaced = one_of.map_or(0, |count| data_bytes.saturating_sub(staged) / count as u64);
        let growth = (staged + bytes).saturating_sub(replaced);
        let fits = self.taken + bytes + growth <= snapshots_until
            || staged + bytes <= small_snapshot_bytes;
        self.taken += if fits { bytes } else { 0 };
        fits
    }
}
