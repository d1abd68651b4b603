//! Events of the raft thread, a closed set, in order of arrival: [`Inbox`].
//!
//! Requests are bounded by the admission of the service, forwarded ones by that of their store; reports
//! by the work that the node returns; messages of other stores by a limit here, beyond which they are
//! dropped, since raft repeats them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use net::transport::{Deliver, Incoming};
use node::{Asks, ClusterStatus, ReadResult, Report, Request};
use parking_lot::Mutex;
use proto::packet::Packet;
use proto::peer::StoreId;
use proto::store::StoreMessage;
use proto::txn::Timestamp;
use tokio::sync::{Notify, oneshot};

use crate::peer::{Announced, Gossip};
use crate::service::{Driver, Reply, Round};

/// Maximum bytes of queued messages from other stores; more are dropped.
const MESSAGE_BYTES_MAX: usize = 128 << 20;

/// Event of the raft thread.
pub(super) enum Event {
    /// Requests of clients.
    Requests(Vec<Request<Reply>>),
    /// Messages of another store.
    Messages(StoreId, Vec<Packet>),
    /// A store that was just connected has announced links, or has not.
    Announced(StoreId, bool),
    /// Report to the node.
    Report(Report<Reply>),
    /// The log write of this number and all earlier ones, of `bytes`, have the requested durability.
    Persisted { number: u64, bytes: u64 },
    /// Tasks of `bytes` were executed.
    Applied { done: Report<Reply>, bytes: u64 },
    /// Old entries were read for a follower.
    LogRead(raftstore::LogReadDone),
    /// Request for the status.
    Inspect(Detail, oneshot::Sender<Inspection>),
    /// Request to transfer leadership of all regions, answered by the number of started transfers.
    HandOver(oneshot::Sender<usize>),
    /// Request to stop.
    Stop,
}

/// Extent of an [`Inspection`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Counters and readiness.
    Summary,
    /// Also each region. No request is served while they are listed.
    Regions,
}

/// Status at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Inspection {
    pub(crate) status: ClusterStatus,
    pub(crate) asks: Asks,
    /// Bytes that wait for the log.
    pub(crate) log_bytes: u64,
}

/// Queue of events.
#[derive(Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    filled: Notify,
    /// Dropped messages of other stores.
    dropped: AtomicU64,
    /// The latest timestamp that a client has reported. It wakes nobody, since its request follows.
    reported: AtomicU64,
}

#[derive(Default)]
struct State {
    events: Vec<Event>,
    message_bytes: usize,
    /// Whether the raft thread is woken for the events.
    is_woken: bool,
    /// Whether a request waits for what is applied, so that the raft thread is woken for it.
    is_applied_awaited: bool,
}

impl std::fmt::Debug for Inbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inbox").finish_non_exhaustive()
    }
}

impl Inbox {
    /// Queues an event, and wakes the raft thread.
    pub(super) fn push(&self, event: Event) {
        let mut state = self.state.lock();
        state.events.push(event);
        if !std::mem::replace(&mut state.is_woken, true) {
            drop(state);
            self.filled.notify_one();
        }
    }

    /// Queues the report of executed tasks. Where no request waits for it, as on most followers, it
    /// waits for the next round: a round for it alone would cost as much as one for messages.
    pub(super) fn push_applied(&self, done: Report<Reply>, bytes: u64) {
        let event = Event::Applied { done, bytes };
        {
            let mut state = self.state.lock();
            if !state.is_applied_awaited {
                return state.events.push(event);
            }
        }
        self.push(event);
    }

    /// Records at the end of a round whether a request waits for what is applied.
    pub(super) fn round_ended(&self, is_applied_awaited: bool) {
        let mut state = self.state.lock();
        state.is_applied_awaited = is_applied_awaited;
        // Some may have been queued during the round.
        if is_applied_awaited && !state.events.is_empty() && !state.is_woken {
            state.is_woken = true;
            drop(state);
            self.filled.notify_one();
        }
    }

    /// Queues messages of another store, within the limit.
    pub(super) fn push_messages(&self, from: StoreId, messages: Vec<Packet>) {
        let bytes: usize = messages.iter().map(Packet::size_bytes).sum();
        {
            let mut state = self.state.lock();
            if state.message_bytes >= MESSAGE_BYTES_MAX {
                self.dropped.fetch_add(messages.len() as u64, Ordering::Relaxed);
                return;
            }
            state.message_bytes += bytes;
        }
        self.push(Event::Messages(from, messages));
    }

    /// Waits until events are queued.
    pub(super) async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Takes the latest timestamp that a client has reported; zero if there is none.
    pub(super) fn take_reported(&self) -> Timestamp {
        Timestamp(self.reported.swap(0, Ordering::Relaxed))
    }

    /// Takes all queued events.
    pub(super) fn take(&self) -> Vec<Event> {
        let mut state = self.state.lock();
        state.message_bytes = 0;
        state.is_woken = false;
        std::mem::take(&mut state.events)
    }
}

impl Driver for Inbox {
    fn submit(&self, round: Round) -> usize {
        self.push(Event::Requests(round.requests));
        0
    }

    fn timestamp_reported(&self, issued: Timestamp) {
        self.reported.fetch_max(issued.0, Ordering::Relaxed);
    }

    fn report(&self, result: ReadResult<Reply>) {
        self.push(Event::Report(Report::Read(result)));
    }
}

/// Returns the handler of the connections' events, which queues them.
pub(super) fn deliver(inbox: &Arc<Inbox>, announced: Announced, gossip: Arc<Gossip>) -> Deliver {
    let inbox = Arc::clone(inbox);
    // Stores whose unreadable messages were reported since they last connected.
    let reported = Mutex::new(BTreeSet::new());
    Arc::new(move |incoming| match incoming {
        Incoming::Messages { from, messages } => {
            let decode = |bytes: &bytes::Bytes| {
                let decoded = Packet::decode(bytes);
                decoded
                    .inspect_err(|error| {
                        if reported.lock().insert(from) {
                            log::warn!("unreadable messages of a store are dropped";
                                "store" => from, "reason" => error.to_string());
                        }
                    })
                    .ok()
            };
            // A store speaks only for its own peers.
            let is_own = |packet: &Packet| match packet {
                Packet::Store(StoreMessage::Peer(message)) => message.from.store.0 == from,
                Packet::Peers(messages) => messages.iter().all(|it| it.from.store.0 == from),
                _ => true,
            };
            let for_node = |packet| match packet {
                Packet::Users(message) => {
                    gossip.users.deliver(from, message);
                    None
                }
                Packet::Doors(message) => {
                    gossip.doors.deliver(from, message);
                    None
                }
                packet => Some(packet).filter(is_own),
            };
            let messages = messages.iter().filter_map(decode).filter_map(for_node).collect();
            inbox.push_messages(StoreId(from), messages);
        }
        Incoming::Connected { node, native, address } => {
            reported.lock().remove(&node);
            let store = StoreId(node);
            inbox.push(Event::Report(Report::Connected { store, native, peer: address }));
            inbox.push(Event::Announced(store, announced.lock().contains(&node)));
        }
        // A store takes none.
        Incoming::Call { .. } => {}
        Incoming::Disconnected(store) => {
            inbox.push(Event::Report(Report::Disconnected(StoreId(store))));
        }
    })
}
