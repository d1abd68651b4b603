//! Messages of the scheduler: what stores report, and the steps that it has them take.
//!
//! ```text
//!  store                                                    scheduler
//!    │ Register: addresses, labels ──────────────────────────> │ assigns an id; the first store
//!    │ <───────────────────────────────────────── Registered ─ │ founds the cluster
//!    │ Heartbeat: disk, led regions that have changed ───────> │ plans operators
//!    │ <─────────────────────── Heard: steps, stores, new ids ─ │
//! ```
//!
//! Every message may be lost, and is repeated by the store. A step that comes late is refused by its
//! epoch. Keys are those of the engine, as in [`Region`].
//!
//! Clients ask for timestamps and regions. People look at stores, regions and operators, and change them.

mod config;
mod operator;
mod overview;
mod timestamp;
mod wait;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::peer::{Epoch, Peer, Region, RegionId, StoreId};

pub use config::Config;
pub use operator::{Operation, OperatorEnd, OperatorInfo, Reason};
pub use overview::{
    KeyRange, Regions, SafePoints, ServiceSafePoint, Status, StoreInfo, StoreState,
};
pub use timestamp::Timestamp;
pub use wait::WaitFor;

/// Request to the scheduler. A non-leader answers with [`ErrorCode::NotLeader`](crate::ErrorCode)
/// and the leader's address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Registration of a store that starts. Answered by [`Response::Registered`].
    #[serde(rename = "register")]
    Register(Registration),
    /// Periodic report of a store. Answered by [`Response::Heard`].
    #[serde(rename = "heartbeat")]
    Heartbeat(Box<Heartbeat>),
    /// Request for timestamps. Answered by [`Response::Timestamps`].
    #[serde(rename = "ts")]
    Timestamps {
        /// Number of timestamps, from 1 to 2^18.
        count: u32,
    },
    /// Request for new ids of regions and peers. Answered by [`Response::Ids`].
    #[serde(rename = "ids")]
    Ids {
        /// Number of ids, at least 1.
        count: u32,
    },
    /// Looks up the region that contains a key. Answered by [`Response::Regions`], without a region if no
    /// leader has reported it yet.
    #[serde(rename = "key")]
    RegionOfKey {
        /// The key.
        key: Bytes,
    },
    /// Looks up a region. Answered by [`Response::Regions`], without a region if it is unknown.
    #[serde(rename = "region")]
    Region {
        /// The region.
        region: RegionId,
    },
    /// Lists regions in the order of their keys. Answered by [`Response::Regions`].
    #[serde(rename = "regions")]
    Regions {
        /// A key of the first region.
        start: Bytes,
        /// Maximum number of regions. The scheduler may return fewer: go on at the end of the last one.
        limit: u32,
    },
    /// Lists the stores. Answered by [`Response::Stores`].
    #[serde(rename = "stores")]
    Stores,
    /// Lists the operators that run, and the last ones that ended. Answered by [`Response::Operators`].
    #[serde(rename = "operators")]
    Operators,
    /// Changes a region. Answered by [`Response::Operator`].
    #[serde(rename = "operate")]
    Operate(Operation),
    /// Cancels the operator of a region. The step that it is at may still be taken. Answered by
    /// [`Response::Done`].
    #[serde(rename = "cancel")]
    Cancel {
        /// The region.
        region: RegionId,
    },
    /// Drains a store: its peers are moved to other stores, and then it is a tombstone. Answered by
    /// [`Response::Done`] as soon as that has begun.
    #[serde(rename = "drain")]
    Drain {
        /// The store.
        store: StoreId,
    },
    /// Keeps a store that is being drained. Answered by [`Response::Done`].
    #[serde(rename = "undrain")]
    CancelDrain {
        /// The store.
        store: StoreId,
    },
    /// Forgets a store that is a tombstone. Answered by [`Response::Done`].
    #[serde(rename = "forget")]
    RemoveTombstone {
        /// The store.
        store: StoreId,
    },
    /// Keeps leaders away from a store, as before it is restarted, or no longer. Answered by
    /// [`Response::Done`].
    #[serde(rename = "evict")]
    EvictLeaders {
        /// The store.
        store: StoreId,
        /// Whether it should lead nothing.
        evict: bool,
    },
    /// Reads the configuration. Answered by [`Response::Config`].
    #[serde(rename = "config")]
    Config,
    /// Replaces the configuration. Answered by [`Response::Done`].
    #[serde(rename = "configure")]
    Configure(Box<Config>),
    /// Reads the safe points. Answered by [`Response::SafePoints`].
    #[serde(rename = "safe")]
    SafePoints,
    /// Sets the safe point of a service, which garbage collection waits for until its time to live has
    /// passed; a time of 0 removes it. Answered by [`Response::SafePoints`].
    #[serde(rename = "hold")]
    HoldSafePoint(ServiceSafePoint),
    /// Tells that a transaction waits for another one, for the next three seconds. Answered by
    /// [`Response::Deadlock`] if that one waits for it already, otherwise by [`Response::Done`].
    #[serde(rename = "wait")]
    Wait(WaitFor),
    /// Describes the cluster's health. Answered by [`Response::Status`].
    #[serde(rename = "status")]
    Status,
    /// Has a new scheduler take the place of one whose state is lost. Answered by [`Response::Done`].
    #[serde(rename = "recover")]
    Recover {
        /// The cluster.
        cluster: u64,
        /// All its stores, also those that are down.
        stores: Vec<StoreId>,
    },
}

