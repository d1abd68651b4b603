//! Messages between the stores of a leaderless cluster, and what they know of each other.
//!
//! ```text
//!   a client's request   Forward{id} ------------------>  a replica coordinates it
//!                        <------------------ Forwarded --
//!   replicas             Read{id} --------------------->  <-- Found{id}
//!                        Push{id} --------------------->  <-- Pushed{id}     writes, repairs, hints
//!   a whole partition    Fetch ------------------------>  <-- Page
//!   anti-entropy         Hashes <---------------------->  Hashes, then Digests, Want, Push
//!   old tombstones       Reap{id} --------------------->  <-- Reapable{id}, then Forget
//!   failure detection    Ping, PingRequest ------------>  <-- Ack
//!   gossip               State <----------------------->  State
//! ```
//!
//! Messages may be lost, late and overtaken, and repeated but for [`Message::Forward`]. Objects, requests and outcomes travel in the encoding of
//! `kv/dynamo`, which also is that of its disk.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::peer::StoreId;

/// Approximate bytes of a message or of an element beside its contents, for limits of queues.
const OVERHEAD_BYTES: usize = 64;

/// A message from one store to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Request of a client, for the receiver to coordinate.
    Forward {
        /// The sender's number of the question.
        id: u64,
        /// Ticks for which the sender waits.
        ticks: u32,
        /// The request, encoded.
        request: Bytes,
    },
    /// Answer to a [`Message::Forward`].
    Forwarded {
        /// Number of the question.
        id: u64,
        /// The outcome, encoded.
        outcome: Bytes,
    },
    /// Request for the receiver's replica of an object.
    Read {
        /// The sender's number of the question.
        id: u64,
        /// The key.
        key: Bytes,
    },
    /// Answer to a [`Message::Read`].
    Found {
        /// Number of the question.
        id: u64,
        /// The object, encoded; empty if there is none.
        object: Bytes,
        /// Whether the replica has all data of the partition: it lacks some after a move or a loss.
        is_complete: bool,
    },
    /// Objects to merge with the receiver's.
    Push {
        /// The sender's number of the question.
        id: u64,
        /// Whether the receiver also answers before the objects are durable.
        early: bool,
        /// Keys with encoded objects.
        objects: Vec<(Bytes, Bytes)>,
    },
    /// Answer to a [`Message::Push`].
    Pushed {
        /// Number of the question.
        id: u64,
        /// State of the objects.
        receipt: Receipt,
    },
    /// Request for the objects of a partition, in the order of their place on the ring.
    Fetch {
        /// The partition.
        partition: u16,
        /// Place after which the page begins; empty for the first page.
        after: Bytes,
    },
    /// Answer to a [`Message::Fetch`].
    Page {
        /// The partition.
        partition: u16,
        /// As in the request.
        after: Bytes,
        /// Keys with encoded objects.
        objects: Vec<(Bytes, Bytes)>,
        /// Place after which the next page begins; `None` after the last one.
        next: Option<Bytes>,
    },
    /// Nodes of the sender's hash trees. The receiver answers with the children of those that differ.
    Hashes {
        /// Partition, number of the node, hash.
        nodes: Vec<(u16, u16, u64)>,
    },
    /// All keys below a leaf of the sender's hash tree, with digests of their objects.
    Digests {
        /// The partition.
        partition: u16,
        /// Number of the leaf.
        leaf: u16,
        /// Keys with digests.
        digests: Vec<(Bytes, u64)>,
    },
    /// Request for objects, answered by a [`Message::Push`].
    Want {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// Question whether tombstones may be forgotten.
    Reap {
        /// The sender's number of the question.
        id: u64,
        /// Keys with digests of the tombstones.
        tombstones: Vec<(Bytes, u64)>,
    },
    /// Answer to a [`Message::Reap`].
    Reapable {
        /// Number of the question.
        id: u64,
        /// Keys that the sender agrees to forget.
        keys: Vec<Bytes>,
    },
    /// Order to remove tombstones of which no store has an older version.
    Forget {
        /// Keys with digests of the tombstones.
        tombstones: Vec<(Bytes, u64)>,
    },
    /// Probe of the failure detector.
    Ping {
        /// Store that wants to know.
        origin: StoreId,
        /// Hash of the sender's [`State`].
        digest: u64,
    },
    /// Request to probe a store that does not answer the sender.
    PingRequest {
        /// The silent store.
        target: StoreId,
    },
    /// Answer to a [`Message::Ping`], passed on to the origin.
    Ack {
        /// Store that answered.
        of: StoreId,
        /// Store that wants to know.
        origin: StoreId,
    },
    /// The sender's knowledge of the cluster.
    State {
        /// The knowledge.
        state: State,
        /// Whether the receiver answers with its own if that differs.
        wants_answer: bool,
    },
}

