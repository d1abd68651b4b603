//! Regions, messages between their peers, and region errors.
//!
//! A [`PeerMessage`] goes from a peer of a region to another peer of the same region. It carries the
//! epoch of the region that the sender knows, so that a store can recognise stale messages.
//!
//! `proto::store::StoreMessage` encodes it.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Id of a region: a range of keys with its raft group. Zero is no region.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct RegionId(pub u64);

/// Id of a store: one server of a cluster. Zero is no store. A store that lost its disk comes back
/// under another id, since it has forgotten what it promised.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct StoreId(pub u64);

impl fmt::Display for RegionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Epoch of a region, which counts its changes. Each number only grows; a region whose epoch is behind
/// in either is stale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Epoch {
    /// Grows with each change of the members.
    pub conf_ver: u64,
    /// Grows with each change of the key range.
    pub version: u64,
}

impl Epoch {
    /// The epoch of a region that has never changed.
    pub const FIRST: Epoch = Epoch { conf_ver: 1, version: 1 };

    /// Whether it is stale in comparison with `other`.
    #[must_use]
    pub fn is_behind(self, other: Epoch) -> bool {
        self.conf_ver < other.conf_ver || self.version < other.version
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.version, self.conf_ver)
    }
}

/// A replica of a region on a store. Its id in the raft group is never reused after its removal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Peer {
    /// Id in the raft group. Zero is no member.
    pub id: raft::NodeId,
    /// Its store.
    pub store: StoreId,
    /// Whether it receives entries without a vote.
    pub learner: bool,
}

impl Peer {
    /// Creates a voting peer.
    #[must_use]
    pub fn voter(id: u64, store: u64) -> Peer {
        Peer { id: raft::NodeId(id), store: StoreId(store), learner: false }
    }
}

/// A range of keys with its peers. Keys are those of the engine, with the prefix of their API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// Its id.
    pub id: RegionId,
    /// The first key.
    pub start: Bytes,
    /// The key after the last one; empty means no bound.
    pub end: Bytes,
    /// Its epoch.
    pub epoch: Epoch,
    /// Its peers, ascending by id; empty if the region is unknown.
    pub peers: Vec<Peer>,
}

impl Region {
    /// Whether a key belongs to it.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && (self.end.is_empty() || key < &self.end[..])
    }

    /// Whether all keys from `start` to before `end` belong to it; `None` means no bound.
    #[must_use]
    pub fn covers(&self, start: &[u8], end: Option<&[u8]>) -> bool {
        let end_inside = match end {
            None => self.end.is_empty(),
            Some(end) => self.end.is_empty() || end <= &self.end[..],
        };
        start >= &self.start[..] && end_inside
    }

    /// Whether it has keys in common with another region.
    #[must_use]
    pub fn overlaps(&self, other: &Region) -> bool {
        let is_before =
            |one: &Region, other: &Region| !one.end.is_empty() && one.end <= other.start;
        !is_before(self, other) && !is_before(other, self)
    }

    /// Returns the peer on a store.
    #[must_use]
    pub fn peer_on(&self, store: StoreId) -> Option<Peer> {
        self.peers.iter().find(|peer| peer.store == store).copied()
    }

    /// Returns the peer with an id.
    #[must_use]
    pub fn peer(&self, id: raft::NodeId) -> Option<Peer> {
        self.peers.iter().find(|peer| peer.id == id).copied()
    }
}

/// A message from a peer to another one of the same region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerMessage {
    /// The region.
    pub region: RegionId,
    /// The sender.
    pub from: Peer,
    /// The receiver, on the store to which the message is delivered. A [`PeerBody::StillMember`] may be
    /// addressed to peer 0 of a store: to any peer there.
    pub to: Peer,
    /// The region's epoch as the sender knows it; before its first snapshot, the epoch of the message
    /// that created it.
    pub epoch: Epoch,
    /// Time of the region in the unit of its state machine, with messages of the raft group; 0 if the
    /// sender does not know it.
    pub time: u64,
    /// The body.
    pub body: PeerBody,
}

impl PeerBody {
    /// Whether the message may create its receiver: the group needs it, to elect a leader or to follow one.
    #[must_use]
    pub fn begins_peer(&self) -> bool {
        match self {
            PeerBody::Raft(raft) => {
                let is_from_candidate = matches!(
                    raft.body,
                    raft::Body::RequestVote { .. } | raft::Body::RequestPreVote { .. }
                );
                is_from_candidate || raft.body.is_from_leader()
            }
            PeerBody::Chunk(chunk) => chunk.number == 0,
            _ => false,
        }
    }
}

