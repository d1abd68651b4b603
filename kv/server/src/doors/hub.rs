//! How the Redis clients of all stores reach each other: [`Hub`].
//!
//! All of it is in memory, and none of it guards data: what a client takes from a list, or a script writes, is decided by
//! the node alone. The hub tells clients when to try.

mod audiences;
mod channels;
mod leases;
mod monitors;
mod notifier;
mod relay;
mod reservations;
mod runs;
mod scripts;
mod waiters;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::Cf;
use futures_util::future::join_all;
use node::Removed;
use parking_lot::Mutex;
use proto::doors::{Counts, DoorMessage, Question};
use tokio::sync::mpsc::UnboundedReceiver;

pub(crate) use channels::{Channels, Publication, QUEUED_BYTES_MAX, Subscriber};
pub(crate) use monitors::{Monitor, Monitors};
pub(crate) use notifier::Notifier;
pub(crate) use relay::Relay;
pub(crate) use reservations::{Reservation, Reservations};
pub(crate) use runs::{Run, Runs};
pub(crate) use scripts::Scripts;
pub(crate) use waiters::{Baton, Handover, Place, Rivalry, Unblocked, Waiters, Wake};

use self::audiences::Audiences;
use self::leases::Leases;
use crate::clock::Clock;
use crate::config::Config;
use crate::drive::Mode;

/// Interval at which a changed setting and the blocked clients are announced again, for the stores that have missed them.
const REPEAT_EVERY: Duration = Duration::from_secs(1);

/// Number and bytes of a client's publications at which it waits for the other stores, whose queues would drop more.
const UNANSWERED_MAX: usize = 24;
const UNANSWERED_BYTES_MAX: usize = 64 << 10;

/// The subscribers, blocked clients and scripts of a store.
#[derive(Debug)]
pub(crate) struct Hub {
    pub(crate) relay: Arc<Relay>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) monitors: Arc<Monitors>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) reservations: Reservations,
    pub(crate) scripts: Scripts,
    /// The libraries of functions that were called here.
    pub(crate) libraries: Scripts,
    pub(crate) runs: Runs,
    pub(crate) notifier: Notifier,
    audiences: Arc<Audiences>,
    leases: Leases,
    /// The keys that the node removes, until [`Hub::follow`] takes it.
    removals: Mutex<Option<UnboundedReceiver<Removed>>>,
}

impl Hub {
    pub(crate) fn new(
        mode: &Mode,
        config: &Config,
        clock: &Arc<Clock>,
        removals: UnboundedReceiver<Removed>,
    ) -> Hub {
        let cluster = match mode {
            Mode::Cluster(cluster) => Some(Arc::clone(cluster) as _),
            Mode::Solo => None,
        };
        let relay = Arc::new(Relay::new(cluster, config.store_id, Arc::clone(clock)));
        let (channels, classes) = (Arc::default(), config.notify_keyspace_events);
        let audiences = Arc::new(Audiences::new(Arc::clone(&relay)));
        Hub {
            notifier: Notifier::new(
                Arc::clone(&relay),
                Arc::clone(&channels),
                Arc::clone(&audiences),
                classes,
            ),
            audiences,
            leases: Leases::new(Arc::clone(&relay), Arc::clone(&channels)),
            removals: Mutex::new(Some(removals)),
            channels,
            monitors: Arc::default(),
            waiters: Arc::new(Waiters::new(Arc::clone(&relay))),
            reservations: Reservations::new(Arc::clone(&relay)),
            scripts: Scripts::default(),
            libraries: Scripts::default(),
            runs: Runs::default(),
            relay,
        }
    }

    /// Handles what the other stores and the node tell it, for the life of the server.
    pub(crate) async fn follow(&self) {
        tokio::join!(self.follow_stores(), self.follow_removals(), self.repeat_announcements());
    }

    async fn follow_removals(&self) {
        let Some(mut removals) = self.removals.lock().take() else { return };
        while let Some(removed) = removals.recv().await {
            self.notifier.removed(removed);
        }
    }

