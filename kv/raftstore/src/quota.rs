//! The entries and snapshot chunks that a store takes from leaders: [`Quota`].
//!
//! A leader knows only its own disk. A follower whose applier has found the disk full can finish nothing, and so frees nothing:
//! deletes and removals of regions wait behind the entry that does not fit. The owner of the store therefore says what there is
//! [room](Intake) for. Further appends and chunks are dropped, and their senders repeat them.
//!
//! A region whose next entry adds data, and finds no room, is *starved*. It lags until there is room, while other regions go
//! on deleting. Only if its leader cannot commit without it does it still take entries, slowly. Now and then it asks for a snapshot,
//! which fits if the data has been deleted again.

use std::collections::BTreeMap;

use proto::peer::RegionId;

/// A snapshot of up to this size is always taken, and starved regions resume once there is this much room.
const LITTLE_BYTES: u64 = 128 << 10;

/// Ticks after which a starved region accepts an entry that is still not committed: the quorum needs this store.
const NEEDED_TICKS: u64 = 3;

/// Ticks between the requests of a starved region for a snapshot.
const SNAPSHOT_TICKS: u64 = 300;

/// Limits on what a store takes from leaders, as values of [`Store::received_bytes`](crate::Store::received_bytes).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Intake {
    /// No entries are taken from here on.
    pub entries_until: u64,
    /// No entries that [add data](crate::StateMachine::adds_data) are taken from here on, and no snapshot may add any.
    pub growth_until: u64,
    /// Chunks may go up to here while their snapshot is smaller than the data that it replaces.
    pub staging_until: u64,
    /// The live bytes of the engine, chunks included. An installation is expected to free an average region's share of them.
    pub data_bytes: u64,
}

impl Default for Intake {
    /// No limits.
    fn default() -> Intake {
        let all = u64::MAX;
        Intake { entries_until: all, growth_until: all, staging_until: all, data_bytes: 0 }
    }
}

/// An append, as far as the quota is concerned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    pub(crate) region: RegionId,
    /// Bytes of its entries.
    pub(crate) bytes: u64,
    pub(crate) tick: u64,
}

/// Counts the bytes received from leaders, and checks them against the limits.
#[derive(Debug, Default)]
pub(crate) struct Quota {
    taken: u64,
    /// The value of `taken` when the store last gave out its work.
    given_out: u64,
    limits: Intake,
    /// The value of `taken` when `limits` was set.
    limited_at: u64,
    /// The starved regions, each with the tick since which it is, or at which it last asked for a snapshot.
    starved: BTreeMap<RegionId, u64>,
}

impl Quota {
    pub(crate) fn set_limits(&mut self, limits: Intake) {
        (self.limits, self.limited_at) = (limits, self.taken);
        if limits.growth_until.saturating_sub(self.taken) >= LITTLE_BYTES {
            self.starved.clear();
        }
    }

    /// Returns the bytes that had been taken when the store last gave out its work.
    pub(crate) fn given_out(&self) -> u64 {
        self.given_out
    }

    /// Records that the store gives out its work.
    pub(crate) fn give_out(&mut self) {
        self.given_out = self.taken;
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.taken >= self.limits.entries_until
    }

    pub(crate) fn has_starved(&self) -> bool {
        !self.starved.is_empty()
    }

    pub(crate) fn is_starved(&self, region: RegionId) -> bool {
        self.starved.contains_key(&region)
    }

    /// Records that a region has got a snapshot, or is gone.
    pub(crate) fn forget(&mut self, region: RegionId) {
        self.starved.remove(&region);
    }

    /// Whether a region is starved, and should ask for a snapshot now.
    pub(crate) fn asks_for_snapshot(&mut self, region: RegionId, tick: u64) -> bool {
        let due = self.starved.get_mut(&region).filter(|since| tick >= **since + SNAPSHOT_TICKS);
        due.map(|since| *since = tick).is_some()
    }

    /// Counts an append if it is taken, and returns whether it is. The last may exceed a limit, so that none is too large for
    /// it. `is_behind` says whether the leader has committed entries that this store lacks.
    ///
    /// Even an empty append may be refused: the answer to a probe would make the leader send a whole window again.
    pub(crate) fn admits_entries(
        &mut self,
        Offer { region, bytes, tick }: Offer,
        adds_data: impl FnOnce() -> bool,
        is_behind: impl FnOnce() -> bool,
    ) -> bool {
        if self.is_spent() {
            return false;
        }
        match self.starved.get(&region) {
            Some(since) if tick < since + NEEDED_TICKS || is_behind() => return false,
            Some(_) if bytes > 0 => self.forget(region),
            None if self.taken >= self.limits.growth_until && adds_data() => {
                self.starved.insert(region, tick);
                return false;
            }
            _ => {}
        }
        self.taken += bytes;
        true
    }

    /// Counts a chunk that follows `staged` bytes of a snapshot if it is taken, and returns whether it is. `one_of` is the
    /// number of the store's regions if the snapshot replaces one of them.
    pub(crate) fn admits_chunk(&mut self, staged: u64, bytes: u64, one_of: Option<usize>) -> bool {
        let Intake { growth_until, staging_until, data_bytes, .. } = self.limits;
        let replaced = one_of.map_or(0, |count| data_bytes.saturating_sub(staged) / count as u64);
        // An engine that compresses may keep a snapshot in far less than its size.
        let stored = staged.min(data_bytes.saturating_add(self.taken - self.limited_at)) + bytes;
        let fits = match stored.saturating_sub(replaced) {
            _ if staged + bytes <= LITTLE_BYTES => true,
            0 => self.taken + bytes <= staging_until,
            growth => self.taken + bytes + growth <= growth_until,
        };
        self.taken += if fits { bytes } else { 0 };
        fits
    }
}
