//! The conversion of a written number into a counter, at its first increment.
//!
//! Several stores may convert the same value at once, and the number must count once. So they all write the same entries, under
//! dots that they derive from those of existing entries:
//!
//! ```text
//!   x7  value "5"       ->   x'7  +5       the number
//!   y3  counter +100    ->   y3   +100     a concurrent part that the value hides: it stays, since y may still add to it
//!                            y"3  -100     its cancellation
//! ```
//!
//! Each field has derived actors of its own, since a vector has no gaps.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Event;
use crate::hash::hash;
use crate::object::{Entry, Item, Object};
use crate::version::{Actor, Dot};

/// Maximum length of a vector that gets derived actors. Actors are never removed.
const ACTORS_MAX: usize = 256;

/// The role of a derived entry.
#[derive(Clone, Copy)]
enum Purpose {
    Number,
    Cancellation,
}

fn derive(dot: Dot, field: Option<&Bytes>, purpose: Purpose) -> Dot {
    let kind = u8::from(field.is_some()) | (purpose as u8) << 1;
    let name = [&dot.actor.epoch.to_be_bytes()[..], &[kind], field.map_or(&[][..], |it| it)];
    Dot { actor: Actor { epoch: hash(&name.concat()).max(1), ..dot.actor }, ..dot }
}

impl Object {
    /// Turns the value of the key or of a field into a counter with the same `number`, and removes the siblings that it hides.
    pub(super) fn make_counter(&mut self, event: &Event<'_>, field: Option<&Bytes>, number: i64) {
        let of = self.entries.iter().filter(|(_, entry)| entry.item.is_of(field));
        let last = of.max_by_key(|(dot, entry)| (entry.time, **dot));
        let value = last.filter(|(_, entry)| matches!(entry.item, Item::Register { .. }));
        let value = value.map(|(dot, entry)| (derive(*dot, field, Purpose::Number), entry.time));
        self.replace(|item| matches!(item, Item::Register { .. }) && item.is_of(field));
        let Some((dot, time)) = value else { return };
        let mut derived = self.cancellations(field, dot.actor);
        derived.push((dot, Entry { time, item: counter(field, number) }));
        // The new entries supersede those of an earlier conversion.
        let actors = self.derived_actors(field, dot.actor);
        self.entries.retain(|dot, entry| {
            !actors.contains(&dot.actor) || derived.iter().any(|it| (&it.0, &it.1) == (dot, entry))
        });
        for (dot, entry) in derived {
            if !self.entries.contains_key(&dot) {
                self.add_derived(event, dot, entry);
            }
        }
    }

    /// Returns the actor of the number, and those that would cancel a present part of the counter.
    fn derived_actors(&self, field: Option<&Bytes>, number: Actor) -> BTreeSet<Actor> {
        let parts = self.entries.iter().filter(|(_, entry)| entry.item.is_of(field));
        let cancelling = parts.map(|(dot, _)| derive(*dot, field, Purpose::Cancellation).actor);
        cancelling.chain([number]).collect()
    }

    /// Returns the entries that cancel the parts of a hidden counter.
    fn cancellations(&self, field: Option<&Bytes>, number: Actor) -> Vec<(Dot, Entry)> {
        let superseded = self.derived_actors(field, number);
        let cancel = |(dot, entry): (&Dot, &Entry)| match entry.item {
            Item::Counter { sum, .. }
                if entry.item.is_of(field) && !superseded.contains(&dot.actor) =>
            {
                let entry = Entry { time: entry.time, item: counter(field, sum.saturating_neg()) };
                Some((derive(*dot, field, Purpose::Cancellation), entry))
            }
            _ => None,
        };
        self.entries.iter().filter_map(cancel).collect()
    }

    /// Adds an entry under a derived dot, or under one of this store if that dot is spent or the vector is full.
    fn add_derived(&mut self, event: &Event<'_>, dot: Dot, entry: Entry) {
        let is_known = self.seen.contains(Dot { counter: 1, ..dot });
        let is_free = !self.seen.contains(dot) && (is_known || self.seen.len() < ACTORS_MAX);
        // A zero needs no entry, but its dot supersedes what another store has derived from an earlier one.
        if is_free {
            self.seen.include(dot);
        }
        match entry.item {
            Item::Counter { sum: 0, .. } => {}
            _ if is_free => drop(self.entries.insert(dot, entry)),
            item => self.add(event, item),
        }
    }
}

fn counter(field: Option<&Bytes>, sum: i64) -> Item {
    Item::Counter { field: field.cloned(), sum }
}