/// Response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The store is registered.
    #[serde(rename = "registered")]
    Registered(Registered),
    /// The heartbeat was processed.
    #[serde(rename = "heard")]
    Heard(Box<Heard>),
    /// Timestamps that follow each other.
    #[serde(rename = "ts")]
    Timestamps {
        /// The first one.
        first: Timestamp,
        /// Their number, as requested.
        count: u32,
    },
    /// New ids, which follow each other.
    #[serde(rename = "ids")]
    Ids {
        /// The first one.
        first: u64,
        /// Their number; it may be smaller than requested.
        count: u32,
    },
    /// Regions.
    #[serde(rename = "regions")]
    Regions(Regions),
    /// The stores, by id.
    #[serde(rename = "stores")]
    Stores(Vec<StoreInfo>),
    /// The operators: those that run by region, then those that ended, the last one first.
    #[serde(rename = "operators")]
    Operators(Vec<OperatorInfo>),
    /// An operator was made.
    #[serde(rename = "operator")]
    Operator {
        /// Its number; `None` if the region is as wanted already.
        id: Option<u64>,
    },
    /// It is done, and survives the loss of a scheduler.
    #[serde(rename = "done")]
    Done,
    /// The configuration.
    #[serde(rename = "config")]
    Config(Box<Config>),
    /// The safe points.
    #[serde(rename = "safe")]
    SafePoints(SafePoints),
    /// Chain of waits, from the holder of the lock to the transaction that would wait for it.
    #[serde(rename = "dead")]
    Deadlock(Vec<WaitFor>),
    /// The cluster's health.
    #[serde(rename = "status")]
    Status(Box<Status>),
}

/// A store that starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The cluster to which its folder belongs; 0 if it is new.
    pub cluster: u64,
    /// Its id; 0 if it has none.
    pub store: StoreId,
    /// Random number that a new store repeats until it has an id, so that it gets one id only.
    pub nonce: u64,
    /// Addresses at which it is reached.
    pub addresses: Addresses,
    /// Where it stands, such as `zone: a`. Replicas are spread over different labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// Addresses of a store, each `HOST:PORT`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// Where other stores reach it.
    pub peer: String,
    /// Where clients reach it by the native protocol; `None` if they do not.
    #[serde(default)]
    pub native: Option<String>,
    /// Where clients reach it by the protocol of Redis; `None` if they do not.
    #[serde(default)]
    pub resp: Option<String>,
    /// Where its status is served; `None` if it is not.
    #[serde(default)]
    pub status: Option<String>,
}

/// Answer to a [`Registration`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The cluster.
    pub cluster: u64,
    /// The id of the store.
    pub store: StoreId,
    /// The other stores.
    pub stores: Vec<StoreAddress>,
    /// The first region of the cluster, if this store founds it: it creates the region, unless it has it.
    #[serde(default)]
    pub first: Option<Region>,
}

/// A store and where it is reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreAddress {
    /// The store.
    pub store: StoreId,
    /// Its addresses.
    pub addresses: Addresses,
}

