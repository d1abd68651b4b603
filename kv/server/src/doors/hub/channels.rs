//! The subscribers of a store: [`Channels`], [`Subscriber`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use proto::doors::{Counts, Topic};
use tokio::sync::Notify;
use types::glob;

use crate::doors::connection::Connection;

/// Bytes of publications that may wait for one subscriber. Its connection is closed beyond that.
pub(crate) const QUEUED_BYTES_MAX: usize = 32 << 20;

/// Bytes that a publication takes in a queue beside its own.
const PUBLICATION_BYTES: usize = 128;

/// Bytes that a name takes in a list beside its own.
const NAME_BYTES: usize = 16;

const TOPICS: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];

/// The queues of the subscribers of each name, by the ids of their connections.
type Table = BTreeMap<Bytes, BTreeMap<u64, Arc<Queue>>>;

/// The subscriptions of a store's clients, by topic.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    tables: RwLock<[Table; 3]>,
    /// Changed under the lock of the tables.
    additions: AtomicU64,
}

/// A message for a subscriber.
#[derive(Debug)]
pub(crate) struct Publication {
    pub(crate) topic: Topic,
    /// The channel or the pattern that it has subscribed to.
    pub(crate) name: Bytes,
    pub(crate) channel: Bytes,
    pub(crate) message: Bytes,
}

#[derive(Debug)]
struct Queue {
    connection: Arc<Connection>,
    /// The publications, and their size in bytes.
    waiting: Mutex<(Vec<Publication>, usize)>,
    filled: Notify,
}

/// The subscriptions of one connection. They end when it is dropped.
#[derive(Debug)]
pub(crate) struct Subscriber {
    channels: Arc<Channels>,
    queue: Arc<Queue>,
    names: [BTreeSet<Bytes>; 3],
}

impl Channels {
    /// Queues a message, if there is one, for the subscribers of a channel, and counts them.
    pub(super) fn publish(&self, topic: Topic, channel: &Bytes, message: Option<&Bytes>) -> u64 {
        let tables = self.tables.read();
        let patterns = tables[Topic::Pattern as usize]
            .iter()
            .filter(|(it, _)| topic == Topic::Channel && glob::matches(it, channel));
        let exact = tables[topic as usize].get_key_value(channel).map(|it| (topic, it));
        // Copies, since they may be slices of a large buffer.
        let mut copies = None;
        let mut count = 0;
        for (topic, (name, queues)) in
            exact.into_iter().chain(patterns.map(|it| (Topic::Pattern, it)))
        {
            count += queues.len() as u64;
            let Some(message) = message else { continue };
            let (channel, message) = copies.get_or_insert_with(|| {
                (Bytes::copy_from_slice(channel), Bytes::copy_from_slice(message))
            });
            for queue in queues.values() {
                queue.push(Publication {
                    topic,
                    name: name.clone(),
                    channel: channel.clone(),
                    message: message.clone(),
                });
            }
        }
        count
    }

    pub(super) fn subscribers(&self, topic: Topic, names: &[Bytes]) -> Counts {
        let table = &self.tables.read()[topic as usize];
        let names: BTreeSet<&Bytes> = names.iter().collect();
        names
            .into_iter()
            .filter_map(|name| Some((name.clone(), table.get(name)?.len() as u64)))
            .collect()
    }

    pub(super) fn subscriptions(&self, topic: Topic, pattern: &[u8]) -> Counts {
        let table = &self.tables.read()[topic as usize];
        let matching = table.iter().filter(|(name, _)| glob::matches(pattern, name));
        matching.map(|(name, queues)| (name.clone(), queues.len() as u64)).collect()
    }

    /// Returns all names that have subscribers, unless they take more than a number of bytes.
    pub(super) fn names(&self, mut bytes_max: usize) -> Option<Vec<(Topic, Bytes)>> {
        let (tables, mut names) = (self.tables.read(), Vec::new());
        for topic in TOPICS {
            for name in tables[topic as usize].keys() {
                bytes_max = bytes_max.checked_sub(name.len() + NAME_BYTES)?;
                names.push((topic, name.clone()));
            }
        }
        Some(names)
    }

    /// Returns the number of times that a name has got its first subscriber.
    pub(super) fn additions(&self) -> u64 {
        self.additions.load(SeqCst)
    }

    /// Returns the number of names that have subscribers here.
    pub(crate) fn len(&self, topic: Topic) -> usize {
        self.tables.read()[topic as usize].len()
    }
}

impl Queue {
    fn push(&self, publication: Publication) {
        let (publications, bytes) = &mut *self.waiting.lock();
        let was_within = *bytes <= QUEUED_BYTES_MAX;
        *bytes += publication.channel.len() + publication.message.len() + PUBLICATION_BYTES;
        if *bytes <= QUEUED_BYTES_MAX {
            publications.push(publication);
            self.filled.notify_one();
        } else if was_within {
            log::info!("a subscriber that reads too slowly is closed"; "id" => self.connection.id,
                "peer" => self.connection.peer.to_string());
            self.connection.close();
        }
    }
}

impl Subscriber {
    pub(crate) fn new(channels: &Arc<Channels>, connection: &Arc<Connection>) -> Subscriber {
        let queue = Queue {
            connection: Arc::clone(connection),
            waiting: Mutex::default(),
            filled: Notify::new(),
        };
        Subscriber {
            channels: Arc::clone(channels),
            queue: Arc::new(queue),
            names: Default::default(),
        }
    }

    pub(crate) fn names(&self, topic: Topic) -> &BTreeSet<Bytes> {
        &self.names[topic as usize]
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.iter().all(BTreeSet::is_empty)
    }

    pub(crate) fn subscribe(&mut self, topic: Topic, name: &[u8]) {
        let (name, queue) = (Bytes::copy_from_slice(name), Arc::clone(&self.queue));
        self.channels.tables.write()[topic as usize]
            .entry(name.clone())
            .or_insert_with(|| {
                self.channels.additions.fetch_add(1, SeqCst);
                BTreeMap::new()
            })
            .insert(queue.connection.id, queue);
        self.names[topic as usize].insert(name);
        self.show();
    }

    pub(crate) fn unsubscribe(&mut self, topic: Topic, name: &[u8]) {
        self.names[topic as usize].remove(name);
        self.show();
        let table = &mut self.channels.tables.write()[topic as usize];
        if let Some(queues) = table.get_mut(name) {
            queues.remove(&self.queue.connection.id);
            if queues.is_empty() {
                table.remove(name);
            }
        }
    }

    /// Waits until there may be publications.
    pub(crate) async fn filled(&self) {
        self.queue.filled.notified().await;
    }

    pub(crate) fn take(&self) -> Vec<Publication> {
        std::mem::take(&mut *self.queue.waiting.lock()).0
    }

    fn show(&self) {
        self.queue.connection.names.lock().subscriptions = self.names.each_ref().map(BTreeSet::len);
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for topic in TOPICS {
            for name in std::mem::take(&mut self.names[topic as usize]) {
                self.unsubscribe(topic, &name);
            }
        }
    }
}
