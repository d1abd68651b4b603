//! The regions, as their leaders reported them last.
//!
//! ```text
//!  keys      ""        g         p        t        no bound
//!  by_start  | 1 ..... | 7 ..... |        | 9 ..... |
//!                                 nobody has reported these keys yet
//! ```
//!
//! Reports come late, twice, out of order, and from leaders that were replaced. What tells them apart is the
//! region's epoch: a membership change raises `conf_ver`, a split or a merge `version`. Invariants:
//!
//! - No two regions have a key in common. Of two that would, the one with the lower version is gone.
//! - A region's epoch never falls, and at one epoch its term never does.
//! - The load of a store is the sum over the regions that have a peer there.

mod census;
mod cover;
mod flow;
mod load;

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use proto::peer::{Peer, Region, RegionId, StoreId};
use proto::scheduler::RegionReport;

use crate::mark;
pub(crate) use census::{Census, Shape};
pub(crate) use flow::Flow;
pub(crate) use load::Load;

/// Bytes that each region counts beside its data, so that many empty ones are spread, too.
pub(crate) const REGION_COST_BYTES: u64 = 1 << 20;

/// A region as it is known.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    /// The last report of its leader.
    pub(crate) report: RegionReport,
    /// Its load.
    pub(crate) flow: Flow,
    /// When its range of keys was reported first.
    pub(crate) range_since_ms: u64,
    /// Time of its last split: of its first report, or of the last one in which its range had shrunk.
    pub(crate) split_ms: u64,
    /// When a peer was reported down first, if one has been ever since.
    pub(crate) down_since_ms: Option<u64>,
    /// Since when every report has had a pending voter.
    pub(crate) lagging_since_ms: Option<u64>,
}

impl Known {
    /// Takes a report, given what was known of the region before.
    fn new(report: RegionReport, before: Option<&Known>, now_ms: u64) -> Known {
        let down_since_ms = match report.down.is_empty() {
            true => None,
            false => before.and_then(|known| known.down_since_ms).or(Some(now_ms)),
        };
        let lags = report.pending.iter().any(|peer| !peer.learner);
        let lagging_since_ms =
            lags.then(|| before.and_then(|known| known.lagging_since_ms).unwrap_or(now_ms));
        let is_same = |known: &&Known| known.region().epoch.version == report.region.epoch.version;
        let range_since_ms = before.filter(is_same).map_or(now_ms, |known| known.range_since_ms);
        let has_kept = |known: &&Known| {
            let Region { start, end, .. } = known.region();
            report.region.covers(start, (!end.is_empty()).then_some(end))
        };
        let split_ms = before.filter(has_kept).map_or(now_ms, |known| known.split_ms);
        let flow = match before {
            Some(known) if is_same(&known) => known.flow,
            Some(known) => known.flow.of_new_range(now_ms),
            None => Flow::new(now_ms),
        };
        let flow = flow.after(report.written_bytes, now_ms);
        Known { flow, range_since_ms, split_ms, down_since_ms, lagging_since_ms, report }
    }

    /// Whether a report differs in nothing that stores and regions are counted by, sizes aside.
    fn counts_like(&self, report: &RegionReport) -> bool {
        let RegionReport { region, leader, pending, down, .. } = &self.report;
        (region, leader, pending, down)
            == (&report.region, &report.leader, &report.pending, &report.down)
    }

    pub(crate) fn region(&self) -> &Region {
        &self.report.region
    }

    /// Returns the weight of a peer for the balance between stores.
    pub(crate) fn weight(&self) -> u64 {
        self.report.bytes + REGION_COST_BYTES
    }

    /// Whether a peer has its data and answers its leader.
    pub(crate) fn is_healthy(&self, peer: Peer) -> bool {
        let is_among = |peers: &[Peer]| peers.iter().any(|it| it.id == peer.id);
        !is_among(&self.report.pending) && !is_among(&self.report.down)
    }

    /// Returns the peers that vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = Peer> {
        self.region().peers.iter().filter(|peer| !peer.learner).copied()
    }

    /// Whether a report says less than what is known: its leader or its region is a former one.
    fn is_newer_than(&self, report: &RegionReport) -> bool {
        let (ours, theirs) = (self.region().epoch, report.region.epoch);
        theirs.is_behind(ours) || (theirs == ours && report.term < self.report.term)
    }
}

/// All known regions.
#[derive(Debug, Default)]
pub(crate) struct Regions {
    by_id: BTreeMap<RegionId, Known>,
    by_start: BTreeMap<Bytes, RegionId>,
    loads: BTreeMap<StoreId, Load>,
    census: Census,
    /// Number of regions that end where the next one begins, or have no end.
    joined: usize,
}

