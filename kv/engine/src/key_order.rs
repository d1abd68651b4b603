//! A sorted index of the keys in a list that only grows, such as a batch: [`KeyOrder`].

use std::cmp::Ordering;

use crate::{Write, shared_len};

/// Number of entries at which a page is split. With thousands of pages it rises, because a split moves all later pages.
const PAGE_ENTRIES: usize = 64;

/// Maximum length of the common prefix in bytes, which bounds how often the heads are computed anew.
const PREFIX_BYTES_MAX: usize = 64;

/// A list whose items have keys.
pub trait KeyList {
    /// Returns the key at a position that was added to a [`KeyOrder`].
    fn key_at(&self, position: usize) -> &[u8];
}

/// Maps keys to positions in a list. It stores no keys, so its methods take the list.
///
/// The keys of one table or collection differ only after a long prefix. So a search compares that prefix once, and then
/// numbers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct KeyOrder {
    /// A prefix of all keys.
    prefix: Vec<u8>,
    /// Ascending; no page is empty.
    pages: Vec<Vec<Entry>>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The eight bytes of the key that follow the prefix.
    head: u64,
    position: usize,
}

/// A page, and the number of its entries that are below a key.
type Place = (usize, usize);

impl KeyOrder {
    /// Whether it has no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// Returns the position of a key. A new key gets `position`, where the list must have it before the next call.
    pub fn entry(
        &mut self,
        list: &(impl KeyList + ?Sized),
        key: &[u8],
        position: usize,
    ) -> &mut usize {
        if self.is_empty() {
            self.prefix = key[..key.len().min(PREFIX_BYTES_MAX)].to_vec();
            self.pages.push(Vec::with_capacity(PAGE_ENTRIES / 4));
        } else if self.compare_prefix(key).is_ne() {
            self.shorten_prefix(list, key);
        }
        let (page, at) = self.search_within(list, key).unwrap_or_else(|place| {
            self.insert(place, Entry { head: head(key, self.prefix.len()), position })
        });
        &mut self.pages[page][at].position
    }

    /// Inserts an entry, and returns its place after any split.
    fn insert(&mut self, (page, at): Place, entry: Entry) -> Place {
        self.pages[page].insert(at, entry);
        let len = self.pages[page].len();
        if len < PAGE_ENTRIES.max(self.pages.len() / PAGE_ENTRIES) {
            return (page, at);
        }
        let mut upper = Vec::with_capacity(len);
        upper.extend(self.pages[page].drain(len / 2..));
        self.pages.insert(page + 1, upper);
        at.checked_sub(len / 2).map_or((page, at), |at| (page + 1, at))
    }

    /// Compares the beginning of a key with the prefix.
    fn compare_prefix(&self, key: &[u8]) -> Ordering {
        match self.prefix.len() {
            0 => Ordering::Equal,
            len => key[..key.len().min(len)].cmp(&self.prefix),
        }
    }

    fn shorten_prefix(&mut self, list: &(impl KeyList + ?Sized), key: &[u8]) {
        let len = shared_len(&self.prefix, key);
        self.prefix.truncate(len);
        for entry in self.pages.iter_mut().flatten() {
            entry.head = head(list.key_at(entry.position), len);
        }
    }

    /// Returns the position of a key.
    pub fn get(&self, list: &(impl KeyList + ?Sized), key: &[u8]) -> Option<usize> {
        let (page, at) = self.search(list, key).ok()?;
        Some(self.pages[page][at].position)
    }