/// Body of a message between peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerBody {
    /// Message of the raft group; never a snapshot, which is sent in chunks.
    Raft(raft::Message),
    /// Part of a snapshot.
    Chunk(SnapshotChunk),
    /// Acknowledgement of all chunks below `next`.
    ChunkAck {
        /// Id of the snapshot.
        snapshot: u64,
        /// The first chunk that it lacks.
        next: u32,
    },
    /// Refusal of a snapshot. The sender aborts the transfer.
    SnapshotRefused {
        /// Id of the snapshot.
        snapshot: u64,
    },
    /// Request for a snapshot with at least the entries up to `index`, of a peer whose data is damaged or
    /// whose log is too small for an entry. The leader sends one; others do not answer.
    SnapshotWanted {
        /// Last entry that the snapshot must contain.
        index: raft::Index,
    },
    /// Question of a peer without a leader whether it is still a member, sent to every known store. A
    /// store that is sure of its removal answers [`PeerBody::Gone`]; others do not answer.
    StillMember {
        /// A random number, which the answer repeats.
        question: u64,
    },
    /// Notification that the receiver was removed: at the epoch of the message it is no member.
    Gone {
        /// The number of the question that it answers. 0 for none: the receiver then asks first.
        question: u64,
        /// The region that has its keys, if it was merged into one.
        into: Option<MergedInto>,
    },
    /// Offer of an idle leader to hibernate: to do without heartbeats until something is asked of the
    /// region.
    Hibernate {
        /// The leader's term.
        term: raft::Term,
        /// Number of the offer in that term.
        offer: u64,
    },
    /// Acceptance of an offer: the sender hibernates.
    Hibernating {
        /// The term of the offer.
        term: raft::Term,
        /// Number of the offer.
        offer: u64,
    },
    /// Notification of a peer that hibernated that something is asked of the region.
    WakeUp,
    /// Checksum of the sender's data, for the leader that compares those of all peers.
    Checksum {
        /// Index of the comparison's entry: the last entry applied to the data.
        index: raft::Index,
        /// The checksum.
        checksum: u32,
    },
    /// Notification that most peers agree on another checksum than the receiver's.
    Diverged {
        /// Entry of the comparison.
        index: raft::Index,
    },
}

/// The region that another one was merged into.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergedInto {
    /// Its id.
    pub region: RegionId,
    /// Its version since then.
    pub version: u64,
}

/// Part of a snapshot. Chunks are sent and accepted in order only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The sender's id of the snapshot, never reused.
    pub snapshot: u64,
    /// Number of the chunk, from 0.
    pub number: u32,
    /// Whether it is the last chunk.
    pub last: bool,
    /// The crc32c of `data`, continued from the chunk before: the last one covers all chunks.
    pub crc: u32,
    /// In the first chunk, the raft message of the snapshot, with the metadata as its `data`.
    pub message: Option<raft::Message>,
    /// Pairs of the state machine, in the format of the raft store.
    pub data: Bytes,
}

impl PeerMessage {
    /// Returns its approximate size in bytes, for limits of queues.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 64;
        OVERHEAD_BYTES
            + match &self.body {
                PeerBody::Raft(raft::Message {
                    body:
                        raft::Body::Append { entries, .. } | raft::Body::EntriesResponse { entries, .. },
                    ..
                }) => entries.iter().map(|entry| entry.size_bytes() as usize).sum(),
                PeerBody::Chunk(chunk) => chunk.data.len(),
                _ => 0,
            }
    }
}

/// Leader of a region, as known to the refusing store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderHint {
    /// The leader.
    pub peer: Peer,
    /// The `HOST:PORT` where clients reach its store, if known.
    pub address: Option<String>,
}

/// Refusal of a command by a region. Except for [`RegionError::Undetermined`], nothing of the command was
/// or will be executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RegionError {
    /// The store does not lead the region: ask the leader; retry later if none is named.
    #[error("this store does not lead region {region}")]
    NotLeader {
        /// The region.
        region: RegionId,
        /// The leader, if known.
        leader: Option<LeaderHint>,
    },
    /// The region is not on the store: locate it and retry.
    #[error("region {region} is not on this store")]
    RegionNotFound {
        /// The region.
        region: RegionId,
    },
    /// A key is outside of the region: locate the key and retry.
    #[error("the key is not in region {}", region.id)]
    KeyNotInRegion {
        /// The first key outside of the region.
        key: Bytes,
        /// The present region.
        region: Box<Region>,
    },
    /// The epoch is stale: retry with the present regions.
    #[error("the region has changed since it was looked up")]
    EpochNotMatch {
        /// Present regions on the store: the region, and those it was split into.
        current: Vec<Region>,
    },
    /// Another leader's entry has the index of this command: retry.
    #[error("the command was overtaken by a new leader's")]
    StaleCommand,
    /// The request was meant for another store: locate that store.
    #[error("this is store {actual}, not store {asked}")]
    StoreNotMatch {
        /// The intended store.
        asked: StoreId,
        /// The receiving store.
        actual: StoreId,
    },
    /// A limit is reached: retry later.
    #[error("{reason}; try again later")]
    ServerIsBusy {
        /// Description of the limit.
        reason: String,
    },
    /// The command is too large: split it.
    #[error("the command has {bytes} bytes, at most {limit} can be replicated at once")]
    RaftEntryTooLarge {
        /// Its size.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// The command was not begun within its time.
    #[error("the command was not begun within its time")]
    DeadlineExceeded,
    /// The command may have been executed, or may be later: read before repeating it.
    #[error("it is not known whether the command was carried out: {reason}")]
    Undetermined {
        /// Reason why the outcome is unknown.
        reason: String,
    },
}
