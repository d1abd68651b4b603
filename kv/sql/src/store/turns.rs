//! Queues of this server's sessions for keys: [`Turns`].
//!
//! A turn protects nothing, since the stores detect every conflict. It only tells a session that another one of this
//! server is about to write or lock a key, which would otherwise cost it a failed request to find out.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use client::Timestamp;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The keys whose turn is taken. A holder can hand its waiters an `M` instead of the turn.
pub(super) struct Turns<M>(Mutex<HashMap<Bytes, Queue<M>>>);

struct Queue<M> {
    waiters: VecDeque<(Ticket, oneshot::Sender<Woken<M>>)>,
    /// The number of times that the turn has changed hands.
    handovers: u64,
    /// Whether the holder takes so long that nobody waits for it.
    is_stalled: bool,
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
    keys: Vec<Bytes>,
}

/// Result of [`Held::claim`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    Granted,
    Busy,
    /// Another has the turn, and is not worth waiting for.
    Stalled,
}

impl<M> Default for Turns<M> {
    fn default() -> Turns<M> {
        Turns(Mutex::default())
    }
}

impl<M> Turns<M> {
    /// Joins the queue of a key. Returns the receiver, which is closed if the holder stalls, and a mark for
    /// [`Turns::check_progress`]. Closing the receiver leaves the queue.
    pub(super) fn join(
        self: &Arc<Turns<M>>,
        key: &Bytes,
        ticket: Ticket,
    ) -> (oneshot::Receiver<Woken<M>>, u64) {
        let (sender, receiver) = oneshot::channel();
        let mut queues = self.0.lock();
        let Some(queue) = queues.get_mut(key) else {
            queues.insert(key.clone(), Queue::new());
            drop(queues);
            let held = Held { turns: self.clone(), keys: vec![key.clone()] };
            drop(sender.send(Woken::Turn(held)));
            return (receiver, 0);
        };
        if !queue.is_stalled {
            queue.waiters.push_back((ticket, sender));
        }
        (receiver, queue.handovers)
    }

    /// Sends all waiters of a key away if its turn has not changed hands since a mark, which it advances.
    pub(super) fn check_progress(&self, key: &Bytes, mark: &mut u64) {
        if let Some(queue) = self.0.lock().get_mut(key)
            && std::mem::replace(mark, queue.handovers) == queue.handovers
        {
            queue.is_stalled = true;
            queue.waiters.clear();
        }
    }

    /// Returns the next holder of a key, or frees the key.
    fn successor(&self, key: &Bytes) -> Option<oneshot::Sender<Woken<M>>> {
        let mut queues = self.0.lock();
        let Entry::Occupied(mut entry) = queues.entry(key.clone()) else { return None };
        let queue = entry.get_mut();
        (queue.handovers, queue.is_stalled) = (queue.handovers + 1, false);
        let next = queue.waiters.pop_front();
        if next.is_none() {
            entry.remove();
        }
        next.map(|(_, sender)| sender)
    }
}

impl<M> Queue<M> {
    fn new() -> Queue<M> {
        Queue { waiters: VecDeque::new(), handovers: 0, is_stalled: false }
    }
}

impl<M> Held<M> {
    pub(super) fn new(turns: &Arc<Turns<M>>) -> Held<M> {
        Held { turns: turns.clone(), keys: Vec::new() }
    }

    /// Takes the turn of a key if it is free.
    pub(super) fn claim(&mut self, key: &Bytes) -> Claim {
        if self.keys.contains(key) {
            return Claim::Granted;
        }
        match self.turns.0.lock().entry(key.clone()) {
            Entry::Occupied(entry) if entry.get().is_stalled => return Claim::Stalled,
            Entry::Occupied(_) => return Claim::Busy,
            Entry::Vacant(entry) => entry.insert(Queue::new()),
        };
        self.keys.push(key.clone());
        Claim::Granted
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// Keeps the first `len` turns, and passes each of the others to its next waiter.
    pub(super) fn truncate(&mut self, len: usize) {
        for key in self.keys.drain(len.min(self.keys.len())..) {
            while let Some(next) = self.turns.successor(&key) {
                let held = Held { turns: self.turns.clone(), keys: vec![key.clone()] };
                // A waiter that has left returns the turn.
                let Err(Woken::Turn(mut returned)) = next.send(Woken::Turn(held)) else { break };
                returned.keys.clear();
            }
        }
    }

    /// Takes a waiter that is first in the queue of one of its keys, and whose ticket is accepted.
    pub(super) fn take_waiter(
        &self,
        accepts: impl Fn(Ticket) -> bool,
    ) -> Option<oneshot::Sender<Woken<M>>> {
        let mut queues = self.turns.0.lock();
        let first = |key| queues.get_mut(key)?.waiters.pop_front_if(|it| accepts(it.0));
        self.keys.iter().find_map(first).map(|(_, sender)| sender)
    }
}

impl<M> Drop for Held<M> {
    fn drop(&mut self) {
        self.truncate(0);
    }
}
