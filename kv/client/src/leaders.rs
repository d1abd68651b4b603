//! Routing of transactions: the leaders of regions, as the scheduler has told them: [`Leaders`].
//!
//! A step names no region, so a store that does not lead forwards it, and a stale entry costs only that hop. No request
//! waits for a lookup: entries are fetched in the background when they are missing or old.
//!
//! A lookup brings many regions, and costs the scheduler more than many hops cost the stores. So old entries are fetched again
//! only once the last lookup has paid off, by requests or by time. The scheduler's load then grows with the requests, and not with
//! the product of clients and regions.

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

/// Requests that pay for one region of a lookup, and the time that does so without them.
const REGION_REQUESTS: u32 = 4;
const REGION_TIME: Duration = Duration::from_millis(40);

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
    /// The requests that the last lookup has yet to serve, and the time at which it has paid off without them.
    debt: Option<(u32, Instant)>,
}

struct Known {
    /// The key after the region's last one; empty means no bound.
    end: Bytes,
    /// The `HOST:PORT` of the leader; `None` if it takes no clients.
    leader: Option<Arc<str>>,
    /// `None` once its leader has failed.
    fetched: Option<Instant>,
}

impl Leaders {
    /// Returns the address of a key's leader, and whether the caller is to look the key up and call [`Leaders::learn`].
    pub(crate) fn of_key(&self, key: &[u8]) -> (Option<Arc<str>>, bool) {
        let (mut state, now) = (self.0.lock(), Instant::now());
        state.debt = state.debt.and_then(|(requests, until)| {
            (now < until).then_some((requests.checked_sub(1)?, until))
        });
        let (known, is_in_debt) = (state.of_key(key), state.debt.is_some());
        let fetched = known.and_then(|known| known.fetched);
        let is_fresh = fetched.is_some_and(|it| is_in_debt || now < it + REFRESH);
        let leader = known.and_then(|known| known.leader.clone());
        let leader = leader.filter(|it| state.failed.get(it).is_none_or(|until| *until <= now));
        let must_look_up = !is_fresh && state.not_before.is_none_or(|moment| moment <= now);
        if must_look_up {
            state.not_before = Some(now + PAUSE);
        }
        (leader, must_look_up)
    }

    /// Returns up to `limit` first keys of regions within a range, from its start or from its end. `None` if the region at
    /// its start is unknown.
    pub(crate) fn bounds(
        &self,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Option<Vec<Bytes>> {
        let state = self.0.lock();
        let first = state.of_key(start)?;
        if start >= end {
            return Some(Vec::new());
        }
        let within = state.known.range::<[u8], _>((Bound::Excluded(start), Bound::Excluded(end)));
        // An unknown region begins where a known one ends.
        let gap = |known: &Known| {
            let is_gap =
                !known.end.is_empty() && known.end < end && state.of_key(&known.end).is_none();
            is_gap.then(|| known.end.clone())
        };
        let later = within.flat_map(|(key, known)| [Some(key.clone()), gap(known)]).flatten();
        let keys = gap(first).into_iter().chain(later);
        Some(if reverse { keys.rev().take(limit).collect() } else { keys.take(limit).collect() })
    }

    /// Takes the scheduler's answer to the lookup of a key.
    pub(crate) fn learn(&self, key: &[u8], Regions { regions, stores }: Regions) {
        let address = |store: proto::scheduler::StoreAddress| {
            Some((store.store, store.addresses.native?.into()))
        };
        let addresses: HashMap<_, Arc<str>> = stores.into_iter().filter_map(address).collect();
        let (mut state, fetched) = (self.0.lock(), Instant::now());
        let count = u32::try_from(regions.len()).unwrap_or(u32::MAX);
        state.debt = Some((REGION_REQUESTS.saturating_mul(count), fetched + REGION_TIME * count));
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
                state.known.insert(start, Known { end, leader, fetched: Some(fetched) });
            }
        }
        state.failed.retain(|_, until| fetched < *until);
        if state.of_key(key).is_some_and(|known| known.fetched == Some(fetched)) {
            state.not_before = None;
        }
    }

    /// Forgets what a store leads, and avoids it for a while. The bounds of its regions still hold.
    pub(crate) fn failed(&self, leader: &str) {
        let mut state = self.0.lock();
        for known in state.known.values_mut().filter(|it| it.leader.as_deref() == Some(leader)) {
            (known.leader, known.fetched) = (None, None);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(regions: &[(&'static str, &'static str)]) -> Leaders {
        let leaders = Leaders::default();
        for (start, end) in regions {
            let known = Known {
                end: (*end).into(),
                leader: Some((*start).into()),
                fetched: Some(Instant::now()),
            };
            leaders.0.lock().known.insert((*start).into(), known);
        }
        leaders
    }

    #[test]
    fn the_bounds_of_regions_outlive_their_leader() {
        let leaders = leaders(&[("a", "c"), ("c", "e"), ("e", "")]);
        leaders.failed("c");
        assert_eq!(leaders.bounds((b"b", b"z"), false, 9).unwrap(), ["c", "e"]);
        assert_eq!(leaders.of_key(b"d"), (None, true));
    }

    #[tokio::test(start_paused = true)]
    async fn old_entries_wait_until_the_last_lookup_has_paid_off() {
        const COUNT: u32 = 200;
        let report = |first: u32| {
            let [start, end] = [first, first + 1].map(|it| Bytes::from(format!("{it:03}")));
            let region = proto::peer::Region { start, end, ..Default::default() };
            proto::scheduler::RegionReport { region, ..Default::default() }
        };
        let leaders = Leaders::default();
        let learn = || {
            let regions = (0..COUNT).map(report).collect();
            leaders.learn(b"000", Regions { regions, stores: Vec::new() });
        };
        let looks_up = |key: &str| leaders.of_key(key.as_bytes()).1;
        learn();
        tokio::time::advance(REFRESH).await;
        let served = (0..10_000).take_while(|_| !looks_up("007")).count();
        assert_eq!(served, (COUNT * REGION_REQUESTS) as usize);
        learn();
        assert!(looks_up("999"), "a missing entry does not wait");
        learn();
        tokio::time::advance(REGION_TIME * (COUNT - 1)).await;
        assert!(!looks_up("007"));
        tokio::time::advance(REGION_TIME).await;
        assert!(looks_up("007"));
    }

    #[test]
    fn an_unknown_region_begins_where_a_known_one_ends() {
        let leaders = leaders(&[("a", "c"), ("e", "g")]);
        assert_eq!(leaders.bounds((b"b", b"z"), true, 9).unwrap(), ["g", "e", "c"]);
        assert_eq!(leaders.bounds((b"d", b"z"), false, 9), None);
    }
}
