//! The publication of keyspace events at all stores: [`Notifier`].

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use node::{Cause, Removed};
use parking_lot::Mutex;
use proto::doors::{DoorMessage, Question, Ticket, Topic};
use types::events::Event;
use types::layout;

use super::audiences::Audiences;
use super::channels::Channels;
use super::relay::Relay;
use crate::config::EventClasses;

/// Number of events in a message. With the longest keys it stays below the limit of the relay.
const MESSAGE_EVENTS_MAX: usize = 100;

/// Publishes events to the subscribers of this store, and sends them to the others that may have some.
#[derive(Debug)]
pub(crate) struct Notifier {
    relay: Arc<Relay>,
    channels: Arc<Channels>,
    audiences: Arc<Audiences>,
    classes: AtomicU16,
    /// When `CONFIG SET` last changed the classes, at any store.
    changed: Mutex<Option<Ticket>>,
    /// Number of keys that this store has removed because they had expired.
    pub(crate) expired: AtomicU64,
}

impl Notifier {
    pub(super) fn new(
        relay: Arc<Relay>,
        channels: Arc<Channels>,
        audiences: Arc<Audiences>,
        classes: EventClasses,
    ) -> Notifier {
        let (classes, changed, expired) = (classes.0.into(), Mutex::default(), AtomicU64::new(0));
        Notifier { relay, channels, audiences, classes, changed, expired }
    }

    pub(crate) fn classes(&self) -> EventClasses {
        EventClasses(self.classes.load(Relaxed))
    }

    /// Changes the classes here. The other stores learn of it from [`Notifier::setting`].
    pub(crate) fn set(&self, classes: EventClasses) {
        let mut changed = self.changed.lock();
        // The clock of the store that changed them last may be ahead.
        let (now, store) = self.relay.ticket();
        *changed = Some((changed.map_or(now, |(last, _)| now.max(last + 1)), store));
        self.classes.store(classes.0, Relaxed);
    }

    /// Returns the question that gives another store the classes, if they were changed since the start.
    pub(crate) fn setting(&self) -> Option<Question> {
        self.changed.lock().map(|ticket| Question::Notify(self.classes().to_string(), ticket))
    }

    /// Takes the classes of another store, if they are newer.
    pub(super) fn adopt(&self, classes: &str, ticket: Ticket) {
        let mut changed = self.changed.lock();
        if let Ok(EventClasses(bits)) = classes.parse()
            && *changed < Some(ticket)
        {
            *changed = Some(ticket);
            self.classes.store(bits, Relaxed);
        }
    }

    /// Publishes the events of the chosen classes, at all stores.
    pub(crate) fn publish(&self, mut events: Vec<Event>) {
        let classes = self.classes();
        events.retain(|(name, _)| classes.includes(name));
        for events in events.chunks(MESSAGE_EVENTS_MAX) {
            let channels: Vec<Bytes> = events.iter().flat_map(|it| self.deliver(it)).collect();
            let stores = self
                .audiences
                .stores(|audience| channels.iter().any(|it| audience.hears(Topic::Channel, it)));
            for store in stores {
                let sent =
                    events.iter().map(|(name, (cf, key))| (name.clone(), (*cf as u8, key.clone())));
                self.relay.send(store, DoorMessage::Events(sent.collect()));
            }
        }
    }

    /// Publishes the events of keys that the node has removed.
    pub(super) fn removed(&self, (cause, keys): Removed) {
        let name = if cause == Cause::Expired { "expired" } else { "evicted" };
        self.expired
            .fetch_add(if cause == Cause::Expired { keys.len() as u64 } else { 0 }, Relaxed);
        self.publish(keys.into_iter().map(|key| (name.into(), key)).collect());
    }

    /// Publishes an event to the subscribers of this store. Returns its channels.
    pub(super) fn deliver(&self, (event, key): &Event) -> Vec<Bytes> {
        let Some((database, name)) = layout::name(key) else { return Vec::new() };
        let kinds = [('K', "keyspace", &name, event), ('E', "keyevent", event, &name)];
        let mut channels = Vec::new();
        for (_, kind, subject, message) in kinds.into_iter().filter(|it| self.classes().has(it.0)) {
            let channel =
                Bytes::from([format!("__{kind}@{database}__:").as_bytes(), subject].concat());
            self.channels.publish(Topic::Channel, &channel, Some(message));
            channels.push(channel);
        }
        channels
    }
}
