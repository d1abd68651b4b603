//! Requests of clients and their replies: [`Request`], [`Reply`].

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::object::Object;
use crate::update::Update;

/// Request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The key.
    pub key: Bytes,
    /// The operation.
    pub op: Op,
    /// Replicas that must take part.
    pub quorum: Quorum,
}

/// Operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Returns the object.
    Get,
    /// Changes the object.
    Update {
        /// The change.
        update: Update,
        /// Causal context: a value or removal replaces the siblings in it.
        seen: Seen,
    },
}

/// Causal context of a write: the values that the client knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seen {
    /// Nothing: values that are there stay as siblings.
    Nothing,
    /// Those of the read that returned this context.
    Context(Bytes),
    /// Everything: the coordinator reads first, from as many replicas as must confirm the write.
    Latest,
}

/// Replicas that must take part in a request before its client is told (Dynamo, section 4.5). With
/// `R + W > N` a read sees every acknowledged write, as long as the replicas of the partition can be reached;
/// `primaries` demands that, at the price of refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// Replicas that answer, called R or W.
    pub replies: Level,
    /// Those among them that are on the partition's own stores, called PR or PW.
    pub primaries: Level,
    /// Those among them on which a write is durable, called DW.
    pub durable: Level,
}

/// Number of replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Level {
    /// This number, at most all.
    Count(u8),
    /// A majority.
    Quorum,
    /// All.
    All,
}

impl Level {
    /// One replica.
    pub const ONE: Level = Level::Count(1);

    /// Returns the number of replicas that this level demands out of `copies`.
    ///
    /// A count is capped at `copies`, and a quorum is more than half.
    #[must_use]
    pub fn of(self, copies: usize) -> usize {
        // stage 5b
        match self {
            Level::Count(count) => usize::from(count).min(copies),
            Level::Quorum => copies / 2 + 1,
            Level::All => copies,
        }
    }
}

impl Quorum {
    /// Any replicas at this level, on which a write is durable.
    #[must_use]
    pub const fn any(level: Level) -> Quorum {
        Quorum { replies: level, primaries: Level::Count(0), durable: level }
    }

    /// The partition's own replicas at this level.
    #[must_use]
    pub const fn strict(level: Level) -> Quorum {
        Quorum { replies: level, primaries: level, durable: level }
    }
}

/// Answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The object, as merged from the replicas that answered; after a write, as the coordinator has it.
    pub object: Object,
    /// Number of elements or fields that a write added or removed.
    pub changed: usize,
}
