//! Changes of an object: [`Update`], with the operations of the convergent types.
//!
//! | type | an addition | a removal | concurrent writes |
//! |---|---|---|---|
//! | value | replaces what the client has seen | the same | siblings |
//! | counter | raises the part of its actor | removes the parts that were seen | all additions count |
//! | set | puts the element under a new dot | removes the dots that were seen | an addition wins |
//! | hash | as a value or counter, by field | as a set | the field's last write is shown |
//!
//! A removal removes only what its client has seen, so it needs a context (Shapiro et al., "A comprehensive
//! study of convergent and commutative replicated data types", 2011). If a counter is removed while another
//! store adds to it, the part of that store stays whole: such a counter may keep more than that addition.

mod conversion;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::object::{Entry, Item, Kind, Object};
use crate::version::{Actor, Dot, VersionVector};

/// Change of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// Replaces everything that was seen by a value.
    Put(Bytes),
    /// Removes everything that was seen.
    Delete,
    /// Adds to the counter of the key, or of a field. A value that is a number becomes a counter.
    Increment {
        /// The field of a hash; `None` for the key itself.
        field: Option<Bytes>,
        /// The number to add, which may be negative.
        by: i64,
    },
    /// Adds elements to a set.
    AddMembers(Vec<Bytes>),
    /// Removes elements that were seen from a set.
    RemoveMembers(Vec<Bytes>),
    /// Sets fields of a hash.
    SetFields(Vec<(Bytes, Bytes)>),
    /// Removes fields that were seen from a hash.
    RemoveFields(Vec<Bytes>),
}

/// A write: who makes it, when, and what its client has seen.
#[derive(Clone, Debug)]
pub struct Event<'a> {
    /// The actor, whose previous events the object has all seen.
    pub actor: Actor,
    /// The time, in milliseconds.
    pub time: u64,
    /// Events that the client has seen.
    pub seen: &'a VersionVector,
}

impl Update {
    /// Type of the objects that it can change; `None` for all.
    fn kind(&self) -> Option<Kind> {
        match self {
            Update::Put(_) | Update::Delete => None,
            Update::Increment { field: None, .. } => Some(Kind::Value),
            Update::AddMembers(_) | Update::RemoveMembers(_) => Some(Kind::Set),
            _ => Some(Kind::Hash),
        }
    }

    /// Applies the update to an object. Returns the number of values, elements or fields that it
    /// added or removed.
    ///
    /// `Put` and `Delete` `forget` the entries that `event.seen` covers, and leave the others as
    /// siblings. They also join `event.seen` into the object's vector, so that covered values which
    /// this replica has missed cannot arrive later. `Put` then calls `add`, and counts as 1. Other
    /// updates go to `apply_convergent`.
    ///
    /// Raise `object.time` to the event's if anything changed, and for any `Delete` that leaves a
    /// non-empty vector: a tombstone's grace period starts then.
    ///
    /// # Errors
    /// From stage 5c on, [`Error::WrongType`] if both the update and the object have a `kind`, and
    /// they differ; [`Error::NotANumber`] from an increment. The caller must not store the object
    /// then.
    pub fn apply(&self, object: &mut Object, event: &Event<'_>) -> Result<usize> {
        // stage 5b
        // since 5c: an update of one type does not change an object of another
        if let (Some(mine), Some(kind)) = (self.kind(), object.kind())
            && mine != kind
        {
            return Err(Error::WrongType);
        }
        let changed = match self {
            Update::Put(value) => {
                object.forget(event.seen, |_| true);
                // Whatever else the client has seen is overwritten too, where this replica has missed it.
                object.seen.join(event.seen);
                object.add(event, Item::Register { field: None, value: value.clone() });
                1
            }
            Update::Delete => {
                object.seen.join(event.seen);
                object.forget(event.seen, |_| true).len()
            }
            _ => self.apply_convergent(object, event)?,
        };
        // A removal may have removed what this replica has missed.
        if changed > 0 || *self == Update::Delete && !object.seen.is_empty() {
            object.time = object.time.max(event.time);
        }
        Ok(changed)
    }

    /// Changes an object of a key of which the last write wins: whatever has a later time stays.
    ///
    /// # Errors
    /// [`Error::WrongType`] for anything but values.
    pub fn apply_last(&self, object: &mut Object, event: &Event<'_>) -> Result<usize> {
        let item = match self {
            Update::Put(value) => Item::Register { field: None, value: value.clone() },
            Update::Delete => Item::Removed,
            _ => return Err(Error::WrongType),
        };
        let changes = item != Item::Removed || !object.is_tombstone();
        object.add(event, item);
        object.keep_last();
        object.time = object.time.max(event.time);
        Ok(changes.into())
    }

