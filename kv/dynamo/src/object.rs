//! State of a key on a replica, and the merge of two replicas: [`Object`].
//!
//! An object is a set of entries, each under the dot of its write, and the vector of all events that the
//! replica has seen. There is one rule to merge two replicas, for values, counters, sets and hashes alike
//! (the dot stores of Almeida et al., "Delta state replicated data types", 2018, section 7):
//!
//! ```text
//!   an entry stays if both have it, or if one has it and the other has not seen its dot
//!
//!     A   seen {x:3}        entries  x2 "milk"   x3 "eggs"
//!     B   seen {x:2, y:1}   entries             y1 "salt"          B saw x2, and has it no more: removed
//!     =   seen {x:3, y:1}   entries  x3 "eggs"   y1 "salt"
//! ```
//!
//! An object that has seen events and has no entries is a tombstone.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::ring::Update;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::hash::hash;
use crate::version::{Dot, VersionVector};

/// State of a key on a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// All events that led to this state.
    pub(crate) seen: VersionVector,
    /// Time of the last write, in milliseconds.
    pub(crate) time: u64,
    pub(crate) entries: BTreeMap<Dot, Entry>,
}

/// Contribution of one write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Time of the write, in milliseconds: decides where only one value can be shown.
    pub(crate) time: u64,
    pub(crate) item: Item,
}

/// Content of an entry. Without a field it belongs to the key itself, otherwise to a hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Item {
    Register {
        field: Option<Bytes>,
        value: Bytes,
    },
    /// All that one actor has added.
    Counter {
        field: Option<Bytes>,
        sum: i64,
    },
    /// Element of a set.
    Member(Bytes),
    /// The value was removed: in keys of which the last write wins.
    Removed,
}

/// Type of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Values or a counter.
    Value,
    /// Fields with values or counters.
    Hash,
    /// A set.
    Set,
}

impl Item {
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Item::Register { field: Some(_), .. } | Item::Counter { field: Some(_), .. } => {
                Kind::Hash
            }
            Item::Member(_) => Kind::Set,
            _ => Kind::Value,
        }
    }

    /// Returns the member of a set, if the item is one.
    pub(crate) fn member(&self) -> Option<&Bytes> {
        match self {
            Item::Member(member) => Some(member),
            _ => None,
        }
    }

    /// Returns the field of a hash to which it belongs.
    pub(crate) fn field(&self) -> Option<&Bytes> {
        match self {
            Item::Register { field, .. } | Item::Counter { field, .. } => field.as_ref(),
            Item::Member(_) | Item::Removed => None,
        }
    }

    /// Whether it is the value of a field; `None` for the key itself.
    pub(crate) fn is_of(&self, name: Option<&Bytes>) -> bool {
        match self {
            Item::Register { field, .. } | Item::Counter { field, .. } => field.as_ref() == name,
            Item::Member(_) | Item::Removed => false,
        }
    }
}

impl Object {
    /// Merges another replica's state. The result depends neither on the order nor on the number of
    /// merges.
    ///
    /// An entry stays if both sides have it, or if one has it and the other has not seen its dot. A
    /// side that has seen a dot and lacks the entry has removed it. Decide with the vectors as they
    /// were before, and only then join them. `time` becomes the later one.
    pub fn join(&mut self, other: &Object) {
        // stage 5b
        self.entries.retain(|dot, _| other.entries.contains_key(dot) || !other.seen.contains(*dot));
        for (dot, entry) in &other.entries {
            if !self.seen.contains(*dot) {
                self.entries.insert(*dot, entry.clone());
            }
        }
        self.seen.join(&other.seen);
        self.time = self.time.max(other.time);
    }

    /// Merges another replica's state of a key of which the last write wins: concurrent writes are lost.
    pub fn join_last(&mut self, other: &Object) {
        self.entries.extend(other.entries.iter().map(|(dot, entry)| (*dot, entry.clone())));
        self.seen.join(&other.seen);
        self.time = self.time.max(other.time);
        self.keep_last();
    }

    /// Removes all entries but the last one.
    pub(crate) fn keep_last(&mut self) {
        let last = self.entries.iter().map(|(dot, entry)| (entry.time, *dot)).max();
        self.entries.retain(|dot, _| last.is_some_and(|(_, last)| last == *dot));
    }

