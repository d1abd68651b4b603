//! Regions that split, merge, and change their members and leaders, as their leaders would report them.

use bytes::Bytes;
use proto::peer::{Peer, RegionId};
use proto::scheduler::RegionReport;
use rand::RngExt as _;
use rand::rngs::SmallRng;

/// All regions, in the order of their keys.
#[derive(Debug)]
pub struct History {
    regions: Vec<RegionReport>,
    /// The last id that was used.
    last_id: u64,
}

impl History {
    /// Begins with one region, which has all keys from now on.
    pub fn new(mut first: RegionReport) -> History {
        first.region.start = Bytes::new();
        first.region.end = Bytes::new();
        History { regions: vec![first], last_id: 10_000 }
    }

    pub fn regions(&self) -> Vec<RegionReport> {
        self.regions.clone()
    }

    /// Splits a region in the middle.
    pub fn split(&mut self, at: usize) {
        let report = &mut self.regions[at];
        let middle = middle(&report.region.start, &report.region.end);
        report.region.epoch.version += 1;
        report.bytes /= 2;
        let mut new = report.clone();
        report.region.end = middle.clone();
        new.region.start = middle;
        let mut id = || {
            self.last_id += 1;
            self.last_id
        };
        new.region.id = RegionId(id());
        let peers = &mut new.region.peers;
        peers.iter_mut().for_each(|peer| *peer = Peer::voter(id(), peer.store.0));
        new.leader = peers[0];
        new.pending.clear();
        self.regions.insert(at + 1, new);
    }

    /// Merges a region into the next one.
    pub fn merge(&mut self, at: usize) {
        if at + 1 < self.regions.len() {
            let gone = self.regions.remove(at);
            let into = &mut self.regions[at];
            into.region.start = gone.region.start;
            into.region.epoch.version =
                into.region.epoch.version.max(gone.region.epoch.version) + 1;
            into.bytes += gone.bytes;
        }
    }

    /// Does something to one of the regions.
    pub fn change(&mut self, rng: &mut SmallRng) {
        let at = rng.random_range(0..self.regions.len());
        match rng.random_range(0..6) {
            0 | 1 => self.split(at),
            2 => self.merge(at),
            3 => {
                let report = &mut self.regions[at];
                report.leader = report.region.peers[rng.random_range(0..report.region.peers.len())];
                report.term += 1;
            }
            _ => {
                let report = &mut self.regions[at];
                report.region.epoch.conf_ver += 1;
                let free = (1..=5)
                    .find(|store| report.region.peers.iter().all(|peer| peer.store.0 != *store));
                match free.filter(|_| rng.random_bool(0.5)) {
                    Some(store) => {
                        self.last_id += 1;
                        report.region.peers.push(Peer::voter(self.last_id, store));
                    }
                    None if report.region.peers.len() > 1 => {
                        let leader = report.leader;
                        let peers = &mut report.region.peers;
                        let gone = peers.iter().position(|peer| *peer != leader).unwrap();
                        peers.remove(gone);
                    }
                    None => {}
                }
            }
        }
    }
}

/// Returns a key between two others; an empty `end` means no bound.
fn middle(start: &[u8], end: &[u8]) -> Bytes {
    let mut middle = Vec::new();
    let mut is_below_end = end.is_empty();
    for at in 0.. {
        let low = start.get(at).copied().map_or(0, u16::from);
        let high = match is_below_end {
            true => 256,
            false => end.get(at).copied().map_or(0, u16::from),
        };
        if high > low + 1 {
            middle.push(((low + high) / 2) as u8);
            return Bytes::from(middle);
        }
        middle.push(low as u8);
        is_below_end |= high > low;
    }
    unreachable!("there is a key between any two")
}