    /// Returns the positions of the keys from `start` to before `end`.
    pub fn range<'a, L: KeyList + ?Sized>(
        &'a self,
        list: &L,
        start: &[u8],
        end: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = usize> + Clone + use<'a, L> {
        let place = |key| self.search(list, key).unwrap_or_else(|place| place);
        let start = place(start);
        let end = end.map_or(self.end(), place).max(start);
        let entries = (start.0..self.pages.len().min(end.0 + 1)).flat_map(move |number| {
            let page = &self.pages[number];
            let from = if number == start.0 { start.1 } else { 0 };
            &page[from..if number == end.0 { end.1 } else { page.len() }]
        });
        entries.map(|entry| entry.position)
    }

    fn end(&self) -> Place {
        self.pages.last().map_or((0, 0), |last| (self.pages.len() - 1, last.len()))
    }

    /// Returns the place of a key, or the one where it would be inserted.
    fn search(&self, list: &(impl KeyList + ?Sized), key: &[u8]) -> Result<Place, Place> {
        match self.compare_prefix(key) {
            Ordering::Equal if !self.is_empty() => self.search_within(list, key),
            Ordering::Greater => Err(self.end()),
            _ => Err((0, 0)),
        }
    }

    /// Searches for a key that has the prefix.
    fn search_within(&self, list: &(impl KeyList + ?Sized), key: &[u8]) -> Result<Place, Place> {
        let head = head(key, self.prefix.len());
        // Queues and bulk loads write their keys in order.
        if self.pages.last().and_then(|page| page.last()).is_none_or(|last| last.head < head) {
            return Err(self.end());
        }
        if head < self.pages[0][0].head {
            return Err((0, 0));
        }
        // Ties are rare. A search by heads alone has no branch that is hard to predict.
        let mut place = self.place_after(|it| it.head <= head);
        let compare =
            |it: &Entry| it.head.cmp(&head).then_with(|| list.key_at(it.position).cmp(key));
        let before =
            |(page, at): Place| self.pages[page][..at].last().map_or(Ordering::Less, compare);
        let mut order = before(place);
        if order.is_gt() {
            place = self.place_after(|it| compare(it).is_le());
            order = before(place);
        }
        if order.is_eq() { Ok((place.0, place.1 - 1)) } else { Err(place) }
    }

    /// Returns the place after the leading entries for which `is_passed` holds, in the page of the last of them.
    fn place_after(&self, is_passed: impl Fn(&Entry) -> bool) -> Place {
        let page = self.pages[1..].partition_point(|page| is_passed(&page[0]));
        (page, self.pages[page].partition_point(is_passed))
    }
}

/// The key of a range's removal is its start.
impl KeyList for [Write] {
    fn key_at(&self, position: usize) -> &[u8] {
        match &self[position] {
            Write::Put { key, .. } | Write::Delete { key, .. } => key,
            Write::DeleteRange { range, .. } => &range.start,
        }
    }
}

/// Returns the eight bytes of a key from `at` on, filled up with zeros, as a number that sorts as they do.
#[inline]
pub(crate) fn head(key: &[u8], at: usize) -> u64 {
    match key[at..].first_chunk() {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => (0..8).fold(0, |head, i| head << 8 | u64::from(*key.get(at + i).unwrap_or(&0))),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{RngExt, SeedableRng};

    use super::*;

    impl KeyList for Vec<Vec<u8>> {
        fn key_at(&self, position: usize) -> &[u8] {
            &self[position]
        }
    }

    /// Adds keys, and compares every answer with that of a map.
    fn checked(keys: impl Iterator<Item = Vec<u8>>) -> KeyOrder {
        let (mut order, mut list, mut model) = (KeyOrder::default(), Vec::new(), BTreeMap::new());
        for key in keys {
            assert_eq!(order.get(&list, &key), model.get(&key).copied(), "{key:?}");
            let before = order.range(&list, b"", Some(&key)).next_back();
            assert_eq!(
                before,
                model.range(..key.clone()).next_back().map(|it| *it.1),
                "before {key:?}"
            );
            let expected = *model.entry(key.clone()).or_insert(list.len());
            assert_eq!(*order.entry(&list, &key, list.len()), expected, "{key:?}");
            list.push(key);
        }
        assert!(order.range(&list, b"", None).eq(model.into_values()));
        order
    }

    #[test]
    fn keys_with_equal_heads_are_told_apart() {
        let mut rng = rand::rngs::SmallRng::seed_from_u64(1);
        checked((0..5000).map(|_| {
            let (first, last) = (rng.random_range(0..3), rng.random::<u8>());
            [vec![first; rng.random_range(6..12)], vec![last; rng.random_range(0..3)]].concat()
        }));
    }

    #[test]
    fn pages_grow_with_their_number() {
        let key = |number: u32| number.to_be_bytes().to_vec();
        let order = checked((0..100_000).rev().chain(100_000..400_000).map(key));
        assert!(order.pages.len() < 10_000, "{} pages", order.pages.len());
    }
}
