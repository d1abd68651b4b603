//! The turns of blocked clients after a write: [`Baton`], and the writer's wait for them: [`Handover`].

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use proto::doors::Ticket;
use tokio::sync::mpsc;
use tokio::time::timeout;
use types::layout::Key;

use super::{Rivalry, Waiters, Wake};

/// Longest time for which a writer's next command waits for the clients that it has woken.
const HANDOVER: Duration = Duration::from_millis(250);

/// The holder of a baton that no client has had yet.
const START: Ticket = (0, 0);

/// The turn of a client to try its command. It passes to the next in the queue when it is dropped.
#[derive(Debug)]
pub(crate) struct Baton {
    waiters: Arc<Waiters>,
    key: Key,
    holder: Ticket,
    /// The kinds of elements that the key was found not to have.
    lacks: Vec<Rivalry>,
    /// Whether it has [claimed](super::Waiter::is_claimed) its holder.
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

impl Baton {
    /// Sends a baton along the queue of a key.
    pub(super) fn start(waiters: &Arc<Waiters>, key: Key, writer: Option<mpsc::Sender<()>>) {
        let (waiters, (lacks, has_claim, has_skipped)) = (Arc::clone(waiters), Default::default());
        drop(Baton { waiters, key, holder: START, lacks, has_claim, has_skipped, writer });
    }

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
