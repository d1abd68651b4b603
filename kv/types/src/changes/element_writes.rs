//! The written elements of one collection: [`ElementWrites`].

use std::ops::Range;

use bytes::Bytes;
use engine::{KeyList, KeyOrder};

use crate::view::Span;

/// A subkey with its new value, or with `None` if the element is removed.
type Written<'a> = (&'a [u8], Option<&'a Bytes>);

/// The last write of each subkey. Unlike in a `BTreeMap`, a new one moves no others, and its search compares numbers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ElementWrites {
    list: List,
    order: KeyOrder,
}

/// The elements in the order of their first writes.
#[derive(Clone, Debug, Default)]
struct List {
    /// All subkeys, one after the other.
    subkeys: Vec<u8>,
    items: Vec<(Range<usize>, Option<Bytes>)>,
}

impl KeyList for List {
    fn key_at(&self, position: usize) -> &[u8] {
        &self.subkeys[self.items[position].0.clone()]
    }
}

impl ElementWrites {
    /// Returns the number of subkeys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.list.items.len()
    }

    /// Whether no element is written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.items.is_empty()
    }

    /// Returns the subkeys in ascending order, each with its value, or with `None` if the element is removed.
    pub fn iter(&self) -> impl Iterator<Item = Written<'_>> + Clone {
        self.order.range(&self.list, b"", None).map(|position| self.at(position))
    }

    pub(super) fn insert(&mut self, subkey: &[u8], value: Option<Bytes>) {
        let position = *self.order.entry(&self.list, subkey, self.list.items.len());
        let List { subkeys, items } = &mut self.list;
        if let Some(item) = items.get_mut(position) {
            return item.1 = value;
        }
        items.push((subkeys.len()..subkeys.len() + subkey.len(), value));
        subkeys.extend_from_slice(subkey);
    }

    pub(super) fn get(&self, subkey: &[u8]) -> Option<&Option<Bytes>> {
        self.order.get(&self.list, subkey).map(|position| &self.list.items[position].1)
    }

    /// Returns the writes within a span, in its direction, whatever its limit.
    pub(super) fn within<'a>(&'a self, span: &Span) -> impl Iterator<Item = Written<'a>> + use<'a> {
        let range = self.order.range(&self.list, &span.start, Some(&span.end));
        span.direction.walk(range).map(|position| self.at(position))
    }

    fn at(&self, position: usize) -> Written<'_> {
        (self.list.key_at(position), self.list.items[position].1.as_ref())
    }
}

impl IntoIterator for ElementWrites {
    type Item = (Bytes, Option<Bytes>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        let positions = self.order.range(&self.list, b"", None);
        let (subkeys, mut items) = (Bytes::from(self.list.subkeys), self.list.items);
        let taken = positions.map(|position| std::mem::take(&mut items[position]));
        Vec::from_iter(taken.map(|(subkey, value)| (subkeys.slice(subkey), value))).into_iter()
    }
}
