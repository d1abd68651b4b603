//! The changes that a leaf takes without being copied: [`Recent`].

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use super::prefetch::prefetch;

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

    /// Returns the numbers and spots of the items that were appended before the call, oldest first.
    pub(super) fn spots(&self) -> impl DoubleEndedIterator<Item = (usize, Spot)> + use<T> {
        let spots = self.spots.load(Ordering::Acquire);
        (0..count(spots)).map(move |number| (number, Spot((spots >> (8 * number)) as u8 as usize)))
    }
}

fn count(spots: u64) -> usize {
    RECENT_MAX - spots.leading_zeros() as usize / 8
}
