//! How the Redis clients of all stores reach each other: [`Hub`].
//!
//! All of it is in memory, and none of it guards data: what a client takes from a list, or a script writes, is decided by
//! the node alone. The hub tells clients when to try.

mod channels;
mod relay;
mod reservations;
mod scripts;
mod waiters;

use std::sync::Arc;

use bytes::Bytes;
use proto::doors::{Counts, DoorMessage, Question};

pub(crate) use channels::{Channels, Publication, Subscriber};
pub(crate) use relay::Relay;
pub(crate) use reservations::Reservations;
pub(crate) use scripts::Scripts;
pub(crate) use waiters::{Baton, Handover, Place, Unblocked, Waiters, Wake};

use crate::clock::Clock;
use crate::drive::Mode;

/// The subscribers, blocked clients and scripts of a store.
#[derive(Debug)]
pub(crate) struct Hub {
    pub(crate) relay: Arc<Relay>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) reservations: Reservations,
    pub(crate) scripts: Scripts,
}

impl Hub {
    pub(crate) fn new(mode: &Mode, store: u64, clock: &Arc<Clock>) -> Hub {
        let cluster = match mode {
            Mode::Cluster(cluster) => Some(Arc::clone(cluster)),
            Mode::Solo(_) => None,
        };
        let relay = Arc::new(Relay::new(cluster, store, Arc::clone(clock)));
        Hub {
            channels: Arc::default(),
            waiters: Arc::new(Waiters::new(Arc::clone(&relay))),
            reservations: Reservations::new(Arc::clone(&relay)),
            scripts: Scripts::default(),
            relay,
        }
    }

    /// Handles the messages of other stores, for the life of the server.
    pub(crate) async fn follow(&self) {
        while let Some((from, message)) = self.relay.receive().await {
            match message {
                DoorMessage::Ask(id, question) => {
                    self.relay.send(from, DoorMessage::Answer(id, self.answer(&question)))
                }
                DoorMessage::Answer(id, counts) => self.relay.answered(from, id, counts),
                DoorMessage::Waiting(key, since) => self.waiters.note_remote(from, key, since),
                DoorMessage::Wake(key) => self.waiters.wake_from_remote(key),
                DoorMessage::Reserve(ticket, keys, ms) => {
                    self.reservations.note_remote(ticket, keys, ms)
                }
                DoorMessage::Release(ticket) => self.reservations.release(ticket),
                _ => {}
            }
        }
    }

    /// Asks this store and all others that answer in time.
    pub(crate) async fn ask(&self, question: Question) -> Counts {
        let mut counts = self.answer(&question);
        counts.extend(self.relay.ask(question).await);
        counts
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
            _ => Vec::new(),
        }
    }
}
