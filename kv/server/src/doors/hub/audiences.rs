//! The subscriptions of the other stores, as far as leases tell them: [`Audiences`].
//!
//! A publication goes only to the stores that may have a subscriber, so it costs nothing at the others and does not wait for
//! them. A store that publishes asks the others for [leases](super::leases). One without a valid lease gets every publication.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proto::doors::{DoorMessage, Topic};
use tokio::time::Instant;
use types::glob;

use super::leases::LEASE;
use super::relay::Relay;

/// Time for which a lease is used, counted from its request. The margin allows for a faster clock at the granting store.
const VALID: Duration = LEASE.saturating_sub(Duration::from_millis(100));

/// Minimum time between two requests to a store.
const RENEW: Duration = Duration::from_millis(500);

/// The leases that this store holds.
#[derive(Debug)]
pub(super) struct Audiences {
    relay: Arc<Relay>,
    by_store: Mutex<BTreeMap<u64, Known>>,
}

#[derive(Debug)]
struct Known {
    asked_at: Instant,
    /// Number of the last request; `None` if the store has revoked its leases since.
    awaited: Option<u64>,
    lease: Option<(Audience, Instant)>,
}

/// The names that have subscribers at a store, by topic.
#[derive(Debug, Default)]
pub(super) struct Audience([BTreeSet<Bytes>; 3]);

impl Audience {
    /// Whether a publication on a channel has a receiver.
    pub(super) fn hears(&self, topic: Topic, channel: &[u8]) -> bool {
        let mut patterns = self.0[Topic::Pattern as usize].iter();
        self.0[topic as usize].contains(channel)
            || topic == Topic::Channel && patterns.any(|it| glob::matches(it, channel))
    }
}

impl Audiences {
    pub(super) fn new(relay: Arc<Relay>) -> Audiences {
        Audiences { relay, by_store: Mutex::default() }
    }

    /// Returns the stores that may have a receiver: those whose audience passes `test`, and those without a valid lease.
    /// Renews the leases that are due.
    pub(super) fn stores(&self, test: impl Fn(&Audience) -> bool) -> BTreeSet<u64> {
        self.select(self.relay.stores(), test)
    }

    fn select(&self, mut stores: BTreeSet<u64>, test: impl Fn(&Audience) -> bool) -> BTreeSet<u64> {
        if stores.is_empty() {
            return stores;
        }
        let (mut by_store, now) = (self.by_store.lock(), Instant::now());
        by_store.retain(|store, _| stores.contains(store));
        stores.retain(|store| {
            if by_store.get(store).is_none_or(|it| it.asked_at + RENEW <= now) {
                let (number, lease) =
                    (self.relay.ticket().0, by_store.remove(store).and_then(|it| it.lease));
                by_store.insert(*store, Known { asked_at: now, awaited: Some(number), lease });
                self.relay.send(*store, DoorMessage::AskLease(number));
            }
            let lease = by_store.get(store).and_then(|it| it.lease.as_ref());
            lease.is_none_or(|(audience, until)| *until <= now || test(audience))
        });
        stores
    }

    /// Takes a lease, if it answers the last request.
    pub(super) fn granted(&self, store: u64, number: u64, names: Vec<(Topic, Bytes)>) {
        let mut audience = Audience::default();
        for (topic, name) in names {
            // A copy, since it is a slice of a large buffer.
            audience.0[topic as usize].insert(Bytes::copy_from_slice(&name));
        }
        let mut by_store = self.by_store.lock();
        if let Some(known) = by_store.get_mut(&store).filter(|it| it.awaited == Some(number)) {
            known.lease = Some((audience, known.asked_at + VALID));
        }
    }

    /// Drops the lease that a store has granted, and ignores its answer to the request in flight.
    pub(super) fn ended(&self, store: u64) {
        if let Some(known) = self.by_store.lock().get_mut(&store) {
            (known.awaited, known.lease) = (None, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audiences() -> Audiences {
        Audiences::new(Arc::new(Relay::new(None, 1, Arc::default())))
    }

    /// Returns the receivers of a publication among the stores 2 and 3.
    fn receivers(audiences: &Audiences, topic: Topic, channel: &str) -> Vec<u64> {
        Vec::from_iter(audiences.select([2, 3].into(), |it| it.hears(topic, channel.as_bytes())))
    }

    fn awaited(audiences: &Audiences, store: u64) -> u64 {
        audiences.by_store.lock()[&store].awaited.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_is_left_out_only_while_a_lease_shows_no_subscriber() {
        let audiences = audiences();
        assert_eq!(receivers(&audiences, Topic::Channel, "news"), [2, 3]);
        tokio::time::advance(RENEW / 2).await;
        let names = [(Topic::Channel, "news"), (Topic::Pattern, "a*"), (Topic::Shard, "part")];
        let names = names.map(|(topic, name)| (topic, Bytes::from(name)));
        audiences.granted(2, awaited(&audiences, 2), names.into());
        for (topic, channel, stores) in [
            (Topic::Channel, "news", &[2, 3][..]),
            (Topic::Channel, "all", &[2, 3]),
            (Topic::Shard, "part", &[2, 3]),
            (Topic::Channel, "part", &[3]),
            (Topic::Shard, "news", &[3]),
            (Topic::Shard, "all", &[3]),
        ] {
            assert_eq!(receivers(&audiences, topic, channel), stores, "{topic:?} {channel}");
        }
        tokio::time::advance(VALID - RENEW / 2).await;
        assert_eq!(receivers(&audiences, Topic::Channel, "part"), [2, 3], "since its request");
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_its_end_or_another_request_has_overtaken_is_void() {
        let audiences = audiences();
        receivers(&audiences, Topic::Channel, "news");
        let numbers = [2, 3].map(|store| awaited(&audiences, store));
        audiences.ended(2);
        audiences.granted(2, numbers[0], Vec::new());
        assert_eq!(receivers(&audiences, Topic::Channel, "news"), [2, 3]);
        tokio::time::advance(RENEW).await;
        receivers(&audiences, Topic::Channel, "news");
        audiences.granted(3, numbers[1], Vec::new());
        assert_eq!(receivers(&audiences, Topic::Channel, "news"), [2, 3]);
    }
}
