//! The requests that wait for the lock of one key: [`Line`].

use std::collections::{BTreeMap, BTreeSet};

use proto::txn::{LockInfo, Timestamp, WaitFor};

use super::{Boxed, patient_request};
use crate::cluster::job::{Now, RoutedWrite};

/// The transaction of a request, and the arrival of its job. The least one goes first.
type Place = (Timestamp, u64);

/// Most ticks for which a lock must keep its holder before its line counts as standing still.
const STILL_TICKS_MAX: u64 = 5;

#[derive(Debug)]
pub(super) struct Line<R> {
    /// The last lock that was seen on the key, and the tick in which its holder was first seen.
    lock: LockInfo,
    held_since: u64,
    /// How often the lock has passed to another transaction.
    handovers: u64,
    queued: BTreeMap<Place, Boxed<R>>,
    /// The requests that are being executed again.
    executed: BTreeSet<Place>,
    /// The requests that were passed over for a TiKV client, with the tick of that, if the lock has had no holder since.
    paused: BTreeMap<Place, u64>,
    /// The arrivals of the requests whose wait for this holder the scheduler knows.
    reported: BTreeSet<u64>,
}

impl<R> Line<R> {
    pub(super) fn new(lock: LockInfo, now: Now) -> Line<R> {
        let (queued, executed, paused, reported) = Default::default();
        Line { lock, held_since: now.ticks, handovers: 0, queued, executed, paused, reported }
    }

    pub(super) fn lock(&self) -> &LockInfo {
        &self.lock
    }

    /// Notes the present lock. Returns the arrivals of the requests whose report has named another holder.
    pub(super) fn set_lock(&mut self, lock: LockInfo, now: Now) -> BTreeSet<u64> {
        if std::mem::replace(&mut self.lock, lock).start_ts == self.lock.start_ts {
            return BTreeSet::new();
        }
        (self.held_since, self.handovers) = (now.ticks, self.handovers + 1);
        self.paused.clear();
        std::mem::take(&mut self.reported)
    }

    /// Whether the lock has changed hands lately. The more often it has done so, the longer its present holder is trusted.
    pub(super) fn is_moving(&self, tick: u64) -> bool {
        tick < self.held_since + self.handovers.clamp(1, STILL_TICKS_MAX)
    }

    /// Whether a new request of a transaction would have to wait behind others.
    pub(super) fn is_ahead_of(&self, start_ts: Timestamp) -> bool {
        let mut places = self.queued.keys().chain(&self.executed);
        self.lock.start_ts != start_ts && places.any(|(waiter, _)| *waiter != start_ts)
    }

    pub(super) fn join(&mut self, place: Place, write: Boxed<R>) {
        self.queued.insert(place, write);
    }

    pub(super) fn leave(&mut self, place: Place) {
        self.queued.remove(&place);
        self.executed.remove(&place);
        self.paused.remove(&place);
        self.reported.remove(&place.1);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.executed.is_empty()
    }

    /// Returns the edge of a request for the wait-for graph; `None` while it is being executed.
    pub(super) fn report(&mut self, place @ (waiter, arrival): Place) -> Option<WaitFor> {
        self.queued.get(&place)?;
        self.reported.insert(arrival);
        Some(WaitFor { waiter, holder: self.lock.start_ts, key: self.lock.key.clone() })
    }

    /// Takes a request to execute it again. It keeps its place until it leaves.
    pub(super) fn take(&mut self, place: Place) -> Option<Boxed<R>> {
        self.queued.remove(&place).inspect(|_| _ = self.executed.insert(place))
    }

    /// Takes the request whose turn it is, now that the key is free.
    pub(super) fn take_next(&mut self, now: Now) -> Option<Boxed<R>> {
        let is_awake = |place: &&Place| self.paused.get(place) != Some(&now.ticks);
        let place = *self.executed.is_empty().then(|| self.queued.keys().find(is_awake))??;
        let write = self.take(place)?;
        if retries_after_commit(&write) && self.paused.is_empty() {
            let others = self.queued.iter().filter(|(_, it)| retries_after_commit(it));
            self.paused = others.map(|(place, _)| (*place, now.ticks)).collect();
        }
        Some(write)
    }

    /// Takes the next request if it can follow the last step of `holder` into the log.
    pub(super) fn take_successor(&mut self, holder: Timestamp) -> Option<Boxed<R>> {
        let (place, write) = self.queued.first_key_value()?;
        let takes_newest = patient_request(&write.chunk).is_some_and(|it| it.takes_newest);
        let follows = takes_newest && self.executed.is_empty() && self.lock.start_ts == holder;
        self.take(follows.then_some(*place)?)
    }

    /// Takes the requests of the transaction that has the lock.
    pub(super) fn take_holder(&mut self) -> Vec<Boxed<R>> {
        let own = self.queued.range((self.lock.start_ts, 0)..=(self.lock.start_ts, u64::MAX));
        let places: Vec<Place> = own.map(|(place, _)| *place).collect();
        places.into_iter().filter_map(|it| self.take(it)).collect()
    }

    pub(super) fn into_writes(self) -> impl Iterator<Item = Boxed<R>> {
        self.queued.into_values()
    }
}

/// Whether a waiter is a TiKV client, which names the region, and will meet a write conflict if the holder commits.
fn retries_after_commit<R>(write: &RoutedWrite<R>) -> bool {
    write.job.named.is_some() && patient_request(&write.chunk).is_some_and(|it| !it.takes_newest)
}
