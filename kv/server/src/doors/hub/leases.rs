//! Promises to other stores that this one has no further subscriptions: [`Leases`].
//!
//! ```text
//!  publisher's store                    subscriber's store
//!    AskLease ────────────────────────>
//!             <──────────────────────── Lease: all names that have subscribers
//!    publishes no other names here      SUBSCRIBE to another name
//!             <──────────────────────── EndLease
//!    answer ──────────────────────────> confirms the subscription
//! ```
//!
//! So a client misses no publication that begins after its confirmation. It waits for a holder that does not answer until the
//! lease is over. A holder asks again only after a while, which bounds the cost of many short subscriptions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::doors::{DoorMessage, Question};
use tokio::time::{Instant, sleep_until};

use super::channels::Channels;
use super::relay::Relay;

/// Time for which a lease binds the store that grants it.
pub(super) const LEASE: Duration = Duration::from_secs(1);

/// Maximum size of the names in a lease, in bytes. A store with more grants none.
const NAMES_BYTES_MAX: usize = 32 << 10;

/// The leases that this store has granted.
#[derive(Debug)]
pub(super) struct Leases {
    relay: Arc<Relay>,
    channels: Arc<Channels>,
    /// The oldest first. A renewal does not replace the earlier lease, which its holder uses until the new one arrives.
    granted: Mutex<Vec<Granted>>,
    /// Expiry of the leases that this store may have granted before its restart.
    forgotten_until: Instant,
}

#[derive(Debug)]
struct Granted {
    holder: u64,
    /// [`Channels::additions`] at that time.
    additions: u64,
    until: Instant,
}

impl Leases {
    pub(super) fn new(relay: Arc<Relay>, channels: Arc<Channels>) -> Leases {
        let forgotten = if relay.is_in_cluster() { LEASE } else { Duration::ZERO };
        let forgotten_until = Instant::now() + forgotten;
        Leases { relay, channels, granted: Mutex::default(), forgotten_until }
    }

    /// Grants a lease in answer to the request `number`, unless there are too many names.
    pub(super) fn grant(&self, holder: u64, number: u64) {
        // The lock is taken first, so that a subscription is either among the names or finds the lease.
        let (mut granted, now) = (self.granted.lock(), Instant::now());
        granted.retain(|it| it.until > now);
        let additions = self.channels.additions();
        if let Some(names) = self.channels.names(NAMES_BYTES_MAX) {
            granted.push(Granted { holder, additions, until: now + LEASE });
            self.relay.send(holder, DoorMessage::Lease(number, names));
        }
    }

    /// Returns once no store uses a lease that lacks one of the present subscriptions.
    pub(super) async fn end_outdated(&self) {
        let (additions, now) = (self.channels.additions(), Instant::now());
        let (mut holders, mut until) = (BTreeSet::new(), now);
        for it in self.granted.lock().iter().filter(|it| it.additions < additions && it.until > now)
        {
            holders.insert(it.holder);
            until = it.until;
        }
        if !holders.is_empty() {
            self.relay.tell(holders, Question::EndLease, until).await;
            // Each outdated lease has been revoked or has expired.
            self.granted.lock().retain(|it| it.additions >= additions);
        }
        if now < self.forgotten_until {
            sleep_until(self.forgotten_until).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::doors::Topic;
    use proto::outcome::Time;

    use super::*;
    use crate::doors::connection::{Connections, Door};
    use crate::doors::hub::Subscriber;

    /// Returns the time for which a confirmation waits. No holder answers.
    async fn wait(leases: &Leases) -> Duration {
        let began = Instant::now();
        leases.end_outdated().await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_subscription_outwaits_the_leases_that_lack_it_and_no_others() {
        let channels = Arc::new(Channels::default());
        let leases =
            Leases::new(Arc::new(Relay::new(None, 1, Arc::default())), Arc::clone(&channels));
        let (all, address) = (Arc::new(Connections::new(1)), ([127, 0, 0, 1], 1).into());
        let client = all.enter(Door::Resp, (address, address), 0, Time(0)).unwrap();
        let mut subscriber = Subscriber::new(&channels, &client.connection);
        subscriber.subscribe(Topic::Channel, b"old");
        leases.grant(2, 1);
        subscriber.subscribe(Topic::Channel, b"old");
        assert_eq!(wait(&leases).await, Duration::ZERO);
        tokio::time::advance(LEASE / 4).await;
        subscriber.subscribe(Topic::Channel, b"new");
        leases.grant(2, 2);
        let both = tokio::join!(wait(&leases), wait(&leases));
        assert_eq!(both, (LEASE * 3 / 4, LEASE * 3 / 4), "the second lease may not have arrived");
        assert_eq!(wait(&leases).await, Duration::ZERO);
    }
}
