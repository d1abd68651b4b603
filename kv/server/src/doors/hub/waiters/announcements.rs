//! The announcements of the clients that are blocked on one key: [`Announcements`].
//!
//! Any store may write the key, so all must know which stores to wake. They learn it from one broadcast, and then from a list
//! that each store sends every second. Only the *rivals*, which have clients in the queue themselves, need the order of those
//! clients. So only they hear of each change, and the cost of serving a client does not grow with the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::doors::Ticket;
use tokio::time::Instant;

/// Time for which an announcement counts unless it is repeated.
const LIFE: Duration = Duration::from_secs(3);

/// Age of a broadcast at which a change goes to all stores again. The rest of its life suffices for the next list.
const RENEW: Duration = Duration::from_millis(1500);

/// The announcements that this store has made and received. It reads no clock.
#[derive(Debug, Default)]
pub(super) struct Announcements {
    /// The oldest ticket at each other store that has had a client lately, and the expiry of that announcement.
    rivals: BTreeMap<u64, (Option<Ticket>, Instant)>,
    /// Time at which all stores were last told.
    broadcast_at: Option<Instant>,
}

impl Announcements {
    /// Returns the stores that may have blocked clients.
    pub(super) fn rivals(&self) -> impl Iterator<Item = u64> {
        self.rivals.keys().copied()
    }

    /// Whether a client with an older ticket is blocked at another store.
    pub(super) fn has_before(&self, ticket: Ticket, now: Instant) -> bool {
        self.rivals
            .values()
            .any(|(other, until)| other.is_some_and(|it| it < ticket) && *until > now)
    }

    /// Records the oldest ticket of another store. Returns whether that store is a new rival.
    pub(super) fn received(&mut self, store: u64, oldest: Option<Ticket>, now: Instant) -> bool {
        self.rivals.insert(store, (oldest, now + LIFE)).is_none()
    }

    pub(super) fn broadcast(&mut self, now: Instant) {
        self.broadcast_at = Some(now);
    }

    /// Whether some stores may not know, or may soon forget, that they have to wake this one.
    pub(super) fn needs_broadcast(&self, now: Instant) -> bool {
        self.broadcast_at.is_none_or(|it| it + RENEW <= now)
    }

    /// Whether other stores may hold a ticket of this one. It can be outdated unless they are rivals.
    pub(super) fn is_known(&self) -> bool {
        self.broadcast_at.is_some()
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.rivals.retain(|_, (_, until)| *until > now);
        self.broadcast_at.take_if(|it| *it + LIFE <= now);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rivals.is_empty() && !self.is_known()
    }
}
