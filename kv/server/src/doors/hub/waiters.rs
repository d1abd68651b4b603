//! The blocked clients of a store: [`Waiters`].
//!
//! A write of a key sends a [`Baton`] along the key's queue, from the oldest client on. Whoever has it tries its command
//! again. Stores [announce](announcements) the oldest ticket of each queue: so a write wakes only the stores that wait, and
//! a client leaves its turn to an older one at another store, until that store tells that it is served. Clients also look for
//! themselves every second, in case a message was lost.

mod announcements;
mod baton;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use engine::Cf;
use parking_lot::Mutex;
use proto::doors::{self, DoorMessage, Ticket};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use types::Group;
use types::layout::Key;

pub(crate) use self::baton::{Baton, Handover};

use self::announcements::Announcements;
use super::relay::Relay;

/// Bytes of keys at which a list of queues goes on in another message.
const LIST_BYTES: usize = 64 << 10;

/// Pause between those messages, so that a long list does not fill the queues of the connections.
const LIST_PAUSE: Duration = Duration::from_millis(1);

/// The queues of all keys.
#[derive(Debug)]
pub(crate) struct Waiters {
    relay: Arc<Relay>,
    state: Mutex<State>,
    /// Number of queues, which writers read without the lock.
    queues: AtomicUsize,
}

#[derive(Debug, Default)]
struct State {
    queues: BTreeMap<Key, Queue>,
    /// The blocked connections, by their ids.
    blocked: BTreeMap<u64, mpsc::UnboundedSender<Wake>>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The clients here.
    local: BTreeMap<Ticket, Waiter>,
    /// The oldest of them, from the moment that one is blocked.
    announced: Option<Ticket>,
    announcements: Announcements,
    /// The client that has left the last write to older ones at other stores.
    deferred: Option<Ticket>,
}

#[derive(Debug)]
struct Waiter {
    /// The kind of elements that it competes for, if any.
    kind: Option<Rivalry>,
    sender: mpsc::UnboundedSender<Wake>,
    /// Whether it is the first holder of a baton from a local write, and so will probably be served.
    is_claimed: bool,
}

impl Queue {
    fn has_remote_before(&self, ticket: Ticket) -> bool {
        self.announcements.has_before(ticket, Instant::now())
    }

    fn is_unused(&self) -> bool {
        self.local.is_empty() && self.announcements.is_empty()
    }

    /// Ends the deferral if no older client is left at another store. Returns whether it did.
    fn end_deferral(&mut self) -> bool {
        let is_over = self.deferred.is_some_and(|it| !self.has_remote_before(it));
        if is_over {
            self.deferred = None;
        }
        is_over
    }
}

/// The items that blocked clients compete for. Once one client has found none, its rivals are not woken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rivalry {
    /// The elements of a type of collection.
    Elements(Group),
    /// The new entries of a stream, for the consumer group of this name.
    Entries(Bytes),
}

/// Why a blocked client goes on.
#[derive(Debug)]
pub(crate) enum Wake {
    Turn(Baton),
    Unblocked(Unblocked),
}

/// How `CLIENT UNBLOCK` ends a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unblocked {
    Timeout,
    Error,
}

/// A client's place in the queues of its keys. It leaves them when it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    waiters: Arc<Waiters>,
    keys: Vec<Key>,
    ticket: Ticket,
    connection: u64,
    sender: mpsc::UnboundedSender<Wake>,
    pub(crate) wakes: mpsc::UnboundedReceiver<Wake>,
}

fn on_wire((cf, key): &Key) -> doors::Key {
    (*cf as u8, key.clone())
}

impl Waiters {
    pub(super) fn new(relay: Arc<Relay>) -> Waiters {
        Waiters { relay, state: Mutex::default(), queues: AtomicUsize::new(0) }
    }

