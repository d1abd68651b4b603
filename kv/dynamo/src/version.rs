//! Causality: [`Actor`], [`Dot`], [`VersionVector`].
//!
//! Each write of a key is an event with a name of its own, its dot. A version vector says which events its
//! holder has seen: for each actor all up to a counter. A value whose dot the other side has seen and does
//! not have any more was overwritten; one whose dot the other side has not seen is concurrent.
//!
//! Dots beside the vector are what plain version vectors lack (Preguiça et al., "Dotted version vectors",
//! 2010): two clients that write through the same store with the same context get two siblings, and not an
//! error, or a lost write.
//!
//! # Actors are never reused
//!
//! A counter that starts again after a loss of data would name new writes like old ones, and others would
//! drop them as seen. So an actor is a store and an epoch: a random number that the store draws for each
//! key for which it has no record of its own writes, whatever the reason: a new key, a lost disk, a
//! partition that went and came back, a tombstone that was reaped (Riak's per-key epochs solve the same).

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::peer::StoreId;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// Source of events of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Actor {
    /// The store.
    pub store: StoreId,
    /// Random number; never zero.
    pub epoch: u64,
}

/// Name of an event: the write of an actor with this counter, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// Its source.
    pub actor: Actor,
    /// Its number.
    pub counter: u64,
}

/// Set of events without gaps: for each actor the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VersionVector {
    last: BTreeMap<Actor, u64>,
}

impl VersionVector {
    /// Returns whether the vector covers a dot: its counter is at most the last one of its actor.
    ///
    /// An unknown actor has no events.
    #[must_use]
    pub fn contains(&self, dot: Dot) -> bool {
        // stage 5b
        self.last.get(&dot.actor).is_some_and(|last| dot.counter <= *last)
    }

    /// Adds the events of another vector: each actor gets the higher of its two counters.
    pub fn join(&mut self, other: &VersionVector) {
        // stage 5b
        for (actor, counter) in &other.last {
            let last = self.last.entry(*actor).or_default();
            *last = (*last).max(*counter);
        }
    }

    /// Adds the next event of an actor, and returns its dot. An actor's first counter is 1.
    pub fn advance(&mut self, actor: Actor) -> Dot {
        // stage 5b
        let last = self.last.entry(actor).or_default();
        *last += 1;
        Dot { actor, counter: *last }
    }

    /// Adds an event, with all earlier ones of its actor.
    pub(crate) fn include(&mut self, dot: Dot) {
        let last = self.last.entry(dot.actor).or_default();
        *last = dot.counter.max(*last);
    }

    /// Returns the number of actors.
    #[must_use]
    pub fn len(&self) -> usize {
        self.last.len()
    }

    /// Whether it contains no event.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.last.is_empty()
    }

    /// Encodes it as the context that a client gets with a value and returns with its next write. Clients
    /// do not look into it.
    #[must_use]
    pub fn to_context(&self) -> Bytes {
        rmp_serde::to_vec(self).expect("writing to memory does not fail").into()
    }

    /// Decodes the context of a client.
    ///
    /// # Errors
    /// [`Error::Context`] if it is not one.
    pub fn from_context(context: &[u8]) -> Result<VersionVector> {
        rmp_serde::from_slice(context).map_err(|_| Error::Context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn actor(store: u64) -> Actor {
        Actor { store: StoreId(store), epoch: 9 }
    }

    #[test]
    fn events_are_seen_without_gaps() {
        let (mut one, mut other) = (VersionVector::default(), VersionVector::default());
        let first = one.advance(actor(1));
        let second = one.advance(actor(1));
        assert!(one.contains(first) && one.contains(second) && !other.contains(first));
        let third = other.advance(actor(2));
        other.join(&one);
        assert!(other.contains(second) && other.contains(third) && !one.contains(third));
        assert_eq!(other.len(), 2);
    }

    #[test]
    fn contexts_are_decoded_or_refused() {
        let mut seen = VersionVector::default();
        seen.advance(actor(1));
        assert_eq!(VersionVector::from_context(&seen.to_context()).unwrap(), seen);
        assert!(VersionVector::from_context(b"context").is_err());
        assert!(VersionVector::from_context(b"").is_err());
    }
}