/// State of pushed objects at their receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Receipt {
    /// They are in memory.
    Received,
    /// They are durable.
    Durable,
    /// They were refused: too much is in flight, or too many hints are stored.
    Busy,
}

/// Knowledge of a cluster, merged by gossip.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// All stores that ever were members.
    pub members: BTreeMap<StoreId, Member>,
    /// The newest ring.
    pub ring: Ring,
}

/// Replicas of all partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ring {
    /// Grows with each change. Of two rings with one version the greater one wins.
    pub version: u64,
    /// Stores of each partition, the preferred coordinator first. The number of partitions is a power
    /// of two and never changes.
    pub replicas: Vec<Vec<StoreId>>,
}

/// A store as others know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Failure domain: replicas of a partition are spread over racks.
    pub rack: String,
    /// The `HOST:PORT` where other stores reach it.
    pub address: String,
    /// Its role.
    pub role: Role,
    /// Number of changes of the role.
    pub role_version: u64,
    /// Number that only the store itself raises, to refute rumours about its health (SWIM, section 4.2).
    pub incarnation: u64,
    /// Its health at that incarnation. The worse news wins.
    pub health: Health,
}

/// Role of a store in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// It gets partitions with the next plan.
    Joining,
    /// It is a member.
    Member,
    /// It hands off its partitions with the next plan, and is removed once it has no data.
    Leaving,
    /// As [`Role::Leaving`], and this store gets its partitions.
    ReplacedBy(StoreId),
    /// It is no member, and never will be again under this id.
    Removed,
}

/// Health of a store according to the failure detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Health {
    /// It answers.
    Alive,
    /// It did not answer, and may still refute that it is dead.
    Suspect,
    /// It has been silent for too long.
    Dead,
}

impl Message {
    /// Returns its approximate size in bytes, for limits of queues.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let pairs = |pairs: &[(Bytes, Bytes)]| -> usize {
            pairs.iter().map(|(key, object)| OVERHEAD_BYTES + key.len() + object.len()).sum()
        };
        let contents = match self {
            Message::Forward { request, .. } => request.len(),
            Message::Forwarded { outcome, .. } => outcome.len(),
            Message::Read { key, .. } => key.len(),
            Message::Found { object, .. } => object.len(),
            Message::Push { objects, .. } | Message::Page { objects, .. } => pairs(objects),
            Message::Hashes { nodes } => 16 * nodes.len(),
            Message::Digests { digests: keys, .. }
            | Message::Reap { tombstones: keys, .. }
            | Message::Forget { tombstones: keys } => {
                keys.iter().map(|(key, _)| key.len() + 16).sum()
            }
            Message::Want { keys } | Message::Reapable { keys, .. } => {
                keys.iter().map(|key| key.len() + 8).sum()
            }
            Message::State { state, .. } => {
                let replicas: usize = state.ring.replicas.iter().map(Vec::len).sum();
                OVERHEAD_BYTES * state.members.len() + 8 * replicas
            }
            _ => 0,
        };
        OVERHEAD_BYTES + contents
    }
}
