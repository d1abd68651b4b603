//! Turns for scripts, which keep them from spoiling each other's attempts: [`Reservations`].
//!
//! A script commits only if its keys are unchanged. So the scripts of a store wait for older ones that name the same keys.
//! One that fails all the same becomes *urgent*: all younger writes of its keys wait, at every store. So does one whose keys
//! another store has reserved, since it would fail; but until it does fail, it tells only the *rivals*, the stores that have
//! had urgent scripts lately. The oldest never waits, so each gets its turn. Every reservation ends by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use engine::Cf;
use parking_lot::Mutex;
use proto::doors::{self, DoorMessage, Ticket};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use types::layout::Key;

use super::relay::Relay;

/// Longest time for which a reservation holds.
const LEASE_MAX: Duration = Duration::from_secs(10);

/// Time for which a store counts as a rival after its last reservation.
const RIVALRY: Duration = Duration::from_secs(2);

/// An unchanged reservation is not announced again within this part of its lease.
const FRESH_PART: u32 = 4;

/// The reservations that a store knows.
#[derive(Debug)]
pub(crate) struct Reservations {
    relay: Arc<Relay>,
    entries: Mutex<BTreeMap<Ticket, Entry>>,
    /// Number of urgent entries.
    urgent: AtomicUsize,
    /// The other stores that have reserved keys, each with the end of its rivalry.
    rivals: Mutex<BTreeMap<u64, Instant>>,
}

#[derive(Debug)]
struct Entry {
    keys: BTreeSet<Key>,
    until: Instant,
    is_urgent: bool,
    /// Notified when it ends or is replaced.
    changed: Arc<Notify>,
}

/// The reservation of one script. It ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation<'a> {
    all: &'a Reservations,
    ticket: Ticket,
    is_urgent: bool,
    /// The stores that know of it.
    told: BTreeSet<u64>,
    /// The keys that they were told last, and until when that is fresh.
    announced: Option<(BTreeSet<Key>, Instant)>,
}

impl Reservations {
    pub(super) fn new(relay: Arc<Relay>) -> Reservations {
        let (entries, urgent, rivals) = Default::default();
        Reservations { relay, entries, urgent, rivals }
    }

    /// Takes a place in the order.
    pub(crate) fn begin(&self) -> Reservation<'_> {
        let (ticket, told) = (self.relay.ticket(), BTreeSet::new());
        Reservation { all: self, ticket, is_urgent: false, told, announced: None }
    }

    pub(crate) fn has_urgent(&self) -> bool {
        self.urgent.load(Relaxed) > 0
    }

    /// Waits for the urgent reservations of keys that a command is about to write.
    pub(crate) async fn give_way(&self, keys: &BTreeSet<Key>) {
        self.wait(self.relay.ticket(), keys, true).await;
    }

    /// Whether a store other than that of the ticket has reserved one of the keys.
    fn is_contended(&self, (_, own): Ticket, keys: &BTreeSet<Key>) -> bool {
        let is_rival =
            |((_, store), entry): (&Ticket, &Entry)| *store != own && !entry.keys.is_disjoint(keys);
        self.has_urgent() && self.entries.lock().iter().any(is_rival)
    }

    fn rivals(&self) -> BTreeSet<u64> {
        let (mut rivals, now) = (self.rivals.lock(), Instant::now());
        rivals.retain(|_, until| *until > now);
        rivals.keys().copied().collect()
    }

    pub(super) fn note_remote(&self, ticket: Ticket, keys: Vec<doors::Key>, ms: u64) {
        let lease = Duration::from_millis(ms).min(LEASE_MAX);
        self.rivals.lock().insert(ticket.1, Instant::now() + lease + RIVALRY);
        self.relay.observe(ticket);
        let keys = keys.into_iter().filter_map(|(cf, key)| Some((Cf::from_number(cf)?, key)));
        self.insert(ticket, keys.collect(), lease, true);
    }

    pub(super) fn release(&self, ticket: Ticket) {
        let entry = self.entries.lock().remove(&ticket);
        self.ended(entry);
    }

    fn insert(&self, ticket: Ticket, keys: BTreeSet<Key>, lease: Duration, is_urgent: bool) {
        self.urgent.fetch_add(is_urgent.into(), Relaxed);
        let entry =
            Entry { keys, until: Instant::now() + lease, is_urgent, changed: Arc::default() };
        let before = self.entries.lock().insert(ticket, entry);
        self.ended(before);
    }

    fn ended(&self, entry: Option<Entry>) {
        if let Some(entry) = entry {
            self.urgent.fetch_sub(entry.is_urgent.into(), Relaxed);
            entry.changed.notify_waiters();
        }
    }

    /// Waits until no older reservation has one of the keys. Each waits for the youngest of them, so that an end wakes few.
    async fn wait(&self, ticket: Ticket, keys: &BTreeSet<Key>, only_urgent: bool) {
        let find = || {
            let entries = self.entries.lock();
            let mut older =
                entries.range(..ticket).rev().filter(|(_, it)| it.is_urgent || !only_urgent);
            let (ticket, entry) = older.find(|(_, it)| !it.keys.is_disjoint(keys))?;
            Some((*ticket, entry.until, Arc::clone(&entry.changed).notified_owned()))
        };
        while let Some((older, until, changed)) = find() {
            if timeout_at(until, changed).await.is_err() {
                self.release(older);
            }
        }
    }
}

