//! Where keys live: [`Directory`], the only component of a store that knows.
//!
//! It learns of regions from the peers on this store and from the answers of other stores. It may be
//! stale: a store that does not lead a region refuses the request, and the refusal updates the entry.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use bytes::Bytes;
use engine::{Direction, Range};
use foldhash::fast::FixedState;
use proto::peer::{Peer, Region, RegionId, StoreId};
use smallvec::SmallVec;

/// The first key of a region. A search compares short ones without leaving the node of the tree.
type Start = SmallVec<u8, 24>;

/// The known regions of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    regions: HashMap<RegionId, Box<Known>, FixedState>,
    /// The regions by their first keys; no two overlap.
    by_start: BTreeMap<Start, RegionId>,
    /// Number of times that a region was learned or forgotten.
    changes: u64,
}

#[derive(Debug)]
struct Known {
    region: Region,
    leader: Option<Peer>,
}

impl Directory {
    /// Returns the region that contains a key of the engine.
    pub(crate) fn region_of(&self, key: &[u8]) -> Option<&Region> {
        let keys = (Bound::Unbounded, Bound::Included(key));
        let (_, id) = self.by_start.range::<[u8], _>(keys).next_back()?;
        self.region(*id).filter(|region| region.contains(key))
    }

    /// Returns a region.
    pub(crate) fn region(&self, id: RegionId) -> Option<&Region> {
        self.regions.get(&id).map(|known| &known.region)
    }

    /// Returns the peer that leads a region.
    pub(crate) fn leader(&self, id: RegionId) -> Option<Peer> {
        self.regions.get(&id)?.leader
    }

    /// Returns the store that leads a region.
    pub(crate) fn leading_store(&self, id: RegionId) -> Option<StoreId> {
        self.leader(id).map(|peer| peer.store)
    }

    /// Returns the regions in the order of their keys.
    pub(crate) fn regions(&self) -> impl Iterator<Item = &Region> {
        self.by_start.values().filter_map(|id| self.region(*id))
    }

    /// Returns the regions that begin after a key, in order.
    pub(crate) fn behind(&self, key: &Bytes) -> impl Iterator<Item = &Region> {
        let later = self.by_start.range::<[u8], _>((Bound::Excluded(&key[..]), Bound::Unbounded));
        later.filter_map(|(_, id)| self.region(*id))
    }

    /// Returns the first key of each range that no known region has.
    pub(crate) fn gaps(&self) -> impl Iterator<Item = Bytes> {
        let ends = self.regions().map(|region| &region.end).filter(|end| !end.is_empty()).cloned();
        std::iter::once(Bytes::new())
            .chain(ends)
            .filter(|key| !self.by_start.contains_key(&key[..]))
    }

    /// Returns the key to look up for a scan whose first region is unknown. Backward, that region has no key that is
    /// known to be in it, so the last gap in the range is filled from its beginning.
    pub(crate) fn first_unknown(&self, range: &Range, direction: Direction) -> Bytes {
        let gaps = self.gaps().take_while(|key| range.end.as_ref().is_none_or(|end| key < end));
        let last = (direction == Direction::Backward).then(|| gaps.last()).flatten();
        last.unwrap_or_default().max(range.start.clone())
    }

    /// Returns a number that grows whenever the regions change.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether there is exactly one region.
    pub(crate) fn is_single(&self) -> bool {
        self.regions.len() == 1
    }

    /// Returns at most `regions_max` adjacent regions from the beginning of a range in a direction;
    /// they end before the first gap, and are empty if the first region is unknown.
    pub(crate) fn cover(
        &self,
        range: &Range,
        direction: Direction,
        regions_max: usize,
    ) -> Vec<&Region> {
        let mut found: Vec<&Region> = Vec::new();
        while found.len() < regions_max {
            let next = match (direction, found.last()) {
                (Direction::Forward, None) => self.region_of(&range.start),
                (Direction::Forward, Some(last)) => {
                    let is_end = last.end.is_empty()
                        || range.end.as_ref().is_some_and(|end| *end <= last.end);
                    if is_end { None } else { self.region_of(&last.end) }
                }
                (Direction::Backward, None) => self.region_before(range.end.as_ref()),
                (Direction::Backward, Some(last)) => {
                    if last.start <= range.start {
                        None
                    } else {
                        self.region_before(Some(&last.start))
                    }
                }
            };
            match next {
                Some(region) => found.push(region),
                None => break,
            }
        }
        found
    }

    /// Returns the region that contains the keys just before a bound.
    fn region_before(&self, end: Option<&Bytes>) -> Option<&Region> {
        let keys =
            (Bound::Unbounded, end.map_or(Bound::Unbounded, |end| Bound::Excluded(&end[..])));
        let (_, id) = self.by_start.range::<[u8], _>(keys).next_back()?;
        let region = self.region(*id)?;
        let reaches = region.end.is_empty() || end.is_some_and(|end| *end <= region.end);
        reaches.then_some(region)
    }

    /// Adds or updates a region. Returns whether anything changed.
    pub(crate) fn learn(&mut self, region: Region) -> bool {
        self.learn_over(region, |_| false)
    }