impl Regions {
    /// Records a leader's report. Returns the other regions that it replaces, or `None` if it is
    /// stale.
    ///
    /// A report is stale if what is known of its region `is_newer_than` it, or if any of the
    /// `overlapping` regions has a higher `version`. A stale report changes nothing, so check all
    /// of them before you remove one.
    ///
    /// Otherwise `remove` the overlapping regions and `put` the report; these two keep the stores'
    /// loads right. A report with an unchanged epoch counts too, since it may have a new size or
    /// new pending peers.
    pub(crate) fn update(&mut self, report: RegionReport, now_ms: u64) -> Option<Vec<RegionId>> {
        // stage 3c
        let region = &report.region;
        if self.by_id.get(&region.id).is_some_and(|known| known.is_newer_than(&report)) {
            mark!("a stale report of a region");
            return None;
        }
        let replaced = self.overlapping(region);
        let is_newer = |id: &RegionId| {
            let other = self.by_id.get(id);
            other.is_some_and(|other| other.region().epoch.version > region.epoch.version)
        };
        if replaced.iter().any(is_newer) {
            mark!("a stale report of a region that was split or merged");
            return None;
        }
        for id in &replaced {
            self.remove(*id);
        }
        self.put(report, now_ms);
        Some(replaced)
    }

    /// Returns the other regions that have keys in common with a region, in the order of their keys.
    fn overlapping(&self, region: &Region) -> Vec<RegionId> {
        let known = self.by_id.get(&region.id).map(Known::region);
        if known.is_some_and(|it| (&it.start, &it.end) == (&region.start, &region.end)) {
            return Vec::new();
        }
        let end = match region.end.is_empty() {
            true => Bound::Unbounded,
            false => Bound::Excluded(&region.end),
        };
        let before = self.by_start.range::<Bytes, _>(..&region.start).next_back();
        let from = self.by_start.range::<Bytes, _>((Bound::Included(&region.start), end));
        let candidates = before.into_iter().chain(from).map(|(_, id)| *id);
        let overlaps = |id: &RegionId| {
            let other = self.by_id.get(id);
            *id != region.id && other.is_some_and(|other| other.region().overlaps(region))
        };
        candidates.filter(overlaps).collect()
    }

    /// Puts a report in the place of what is known of its region. No other region may have any of its keys.
    fn put(&mut self, report: RegionReport, now_ms: u64) {
        let region = &report.region;
        // Most reports change no more than sizes.
        if let Some(known) = self.by_id.get_mut(&region.id).filter(|it| it.counts_like(&report)) {
            for peer in &region.peers {
                if let Some(load) = self.loads.get_mut(&peer.store) {
                    load.resize(&known.report, &report, *peer);
                }
            }
            *known = Known::new(report, Some(known), now_ms);
            return;
        }
        let before = self.remove(region.id);
        for peer in &region.peers {
            self.loads.entry(peer.store).or_default().add(&report, *peer);
        }
        self.census.add(&report);
        self.joined += self.joined_by(region);
        self.by_start.insert(region.start.clone(), region.id);
        self.by_id.insert(region.id, Known::new(report, before.as_ref(), now_ms));
    }

    /// Forgets a region, if it is there.
    fn remove(&mut self, id: RegionId) -> Option<Known> {
        let known = self.by_id.remove(&id)?;
        let region = known.region();
        self.by_start.remove(&region.start);
        self.census.subtract(&known.report);
        self.joined -= self.joined_by(region);
        for peer in &region.peers {
            if let Some(load) = self.loads.get_mut(&peer.store) {
                load.subtract(&known.report);
            }
        }
        Some(known)
    }

    /// Counts commands that a region has served, if it is known.
    pub(crate) fn served(&mut self, id: RegionId, commands: u64, now_ms: u64) {
        if let Some(known) = self.by_id.get_mut(&id) {
            known.flow.serve(commands, now_ms);
        }
    }

    pub(crate) fn get(&self, id: RegionId) -> Option<&Known> {
        self.by_id.get(&id)
    }

    /// Returns the region that contains a key.
    pub(crate) fn of_key(&self, key: &[u8]) -> Option<&Known> {
        self.from(key).next().filter(|known| known.region().contains(key))
    }

    /// Returns the regions in key order, starting at the region that contains `key`, or else at the next.
    pub(crate) fn from(&self, key: &[u8]) -> impl Iterator<Item = &Known> {
        let at = (Bound::Unbounded, Bound::Included(key));
        let before = self.by_start.range::<[u8], _>(at).next_back();
        let after = self.by_start.range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded));
        let known = before.into_iter().chain(after).filter_map(|(_, id)| self.by_id.get(id));
        known.skip_while(move |known| !known.region().end.is_empty() && known.region().end <= key)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Known> {
        self.by_id.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn census(&self) -> &Census {
        &self.census
    }

    /// Returns the load of a store; `None` if no region has ever had a peer there.
    pub(crate) fn load(&self, store: StoreId) -> Option<&Load> {
        self.loads.get(&store)
    }
}
