//! The blocked clients of a store: [`Waiters`].
//!
//! A write of a key sends a [`Baton`] along the key's queue, from the oldest client on. Whoever has it tries its command
//! again. Stores tell each other the oldest ticket of each queue: so a write wakes only the stores that wait, and a client
//! leaves its turn to an older one at another store, until that store tells that it is served. Clients also look for
//! themselves every second, in case a message was lost.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use engine::Cf;
use parking_lot::Mutex;
use proto::doors::{self, DoorMessage, Ticket};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use types::Group;
use types::layout::Key;

use super::relay::Relay;

/// Time for which another store's ticket counts unless it is repeated.
const REMOTE_LIFE: Duration = Duration::from_secs(3);

/// Longest time for which a writer's next command waits for the clients that it has woken.
const HANDOVER: Duration = Duration::from_millis(250);

/// The holder of a baton that no client has had yet.
const START: Ticket = (0, 0);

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
    swept: Option<Instant>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The clients here.
    local: BTreeMap<Ticket, Waiter>,
    /// The oldest ticket at each other store, and until when it counts.
    remote: BTreeMap<u64, (Ticket, Instant)>,
    /// The ticket that the other stores were last told.
    announced: Option<Ticket>,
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
        self.remote.values().any(|(other, until)| *other < ticket && *until > Instant::now())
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

/// The turn of a client to try its command. It passes to the next in the queue when it is dropped.
#[derive(Debug)]
pub(crate) struct Baton {
    waiters: Arc<Waiters>,
    key: Key,
    holder: Ticket,
    /// The kinds of elements that the key was found not to have.
    lacks: Vec<Rivalry>,
    /// Whether it has [claimed](Waiter::is_claimed) its holder.
    has_claim: bool,
    /// Whether it has passed over claimed clients. It then goes to them last.
    has_skipped: bool,
    /// Lives as long as the writer has to wait; `None` if the writer is at another store.
    pub(crate) writer: Option<mpsc::Sender<()>>,
}

/// A writer's wait for the clients that it has woken.
#[derive(Debug)]
pub(crate) struct Handover {
    pub(crate) sender: mpsc::Sender<()>,
    receiver: mpsc::Receiver<()>,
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
        queue
            .remote
            .keys()
            .for_each(|store| self.relay.send(*store, DoorMessage::Wake(on_wire(key))));
        let is_awaited = !queue.local.is_empty();
        drop(state);
        if is_awaited {
            self.start(key.clone(), writer());
        }
    }

    /// Ends the command of a blocked connection. Returns whether there is one.
    pub(crate) fn unblock(&self, connection: u64, how: Unblocked) -> bool {
        let sender = self.state.lock().blocked.get(&connection).cloned();
        sender.is_some_and(|it| it.send(Wake::Unblocked(how)).is_ok())
    }

    pub(super) fn wake_from_remote(self: &Arc<Self>, (cf, key): doors::Key) {
        Cf::from_number(cf).into_iter().for_each(|cf| self.start((cf, key.clone()), None));
    }

    pub(super) fn note_remote(
        self: &Arc<Self>,
        store: u64,
        (cf, key): doors::Key,
        since: Option<Ticket>,
    ) {
        let (Some(cf), now) = (Cf::from_number(cf), Instant::now()) else { return };
        let key = (cf, key);
        since.into_iter().for_each(|ticket| self.relay.observe(ticket));
        self.update(&key, |queue| match since {
            // The key may have been written here before this store knew.
            Some(ticket) if queue.remote.insert(store, (ticket, now + REMOTE_LIFE)).is_none() => {
                self.relay.send(store, DoorMessage::Wake(on_wire(&key)));
            }
            Some(_) => {}
            None => drop(queue.remote.remove(&store)),
        });
        let mut state = self.state.lock();
        let is_next = state.queues.get_mut(&key).is_some_and(Queue::end_deferral);
        if state.swept.is_none_or(|it| it + REMOTE_LIFE < now) {
            state.swept = Some(now);
            state
                .queues
                .retain(|_, it| !it.local.is_empty() || it.remote.values().any(|it| it.1 > now));
            self.queues.store(state.queues.len(), SeqCst);
        }
        drop(state);
        if is_next {
            self.start(key, None);
        }
    }

    fn start(self: &Arc<Self>, key: Key, writer: Option<mpsc::Sender<()>>) {
        let (waiters, (lacks, has_claim, has_skipped)) = (Arc::clone(self), Default::default());
        drop(Baton { waiters, key, holder: START, lacks, has_claim, has_skipped, writer });
    }

    /// Changes the queue of a key, which exists only while somebody waits.
    fn update(&self, key: &Key, change: impl FnOnce(&mut Queue)) {
        let mut state = self.state.lock();
        let queue = state.queues.entry(key.clone()).or_default();
        change(queue);
        if queue.local.is_empty() && queue.remote.is_empty() {
            state.queues.remove(key);
        }
        self.queues.store(state.queues.len(), SeqCst);
    }

    fn announce(&self, key: &Key, queue: &mut Queue) {
        queue.announced = queue.local.keys().next().copied();
        self.relay.broadcast(&DoorMessage::Waiting(on_wire(key), queue.announced));
    }
}