/// Periodic report of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The store.
    pub store: StoreId,
    /// The scheduler's [`Heard::generation`] to which all led regions have been reported; 0 for none.
    pub generation: u64,
    /// Size of its disk in bytes; 0 if it is not known yet.
    pub disk_bytes: u64,
    /// Free bytes on its disk.
    pub free_bytes: u64,
    /// Whether its disk is too full for more data.
    #[serde(default)]
    pub is_short: bool,
    /// Whether it can apply joint membership changes, which a store of format 1 cannot.
    #[serde(default)]
    pub knows_joint: bool,
    /// Bytes of keys and values at which it splits a region; 0 if it does not.
    #[serde(default)]
    pub split_bytes: u64,
    /// Number of keys at which it splits a region; 0 if it does not.
    #[serde(default)]
    pub split_keys: u64,
    /// Number of regions of which it has a peer.
    pub regions: u64,
    /// Number of regions that it leads.
    pub leaders: u64,
    /// The regions that it leads and that have changed since its last heartbeat that was answered; all of
    /// them if the scheduler's generation has changed.
    #[serde(default)]
    pub reports: Vec<RegionReport>,
    /// Number of new ids that it wants, for regions and peers.
    #[serde(default)]
    pub ids: u32,
}

/// A region as its leader reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionReport {
    /// The region.
    pub region: Region,
    /// The leader.
    pub leader: Peer,
    /// Its term. Of two reports with the same epoch, the one with the higher term is right.
    pub term: u64,
    /// Approximate bytes of its keys and values.
    pub bytes: u64,
    /// Approximate number of its keys.
    pub keys: u64,
    /// Whether its keys have been counted since the leader was elected. Until then it may have more. Only measured regions
    /// are merged, so a busy one also reports `false`.
    #[serde(default)]
    pub is_measured: bool,
    /// Bytes written since the last report.
    #[serde(default)]
    pub written_bytes: u64,
    /// Peers that lack many entries, or their snapshot.
    #[serde(default)]
    pub pending: Vec<Peer>,
    /// Peers that have not answered the leader for some time.
    #[serde(default)]
    pub down: Vec<Peer>,
}

/// Answer to a [`Heartbeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// Another number for each leader of the schedulers, above 0. It knows no regions at first, so a store
    /// that sees a new one reports all that it leads.
    pub generation: u64,
    /// Next steps for regions that the store leads.
    #[serde(default)]
    pub steps: Vec<Step>,
    /// The other stores; empty if the store has been told of all of them.
    #[serde(default)]
    pub stores: Vec<StoreAddress>,
    /// The first of the new ids, which follow each other; 0 if there are none.
    #[serde(default)]
    pub first_id: u64,
    /// Number of new ids.
    #[serde(default)]
    pub ids: u32,
}

/// A step of an operator, for the leader of a region. The leader ignores it if the epoch differs or
/// the step is already done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The region.
    pub region: RegionId,
    /// Its epoch.
    pub epoch: Epoch,
    /// The action.
    pub action: Action,
}

/// Action of a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Transfers leadership to a voter.
    #[serde(rename = "lead")]
    TransferLeader {
        /// The new leader.
        to: Peer,
    },
    /// Adds a peer with a new id as a learner, which gets the data first.
    #[serde(rename = "add")]
    AddLearner {
        /// The new peer.
        peer: Peer,
    },
    /// Makes a learner a voter, as soon as it has almost all entries.
    #[serde(rename = "promote")]
    Promote {
        /// The learner.
        peer: Peer,
        /// A voter that becomes a learner in the same joint change. If it leads, the new voter takes over.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        instead_of: Option<Peer>,
    },
    /// Removes a peer, which is not the leader.
    #[serde(rename = "remove")]
    Remove {
        /// The peer.
        peer: Peer,
    },
    /// Splits the region at these keys; in the middle if there are none.
    #[serde(rename = "split")]
    Split {
        /// The keys, ascending. Each becomes the first key of a new region.
        keys: Vec<Bytes>,
    },
    /// Merges a neighbour, which has peers on the same stores, into the region.
    #[serde(rename = "merge")]
    Merge {
        /// The neighbour.
        source: RegionId,
    },
}
