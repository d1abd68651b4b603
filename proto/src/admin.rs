//! The admin API: inspection and administration of a store of a cluster.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::backup;
use crate::region::Located;

pub use crate::region::{EpochInfo, PeerInfo};

/// Request of the admin API, answered from the view of the receiving store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Describes its regions. Answered by [`Response::Regions`].
    #[serde(rename = "regions")]
    Regions,
    /// Describes a region. Answered by [`Response::Region`].
    #[serde(rename = "region")]
    Region {
        /// Its id.
        id: u64,
    },
    /// Describes the known stores of the cluster. Answered by [`Response::Stores`].
    #[serde(rename = "stores")]
    Stores,
    /// Starts a transfer of leadership of a region, unless it is under way or done. Answered by
    /// [`Response::Transfer`]; repeat it until `leads` is true.
    #[serde(rename = "transfer")]
    TransferLeader {
        /// The region.
        region: u64,
        /// The new leader.
        store: u64,
    },
    /// Takes one step of adding a peer to a store: it becomes a learner and, once it has almost all
    /// entries, a voter. Answered by [`Response::Member`]; repeat it until `is` has the wanted value.
    #[serde(rename = "add")]
    AddPeer {
        /// The region.
        region: u64,
        /// The store.
        store: u64,
        /// Whether it stays a learner.
        learner: bool,
    },
    /// Removes a region's peer from a store, with its data there. Answered by [`Response::Member`].
    #[serde(rename = "remove")]
    RemovePeer {
        /// The region.
        region: u64,
        /// The store.
        store: u64,
    },
    /// Locates the region that contains a key of the raw API, wherever it is. Answered by
    /// [`Response::Located`]. The answer may be stale: requests that name the region are refused then.
    #[serde(rename = "locate")]
    Locate {
        /// The key; empty for the first region.
        #[serde(rename = "k")]
        key: Bytes,
    },
    /// Names the schedulers of the cluster. Answered by [`Response::Schedulers`].
    #[serde(rename = "schedulers")]
    Schedulers,
    /// Lists the recent events of the process, in any mode. Answered by [`Response::Events`].
    #[serde(rename = "events")]
    Events,
    /// Reads the newest entries of a region's raft log. Answered by [`Response::RaftLog`].
    #[serde(rename = "log")]
    RaftLog {
        /// The region.
        region: u64,
        /// Maximum number of entries.
        limit: u32,
    },
    /// Compares the data of a region's peers, on its leader. Answered by [`Response::Consistency`]; repeat it
    /// with the index of the answer until `is_over`.
    #[serde(rename = "consistency")]
    CheckConsistency {
        /// The region.
        region: u64,
        /// Index of the comparison in progress. A new one starts for 0, or if that comparison was
        /// lost to a change of the leader or of the region's range.
        index: u64,
    },
    /// A step of a backup, in every mode. Answered by [`Response::Backup`].
    #[serde(rename = "backup")]
    Backup(backup::Request),
}

/// Response to a [`Request`]. Fields may be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The regions of the store.
    Regions(Vec<RegionInfo>),
    /// A region.
    Region(RegionInfo),
    /// The stores of the cluster.
    Stores(Vec<StoreInfo>),
    /// A transfer of leadership.
    Transfer(Transfer),
    /// Membership of a store after a step of a change.
    Member(Member),
    /// Entries of a raft log, ascending.
    RaftLog(Vec<EntryInfo>),
    /// Events, the oldest first.
    Events(Vec<Event>),
    /// The region of a key.
    Located(Located),
    /// The `HOST:PORT` of each scheduler; empty if the cluster has none.
    Schedulers(Vec<String>),
    /// Comparison of a region's peers.
    Consistency(Consistency),
    /// Result of a step of a backup.
    Backup(backup::Response),
}

impl Response {
    /// Returns the bytes of keys and values in it.
    pub(crate) fn bytes(&self) -> usize {
        let Response::Backup(backup::Response::Page(page)) = self else { return 0 };
        page.pairs.iter().map(|(key, value)| key.len() + value.len()).sum()
    }
}

/// A region as its peer on a store sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionInfo {
    /// Its id.
    pub id: u64,
    /// The first key, escaped.
    pub start: String,
    /// The key after the last one, escaped; empty means no bound.
    pub end: String,
    /// Its epoch.
    pub epoch: EpochInfo,
    /// Its peers.
    pub peers: Vec<PeerInfo>,
    /// The role of the peer on this store, such as `leader`.
    pub role: String,
    /// The store that leads, if it is known.
    pub leader_store: Option<u64>,
    /// The current term.
    pub term: u64,
    /// The commit index.
    pub committed: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the first entry of the log.
    pub first_index: u64,
    /// Index of the last entry of the log.
    pub last_index: u64,
    /// Number of unanswered commands.
    pub proposals: u64,
    /// Number of pending reads.
    pub reads: u64,
}

/// Something that happened to a store or a scheduler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Wall-clock time of the process, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its kind.
    pub kind: EventKind,
    /// The region that it concerns, if any.
    pub region: Option<u64>,
    /// Description, for people.
    pub message: String,
}

/// The kind of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// A leader changed.
    Election,
    /// A region was split.
    Split,
    /// A region took over its neighbour.
    Merge,
    /// The peers of a region changed, or an operator began or ended.
    Move,
    /// A process started, or the state of a store changed.
    Store,
    /// The disk refuses writes, or accepts them again.
    Disk,
    /// The wall clock jumped.
    Clock,
    /// Damaged data was found or repaired.
    Damage,
    /// Anything else, including kinds of a later version.
    #[serde(other)]
    Other,
}

/// A store as another one knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreInfo {
    /// Its id.
    pub id: u64,
    /// The `HOST:PORT` where other stores reach it.
    pub peer_address: Option<String>,
    /// The `HOST:PORT` where clients reach it by the native protocol.
    pub native_address: Option<String>,
    /// Whether there is a connection to it.
    pub connected: bool,
    /// Whether it is the store that answers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub this: bool,
}

/// A transfer of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The region.
    pub region: u64,
    /// The new leader.
    pub asked_to_lead: u64,
    /// Whether it leads already.
    #[serde(default)]
    pub leads: bool,
}

/// Membership of a store in a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The region.
    pub region: u64,
    /// The store.
    pub store: u64,
    /// Kind of the store's peer.
    pub is: Membership,
    /// Number of entries that the peer lacks, as known to the leader.
    pub behind: u64,
}

/// The kind of a store's peer in a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Membership {
    /// No peer.
    None,
    /// A peer that receives entries without a vote.
    Learner,
    /// A voting peer.
    Voter,
}

/// Comparison of the data of a region's peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consistency {
    /// The region.
    pub region: u64,
    /// Index of the entry after which the data is compared.
    pub index: u64,
    /// Whether no more checksums are awaited.
    pub is_over: bool,
    /// Checksum of more than half of the peers, if there is one.
    pub majority: Option<u32>,
    /// The peers.
    pub peers: Vec<PeerChecksum>,
}

/// Checksum of a region's data on a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerChecksum {
    /// The store.
    pub store: u64,
    /// The checksum; `None` if the store has not told it.
    pub checksum: Option<u32>,
}

/// An entry of a raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryInfo {
    /// Its index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Kind of its payload: `commands`, `membership change` or `new leader`.
    pub kind: String,
    /// Bytes of its payload.
    pub bytes: u64,
}
