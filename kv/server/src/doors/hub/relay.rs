//! Messages to the doors of the other stores: [`Relay`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use proto::doors::{Counts, DoorMessage, Question, Ticket};
use proto::packet::Packet;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::clock::Clock;
use crate::drive::raft::Cluster;

/// Time for which a question waits for a store.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Maximum size of a message in bytes.
const MESSAGE_BYTES_MAX: usize = 8 << 20;

/// The way to the other stores; a standalone store has none.
#[derive(Debug)]
pub(crate) struct Relay {
    cluster: Option<Arc<Cluster>>,
    store: u64,
    clock: Arc<Clock>,
    last_ticket: AtomicU64,
    /// The questions that wait for answers, by their numbers.
    asked: Mutex<BTreeMap<u64, mpsc::UnboundedSender<(u64, Counts)>>>,
    /// Stores that have missed an answer. Nobody waits for them until they are heard again.
    silent: Mutex<BTreeSet<u64>>,
}

/// Forgets a question when it is dropped.
struct Asked<'a>(&'a Relay, u64);

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        self.0.asked.lock().remove(&self.1);
    }
}

impl Relay {
    pub(super) fn new(cluster: Option<Arc<Cluster>>, store: u64, clock: Arc<Clock>) -> Relay {
        Relay {
            cluster,
            store,
            clock,
            last_ticket: AtomicU64::new(0),
            asked: Mutex::default(),
            silent: Mutex::default(),
        }
    }

    /// Returns a ticket that is later than all before it.
    pub(super) fn ticket(&self) -> Ticket {
        self.last_ticket.fetch_max(self.clock.now().0 * 1000, Relaxed);
        (self.last_ticket.fetch_add(1, Relaxed), self.store)
    }

    /// Makes all further tickets later than one of another store. Otherwise a store whose clock is ahead would wait for
    /// those that the others take after it.
    pub(super) fn observe(&self, (time, _): Ticket) {
        self.last_ticket.fetch_max(time.saturating_add(1), Relaxed);
    }

    /// Returns a store whose release lacks collections, if there is one. It would skip their raft entries.
    pub(crate) fn outdated_store(&self) -> Option<u64> {
        let cluster = self.cluster.as_ref()?;
        let outdated = cluster.gossip.releases.outdated();
        outdated.into_iter().find(|store| cluster.peers.status().iter().any(|it| it.id == *store))
    }

    /// Returns the largest message in bytes, if there is a limit.
    pub(crate) fn bytes_max(&self) -> Option<usize> {
        self.cluster.as_ref().map(|_| MESSAGE_BYTES_MAX)
    }

    /// Waits for a message; `None` if none can come.
    pub(super) async fn receive(&self) -> Option<(u64, DoorMessage)> {
        let (from, message) = self.cluster.as_ref()?.gossip.doors.receive().await;
        self.silent.lock().remove(&from);
        Some((from, message))
    }

    pub(super) fn send(&self, to: u64, message: DoorMessage) {
        if let Some(cluster) =
            self.cluster.as_ref().filter(|_| message.size_bytes() <= MESSAGE_BYTES_MAX + 1024)
        {
            drop(cluster.peers.send(to, vec![Packet::Doors(message)]));
        }
    }

    /// Returns the connected stores that read these messages.
    pub(super) fn stores(&self) -> BTreeSet<u64> {
        let Some(cluster) = &self.cluster else { return BTreeSet::new() };
        let connected =
            cluster.peers.status().into_iter().filter(|it| it.connected).map(|it| it.id);
        connected.filter(|it| cluster.gossip.releases.has_collections(*it)).collect()
    }

    /// Sends a message to all connected stores that read it.
    pub(super) fn broadcast(&self, message: &DoorMessage) {
        self.stores().into_iter().for_each(|store| self.send(store, message.clone()));
    }

    /// Asks some stores, and returns all answers that come in time.
    pub(super) async fn ask(&self, stores: BTreeSet<u64>, question: Question) -> Counts {
        if stores.is_empty() {
            return Vec::new();
        }
        let mut awaited = &stores - &self.silent.lock();
        let all =
            self.exchange(&stores, question, &mut awaited, Instant::now() + ANSWER_TIME).await;
        self.silent.lock().append(&mut awaited);
        all
    }

    /// Asks some stores, and waits until all have answered or a deadline has come, also for silent ones.
    pub(super) async fn tell(&self, stores: BTreeSet<u64>, question: Question, deadline: Instant) {
        self.exchange(&stores, question, &mut stores.clone(), deadline).await;
    }

    /// Sends a question, and collects the answers. Afterwards `awaited` holds the stores that have missed the deadline.
    async fn exchange(
        &self,
        stores: &BTreeSet<u64>,
        question: Question,
        awaited: &mut BTreeSet<u64>,
        deadline: Instant,
    ) -> Counts {
        let (asked, (sender, mut answers)) =
            (Asked(self, self.ticket().0), mpsc::unbounded_channel());
        self.asked.lock().insert(asked.1, sender);
        stores.iter().for_each(|it| self.send(*it, DoorMessage::Ask(asked.1, question.clone())));
        let mut all = Vec::new();
        while !awaited.is_empty()
            && let Ok(Some((from, counts))) = timeout_at(deadline, answers.recv()).await
        {
            awaited.remove(&from);
            all.extend(counts);
        }
        all
    }

    pub(super) fn answered(&self, from: u64, id: u64, counts: Counts) {
        if let Some(sender) = self.asked.lock().get(&id) {
            drop(sender.send((from, counts)));
        }
    }
}
