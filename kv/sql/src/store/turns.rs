//! Queues of this server's sessions for keys: [`Turns`].
//!
//! A turn protects nothing, since the stores detect every conflict. It only tells a session that another one of this
//! server is about to write or lock a key, which would otherwise cost it a failed request to find out.
//!
//! A holder that takes long loses the turn to the first waiter, whose key may well be free. The others stay: at the stores
//! each would commit alone, and keep every later holder waiting in turn.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use client::Timestamp;
use foldhash::{HashMap, HashMapExt};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The keys whose turn is taken. A holder can hand its waiters an `M` instead of the turn.
pub(super) struct Turns<M>(Mutex<State<M>>);

struct State<M> {
    queues: HashMap<Bytes, Queue<M>>,
    last_grant: Grant,
}

/// Identifies the time for which one holder has the turn of a key.
pub(super) type Grant = u64;

struct Queue<M> {
    waiters: VecDeque<(Ticket, oneshot::Sender<Woken<M>>)>,
    grant: Grant,
}

/// Describes a waiting statement, so that the holder of the turn can decide whether it may join a group.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    /// A timestamp that was taken after the statement arrived.
    pub(super) began: Timestamp,
    /// Whether it has yet to meet a conflict.
    pub(super) is_optimistic: bool,
}

/// The end of a wait.
pub(super) enum Woken<M> {
    Turn(Held<M>),
    Handed(M),
}

/// The turns of one transaction. Dropping it passes each to its first waiter.
pub(super) struct Held<M> {
    turns: Arc<Turns<M>>,
    keys: Vec<(Bytes, Grant)>,
}

impl<M> Default for Turns<M> {
    fn default() -> Turns<M> {
        Turns(Mutex::new(State { queues: HashMap::new(), last_grant: 0 }))
    }
}

impl<M> Turns<M> {
    /// Joins the queue of a key. Returns the receiver, and a mark for [`Turns::check_progress`]. Closing the receiver
    /// leaves the queue.
    pub(super) fn join(
        self: &Arc<Turns<M>>,
        key: &Bytes,
        ticket: Ticket,
    ) -> (oneshot::Receiver<Woken<M>>, Grant) {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.0.lock();
        if let Some(queue) = state.queues.get_mut(key) {
            queue.waiters.push_back((ticket, sender));
            return (receiver, queue.grant);
        }
        let grant = state.open(key);
        drop(state);
        drop(
            sender
                .send(Woken::Turn(Held { turns: self.clone(), keys: vec![(key.clone(), grant)] })),
        );
        (receiver, grant)
    }

    /// Passes the turn of a key on if it has not changed hands since a mark, which it advances.
    pub(super) fn check_progress(self: &Arc<Turns<M>>, key: &Bytes, mark: &mut Grant) {
        self.pass_on(key, *mark);
        *mark = self.0.lock().queues.get(key).map_or(*mark, |it| it.grant);
    }

    /// Gives the turn of a key to the next waiter, or frees it, unless the grant has ended already.
    fn pass_on(self: &Arc<Turns<M>>, key: &Bytes, mut grant: Grant) {
        loop {
            let Some(next) = self.0.lock().successor(key, &mut grant) else { return };
            let held = Held { turns: self.clone(), keys: vec![(key.clone(), grant)] };
            // A waiter that has left returns the turn.
            let Err(Woken::Turn(mut returned)) = next.send(Woken::Turn(held)) else { return };
            returned.keys.clear();
        }
    }
}

impl<M> State<M> {
    /// Grants the turn of a free key.
    fn open(&mut self, key: &Bytes) -> Grant {
        self.last_grant += 1;
        self.queues.insert(key.clone(), Queue { waiters: VecDeque::new(), grant: self.last_grant });
        self.last_grant
    }

    /// Replaces a grant that is still valid by that of the next holder, which it returns.
    fn successor(&mut self, key: &Bytes, grant: &mut Grant) -> Option<oneshot::Sender<Woken<M>>> {
        let queue = self.queues.get_mut(key).filter(|it| it.grant == *grant)?;
        let Some((_, next)) = queue.waiters.pop_front() else {
            self.queues.remove(key);
            return None;
        };
        self.last_grant += 1;
        (queue.grant, *grant) = (self.last_grant, self.last_grant);
        Some(next)
    }
}

impl<M> Held<M> {
    pub(super) fn new(turns: &Arc<Turns<M>>) -> Held<M> {
        Held { turns: turns.clone(), keys: Vec::new() }
    }

    /// Takes the turn of a key. Returns `false` if another has it.
    pub(super) fn claim(&mut self, key: &Bytes) -> bool {
        if self.keys.iter().any(|(own, _)| own == key) {
            return true;
        }
        let mut state = self.turns.0.lock();
        let is_free = !state.queues.contains_key(key);
        self.keys.extend(is_free.then(|| (key.clone(), state.open(key))));
        is_free
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Keeps the first `len` turns, and passes each of the others to its next waiter.
    pub(super) fn truncate(&mut self, len: usize) {
        for (key, grant) in self.keys.drain(len.min(self.keys.len())..) {
            self.turns.pass_on(&key, grant);
        }
    }

    /// Takes a waiter that is first in the queue of one of its keys, and whose ticket is accepted.
    pub(super) fn take_waiter(
        &self,
        accepts: impl Fn(Ticket) -> bool,
    ) -> Option<oneshot::Sender<Woken<M>>> {
        let queues = &mut self.turns.0.lock().queues;
        let first = |(key, _): &(Bytes, Grant)| {
            queues.get_mut(key)?.waiters.pop_front_if(|it| accepts(it.0))
        };
        self.keys.iter().find_map(first).map(|(_, sender)| sender)
    }
}

impl<M> Drop for Held<M> {
    fn drop(&mut self) {
        self.truncate(0);
    }
}
