//! Search for expired keys, in bounded slices.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, View};
use proto::outcome::Time;
use proto::peer::{RegionId, StoreId};
use types::layout::{ELEMENTS, generation};

use super::elements::removal::removal;
use super::format::{
    RAW_CFS, decode_expiry, decode_key, decode_value, encode_range, entry_cf, expiry_range,
    expiry_range_all, holds_range, index_entry,
};
use super::hold::steps::HOLD_MS;
use super::hold::{Hold, Key, hold_of};
use super::read::Source;

/// Maximum number of entries that one slice removes, of a stand-alone store or of a region.
pub const SWEEP_KEYS_MAX: usize = 1024;

/// Maximum number of entries that one search examines.
const LOOKS_MAX: usize = 16 * SWEEP_KEYS_MAX;

/// Bytes of an entry in a command, beside the entry itself; at most.
const ENTRY_OVERHEAD_BYTES: usize = 16;

/// Age in milliseconds from which a hold is abandoned if contact with its store was lost since it was taken.
const ORPHAN_MS: u64 = 1000;

/// Range of a region that this store leads: first key, and end, where empty means no bound.
pub(crate) type LedRange = (Bytes, Bytes, RegionId);

/// The entry at which a search begins in each column family, by [`Cf::index`], if not at the first.
pub(crate) type Resume = BTreeMap<usize, Bytes>;

/// A search for expired keys, which may wait for the disk.
#[derive(Debug)]
pub struct SweepTask {
    pub(crate) view: Arc<dyn View>,
    pub(crate) now: Time,
    /// Regions that this store leads, ascending by their first keys.
    pub(crate) led: Arc<[LedRange]>,
    /// Milliseconds by which the time of each of them is ahead of `now`.
    pub(crate) ahead_ms: Arc<[u64]>,
    /// Limit in bytes of the entries that it finds: they must fit one raft entry.
    pub(crate) bytes_max: usize,
    /// Milliseconds of unbroken contact with each store, this one included. Silent stores are absent.
    pub(crate) contact_ms: BTreeMap<StoreId, u64>,
    pub(crate) resume: Resume,
}

/// Result of a search for expired keys.
#[derive(Debug, Default)]
pub struct Due {
    /// Entries whose keys have expired, by region.
    pub(crate) expired: Vec<(RegionId, Vec<Bytes>)>,
    /// Stale entries.
    pub(crate) stale: Vec<Bytes>,
    /// Keys whose holds are abandoned.
    pub(crate) abandoned: Vec<(Key, Hold)>,
    /// Whether more of what was looked for is left.
    pub(crate) has_more: bool,
    /// Where the next search begins, so that many entries of regions that others lead hide no later ones.
    pub(crate) resume: Resume,
}

impl SweepTask {
    /// Examines the due entries.
    ///
    /// # Errors
    /// If the engine cannot be read.
    pub fn run(self) -> engine::Result<Due> {
        let mut due = Due::default();
        let (mut count, mut bytes) = (0, 0);
        for cf in RAW_CFS {
            self.find_abandoned(cf, &mut due)?;
            let mut range = expiry_range(cf, self.now);
            let resumed = self.resume.get(&cf.index()).filter(|it| range.contains(it));
            range.start = resumed.cloned().unwrap_or(range.start);
            for (looked, entry) in self.view.keys(Cf::Expiry, range, Direction::Forward).enumerate()
            {
                let is_full = count == SWEEP_KEYS_MAX || bytes >= self.bytes_max;
                due.has_more |= is_full;
                let entry = entry?;
                if is_full || looked == LOOKS_MAX {
                    let next = if is_full { resumed.cloned() } else { Some(entry) };
                    due.resume.extend(next.map(|it| (cf.index(), it)));
                    break;
                }
                let is_stale = match is_stale(&*self.view, &entry) {
                    // Damage to one value does not keep others from expiring.
                    Err(error) if error.is_unreadable() => continue,
                    found => found?,
                };
                if is_stale {
                    due.stale.push(entry);
                    count += 1;
                    continue;
                }
                let region = decode_expiry(&entry).and_then(|(_, key)| self.region_of(&key));
                let Some(region) = region else { continue };
                count += 1;
                bytes += entry.len() + ENTRY_OVERHEAD_BYTES;
                match due.expired.iter_mut().find(|(it, _)| *it == region) {
                    Some((_, entries)) => entries.push(entry),
                    None => due.expired.push((region, vec![entry])),
                }
            }
        }
        Ok(due)
    }

    /// Finds holds that were taken too long ago, or by a store that seems to have died since, in the order of their
    /// times. If the store lives after all, an undecided chunk fails without an effect.
    fn find_abandoned(&self, cf: Cf, due: &mut Due) -> engine::Result<()> {
        let ahead_ms_max = self.ahead_ms.iter().copied().max().unwrap_or(0);
        for entry in self.view.keys(Cf::Expiry, holds_range(cf), Direction::Forward) {
            let entry = entry?;
            let Some((until, key)) = decode_expiry(&entry) else { continue };
            // A hold ages in the time of its own region.
            let age =
                |ahead_ms| self.now.after_ms(HOLD_MS).after_ms(ahead_ms).0.saturating_sub(until.0);
            let age_ms = age(self.place_of(&key).map_or(0, |place| self.ahead_ms[place]));
            let is_abandoned = |hold: &Hold| {
                self.contact_ms.get(&hold.id.store).is_none_or(|ms| age_ms >= HOLD_MS.min(*ms))
            };
            if age(ahead_ms_max) < ORPHAN_MS || due.abandoned.len() == SWEEP_KEYS_MAX {
                break;
            }
            if age_ms < ORPHAN_MS {
                continue;
            }
            let hold = self.view.get(cf, &key)?.as_ref().and_then(hold_of);
            // The entry may be left from an earlier hold of the key, if its region has been away meanwhile.
            match hold.filter(|hold| hold.until == until) {
                Some(hold) if is_abandoned(&hold) && self.region_of(&key).is_some() => {
                    due.abandoned.push(((cf, decode_key(&key)), hold));
                }
                Some(_) => {}
                None => due.stale.push(entry),
            }
        }
        Ok(())
    }

