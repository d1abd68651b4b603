//! The API of a leaderless cluster: objects with siblings and contexts, and changes of the membership.
//!
//! ```text
//!   Get{key}                           -> values "milk" and "eggs", context C     two clients wrote at once
//!   Update{key, Put "both", seen: C}   -> value "both"                            replaces what C has seen
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Request to a store of a leaderless cluster. Any store takes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads an object. Answered by [`Response::Object`].
    #[serde(rename = "g")]
    Get {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// Replicas that must answer.
        #[serde(rename = "l")]
        level: Level,
    },
    /// Changes an object. Answered by [`Response::Object`], with the object after the change.
    #[serde(rename = "u")]
    Update {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The change.
        #[serde(rename = "u")]
        update: Update,
        /// Causal context: the change replaces the siblings in it.
        #[serde(rename = "s")]
        seen: Seen,
        /// Replicas on which the change must be durable.
        #[serde(rename = "l")]
        level: Level,
    },
    /// Describes the cluster. Answered by [`Response::Status`].
    #[serde(rename = "status")]
    Status,
    /// Stages a change of the membership, which comes into force with the next plan. Answered by
    /// [`Response::Plan`].
    #[serde(rename = "stage")]
    Stage(Change),
    /// Returns the partitions that each store gets by the staged changes. Answered by [`Response::Plan`].
    #[serde(rename = "plan")]
    Plan,
    /// Puts the plan for this version of the ring into force. Answered by [`Response::Plan`].
    #[serde(rename = "commit")]
    Commit {
        /// Version of the plan.
        version: u64,
    },
}

/// Number of replicas that take part in a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Level {
    /// One.
    #[serde(rename = "1")]
    One,
    /// A majority.
    #[default]
    #[serde(rename = "q")]
    Quorum,
    /// All.
    #[serde(rename = "a")]
    All,
}

/// Change of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// Replaces what the client has seen by a value.
    #[serde(rename = "put")]
    Put(Bytes),
    /// Removes what the client has seen.
    #[serde(rename = "del")]
    Delete,
    /// Adds to a counter.
    #[serde(rename = "add")]
    Increment {
        /// The field of a hash; `None` for the key itself.
        #[serde(rename = "f")]
        field: Option<Bytes>,
        /// The number to add, which may be negative.
        #[serde(rename = "n")]
        by: i64,
    },
    /// Adds elements to a set.
    #[serde(rename = "sadd")]
    AddMembers(Vec<Bytes>),
    /// Removes elements from a set.
    #[serde(rename = "srem")]
    RemoveMembers(Vec<Bytes>),
    /// Sets fields of a hash.
    #[serde(rename = "hset")]
    SetFields(Vec<(Bytes, Bytes)>),
    /// Removes fields of a hash.
    #[serde(rename = "hdel")]
    RemoveFields(Vec<Bytes>),
}

/// Causal context of a write: the values that the client knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seen {
    /// Nothing: values that are there stay as siblings.
    #[serde(rename = "n")]
    Nothing,
    /// Those of the read that returned this context.
    #[serde(rename = "c")]
    Context(Bytes),
    /// Everything: the cluster reads before it writes.
    #[serde(rename = "l")]
    Latest,
}

/// Change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The store hands off its partitions, and leaves once the others have its data.
    #[serde(rename = "leave")]
    Leave {
        /// The store.
        store: u64,
    },
    /// Cancels the store's pending departure or replacement.
    #[serde(rename = "stay")]
    Stay {
        /// The store.
        store: u64,
    },
    /// The store is lost for good: the others restore its replicas.
    #[serde(rename = "remove")]
    Remove {
        /// The store.
        store: u64,
    },
    /// The store leaves, and another one gets its partitions.
    #[serde(rename = "replace")]
    Replace {
        /// The store that leaves.
        store: u64,
        /// The other one.
        by: u64,
    },
}

/// Response to a [`Request`]. Fields may be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// An object.
    #[serde(rename = "o")]
    Object(Object),
    /// The cluster as the store knows it.
    #[serde(rename = "status")]
    Status(Status),
    /// Partitions that move.
    #[serde(rename = "plan")]
    Plan(Plan),
}

/// An object as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// Its content.
    #[serde(rename = "v")]
    pub content: Content,
    /// Context for the next write, opaque to clients.
    #[serde(rename = "c")]
    pub context: Bytes,
    /// Number of elements or fields that a change added or removed.
    #[serde(rename = "n", default)]
    pub changed: u64,
}

/// Content of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// Values: none for an absent key, several after concurrent writes.
    #[serde(rename = "v")]
    Values(Vec<Bytes>),
    /// Elements of a set, in order.
    #[serde(rename = "s")]
    Set(Vec<Bytes>),
    /// Fields of a hash with their values, in order.
    #[serde(rename = "h")]
    Hash(Vec<(Bytes, Bytes)>),
}

/// A leaderless cluster as one of its stores knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The store that answers.
    pub store: u64,
    /// Version of the ring; 0 if the store does not know it yet.
    pub ring_version: u64,
    /// Number of partitions.
    pub partitions: u64,
    /// Partitions of which the answering store still lacks data.
    pub incomplete: u64,
    /// Objects that it keeps for other stores.
    pub hints: u64,
    /// Hash of the answering store's objects by partition, for those of which it is a replica. Replicas with the
    /// same data have the same hash.
    pub hashes: Vec<(u64, u64)>,
    /// All stores, by id.
    pub stores: Vec<Member>,
}

/// A store of a leaderless cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// The `HOST:PORT` where other stores reach it.
    pub peer_address: String,
    /// Its role: `joining`, `member`, `leaving` or `removed`.
    pub role: String,
    /// Its health according to the failure detector: `alive`, `suspect` or `dead`.
    pub health: String,
    /// Number of partitions of which it has a replica.
    pub partitions: u64,
}

/// Partitions that move by the staged changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Version of the ring that the plan leads to.
    pub version: u64,
    /// Whether it is in force.
    pub committed: bool,
    /// Number of partitions that each store gets, by store.
    pub gains: Vec<(u64, u64)>,
    /// Number of partitions that each store hands off, by store.
    pub losses: Vec<(u64, u64)>,
}

impl Request {
    /// Returns the bytes of keys and values in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let parts = |parts: &[Bytes]| parts.iter().map(Bytes::len).sum();
        match self {
            Request::Get { key, .. } => key.len(),
            Request::Update { key, update, .. } => {
                let update = match update {
                    Update::Put(value) => value.len(),
                    Update::AddMembers(members) | Update::RemoveMembers(members) => parts(members),
                    Update::SetFields(fields) => {
                        fields.iter().map(|(name, value)| name.len() + value.len()).sum()
                    }
                    Update::RemoveFields(names) => parts(names),
                    Update::Delete | Update::Increment { .. } => 0,
                };
                key.len() + update
            }
            _ => 0,
        }
    }
}

impl Response {
    /// Returns the bytes of keys and values in it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let Response::Object(Object { content, .. }) = self else { return 0 };
        match content {
            Content::Values(parts) | Content::Set(parts) => parts.iter().map(Bytes::len).sum(),
            Content::Hash(fields) => {
                fields.iter().map(|(name, value)| name.len() + value.len()).sum()
            }
        }
    }
}
