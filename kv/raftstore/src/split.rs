//! Division of a region into several: [`Split`].
//!
//! ```text
//!   before   | a ......................... z |  region 1, version 4
//!   entry    Split at g and p, regions 7 and 8
//!   after    | a ... g | g ..... p | p .. z |  regions 1, 7 and 8, version 6
//! ```
//!
//! The keys stay where they are in the engine. The first region keeps its id and its log; each new one
//! begins with a log of its own on the same stores, under peer ids that were never used.

use bytes::Bytes;
use proto::peer::{Epoch, Peer, Region, RegionError, RegionId};
use raft::NodeId;
use serde::{Deserialize, Serialize};

use crate::format;

/// Version byte of a raft entry that divides its region; commands have another one.
const VERSION: u8 = 2;

/// Division of a region, as its raft entry carries it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The region's epoch as the caller knows it; any change in between voids the split.
    pub epoch: Epoch,
    /// The new regions, ascending by their first keys. The region itself keeps the keys before them.
    pub parts: Vec<NewRegion>,
}

/// A region that results from a split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRegion {
    /// Its id, never used before.
    pub id: RegionId,
    /// Its first key.
    pub start: Bytes,
    /// Ids of its peers, never used before, for the stores of the region's peers in their order.
    pub peers: Vec<NodeId>,
}

impl Split {
    /// ```text
    ///  0          1
    /// +----------+--------------------+
    /// | version  | Split, MessagePack |
    /// | u8 = 2   |                    |
    /// +----------+--------------------+
    /// ```
    pub(crate) fn encode(&self) -> Bytes {
        format::encode_entry(VERSION, self)
    }

    /// Whether an entry divides its region.
    pub(crate) fn is_in(entry: &[u8]) -> bool {
        entry.first() == Some(&VERSION)
    }

    /// Decodes an entry. Returns `None` if it is not valid, on every replica alike.
    pub(crate) fn decode(entry: &[u8]) -> Option<Split> {
        format::decode_entry(VERSION, entry)
    }

    /// Returns the region after the split, and the new regions. The result depends on nothing else.
    ///
    /// The region keeps its id and ends at the first part. Each part ends where the next begins,
    /// and the last where the region did. All get the same `version`: the old one plus the number
    /// of parts.
    ///
    /// A new region has the parent's peers, with their stores and roles, under the part's ids and
    /// sorted by id. It has the parent's `conf_ver`, but at least one above that of `Epoch::FIRST`:
    /// no message may create a peer of a first epoch, yet a store that misses this entry needs just
    /// that.
    ///
    /// # Errors
    /// `EpochNotMatch` if the epoch differs. `KeyNotInRegion` if a part starts outside the region
    /// or at its start. `ServerIsBusy` if there are no parts, their starts do not strictly ascend,
    /// an id is 0, or a part has not exactly one id for each peer.
    pub(crate) fn divide(&self, region: &Region) -> Result<(Region, Vec<Region>), RegionError> {
        // stage 3b
        if self.epoch != region.epoch {
            return Err(RegionError::EpochNotMatch { current: vec![region.clone()] });
        }
        let starts: Vec<&Bytes> = self.parts.iter().map(|part| &part.start).collect();
        let outside = |key: &&&Bytes| region.start == **key || !region.contains(key);
        if let Some(key) = starts.iter().find(outside) {
            let region = Box::new(region.clone());
            return Err(RegionError::KeyNotInRegion { key: (*key).clone(), region });
        }
        let has_ids = |part: &NewRegion| {
            let ids = part.peers.iter().all(|id| *id != NodeId(0));
            part.id != RegionId(0) && ids && part.peers.len() == region.peers.len()
        };
        if starts.is_empty()
            || !starts.is_sorted_by(|one, next| one < next)
            || !self.parts.iter().all(has_ids)
        {
            let reason = "the split is not valid".to_owned();
            return Err(RegionError::ServerIsBusy { reason });
        }
        let version = region.epoch.version + self.parts.len() as u64;
        let ends = starts.iter().skip(1).map(|key| (*key).clone()).chain([region.end.clone()]);
        let new = self.parts.iter().zip(ends).map(|(part, end)| {
            let peers = region.peers.iter().zip(&part.peers);
            let mut peers: Vec<Peer> = peers.map(|(peer, id)| Peer { id: *id, ..*peer }).collect();
            peers.sort_unstable_by_key(|peer| peer.id);
            // Members of a first epoch are founders, which no message creates. But a store that got a
            // snapshot instead of this entry has its peer created by a message.
            let conf_ver = region.epoch.conf_ver.max(Epoch::FIRST.conf_ver + 1);
            let epoch = Epoch { conf_ver, version };
            Region { id: part.id, start: part.start.clone(), end, epoch, peers }
        });
        let new = new.collect();
        let epoch = Epoch { version, ..region.epoch };
        Ok((Region { end: starts[0].clone(), epoch, ..region.clone() }, new))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn region() -> Region {
        Region {
            id: RegionId(1),
            start: Bytes::from("a"),
            end: Bytes::from("z"),
            epoch: Epoch { conf_ver: 1, version: 4 },
            peers: vec![Peer::voter(1, 1), Peer { learner: true, ..Peer::voter(2, 3) }],
        }
    }

    fn split(keys: &[&'static str]) -> Split {
        let parts = keys.iter().zip((10..).step_by(10)).map(|(key, id)| NewRegion {
            id: RegionId(id),
            start: Bytes::from(*key),
            peers: vec![NodeId(id + 1), NodeId(id + 2)],
        });
        Split { epoch: region().epoch, parts: parts.collect() }
    }

    #[test]
    fn parts_cover_the_region_without_a_gap() {
        let (first, new) = split(&["g", "p"]).divide(&region()).unwrap();
        let bounds = |region: &Region| (region.start.clone(), region.end.clone());
        assert_eq!(bounds(&first), ("a".into(), "g".into()));
        assert_eq!(bounds(&new[0]), ("g".into(), "p".into()));
        assert_eq!(bounds(&new[1]), ("p".into(), "z".into()));
        assert_eq!(first.epoch, Epoch { conf_ver: 1, version: 6 });
        assert!(new.iter().all(|it| it.epoch == Epoch { conf_ver: 2, version: 6 }));
        assert_eq!(
            new[1].peers,
            [Peer::voter(21, 1), Peer { learner: true, ..Peer::voter(22, 3) }]
        );
    }

    #[test]
    fn a_split_that_does_not_fit_changes_nothing() {
        for keys in [&["a"][..], &["z"], &["p", "g"], &["g", "g"], &[]] {
            assert!(split(keys).divide(&region()).is_err(), "{keys:?}");
        }
        let late = Split { epoch: Epoch { conf_ver: 2, version: 4 }, ..split(&["g"]) };
        assert!(matches!(late.divide(&region()), Err(RegionError::EpochNotMatch { .. })));
        let mut few = split(&["g"]);
        few.parts[0].peers.pop();
        assert!(few.divide(&region()).is_err());
    }

    #[test]
    fn what_is_written_is_read() {
        let split = split(&["g", "p"]);
        let entry = split.encode();
        assert_eq!(Split::decode(&entry), Some(split));
        assert_eq!(Split::decode(&entry[..9]), None);
        assert_eq!(Split::decode(&[]), None);
    }
}