    /// Does the same, but the regions for which `gives_way` holds lose their keys to it even if they are later.
    pub(crate) fn learn_over(
        &mut self,
        region: Region,
        gives_way: impl Fn(RegionId) -> bool,
    ) -> bool {
        let has_keys = region.end.is_empty() || region.start < region.end;
        if region.peers.is_empty() || !has_keys {
            return false;
        }
        let old = self.regions.get(&region.id);
        if old.is_some_and(|old| !old.region.epoch.is_behind(region.epoch)) {
            return false;
        }
        let mut overlapping = self.overlapping(&region);
        overlapping.retain(|id| *id != region.id);
        // Of two regions that claim the same keys, the one with the higher version is right.
        let is_past = |id: &RegionId| {
            self.region(*id).is_some_and(|it| it.epoch.version > region.epoch.version)
        };
        if overlapping.iter().any(|id| is_past(id) && !gives_way(*id)) {
            // An even older state must not stay: the region would refuse all that is routed by it.
            let was_known = old.is_some();
            if was_known {
                self.forget(region.id);
            }
            return was_known;
        }
        overlapping.into_iter().for_each(|id| self.forget(id));
        let leader = self.leader(region.id).and_then(|peer| region.peer(peer.id));
        self.forget(region.id);
        self.by_start.insert(Start::from(&region.start[..]), region.id);
        self.regions.insert(region.id, Box::new(Known { region, leader }));
        true
    }

    /// Returns the regions that have some of a region's keys.
    fn overlapping(&self, region: &Region) -> Vec<RegionId> {
        let first = self.region_of(&region.start).map(|it| it.id);
        let end = match region.end.is_empty() {
            true => Bound::Unbounded,
            false => Bound::Excluded(&region.end[..]),
        };
        let later = self.by_start.range::<[u8], _>((Bound::Excluded(&region.start[..]), end));
        first.into_iter().chain(later.map(|(_, id)| *id)).collect()
    }

    /// Removes a region.
    pub(crate) fn forget(&mut self, id: RegionId) {
        self.changes += 1;
        if let Some(known) = self.regions.remove(&id) {
            self.by_start.remove(&known.region.start[..]);
        }
    }

    /// Sets the leader of a region. Returns whether another store leads now.
    pub(crate) fn set_leader(&mut self, id: RegionId, leader: Option<Peer>) -> bool {
        let Some(known) = self.regions.get_mut(&id) else { return false };
        let is_news = known.leader.map(|peer| peer.store) != leader.map(|peer| peer.store);
        known.leader = leader;
        is_news
    }
}

#[cfg(test)]
mod tests {
    use proto::peer::Epoch;

    use super::*;

    fn region(id: u64, start: &'static str, end: &'static str, version: u64) -> Region {
        Region {
            id: RegionId(id),
            start: Bytes::from(start),
            end: Bytes::from(end),
            epoch: Epoch { version, conf_ver: 1 },
            peers: vec![Peer::voter(1, 1)],
        }
    }

    fn ids(regions: &[&Region]) -> Vec<u64> {
        regions.iter().map(|region| region.id.0).collect()
    }

    #[test]
    fn a_range_is_covered_from_its_beginning_until_a_gap() {
        let mut directory = Directory::default();
        for (id, start, end) in [(1, "", "b"), (2, "b", "d"), (3, "d", "f"), (5, "g", "")] {
            assert!(directory.learn(region(id, start, end, 1)));
        }
        let range = |start: &'static str, end: &'static str| Range::new(start, end);
        let cover = |range, direction, max| ids(&directory.cover(&range, direction, max));
        assert_eq!(cover(range("c", "f"), Direction::Forward, 9), [2, 3]);
        assert_eq!(cover(range("a", "z"), Direction::Forward, 9), [1, 2, 3]);
        assert_eq!(cover(range("a", "z"), Direction::Forward, 2), [1, 2]);
        assert_eq!(cover(range("a", "z"), Direction::Backward, 9), [5]);
        assert_eq!(cover(range("a", "d"), Direction::Backward, 9), [2, 1]);
        assert_eq!(cover(range("f", "z"), Direction::Forward, 9), [0; 0]);
        assert_eq!(directory.region_of(b"f"), None);
        assert_eq!(directory.gaps().collect::<Vec<_>>(), ["f"]);
        assert_eq!(ids(&directory.behind(&Bytes::from("b")).collect::<Vec<_>>()), [3, 5]);
    }

    #[test]
    fn later_ranges_take_the_place_of_earlier_ones() {
        let mut directory = Directory::default();
        assert!(directory.learn(region(1, "", "", 1)));
        assert!(directory.set_leader(RegionId(1), Some(Peer::voter(1, 1))));
        assert!(!directory.learn(region(1, "", "", 1)));
        assert!(directory.learn(region(2, "m", "", 2)));
        assert_eq!(directory.region(RegionId(1)), None);
        assert!(!directory.learn(region(1, "", "", 1)), "it is of before the split");
        assert!(directory.learn(region(1, "", "m", 2)));
        assert!(!directory.learn(region(4, "c", "b", 9)), "it has no keys");
        assert!(directory.is_single() || directory.region_of(b"z").unwrap().id == RegionId(2));
    }

    #[test]
    fn a_region_does_not_stay_older_than_it_was_seen() {
        for (gives_way, left) in [(false, 2), (true, 1)] {
            let mut directory = Directory::default();
            assert!(directory.learn(region(1, "", "m", 1)));
            assert!(directory.learn(region(2, "m", "", 3)));
            assert!(directory.learn_over(region(1, "", "", 2), |_| gives_way));
            assert_eq!(ids(&directory.regions().collect::<Vec<_>>()), [left]);
        }
    }
}