    fn region_of(&self, key: &[u8]) -> Option<RegionId> {
        self.place_of(key).map(|place| self.led[place].2)
    }

    /// Returns the position in `led` of the region of a key.
    fn place_of(&self, key: &[u8]) -> Option<usize> {
        let place = self.led.partition_point(|(start, _, _)| &start[..] <= key).checked_sub(1)?;
        let (_, end, _) = &self.led[place];
        (end.is_empty() || key < &end[..]).then_some(place)
    }
}

/// Removal of a bounded number of expired keys.
#[derive(Debug, Default)]
pub(crate) struct Slice {
    /// Removals to write.
    pub(crate) batch: Batch,
    /// Whether more keys have expired than one slice removes.
    pub(crate) has_more: bool,
}

/// Finds keys that have expired at `now`, and returns their removal.
pub(crate) fn sweep(view: &dyn View, now: Time) -> engine::Result<Slice> {
    let mut slice = Slice::default();
    let mut left = SWEEP_KEYS_MAX;
    for cf in RAW_CFS {
        for entry in view.keys(Cf::Expiry, expiry_range(cf, now), Direction::Forward) {
            if left == 0 {
                slice.has_more = true;
                return Ok(slice);
            }
            left -= 1;
            let entry = entry?;
            if let Some((_, key)) = decode_expiry(&entry) {
                // The entry may be stale: the key's own value decides.
                let stored = match view.get(cf, &key) {
                    Err(error) if error.is_unreadable() => continue,
                    stored => stored?,
                };
                let value = stored.and_then(|stored| decode_value(&stored).ok());
                if let Some(value) = value.filter(|value| !value.is_alive(now)) {
                    if let Some(generation) = generation(&value.data) {
                        slice.batch.append(removal(view, &decode_key(&key), generation, b"")?);
                    }
                    slice.batch.delete(cf, key);
                }
            }
            slice.batch.delete(Cf::Expiry, entry);
        }
    }
    Ok(slice)
}

/// Returns which column families hold a key that may expire, by [`Cf::index`]. That of elements counts if it has any key.
/// So does one that is damaged: a store must start in order to repair it.
pub(crate) fn expiring(view: &dyn View) -> engine::Result<[bool; Cf::ALL.len()]> {
    let mut expiring = [false; Cf::ALL.len()];
    let may_have_keys = |cf, range| match view.keys(cf, range, Direction::Forward).next() {
        Some(Err(error)) if !error.is_unreadable() => Err(error),
        first => Ok(first.is_some()),
    };
    for cf in RAW_CFS {
        expiring[cf.index()] = may_have_keys(Cf::Expiry, expiry_range_all(cf))?;
    }
    expiring[ELEMENTS.index()] |= may_have_keys(ELEMENTS, encode_range(b"", None))?;
    Ok(expiring)
}

/// Whether an entry of [`Cf::Expiry`] is stale: its key has none or another one.
pub(crate) fn is_stale<S: Source + ?Sized>(source: &S, entry: &Bytes) -> engine::Result<bool> {
    let (Some(cf), Some((_, key))) = (entry_cf(entry), decode_expiry(entry)) else {
        return Ok(true);
    };
    let stored = source.get(cf, &key)?;
    let current = stored.and_then(|stored| index_entry(cf, &key, &stored));
    Ok(current.as_ref() != Some(entry))
}

#[cfg(test)]
mod tests {
    use engine::{Durability, Engine, Memory};

    use super::*;
    use crate::raw::command::{Expiry, Write};
    use crate::raw::write::Writer;

    /// As those of a region that has lost its quorum.
    #[test]
    fn expired_keys_of_another_region_hide_none_for_good() {
        let (engine, cf) = (Memory::new(), Cf::Default);
        let mut writer = Writer::new(&engine, Time(0), [false; Cf::ALL.len()], 100);
        for (prefix, count, at) in [("a", LOOKS_MAX + 1, 1), ("z", 1, 2)] {
            let pairs =
                (0..count).map(|it| (format!("{prefix}{it}").into(), Bytes::new())).collect();
            writer
                .execute(&Write::PutMany { cf, pairs, expiry: Expiry::At(Time(at)) }.into())
                .unwrap();
        }
        engine.write(writer.overlay.batch, Durability::Never).unwrap();
        let search = |resume| {
            let (view, now, contact_ms) = (engine.view().unwrap(), Time(9), BTreeMap::new());
            let (led, ahead_ms) = ([("rm".into(), Bytes::new(), RegionId(2))].into(), [0].into());
            SweepTask { view, now, led, ahead_ms, bytes_max: 999, contact_ms, resume }
                .run()
                .unwrap()
        };
        let first = search(Resume::new());
        assert!(first.expired.is_empty());
        let second = search(first.resume);
        assert_eq!((second.expired.len(), second.resume.len()), (1, 0));
    }
}