    async fn repeat_announcements(&self) {
        while self.relay.is_in_cluster() {
            tokio::time::sleep(REPEAT_EVERY).await;
            if let Some(setting) = self.notifier.setting() {
                self.relay.broadcast(&DoorMessage::Ask(0, setting));
            }
            self.waiters.repeat().await;
        }
    }

    async fn follow_stores(&self) {
        while let Some((from, message)) = self.relay.receive().await {
            match message {
                DoorMessage::AskLease(number) => self.leases.grant(from, number),
                DoorMessage::Lease(number, names) => self.audiences.granted(from, number, names),
                DoorMessage::Ask(id, question) => {
                    if question == Question::EndLease {
                        self.audiences.ended(from);
                    }
                    self.relay.send(from, DoorMessage::Answer(id, self.answer(&question)))
                }
                DoorMessage::Answer(id, counts) => self.relay.answered(from, id, counts),
                DoorMessage::Waiting(key, since) => self.waiters.note_remote(from, key, since),
                DoorMessage::StillWaiting(list) => self.waiters.note_list(from, list),
                DoorMessage::Wake(key) => self.waiters.wake_from_remote(key),
                DoorMessage::Reserve(ticket, keys, ms) => {
                    self.reservations.note_remote(ticket, keys, ms)
                }
                DoorMessage::Release(ticket) => self.reservations.release(ticket),
                DoorMessage::Events(events) => {
                    let event = |(name, (cf, key))| Some((name, (Cf::from_number(cf)?, key)));
                    events
                        .into_iter()
                        .filter_map(event)
                        .for_each(|it| drop(self.notifier.deliver(&it)));
                }
                _ => {}
            }
        }
    }

    /// Returns once the publications of all stores reach the subscriptions that this one has now.
    pub(crate) async fn announce_subscriptions(&self) {
        self.leases.end_outdated().await;
    }

    /// Asks this store and all others that answer in time. A publication goes only to those that may have a receiver.
    pub(crate) async fn ask(&self, question: Question) -> Counts {
        let mut counts = self.answer(&question);
        let stores = match &question {
            Question::Publish(topic, name, _) => self.audiences.stores(|it| it.hears(*topic, name)),
            _ => self.relay.stores(),
        };
        counts.extend(self.relay.ask(stores, question).await);
        counts
    }

    /// Asks all stores, and returns the sum of their numbers.
    pub(crate) async fn count(&self, question: Question) -> u64 {
        self.ask(question).await.iter().map(|(_, count)| count).sum()
    }

    /// Sends publications in their order, and returns the number of receivers of each.
    pub(crate) async fn publish(&self, publications: Vec<Question>) -> Vec<u64> {
        let (mut left, mut receivers) = (publications.into_iter().peekable(), Vec::new());
        while left.peek().is_some() {
            let (mut asked, mut bytes) = (Vec::new(), 0);
            while asked.len() < UNANSWERED_MAX
                && bytes < UNANSWERED_BYTES_MAX
                && let Some(question) = left.next()
            {
                if let Question::Publish(_, channel, Some(message)) = &question {
                    bytes += channel.len() + message.len();
                }
                asked.push(self.count(question));
            }
            // Each is sent when it is first polled, so they leave in order.
            receivers.extend(join_all(asked).await);
        }
        receivers
    }

    fn answer(&self, question: &Question) -> Counts {
        match question {
            Question::Publish(topic, channel, message) => {
                vec![(Bytes::new(), self.channels.publish(*topic, channel, message.as_ref()))]
            }
            Question::Subscribers(topic, names) => self.channels.subscribers(*topic, names),
            Question::Subscriptions(topic, pattern) => self.channels.subscriptions(*topic, pattern),
            Question::Script(digest) => {
                self.scripts.get(digest).map(|source| (source, 1)).into_iter().collect()
            }
            Question::FlushScripts => {
                self.scripts.flush();
                Vec::new()
            }
            Question::Notify(classes, ticket) => {
                self.notifier.adopt(classes, *ticket);
                Vec::new()
            }
            _ => Vec::new(),
        }
    }
}
