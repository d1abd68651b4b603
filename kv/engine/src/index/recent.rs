//! The changes that a leaf takes without being copied: [`Recent`].

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::prefetch;

/// Maximum number of changes. Each has one byte of a word.
pub(super) const RECENT_MAX: usize = size_of::<u64>();

/// The position of a key relative to the sorted keys of a leaf. Spots sort as their keys do, but different keys between
/// the same two neighbours share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Spot(usize);

impl Spot {
    /// Converts the result of a binary search.
    pub(super) fn of(found: Result<usize, usize>) -> Spot {
        Spot(found.map_or_else(|before| 2 * before + 1, |at| 2 * at + 2))
    }

    /// Returns the number of sorted keys below it.
    pub(super) fn index(self) -> usize {
        (self.0 - 1) / 2
    }

    /// Whether it is that of a sorted key, not one between two.
    pub(super) fn is_key(self) -> bool {
        self.0.is_multiple_of(2)
    }
}

/// A list that one thread appends to while others read it.
#[derive(Debug)]
pub(super) struct Recent<T> {
    /// The spot of each item, from the lowest byte up, and then zeros. An item is in place before its byte is set, and a
    /// lookup of another spot reads nothing else.
    spots: AtomicU64,
    items: OnceLock<Box<[OnceLock<T>; RECENT_MAX]>>,
}

impl<T> Recent<T> {
    pub(super) fn new() -> Recent<T> {
        Recent { spots: AtomicU64::new(0), items: OnceLock::new() }
    }

    pub(super) fn len(&self) -> usize {
        count(self.spots.load(Ordering::Acquire))
    }

    /// Appends an item. There must be room for it.
    pub(super) fn push(&self, spot: Spot, item: T) {
        let spots = self.spots.load(Ordering::Relaxed);
        let byte = u8::try_from(spot.0).expect("a leaf has few keys");
        let items = self.items.get_or_init(Box::default);
        assert!(items[count(spots)].set(item).is_ok(), "only one thread appends");
        self.spots.store(spots | u64::from(byte) << (8 * count(spots)), Ordering::Release);
    }

    pub(super) fn prefetch(&self) {
        if let Some(items) = self.items.get() {
            prefetch(&items[..RECENT_MAX.min(self.len() + 1)]);
        }
    }

    /// Prefetches an item, or its place if it is the next one.
    pub(super) fn prefetch_item(&self, number: usize) {
        self.items.get().and_then(|items| items.get(number)).into_iter().for_each(prefetch);
    }

    pub(super) fn get(&self, number: usize) -> &T {
        let item = self.items.get().and_then(|items| items[number].get());
        item.expect("an item is in place before it is counted")
    }

    /// Returns the numbers of the items at a spot that were appended before the call, newest first.
    pub(super) fn at(&self, spot: Spot) -> impl Iterator<Item = usize> + use<T> {
        const ONES: u64 = u64::from_ne_bytes([1; RECENT_MAX]);
        const LOW_BITS: u64 = 0x7f * ONES;
        // Only a leaf that is about to be split has higher spots, and it has no items.
        let byte = u8::try_from(spot.0).unwrap_or(u8::MAX);
        let differences = self.spots.load(Ordering::Acquire) ^ (ONES * u64::from(byte));
        // All bytes are compared at once: this sets the highest bit of each one that is zero.
        let mut matches = !(((differences & LOW_BITS) + LOW_BITS) | differences | LOW_BITS);
        std::iter::from_fn(move || {
            let bit = matches.checked_ilog2()?;
            matches ^= 1 << bit;
            Some(bit as usize / 8)
        })
    }

    /// Returns the numbers and spots of the items that were appended before the call, oldest first.
    pub(super) fn spots(&self) -> impl DoubleEndedIterator<Item = (usize, Spot)> + use<T> {
        let spots = self.spots.load(Ordering::Acquire);
        (0..count(spots)).map(move |number| (number, Spot((spots >> (8 * number)) as u8 as usize)))
    }
}

fn count(spots: u64) -> usize {
    RECENT_MAX - spots.leading_zeros() as usize / 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_items_of_a_spot_are_found_newest_first() {
        let (recent, spots) = (Recent::new(), [2, 3, 2, 130, 1, 128, 81, 2]);
        for len in 1..=RECENT_MAX {
            recent.push(Spot(spots[len - 1]), ());
            for spot in 1..600 {
                let expected = Vec::from_iter((0..len).rev().filter(|at| spots[*at] == spot));
                assert_eq!(Vec::from_iter(recent.at(Spot(spot))), expected, "{spot} among {len}");
            }
        }
    }
}
