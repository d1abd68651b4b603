//! Regions in the native protocol: as a request names one, and as a client is told of them.
//!
//! Keys are those of the API that the request belongs to, not those of the engine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::keys::{self, decode_bounds};
use crate::peer::{Epoch, Peer, Region};
use crate::txn;

/// A region's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochInfo {
    /// Grows with each change of the key range.
    pub version: u64,
    /// Grows with each change of the members.
    pub conf_ver: u64,
}

/// A peer of a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerInfo {
    /// Its id.
    pub id: u64,
    /// The store that has it.
    pub store: u64,
    /// Whether it is a learner.
    pub learner: bool,
}

/// Region that a request names, with the epoch that the client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedRegion {
    /// Its id.
    pub id: u64,
    /// Its epoch.
    #[serde(rename = "e")]
    pub epoch: EpochInfo,
}

/// A region as clients see it: a range of their keys, and the replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionRange {
    /// Its id.
    pub id: u64,
    /// The first key.
    #[serde(rename = "s", default)]
    pub start: Bytes,
    /// The key after the last one; `None` means no bound.
    #[serde(rename = "end", default)]
    pub end: Option<Bytes>,
    /// Its epoch.
    #[serde(rename = "e")]
    pub epoch: EpochInfo,
    /// Its peers.
    #[serde(rename = "p", default)]
    pub peers: Vec<PeerInfo>,
}

/// Leader of a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionLeader {
    /// Its store.
    pub store: u64,
    /// The `HOST:PORT` where clients reach that store; `None` if it is unknown.
    #[serde(rename = "to", default)]
    pub address: Option<String>,
}

/// Answer to a client that locates a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Located {
    /// The region that contains the key.
    #[serde(rename = "r")]
    pub region: RegionRange,
    /// Its leader; `None` if it is unknown.
    #[serde(rename = "l", default)]
    pub leader: Option<RegionLeader>,
}

/// Details of a [`Refusal`](crate::refusal::Refusal) in an [`Error`](crate::Error). Which fields count depends on the error's code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionDetails {
    /// The named region; 0 if it is not told.
    #[serde(rename = "id", default)]
    pub region: u64,
    /// The leader.
    #[serde(rename = "l", default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<RegionLeader>,
    /// The key outside of the region.
    #[serde(rename = "k", default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Bytes>,
    /// Present regions.
    #[serde(rename = "now", default, skip_serializing_if = "Vec::is_empty")]
    pub current: Vec<RegionRange>,
}

impl From<Epoch> for EpochInfo {
    fn from(epoch: Epoch) -> EpochInfo {
        EpochInfo { version: epoch.version, conf_ver: epoch.conf_ver }
    }
}

impl From<&Peer> for PeerInfo {
    fn from(peer: &Peer) -> PeerInfo {
        PeerInfo { id: peer.id.0, store: peer.store.0, learner: peer.learner }
    }
}

impl RegionRange {
    /// Describes a region for clients of the raw API; `None` if it has none of their keys.
    #[must_use]
    pub fn of(region: &Region) -> Option<RegionRange> {
        let (start, end) = decode_bounds(region)?;
        let peers = region.peers.iter().map(PeerInfo::from).collect();
        Some(RegionRange { id: region.id.0, start, end, epoch: region.epoch.into(), peers })
    }

    /// Returns the region as a request names it.
    #[must_use]
    pub fn named(&self) -> NamedRegion {
        NamedRegion { id: self.id, epoch: self.epoch }
    }

    /// Whether a key belongs to it.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= &self.start[..] && self.end.as_ref().is_none_or(|end| key < &end[..])
    }
}

/// Returns a bound of a region for people: a raw key as it is, and a key of transactions after `txn:`. Raw keys come
/// first. The result is empty for no bound.
#[must_use]
pub fn readable_bound(bound: &Bytes) -> Bytes {
    if *bound < keys::raw_end() {
        return keys::decode_key(bound);
    }
    let key = txn::keys::decode_key(bound).map(|(key, _)| key).unwrap_or_default();
    [b"txn:", &key[..]].concat().into()
}