impl Place {
    /// Records that the client is blocked, or still is.
    pub(crate) fn block(&self) {
        for key in &self.keys {
            self.waiters.update(key, |queue| {
                if queue.announced.is_none_or(|it| it == self.ticket) {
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

impl Baton {
    pub(crate) fn key(&self) -> &Key {
        &self.key
    }

    /// Notes that the key has no element of a kind, so that others who want one are passed over.
    pub(crate) fn lacks(&mut self, kind: Option<Rivalry>) {
        self.lacks.extend(kind);
    }

    /// Whether an older client is blocked on the key at another store. If so, a new baton starts here once none is.
    pub(crate) fn defers(&self) -> bool {
        let mut state = self.waiters.state.lock();
        let Some(queue) = state.queues.get_mut(&self.key) else { return false };
        let defers = queue.has_remote_before(self.holder);
        queue.deferred = defers.then_some(self.holder);
        defers
    }

    /// Returns the next client that may find something.
    fn next(&mut self) -> Option<(Ticket, mpsc::UnboundedSender<Wake>)> {
        let mut state = self.waiters.state.lock();
        let local = &mut state.queues.get_mut(&self.key)?.local;
        if let Some(holder) = local.get_mut(&self.holder).filter(|_| self.has_claim) {
            holder.is_claimed = false;
        }
        self.has_claim = false;
        // Concurrent writes go to different clients, whose attempts then share a sync.
        if self.holder == START
            && self.writer.is_some()
            && let Some((at, (ticket, free))) =
                local.iter_mut().enumerate().find(|it| !it.1.1.is_claimed)
        {
            free.is_claimed = free.kind.is_some();
            (self.has_claim, self.has_skipped) = (free.is_claimed, at > 0);
            return Some((*ticket, free.sender.clone()));
        }
        let after = |ticket| {
            let mut later = local.range((Bound::Excluded(ticket), Bound::Unbounded));
            later.find(|(_, it)| it.kind.as_ref().is_none_or(|kind| !self.lacks.contains(kind)))
        };
        let skipped = || std::mem::take(&mut self.has_skipped).then(|| after(START))?;
        let (ticket, waiter) = after(self.holder).or_else(skipped)?;
        Some((*ticket, waiter.sender.clone()))
    }
}

impl Drop for Baton {
    fn drop(&mut self) {
        if let Some((holder, sender)) = self.next() {
            drop(sender.send(Wake::Turn(Baton {
                waiters: Arc::clone(&self.waiters),
                key: self.key.clone(),
                holder,
                lacks: std::mem::take(&mut self.lacks),
                has_claim: self.has_claim,
                has_skipped: self.has_skipped,
                writer: self.writer.take(),
            })));
        }
    }
}

impl Default for Handover {
    fn default() -> Handover {
        let (sender, receiver) = mpsc::channel(1);
        Handover { sender, receiver }
    }
}

impl Handover {
    /// Waits until the batons have gone round, so that the writer's next command sees what the others have taken.
    pub(crate) async fn finish(mut self) {
        drop(self.sender);
        let _ = timeout(HANDOVER, self.receiver.recv()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the client would sit out its courtesy for each element that an older one takes.
    #[test]
    fn a_client_that_has_deferred_gets_its_turn_once_no_older_one_is_left() {
        let relay = Arc::new(Relay::new(None, 1, Arc::default()));
        let (waiters, key) = (Arc::new(Waiters::new(relay)), (Cf::Default, Bytes::from("list")));
        let announce = |store, since| waiters.note_remote(store, on_wire(&key), since);
        announce(2, Some((1, 2)));
        announce(3, Some((2, 3)));
        let mut place =
            waiters.enter(std::slice::from_ref(&key), Some(Rivalry::Elements(Group::List)), 7);
        let mut defers = || match place.wakes.try_recv() {
            Ok(Wake::Turn(baton)) => Some(baton.defers()),
            _ => None,
        };
        waiters.wake(&key, || None);
        assert_eq!(defers(), Some(true));
        announce(2, None);
        assert_eq!(defers(), None, "the client of store 3 is older too");
        announce(3, Some((u64::MAX / 2, 3)));
        assert_eq!(defers(), Some(false));
        announce(3, None);
        assert_eq!(defers(), None, "it has had its turn");
    }

    #[test]
    fn concurrent_writes_wake_different_clients_and_none_is_left_out() {
        let relay = Arc::new(Relay::new(None, 1, Arc::default()));
        let (waiters, key) = (Arc::new(Waiters::new(relay)), (Cf::Default, Bytes::from("list")));
        let [mut older, mut younger] = [1, 2].map(|id| {
            waiters.enter(std::slice::from_ref(&key), Some(Rivalry::Elements(Group::List)), id)
        });
        let take = |place: &mut Place| match place.wakes.try_recv() {
            Ok(Wake::Turn(baton)) => baton,
            other => panic!("no turn: {other:?}"),
        };
        let writer = Handover::default();
        (0..2).for_each(|_| waiters.wake(&key, || Some(writer.sender.clone())));
        let (mut first, second) = (take(&mut older), take(&mut younger));
        first.lacks(Some(Rivalry::Elements(Group::List)));
        drop(first);
        // The younger one is served, and the second write may have added more.
        drop((younger, second));
        take(&mut older);
    }
}