    /// Whether it holds nothing but the memory of what was there.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        self.entries.values().all(|entry| entry.item == Item::Removed)
    }

    /// Returns the type of its contents; `None` if it is empty. After concurrent writes of several types the
    /// last one counts.
    #[must_use]
    pub fn kind(&self) -> Option<Kind> {
        let live = self.entries.iter().filter(|(_, entry)| entry.item != Item::Removed);
        live.max_by_key(|(dot, entry)| (entry.time, **dot)).map(|(_, entry)| entry.item.kind())
    }

    /// Returns the context for the next write.
    #[must_use]
    pub fn context(&self) -> Bytes {
        self.seen.to_context()
    }

    /// Returns the values of the key: several after concurrent writes, in the order of their dots.
    #[must_use]
    pub fn siblings(&self) -> Vec<Bytes> {
        let mut values: Vec<Bytes> = Vec::new();
        for entry in self.entries.values() {
            if let Item::Register { field: None, value } = &entry.item {
                values.push(value.clone());
            }
        }
        let is_counter = |entry: &Entry| matches!(entry.item, Item::Counter { field: None, .. });
        if self.entries.values().any(is_counter) {
            values.push(text(self.sum(None)));
        }
        values
    }

    /// Returns the value of the key, or of a field of a hash: among siblings, the last write wins.
    #[must_use]
    pub fn value(&self, field: Option<&Bytes>) -> Option<Bytes> {
        let of = self.entries.iter().filter(|(_, entry)| entry.item.is_of(field));
        let (_, last) = of.max_by_key(|(dot, entry)| (entry.time, **dot))?;
        match &last.item {
            Item::Register { value, .. } => Some(value.clone()),
            _ => Some(text(self.sum(field))),
        }
    }

    /// Returns the sum of a counter: what all actors have added.
    #[must_use]
    pub fn sum(&self, field: Option<&Bytes>) -> i64 {
        let sums = self.entries.values().filter_map(|entry| match &entry.item {
            Item::Counter { field: its, sum } if its.as_ref() == field => Some(*sum),
            _ => None,
        });
        sums.fold(0, i64::saturating_add)
    }

    /// Returns the elements of a set, in order.
    #[must_use]
    pub fn members(&self) -> BTreeSet<Bytes> {
        self.entries.values().filter_map(|entry| entry.item.member().cloned()).collect()
    }

    /// Returns the fields of a hash with their values, in order.
    #[must_use]
    pub fn fields(&self) -> BTreeMap<Bytes, Bytes> {
        let value = |(last, sum): (&Item, i64)| match last {
            Item::Register { value, .. } => value.clone(),
            _ => text(sum),
        };
        self.by_field().into_iter().map(|(name, it)| (name.clone(), value(it))).collect()
    }

    /// Returns the last item of each field of a hash, and the sum of its counter.
    fn by_field(&self) -> BTreeMap<&Bytes, (&Item, i64)> {
        let mut fields: BTreeMap<&Bytes, (&Entry, i64)> = BTreeMap::new();
        for entry in self.entries.values() {
            let Some(name) = entry.item.field() else { continue };
            let (last, total) = fields.entry(name).or_insert((entry, 0));
            if entry.time >= last.time {
                *last = entry;
            }
            if let Item::Counter { sum, .. } = entry.item {
                *total = total.saturating_add(sum);
            }
        }
        fields.into_iter().map(|(name, (last, sum))| (name, (&last.item, sum))).collect()
    }

    /// Returns the updates that give an absent key this content, if they are sent in order and without a context.
    /// Counters stay counters, and siblings of the key stay siblings.
    #[must_use]
    pub fn updates(&self) -> Vec<Update> {
        let mut entries: Vec<&Entry> = self.entries.values().collect();
        entries.sort_by_key(|entry| entry.time);
        let items = || entries.iter().map(|entry| &entry.item);
        let is_counter = |item: &Item| matches!(item, Item::Counter { .. });
        match self.kind().filter(|_| items().next_back() != Some(&Item::Removed)) {
            None => Vec::new(),
            Some(Kind::Set) => vec![Update::AddMembers(self.members().into_iter().collect())],
            Some(Kind::Hash) => {
                let (mut updates, mut values) = (Vec::new(), Vec::new());
                for (name, (last, by)) in self.by_field() {
                    match last {
                        Item::Register { value, .. } => values.push((name.clone(), value.clone())),
                        _ => updates.push(Update::Increment { field: Some(name.clone()), by }),
                    }
                }
                updates.extend((!values.is_empty()).then_some(Update::SetFields(values)));
                updates
            }
            Some(Kind::Value) => {
                let has_counter = items().any(|item| is_counter(item) && item.is_of(None));
                let puts = items().filter_map(|item| match item {
                    Item::Register { field: None, value } => Some(Update::Put(value.clone())),
                    _ => None,
                });
                let increment =
                    has_counter.then(|| Update::Increment { field: None, by: self.sum(None) });
                increment.into_iter().chain(puts).collect()
            }
        }
    }

    /// Encodes the object. Equal objects have equal bytes; an object that was never written encodes as empty.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        if self.seen.is_empty() {
            return Bytes::new();
        }
        rmp_serde::to_vec(self).expect("writing to memory does not fail").into()
    }

    /// Decodes what [`Object::encode`] wrote; no bytes are an empty object. `None` if the bytes are damaged.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Object> {
        match bytes.is_empty() {
            true => Some(Object::default()),
            false => rmp_serde::from_slice(bytes).ok(),
        }
    }

    /// Returns the value of a register or counter as a number; 0 if there is none.
    pub(crate) fn number(&self, field: Option<&Bytes>) -> Result<i64> {
        let Some(value) = self.value(field) else { return Ok(0) };
        let text = std::str::from_utf8(&value).ok();
        text.and_then(|text| text.parse().ok()).ok_or(Error::NotANumber)
    }
}

/// Returns the digest by which replicas of an object are compared.
pub(crate) fn digest(key: &[u8], object: &[u8]) -> u64 {
    hash(key).rotate_left(1) ^ hash(object)
}

fn text(number: i64) -> Bytes {
    number.to_string().into()
}

#[cfg(test)]
mod tests;
