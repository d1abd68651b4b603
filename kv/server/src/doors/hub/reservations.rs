//! Turns for scripts, which keep them from spoiling each other's attempts: [`Reservations`].
//!
//! A script commits only if its keys are unchanged. So the scripts of a store wait for older ones that name the same keys.
//! One that fails all the same becomes *urgent*: all younger writes of its keys wait, at every store. So does one whose keys
//! another store has reserved, since it would fail. The oldest never waits, so each gets its turn. Every reservation ends by
//! itself.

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

/// The reservations that a store knows.
#[derive(Debug)]
pub(crate) struct Reservations {
    relay: Arc<Relay>,
    entries: Mutex<BTreeMap<Ticket, Entry>>,
    /// Number of urgent entries.
    urgent: AtomicUsize,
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
}

impl Reservations {
    pub(super) fn new(relay: Arc<Relay>) -> Reservations {
        Reservations { relay, entries: Mutex::default(), urgent: AtomicUsize::new(0) }
    }

    /// Takes a place in the order.
    pub(crate) fn begin(&self) -> Reservation<'_> {
        Reservation { all: self, ticket: self.relay.ticket(), is_urgent: false }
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

    pub(super) fn note_remote(&self, ticket: Ticket, keys: Vec<doors::Key>, ms: u64) {
        self.relay.observe(ticket);
        let keys = keys.into_iter().filter_map(|(cf, key)| Some((Cf::from_number(cf)?, key)));
        self.insert(ticket, keys.collect(), Duration::from_millis(ms), true);
    }

    pub(super) fn release(&self, ticket: Ticket) {
        let entry = self.entries.lock().remove(&ticket);
        self.ended(entry);
    }

    fn insert(&self, ticket: Ticket, keys: BTreeSet<Key>, lease: Duration, is_urgent: bool) {
        self.urgent.fetch_add(is_urgent.into(), Relaxed);
        let entry = Entry {
            keys,
            until: Instant::now() + lease.min(LEASE_MAX),
            is_urgent,
            changed: Arc::default(),
        };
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
    pub(crate) async fn renew(&mut self, keys: &BTreeSet<Key>, lease: Duration, is_urgent: bool) {
        self.is_urgent |= is_urgent || self.all.is_contended(self.ticket, keys);
        self.all.insert(self.ticket, keys.clone(), LEASE_MAX, self.is_urgent);
        if self.is_urgent {
            let keys = keys.iter().map(|(cf, key)| (*cf as u8, key.clone())).collect();
            let ms = u64::try_from(lease.as_millis()).unwrap_or(u64::MAX);
            self.all.relay.broadcast(&DoorMessage::Reserve(self.ticket, keys, ms));
        }
        self.all.wait(self.ticket, keys, false).await;
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.all.release(self.ticket);
        if self.is_urgent {
            self.all.relay.broadcast(&DoorMessage::Release(self.ticket));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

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
}