    /// Whether the replica must have all that the client has seen: it removes a part of an object.
    pub(crate) fn needs_read(&self) -> bool {
        matches!(self, Update::RemoveMembers(_) | Update::RemoveFields(_))
    }

    /// Applies an update of a counter, a set or a hash. Returns how many elements or fields were
    /// new or were removed; an increment (`Object::increment`) counts as 1.
    ///
    /// To add an element or set a field, `replace` its entries on this replica, and `add` it under
    /// a new dot even if it was there: that lets it survive a concurrent removal. It is new if
    /// nothing was replaced.
    ///
    /// To remove one, `forget` its entries that `event.seen` covers; it counts once, however many
    /// there were. Do not join `event.seen` into the object, which would remove other elements that
    /// this replica has missed.
    ///
    /// `replace` and `forget` visit all entries, so call them once for the whole update. `distinct` counts
    /// the names of the items that they return.
    fn apply_convergent(&self, object: &mut Object, event: &Event<'_>) -> Result<usize> {
        // stage 5c
        Ok(match self {
            Update::Increment { field, by } => {
                object.increment(event, field.as_ref(), *by).map(|()| 1)?
            }
            Update::AddMembers(members) => {
                let members: BTreeSet<&Bytes> = members.iter().collect();
                let old = object.replace(|it| it.member().is_some_and(|it| members.contains(it)));
                members.iter().for_each(|it| object.add(event, Item::Member((*it).clone())));
                members.len() - distinct(&old, Item::member)
            }
            Update::RemoveMembers(members) => {
                let members: BTreeSet<&Bytes> = members.iter().collect();
                let is_named = |it: &Item| it.member().is_some_and(|it| members.contains(it));
                distinct(&object.forget(event.seen, is_named), Item::member)
            }
            Update::SetFields(fields) => {
                let fields: BTreeMap<Bytes, Bytes> = fields.iter().cloned().collect();
                let old = object.replace(|it| it.field().is_some_and(|it| fields.contains_key(it)));
                let changed = fields.len() - distinct(&old, Item::field);
                for (name, value) in fields {
                    object.add(event, Item::Register { field: Some(name), value });
                }
                changed
            }
            Update::RemoveFields(names) => {
                let names: BTreeSet<&Bytes> = names.iter().collect();
                let is_meant = |it: &Item| it.field().is_some_and(|it| names.contains(it));
                distinct(&object.forget(event.seen, is_meant), Item::field)
            }
            Update::Put(_) | Update::Delete => 0,
        })
    }
}

/// Returns the number of different elements or fields among some items.
fn distinct(items: &[Item], name: fn(&Item) -> Option<&Bytes>) -> usize {
    items.iter().filter_map(name).collect::<BTreeSet<_>>().len()
}

impl Object {
    /// Adds an entry under a new dot.
    fn add(&mut self, event: &Event<'_>, item: Item) {
        let dot = self.seen.advance(event.actor);
        self.entries.insert(dot, Entry { time: event.time, item });
    }

    /// Removes the entries that a client has seen. Returns their items.
    fn forget(&mut self, seen: &VersionVector, is_meant: impl Fn(&Item) -> bool) -> Vec<Item> {
        let removed =
            self.entries.extract_if(.., |dot, entry| is_meant(&entry.item) && seen.contains(*dot));
        removed.map(|(_, entry)| entry.item).collect()
    }

    /// Removes entries that this replica has. Returns their items.
    fn replace(&mut self, is_meant: impl Fn(&Item) -> bool) -> Vec<Item> {
        let removed = self.entries.extract_if(.., |_, entry| is_meant(&entry.item));
        removed.map(|(_, entry)| entry.item).collect()
    }

    /// Adds `by` to the counter of the key, or of a field.
    ///
    /// Each actor has one `Item::Counter` with the sum of its own increments. Replace this actor's
    /// entry with one under a new dot (`add`), and leave those of other actors alone.
    ///
    /// First pass the present `number` to `make_counter`, which converts a value that was written
    /// as text. Fails with `NotANumber` if `number` does, or on overflow.
    fn increment(&mut self, event: &Event<'_>, field: Option<&Bytes>, by: i64) -> Result<()> {
        // stage 5c
        let total = self.number(field)?;
        total.checked_add(by).ok_or(Error::NotANumber)?;
        self.make_counter(event, field, total);
        let is_own = |dot: &Dot, entry: &Entry| dot.actor == event.actor && entry.item.is_of(field);
        let mut own = 0;
        self.entries.retain(|dot, entry| match &entry.item {
            Item::Counter { sum, .. } if is_own(dot, entry) => {
                own += *sum;
                false
            }
            _ => true,
        });
        let sum = own.checked_add(by).ok_or(Error::NotANumber)?;
        self.add(event, Item::Counter { field: field.cloned(), sum });
        Ok(())
    }
}
