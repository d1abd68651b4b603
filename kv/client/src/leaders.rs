//! Routing of transactions: the leaders of regions, as the scheduler has told them: [`Leaders`].
//!
//! A step names no region, so a store that does not lead forwards it, and a stale entry costs only that hop. No request
//! waits for a lookup: entries are fetched in the background when they are missing or old.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proto::scheduler::Regions;
use tokio::time::Instant;

/// Age at which an entry is fetched again.
const REFRESH: Duration = Duration::from_secs(3);

/// Time for which a store that has failed is not asked, and the pause after a lookup that has brought nothing.
const PAUSE: Duration = Duration::from_secs(1);

/// The known leaders, by keys of the engine.
#[derive(Default)]
pub(crate) struct Leaders(Mutex<State>);

#[derive(Default)]
struct State {
    /// By the first key of the region.
    known: BTreeMap<Bytes, Known>,
    /// Stores that have failed, with the time from which they are asked again.
    failed: HashMap<Arc<str>, Instant>,
    /// While a lookup is in flight, and after one that has failed: when the next may begin.
    not_before: Option<Instant>,
}

struct Known {
    /// The key after the region's last one; empty means no bound.
    end: Bytes,
    /// The `HOST:PORT` of the leader; `None` if it takes no clients.
    leader: Option<Arc<str>>,
    fetched: Instant,
}

impl Leaders {
    /// Returns the address of a key's leader, and whether the caller is to look the key up and call [`Leaders::learn`].
    pub(crate) fn of_key(&self, key: &[u8]) -> (Option<Arc<str>>, bool) {
        let (mut state, now) = (self.0.lock(), Instant::now());
        let known = state.of_key(key);
        let is_fresh = known.is_some_and(|known| now < known.fetched + REFRESH);
        let leader = known.and_then(|known| known.leader.clone());
        let leader = leader.filter(|it| state.failed.get(it).is_none_or(|until| *until <= now));
        let must_look_up = !is_fresh && state.not_before.is_none_or(|moment| moment <= now);
        if must_look_up {
            state.not_before = Some(now + PAUSE);
        }
        (leader, must_look_up)
    }

    /// Returns up to `limit` first keys of regions within a range, from its start or from its end.
    pub(crate) fn bounds(
        &self,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Vec<Bytes> {
        if start >= end {
            return Vec::new();
        }
        let state = self.0.lock();
        let within = state.known.range::<[u8], _>((Bound::Excluded(start), Bound::Excluded(end)));
        let keys = within.map(|(key, _)| key.clone());
        if reverse { keys.rev().take(limit).collect() } else { keys.take(limit).collect() }
    }

    /// Takes the scheduler's answer to the lookup of a key.
    pub(crate) fn learn(&self, key: &[u8], Regions { regions, stores }: Regions) {
        let address = |store: proto::scheduler::StoreAddress| {
            Some((store.store, store.addresses.native?.into()))
        };
        let addresses: HashMap<_, Arc<str>> = stores.into_iter().filter_map(address).collect();
        let (mut state, fetched) = (self.0.lock(), Instant::now());
        for report in regions {
            let (start, end) = (report.region.start, report.region.end);
            // A region before it that reaches into it is shadowed, since lookups take the nearest first key.
            let inside = (
                Bound::Included(&start),
                if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(&end) },
            );
            if end.is_empty() || start < end {
                state.known.extract_if(inside, |_, _| true).for_each(drop);
                let leader = addresses.get(&report.leader.store).cloned();
                state.known.insert(start, Known { end, leader, fetched });
            }
        }
        state.failed.retain(|_, until| fetched < *until);
        if state.of_key(key).is_some_and(|known| known.fetched == fetched) {
            state.not_before = None;
        }
    }

    /// Forgets the regions of a store that has failed or does not lead, and avoids the store for a while.
    pub(crate) fn failed(&self, leader: &str) {
        let mut state = self.0.lock();
        state.known.retain(|_, known| known.leader.as_deref() != Some(leader));
        state.failed.insert(leader.into(), Instant::now() + PAUSE);
    }
}

impl State {
    fn of_key(&self, key: &[u8]) -> Option<&Known> {
        let (_, known) =
            self.known.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        (known.end.is_empty() || key < &known.end[..]).then_some(known)
    }
}
