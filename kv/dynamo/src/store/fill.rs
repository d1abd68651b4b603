//! Data that this store lacks: of a partition that it got, or lost with a disk.
//!
//! It fetches the whole partition page by page, while it serves already. It asks every other store, since the data may still be
//! on former replicas alone. Until it has all, its answers to reads carry a flag, and do not count where others can be asked.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine::Range;
use proto::dynamo::{Health, Message, Ring, Role};
use proto::peer::StoreId;

use super::Store;
use crate::ring::key_of;

/// Maximum number of page requests in flight.
const PAGES: usize = 8;

/// Number of unanswered requests for a page after which its source counts as dead, whatever other stores say of it.
const ATTEMPTS_MAX: u32 = 8;

/// Transfer of a partition to this store.
#[derive(Debug)]
pub(super) struct Fill {
    /// Stores that may have more, each with the place of its next page.
    sources: BTreeMap<StoreId, Source>,
    /// If all replicas are new, the former ones, until one of them has sent everything. A restart forgets them.
    former: Vec<StoreId>,
}

#[derive(Debug, Default)]
struct Source {
    after: Bytes,
    /// Tick of the last request for this page; 0: none.
    asked_at: u64,
    /// Number of requests for this page.
    attempts: u32,
}

impl Store {
    /// Begins the fills of a new ring, in place of those under way.
    pub(super) fn restart_fills(&mut self, old: &Ring) {
        let mut earlier = std::mem::take(&mut self.fills);
        self.begin_fills();
        for (partition, fill) in &mut self.fills {
            let replicas = |ring: &Ring| ring.replicas.get(usize::from(*partition)).cloned();
            let former = match earlier.remove(partition).filter(|it| !it.former.is_empty()) {
                Some(unfinished) => unfinished.former,
                None => replicas(old).unwrap_or_default(),
            };
            let present = replicas(&self.local.state.ring).unwrap_or_default();
            if !former.iter().any(|it| present.contains(it)) {
                fill.former = former;
            }
        }
    }

    fn begin_fills(&mut self) {
        let count = self.partitions().map_or(0, |it| it.count);
        for partition in 0..count {
            let is_missing = self.owns(partition) && !self.local.complete.contains(&partition);
            if is_missing && !self.fills.contains_key(&partition) {
                let others = self.local.state.members.keys().filter(|it| **it != self.id());
                let sources = others.map(|store| (*store, Source::default())).collect();
                self.fills.insert(partition, Fill { sources, former: Vec::new() });
            }
        }
    }

    pub(super) fn tick_fills(&mut self) {
        self.begin_fills();
        let silent = self.sources_asked_beyond(ATTEMPTS_MAX);
        let mut fills = std::mem::take(&mut self.fills);
        let answers = |store: &StoreId| self.is_alive(*store) && !silent.contains(store);
        let members = &self.local.state.members;
        for (partition, Fill { sources, former }) in &mut fills {
            // A store that is removed while it lives has left by itself, after handing off all its data.
            let has_left = |store: &StoreId| {
                members
                    .get(store)
                    .is_some_and(|it| it.role == Role::Removed && it.health == Health::Alive)
            };
            if former.iter().any(has_left) {
                former.clear();
            }
            former.retain(|store| members.get(store).is_some_and(|it| it.role != Role::Removed));
            if former.iter().any(|store| !sources.contains_key(store)) {
                former.clear();
            }
            let replicas = self.replicas(*partition);
            let may_have_only_copy = |store: &StoreId| {
                let role = members.get(store).map(|it| it.role);
                replicas.len() == 1 && matches!(role, Some(Role::Leaving | Role::ReplacedBy(_)))
            };
            // Any other store that does not answer hands off its data when it returns.
            sources.retain(|it, _| {
                answers(it)
                    || replicas.contains(it)
                    || former.contains(it)
                    || may_have_only_copy(it)
            });
        }
        self.fills = fills;
        self.request_pages();
        self.end_fills();
    }

