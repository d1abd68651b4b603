//! Operators: changes of placement, step by step.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Action;
use crate::peer::{RegionId, StoreId};

/// A change of a region that a person wants. It becomes an operator, which takes as many steps as needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Transfers leadership.
    #[serde(rename = "lead")]
    TransferLeader {
        /// The region.
        region: RegionId,
        /// Store of the new leader, which has a voter of the region.
        to: StoreId,
    },
    /// Moves a peer to another store.
    #[serde(rename = "move")]
    MovePeer {
        /// The region.
        region: RegionId,
        /// Its present store.
        from: StoreId,
        /// Its new store, which has no peer of the region.
        to: StoreId,
    },
    /// Adds a voter. One above [`Config::replicas`](super::Config) is removed again as soon as placement
    /// is checked.
    #[serde(rename = "add")]
    AddPeer {
        /// The region.
        region: RegionId,
        /// The store, which has no peer of the region.
        to: StoreId,
    },
    /// Removes a peer; it is replaced later if the region has too few then.
    #[serde(rename = "remove")]
    RemovePeer {
        /// The region.
        region: RegionId,
        /// Its store.
        from: StoreId,
    },
    /// Splits a region.
    #[serde(rename = "split")]
    Split {
        /// The region.
        region: RegionId,
        /// The first keys of the new regions, ascending; in the middle if there are none.
        keys: Vec<Bytes>,
    },
    /// Merges a neighbour into a region, which first moves to the stores of that one.
    #[serde(rename = "merge")]
    Merge {
        /// The region, which keeps its id.
        region: RegionId,
        /// The neighbour.
        source: RegionId,
    },
    /// Moves the peers and the leader of a region to the stores with the fewest, as after a region was
    /// split many times in one place.
    #[serde(rename = "scatter")]
    Scatter {
        /// The region.
        region: RegionId,
    },
}

impl Operation {
    /// Returns the region that it changes.
    #[must_use]
    pub fn region(&self) -> RegionId {
        match self {
            Operation::TransferLeader { region, .. }
            | Operation::MovePeer { region, .. }
            | Operation::AddPeer { region, .. }
            | Operation::RemovePeer { region, .. }
            | Operation::Split { region, .. }
            | Operation::Merge { region, .. }
            | Operation::Scatter { region } => *region,
        }
    }
}

/// An operator: steps that change a region one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorInfo {
    /// Its number, unique in a generation of the scheduler.
    pub id: u64,
    /// The region.
    pub region: RegionId,
    /// Why it was made.
    pub reason: Reason,
    /// Its steps in order.
    pub steps: Vec<Action>,
    /// Number of steps that are done.
    pub done: u32,
    /// Milliseconds since it was made.
    pub age_ms: u64,
    /// How it ended; `None` while it runs.
    #[serde(default)]
    pub end: Option<OperatorEnd>,
}

/// Reason for an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reason {
    /// A person asked for it.
    #[serde(rename = "hand")]
    ByHand,
    /// The region has too few peers.
    #[serde(rename = "missing")]
    MissingPeer,
    /// The region has too many peers.
    #[serde(rename = "extra")]
    ExtraPeer,
    /// A peer has been silent for too long.
    #[serde(rename = "down")]
    DownPeer,
    /// A store is drained.
    #[serde(rename = "drain")]
    Draining,
    /// Peers share a place, and need not.
    #[serde(rename = "spread")]
    Spread,
    /// One store holds more than another.
    #[serde(rename = "size")]
    Size,
    /// One store leads more regions than another.
    #[serde(rename = "leaders")]
    Leaders,
    /// One store has more load than another.
    #[serde(rename = "flow")]
    Flow,
    /// Two neighbours are small.
    #[serde(rename = "merge")]
    Merge,
    /// A store should lead nothing.
    #[serde(rename = "evict")]
    EvictLeaders,
}

/// End of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OperatorEnd {
    /// All steps are done.
    #[serde(rename = "done")]
    Done,
    /// A person cancelled it.
    #[serde(rename = "cancelled")]
    Cancelled,
    /// The region was changed by something else.
    #[serde(rename = "changed")]
    RegionChanged,
    /// A step took too long.
    #[serde(rename = "late")]
    TimedOut,
    /// A store that it needs is down, drained or short of space.
    #[serde(rename = "store")]
    StoreLost,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::ByHand => "asked for by a person",
            Reason::MissingPeer => "too few peers",
            Reason::ExtraPeer => "too many peers",
            Reason::DownPeer => "a peer is down",
            Reason::Draining => "a store is drained",
            Reason::Spread => "peers share a place",
            Reason::Size => "balance of data",
            Reason::Leaders => "balance of leaders",
            Reason::Flow => "balance of writes",
            Reason::Merge => "two neighbours are small",
            Reason::EvictLeaders => "a store should lead nothing",
        })
    }
}

impl fmt::Display for OperatorEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OperatorEnd::Done => "done",
            OperatorEnd::Cancelled => "cancelled",
            OperatorEnd::RegionChanged => "the region was changed by something else",
            OperatorEnd::TimedOut => "a step took too long",
            OperatorEnd::StoreLost => "a store that it needs is lost",
        })
    }
}