impl Reservation<'_> {
    /// Waits for its turn at keys, which other stores leave to it for `lease`.
    pub(crate) async fn renew(&mut self, keys: &BTreeSet<Key>, lease: Duration, has_failed: bool) {
        self.is_urgent |= has_failed || self.all.is_contended(self.ticket, keys);
        self.all.insert(self.ticket, keys.clone(), LEASE_MAX, self.is_urgent);
        let receivers = self.receivers(keys, lease, has_failed);
        if !receivers.is_empty() {
            let keys = keys.iter().map(|(cf, key)| (*cf as u8, key.clone())).collect();
            let ms = u64::try_from(lease.as_millis()).unwrap_or(u64::MAX);
            self.all.relay.send_each(receivers, &DoorMessage::Reserve(self.ticket, keys, ms));
        }
        self.all.wait(self.ticket, keys, false).await;
    }

    /// Returns the stores to which a renewal is announced, and records that.
    fn receivers(
        &mut self,
        keys: &BTreeSet<Key>,
        lease: Duration,
        has_failed: bool,
    ) -> BTreeSet<u64> {
        if !self.is_urgent {
            return BTreeSet::new();
        }
        let (now, last) = (Instant::now(), self.announced.as_ref());
        let is_fresh =
            !has_failed && last.is_some_and(|(told, until)| told == keys && now < *until);
        let mut receivers = if has_failed { self.all.relay.stores() } else { self.all.rivals() };
        if is_fresh {
            receivers.retain(|it| !self.told.contains(it));
        } else {
            self.announced = Some((keys.clone(), now + lease / FRESH_PART));
        }
        self.told.extend(&receivers);
        receivers
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.all.release(self.ticket);
        self.all
            .relay
            .send_each(std::mem::take(&mut self.told), &DoorMessage::Release(self.ticket));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::doors::hub::relay::outbox::Outbox;

    #[tokio::test]
    async fn a_store_whose_clock_is_ahead_gets_its_turn() {
        let reservations = Reservations::new(Arc::new(Relay::new(None, 1, Arc::default())));
        let (keys, ahead) = (BTreeSet::from([(Cf::Default, "key".into())]), (u64::MAX / 2, 2));
        reservations.note_remote(ahead, vec![(Cf::Default as u8, "key".into())], 10_000);
        let mut later = reservations.begin();
        assert_eq!(later.renew(&keys, LEASE_MAX, false).now_or_never(), None, "it waits");
        assert!(later.is_urgent, "it tells the other store, whose scripts would spoil its attempt");
        reservations.release(ahead);
        assert_eq!(later.renew(&keys, LEASE_MAX, false).now_or_never(), Some(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_reservation_goes_to_all_stores_only_after_a_failure() {
        let (relay, outbox) = Outbox::relay(1, 5);
        let (reservations, lease) = (Reservations::new(relay), Duration::from_secs(1));
        let mut own = reservations.begin();
        let reserve = |store| {
            let key = (Cf::Default as u8, "a".into());
            reservations.note_remote((u64::MAX / 2, store), vec![key], 0);
        };
        let receivers = || Vec::from_iter(outbox.take().into_iter().map(|(store, _)| store));
        let mut renew = async |key: &'static str, has_failed| {
            own.renew(&[(Cf::Default, key.into())].into(), lease, has_failed).await;
            receivers()
        };
        assert_eq!(renew("a", false).await, [0; 0]);
        reserve(2);
        assert_eq!(renew("a", false).await, [2]);
        reserve(3);
        assert_eq!(renew("a", false).await, [3]);
        assert_eq!(renew("b", false).await, [2, 3]);
        tokio::time::advance(lease / FRESH_PART).await;
        assert_eq!(renew("b", false).await, [2, 3], "their leases would end early");
        reserve(3);
        tokio::time::advance(RIVALRY - lease / FRESH_PART).await;
        assert_eq!(renew("b", false).await, [3]);
        assert_eq!(renew("b", true).await, [2, 3, 4, 5]);
        drop(own);
        assert_eq!(receivers(), [2, 3, 4, 5]);
    }
}