    /// Returns the stores that were asked for one page more often than `attempts`, and have not sent it.
    fn sources_asked_beyond(&self, attempts: u32) -> BTreeSet<StoreId> {
        let sources = self.fills.values().flat_map(|fill| &fill.sources);
        let slow = sources.filter(|(_, it)| it.asked_at != 0 && it.attempts > attempts);
        slow.map(|(store, _)| *store).collect()
    }

    fn request_pages(&mut self) {
        if self.storage.waiting_bytes() > self.options.waiting_bytes_max / 2 {
            return;
        }
        let (now, patience) = (self.tick, 4 * self.options.retry_ticks);
        let is_due = |source: &Source| source.asked_at == 0 || now - source.asked_at >= patience;
        // A slow store gets only repeated requests, which take no slot from the others.
        let slow = self.sources_asked_beyond(1);
        let sources = self.fills.values().flat_map(|fill| &fill.sources);
        let state = &self.local.state;
        let is_alive = |store: &StoreId| crate::members::is_alive(state, *store);
        let in_flight = |(store, source): &(&StoreId, &Source)| {
            source.asked_at != 0 && is_alive(store) && !slow.contains(store)
        };
        let mut free = PAGES.saturating_sub(sources.filter(in_flight).count());
        let mut requests = Vec::new();
        for (partition, fill) in &mut self.fills {
            for (store, source) in &mut fill.sources {
                let is_first = source.asked_at == 0;
                let has_slot = !is_first || free > 0 && !slow.contains(store);
                if is_due(source) && has_slot && is_alive(store) {
                    free -= usize::from(is_first);
                    source.attempts = if is_first { 1 } else { source.attempts + 1 };
                    source.asked_at = now;
                    let after = source.after.clone();
                    requests.push((*store, Message::Fetch { partition: *partition, after }));
                }
            }
        }
        requests.into_iter().for_each(|(store, message)| self.send(store, message));
    }

    /// Marks the partitions that every source has sent.
    fn end_fills(&mut self) {
        let done = self.fills.iter().filter(|(_, fill)| fill.sources.is_empty());
        let done: Vec<u16> = done.map(|(partition, _)| *partition).collect();
        for partition in &done {
            self.fills.remove(partition);
            self.local.complete.insert(*partition);
        }
        if !done.is_empty() {
            // In a batch behind the data.
            self.storage.set_local(&self.local);
        }
    }

    /// Returns a page of a partition to a store that lacks it.
    pub(super) fn serve_page(&mut self, from: StoreId, partition: u16, after: Bytes) {
        let Some(partitions) = self.partitions().filter(|it| partition < it.count) else { return };
        let mut range = partitions.range(partition);
        if !after.is_empty() {
            range = Range { start: successor(&after), end: range.end };
        }
        let page = match self.storage.scan(range, self.options.page_objects) {
            Ok(page) => page,
            Err(error) => return self.fail(&error),
        };
        let next = page.objects.last().filter(|_| page.is_full).map(|(place, _)| place.clone());
        let objects = page.objects.iter().map(|(place, it)| (key_of(place), it.encode())).collect();
        self.send(from, Message::Page { partition, after, objects, next });
    }

    /// Handles a page of a partition that this store is fetching.
    ///
    /// Ignore it unless `from` is a source of that partition's fill and `after` is the position
    /// that it was asked for: pages can be late or duplicated. Otherwise `merge_all` the objects.
    ///
    /// Move the source on to `next`, with the rest as in `Source::default` so that the next tick
    /// asks for that page, or remove the source if this page was its last.
    pub(super) fn receive_page(
        &mut self,
        from: StoreId,
        partition: u16,
        after: &Bytes,
        objects: &[(Bytes, Bytes)],
        next: Option<Bytes>,
    ) {
        // stage 5c
        let Some(fill) = self.fills.get_mut(&partition) else { return };
        if fill.sources.get(&from).is_none_or(|source| source.after != *after) {
            return;
        }
        match next {
            Some(after) => {
                fill.sources.insert(from, Source { after, ..Source::default() });
            }
            None => {
                fill.sources.remove(&from);
            }
        }
        self.merge_all(objects);
    }
}

/// Returns the first place after another one.
fn successor(place: &[u8]) -> Bytes {
    [place, &[0]].concat().into()
}
