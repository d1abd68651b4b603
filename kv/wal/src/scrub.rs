//! Looks for damage in the background: [`WalReader::scrub`].
//!
//! Recovery leaves the entries of full segments to be checked when they are read, and some are not
//! read for long. The scrubber reads every entry from the disk, a bounded piece a call, so that
//! damage is found while another replica still has the entry.

use crate::id::GroupId;
use crate::reader::WalReader;
use crate::record::entry_crc;
use crate::recovery::FaultyEntry;

/// The cursor of a scrub: the next entry to check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScrubPosition {
    group: GroupId,
    index: u64,
}

/// The findings of one scrub step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scrub {
    /// Entries that were checked.
    pub entries: u64,
    /// Bytes that were read.
    pub bytes: u64,
    /// Damaged entries. The log notes them, and each later start reports them.
    pub faulty: Vec<FaultyEntry>,
    /// Entries whose read failed; they are not known to be lost.
    pub unreadable: Vec<FaultyEntry>,
    /// Position to resume from; `None` once all groups are done.
    pub next: Option<ScrubPosition>,
}

impl Scrub {
    /// Returns the work done, in bytes.
    fn cost(&self) -> u64 {
        self.bytes.max(self.entries * READ_BYTES_MIN)
    }
}

/// Bytes that a read counts as at least: a MiB of tiny entries would take tens of thousands of system calls.
const READ_BYTES_MIN: u64 = 1024;

/// Entries that are looked up at once, so that the index is not locked for long.
const LOOKUP: u64 = 1024;

impl<E> WalReader<E> {
    /// Checks entries from `position` on (the default is the start) until about `bytes_max` bytes
    /// are read, and at most one entry for each KiB of them.
    #[must_use]
    pub fn scrub(&self, position: ScrubPosition, bytes_max: u64) -> Scrub {
        let mut scrub = Scrub { next: Some(position), ..Scrub::default() };
        while let Some(position) = scrub.next.filter(|_| scrub.cost() < bytes_max) {
            self.scrub_some(position, bytes_max, &mut scrub);
        }
        scrub
    }

    fn scrub_some(&self, from: ScrubPosition, bytes_max: u64, scrub: &mut Scrub) {
        let affordable = (bytes_max - scrub.cost()).div_ceil(READ_BYTES_MIN);
        let places = {
            let state = self.store.state.read();
            let entries = state.index.groups_from(from.group).flat_map(|(id, group)| {
                let first = if id == from.group { from.index } else { 0 };
                let places = group.places(first..u64::MAX);
                places.map(move |(index, term, slot)| (id, index, term, slot))
            });
            entries
                .take(LOOKUP.min(affordable) as usize)
                .map(|place| (place, state.segments[&place.3.seq].file.clone()))
                .collect::<Vec<_>>()
        };
        scrub.next = None;
        for ((group, index, term, slot), file) in places {
            if scrub.cost() >= bytes_max {
                scrub.next = Some(ScrubPosition { group, index });
                return;
            }
            let mut bytes = vec![0; slot.len() as usize];
            let read = file.file.read_exact_at(&mut bytes, u64::from(slot.offset));
            scrub.entries += 1;
            scrub.bytes += bytes.len() as u64 + 1;
            let good = read.is_ok() && entry_crc(file.id.uid, group, index, &bytes) == slot.crc;
            let moved = || {
                let state = self.store.state.read();
                state.index.group(group).and_then(|group| group.slot(index)) != Some(slot)
            };
            let damaged = FaultyEntry { group, index, term, durable: true };
            if slot.is_faulty() || !good && read.is_ok() && !moved() {
                self.store.found_damaged(group, index, slot);
                scrub.faulty.push(damaged);
            } else if read.is_err() && !moved() {
                scrub.unreadable.push(damaged);
            }
            scrub.next = Some(ScrubPosition { group, index: index + 1 });
        }
    }
}
