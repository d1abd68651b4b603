//! Messages to the doors of the other stores: [`Relay`].

mod network;
#[cfg(test)]
pub(super) mod outbox;
mod silent;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use proto::doors::{Counts, DoorMessage, Question, Ticket, Topic};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use self::network::Network;
use self::silent::Silent;
use crate::clock::Clock;

/// Time for which a question waits for a store.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Maximum size of a message in bytes.
const MESSAGE_BYTES_MAX: usize = 8 << 20;

/// The way to the other stores; a standalone store has none.
#[derive(Debug)]
pub(crate) struct Relay {
    network: Option<Arc<dyn Network>>,
    store: u64,
    clock: Arc<Clock>,
    last_ticket: AtomicU64,
    /// The questions that wait for answers, by their numbers.
    asked: Mutex<BTreeMap<u64, mpsc::UnboundedSender<(u64, Counts)>>>,
    silent: Mutex<Silent>,
}

/// Forgets a question when it is dropped.
struct Asked<'a>(&'a Relay, u64);

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        self.0.asked.lock().remove(&self.1);
    }
}

impl Relay {
    pub(super) fn new(network: Option<Arc<dyn Network>>, store: u64, clock: Arc<Clock>) -> Relay {
        Relay {
            network,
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
        let network = self.network.as_ref()?;
        network.gossip().releases.outdated().into_iter().find(|store| network.is_member(*store))
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        self.network.is_some()
    }

    /// Returns the largest message in bytes, if there is a limit.
    pub(crate) fn bytes_max(&self) -> Option<usize> {
        self.network.as_ref().map(|_| MESSAGE_BYTES_MAX)
    }

    /// Waits for a message; `None` if none can come.
    pub(super) async fn receive(&self) -> Option<(u64, DoorMessage)> {
        let (from, message) = self.network.as_ref()?.gossip().doors.receive().await;
        let answered = if let DoorMessage::Answer(id, _) = message { Some(id) } else { None };
        self.silent.lock().heard(from, answered, Instant::now(), || {
            let (id, empty) = (self.ticket().0, Question::Subscribers(Topic::Channel, Vec::new()));
            self.send(from, DoorMessage::Ask(id, empty));
            id
        });
        Some((from, message))
    }

    pub(super) fn send(&self, to: u64, message: DoorMessage) {
        if let Some(network) =
            self.network.as_ref().filter(|_| message.size_bytes() <= MESSAGE_BYTES_MAX + 1024)
        {
            network.send(to, message);
        }
    }

    /// Returns the connected stores that read these messages.
    pub(super) fn stores(&self) -> BTreeSet<u64> {
        self.network.as_ref().map(|it| it.stores()).unwrap_or_default()
    }

    /// Sends a message to all connected stores that read it.
    pub(super) fn broadcast(&self, message: &DoorMessage) {
        self.send_each(self.stores(), message);
    }

    pub(super) fn send_each(&self, stores: impl IntoIterator<Item = u64>, message: &DoorMessage) {
        stores.into_iter().for_each(|store| self.send(store, message.clone()));
    }

    /// Asks some stores, and returns all answers that come in time.
    pub(super) async fn ask(&self, stores: BTreeSet<u64>, question: Question) -> Counts {
        if stores.is_empty() {
            return Vec::new();
        }
        let mut awaited = self.silent.lock().awaited(&stores);
        let all =
            self.exchange(&stores, question, &mut awaited, Instant::now() + ANSWER_TIME).await;
        self.silent.lock().missed(awaited);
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
        self.send_each(stores.iter().copied(), &DoorMessage::Ask(asked.1, question));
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

#[cfg(test)]
mod tests {
    use super::outbox::Outbox;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_store_that_answers_late_stalls_only_the_first_question() {
        let (relay, outbox) = Outbox::relay(1, 2);
        let wait = async || {
            let began = Instant::now();
            relay.ask([2].into(), Question::FlushScripts).await;
            began.elapsed()
        };
        let answer_all = async || {
            for (_, message) in outbox.take() {
                let DoorMessage::Ask(id, _) = message else { panic!("{message:?}") };
                outbox.gossip().doors.deliver(2, DoorMessage::Answer(id, Vec::new()));
                relay.receive().await;
            }
        };
        assert_eq!(wait().await, ANSWER_TIME);
        for _ in 0..3 {
            tokio::time::advance(ANSWER_TIME).await;
            answer_all().await;
            assert_eq!(wait().await, Duration::ZERO);
        }
        answer_all().await;
        assert_eq!(wait().await, ANSWER_TIME, "it has answered in time, and is awaited again");
    }
}