    /// Whether nobody waits for any key.
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.load(SeqCst) == 0
    }

    /// Whether a client of this store waits for a key.
    pub(crate) fn is_awaited(&self, key: &Key) -> bool {
        self.state.lock().queues.get(key).is_some_and(|it| !it.local.is_empty())
    }

    /// Returns the number of blocked clients.
    pub(crate) fn blocked(&self) -> usize {
        self.state.lock().blocked.len()
    }

    /// Returns the keys that somebody waits for.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.state.lock().queues.keys().cloned().collect()
    }

    /// Queues a client. It does so before its first attempt, so that it misses no write.
    pub(crate) fn enter(
        self: &Arc<Self>,
        keys: &[Key],
        kind: Option<Rivalry>,
        connection: u64,
    ) -> Place {
        let keys: Vec<Key> =
            keys.iter().map(|(cf, key)| (*cf, Bytes::copy_from_slice(key))).collect();
        let (ticket, (sender, wakes)) = (self.relay.ticket(), mpsc::unbounded_channel());
        for key in &keys {
            let waiter = Waiter { kind: kind.clone(), sender: sender.clone(), is_claimed: false };
            self.update(key, |queue| drop(queue.local.insert(ticket, waiter)));
        }
        Place { waiters: Arc::clone(self), keys, ticket, connection, sender, wakes }
    }

    /// Wakes the clients that wait for a key, at all stores. `writer` is called if any are here.
    pub(crate) fn wake(
        self: &Arc<Self>,
        key: &Key,
        writer: impl FnOnce() -> Option<mpsc::Sender<()>>,
    ) {
        let state = self.state.lock();
        let Some(queue) = state.queues.get(key) else { return };
        self.relay.send_each(queue.announcements.rivals(), &DoorMessage::Wake(on_wire(key)));
        let is_awaited = !queue.local.is_empty();
        drop(state);
        if is_awaited {
            Baton::start(self, key.clone(), writer());
        }
    }

    /// Ends the command of a blocked connection. Returns whether there is one.
    pub(crate) fn unblock(&self, connection: u64, how: Unblocked) -> bool {
        let sender = self.state.lock().blocked.get(&connection).cloned();
        sender.is_some_and(|it| it.send(Wake::Unblocked(how)).is_ok())
    }

    pub(super) fn wake_from_remote(self: &Arc<Self>, (cf, key): doors::Key) {
        Cf::from_number(cf).into_iter().for_each(|cf| Baton::start(self, (cf, key.clone()), None));
    }

    /// Takes a change of another store's oldest ticket.
    pub(super) fn note_remote(
        self: &Arc<Self>,
        store: u64,
        key: doors::Key,
        since: Option<Ticket>,
    ) {
        // The key may have been written here before this store knew.
        if self.note(store, key.clone(), since) && since.is_some() {
            self.relay.send(store, DoorMessage::Wake(key));
        }
    }

    /// Takes a part of another store's list. It wakes nobody, since clients look for themselves as often as lists come.
    pub(super) fn note_list(self: &Arc<Self>, store: u64, list: Vec<(doors::Key, Ticket)>) {
        for (key, since) in list {
            self.note(store, key, Some(since));
        }
    }

    /// Lists the queues with blocked clients to all stores, and forgets the announcements that have expired.
    pub(super) async fn repeat(&self) {
        let mut next = self.repeat_from((Cf::Default, Bytes::new()));
        while let Some(key) = next {
            sleep(LIST_PAUSE).await;
            next = self.repeat_from(key);
        }
    }

    /// Does that for as many keys as one message takes. Returns the next key, if there is one.
    fn repeat_from(&self, first: Key) -> Option<Key> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let (mut list, mut unused, mut bytes, mut next) = (Vec::new(), Vec::new(), 0, None);
        for (key, queue) in state.queues.range_mut(first..) {
            if bytes >= LIST_BYTES {
                next = Some(key.clone());
                break;
            }
            queue.announcements.expire(now);
            if let Some(since) = queue.announced {
                queue.announcements.broadcast(now);
                list.push((on_wire(key), since));
                bytes += key.1.len() + size_of::<Ticket>();
            } else if queue.is_unused() {
                unused.push(key.clone());
            }
        }
        unused.iter().for_each(|key| drop(state.queues.remove(key)));
        self.queues.store(state.queues.len(), SeqCst);
        // Under the lock, so that it overtakes no change.
        if !list.is_empty() {
            self.relay.broadcast(&DoorMessage::StillWaiting(list));
        }
        next
    }

    /// Records another store's oldest ticket. Returns whether that store is a new rival.
    fn note(self: &Arc<Self>, store: u64, (cf, key): doors::Key, since: Option<Ticket>) -> bool {
        let Some(cf) = Cf::from_number(cf) else { return false };
        let (key, mut is_new, mut is_next) = ((cf, key), false, false);
        since.into_iter().for_each(|ticket| self.relay.observe(ticket));
        self.update(&key, |queue| {
            is_new = queue.announcements.received(store, since, Instant::now());
            if is_new && queue.announcements.is_known() {
                // It has missed the changes since the last broadcast.
                self.relay.send(store, DoorMessage::Waiting(on_wire(&key), queue.announced));
            }
            is_next = queue.end_deferral();
        });
        if is_next {
            Baton::start(self, key, None);
        }
        is_new
    }

    /// Changes the queue of a key, which exists only while somebody waits, or has waited lately.
    fn update(&self, key: &Key, change: impl FnOnce(&mut Queue)) {
        let mut state = self.state.lock();
        let queue = state.queues.entry(key.clone()).or_default();
        change(queue);
        if queue.is_unused() {
            state.queues.remove(key);
        }
        self.queues.store(state.queues.len(), SeqCst);
    }

    fn announce(&self, key: &Key, queue: &mut Queue) {
        queue.announced = queue.local.keys().next().copied();
        let (message, now) = (DoorMessage::Waiting(on_wire(key), queue.announced), Instant::now());
        let is_new = queue.announced.is_some() && queue.announcements.needs_broadcast(now);
        if is_new && self.relay.is_in_cluster() {
            queue.announcements.broadcast(now);
            self.relay.broadcast(&message);
        } else {
            self.relay.send_each(queue.announcements.rivals(), &message);
        }
    }
}

impl Place {
    /// Records that the client is blocked.
    pub(crate) fn block(&self) {
        for key in &self.keys {
            self.waiters.update(key, |queue| {
                if queue.announced.is_none() {
                    self.waiters.announce(key, queue);
                }
            });
        }
        self.waiters.state.lock().blocked.insert(self.connection, self.sender.clone());
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.waiters.state.lock().blocked.remove(&self.connection);
        for key in &self.keys {
            self.waiters.update(key, |queue| {
                queue.local.remove(&self.ticket);
                if queue.announced == Some(self.ticket) {
                    self.waiters.announce(key, queue);
                }
            });
        }
    }
}
