//! Routing by key: the regions of a cluster and their leaders, as far as a client knows them.
//!
//! It saves a store the work of forwarding a request, and may be out of date. The cluster routes every request
//! that names no region, so a request goes that way whenever this one fails before it is executed.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proto::refusal::Refusal;
use proto::region::{Located, NamedRegion, RegionRange};
use tokio::time::Instant;

/// Time for which no region is located after a leader has failed, since the cluster may not know the new one.
const PAUSE: Duration = Duration::from_secs(1);

/// The known regions.
#[derive(Default)]
pub(crate) struct Regions(Mutex<State>);

#[derive(Default)]
struct State {
    /// By the first key.
    known: BTreeMap<Bytes, Known>,
    /// While another request locates a region, and after a failure: when the next one may do so.
    not_before: Option<Instant>,
}

struct Known {
    region: RegionRange,
    /// The `HOST:PORT` of the leader.
    leader: String,
}

impl Regions {
    /// Returns the region of a key, and the address of its leader.
    pub(crate) fn of_key(&self, key: &[u8]) -> Option<(NamedRegion, String)> {
        let state = self.0.lock();
        let known = state.of_key(key)?;
        Some((known.region.named(), known.leader.clone()))
    }

    /// Whether the caller may look up a region now. If so, it must report the result.
    pub(crate) fn may_locate(&self) -> bool {
        let mut state = self.0.lock();
        let now = Instant::now();
        let may = state.not_before.is_none_or(|moment| moment <= now);
        if may {
            state.not_before = Some(now + PAUSE);
        }
        may
    }

    /// Adds a region that the cluster has located.
    pub(crate) fn located(&self, Located { region, leader }: Located) {
        if let Some(leader) = leader.and_then(|leader| leader.address) {
            let mut state = self.0.lock();
            state.insert(region, leader);
            state.not_before = None;
        }
    }

    /// Updates the cached region of a key from a refusal by the store at `asked`.
    pub(crate) fn refused(&self, key: &[u8], asked: &str, refusal: Refusal) {
        let mut state = self.0.lock();
        let Some(old) = state.remove(key) else { return };
        match refusal {
            Refusal::NotLeader { leader, .. } => {
                match leader.and_then(|leader| leader.address).filter(|address| address != asked) {
                    Some(leader) => state.insert(old.region, leader),
                    // There may be no leader yet.
                    None => state.not_before = Some(Instant::now() + PAUSE),
                }
            }
            Refusal::EpochNotMatch { current } => {
                // After a split, the new regions usually start with the same leader.
                current.into_iter().for_each(|region| state.insert(region, asked.to_owned()));
            }
            Refusal::RegionNotFound { .. } | Refusal::KeyNotInRegion { .. } => {}
        }
    }

    /// Forgets the regions of a leader that failed.
    pub(crate) fn failed(&self, leader: &str) {
        let mut state = self.0.lock();
        state.known.retain(|_, known| known.leader != leader);
        state.not_before = Some(Instant::now() + PAUSE);
    }
}

impl State {
    fn of_key(&self, key: &[u8]) -> Option<&Known> {
        let up_to_key = (Bound::Unbounded, Bound::Included(key));
        let (_, known) = self.known.range::<[u8], _>(up_to_key).next_back()?;
        known.region.contains(key).then_some(known)
    }

    fn remove(&mut self, key: &[u8]) -> Option<Known> {
        let start = self.of_key(key)?.region.start.clone();
        self.known.remove(&start)
    }

    /// Adds a region in place of those that it overlaps.
    fn insert(&mut self, region: RegionRange, leader: String) {
        self.remove(&region.start);
        let is_inside = |start: &Bytes| region.contains(start);
        let from_start = self.known.range(region.start.clone()..).map(|(start, _)| start);
        let inside: Vec<Bytes> = from_start.take_while(|start| is_inside(start)).cloned().collect();
        inside.iter().for_each(|start| drop(self.known.remove(start)));
        self.known.insert(region.start.clone(), Known { region, leader });
    }
}
