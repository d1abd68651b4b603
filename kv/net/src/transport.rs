//! Connections to the other nodes of a cluster: one to each for messages, and optionally a second one for
//! bulk data, which must not delay the messages.
//!
//! ```text
//!  send ──> lane of a node ──> outgoing task ══ frames ══> incoming task ──> deliver
//!           (bounded)          reconnects                  of the other node
//! ```
//!
//! All tasks run on the caller's runtime. Queued messages leave as one frame in one write. A node
//! answers over the connection that it made itself.
//!
//! Invariants: sending never blocks. A message without a connection, or for a full lane, is returned.
//! Of two connections from one node the older is closed. A connection whose other side is silent for
//! too long is closed, so that a network that drops packets is detected soon.

mod incoming;
mod lane;
mod metrics;
mod options;
mod others;
mod outgoing;
mod repeats;
mod round_trip;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto::packet::Packet;
use proto::store::StoreMessage;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

pub use metrics::PeerMetrics;
pub use options::{PeersOptions, Policy};
pub use outgoing::{call, identify};

use others::{Lanes, Others, Source};

/// The id of a caller that is no node.
pub const STRANGER: u64 = 0;

/// A message between nodes.
pub trait Payload: Send + 'static {
    /// Appends its encoding.
    fn encode(&self, out: &mut BytesMut);

    /// Returns its approximate size in bytes.
    fn bytes(&self) -> usize;
}

impl Payload for Bytes {
    fn encode(&self, out: &mut BytesMut) {
        out.extend_from_slice(self);
    }

    fn bytes(&self) -> usize {
        self.len()
    }
}

impl Payload for StoreMessage {
    fn encode(&self, out: &mut BytesMut) {
        StoreMessage::encode(self, out);
    }

    fn bytes(&self) -> usize {
        self.size_bytes()
    }
}

impl Payload for Packet {
    fn encode(&self, out: &mut BytesMut) {
        Packet::encode(self, out);
    }

    fn bytes(&self) -> usize {
        self.size_bytes()
    }
}

/// Kind of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Messages,
    /// Large messages, which may be delayed.
    Bulk,
}

/// Event of the connections to other nodes.
#[derive(Debug)]
pub enum Incoming {
    /// Messages, in the order in which they were sent over one connection.
    Messages {
        /// The node that sent them.
        from: u64,
        /// Encodings by [`Payload::encode`].
        messages: Vec<Bytes>,
    },
    /// The one request of a stranger, if [`PeersOptions::takes_calls`].
    Call {
        /// The request.
        request: Bytes,
        /// Takes the answer. Dropping it closes the connection.
        answer: oneshot::Sender<Bytes>,
    },
    /// A connection to a node was established.
    Connected {
        /// The node.
        node: u64,
        /// The `HOST:PORT` where clients reach it, if it has one.
        native: Option<String>,
        /// The `HOST:PORT` of the connection.
        address: String,
    },
    /// The connection to a node was lost, perhaps with messages in flight.
    Disconnected(u64),
}

/// Handler of events. It is called on the thread of the connections, and must not block.
pub type Deliver = Arc<dyn Fn(Incoming) + Send + Sync>;

/// The connections of this node. Dropping it closes them.
#[derive(Debug)]
pub struct Peers<M: Payload> {
    others: Arc<Others<M>>,
    metrics: Arc<PeerMetrics>,
    address: SocketAddr,
    listening: AbortHandle,
}

/// Status of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// Its id.
    pub id: u64,
    /// Its `HOST:PORT`, from the configuration or its greeting.
    pub address: String,
    /// Whether there is a connection to it.
    pub connected: bool,
    /// The `HOST:PORT` where clients reach it, once it has sent it.
    pub native: Option<String>,
    /// Bytes of queued messages for it.
    pub queued_bytes: usize,
}

impl<M: Payload> Peers<M> {
    /// Accepts connections at `listener`, and connects to all other members, in tasks of `runtime`.
    ///
    /// # Errors
    /// If the listener cannot be used.
    pub fn start(
        runtime: &Handle,
        listener: TcpListener,
        options: PeersOptions,
        deliver: Deliver,
    ) -> io::Result<Peers<M>> {
        let _entered = runtime.enter();
        let metrics = Arc::new(PeerMetrics::default());
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let options = Arc::new(options);
        let others = Others::new(Arc::clone(&options), Arc::clone(&deliver), Arc::clone(&metrics));
        let others = Arc::new(others);
        for (id, address) in &options.members {
            others.meet(*id, address, Source::Application);
        }
        let run = incoming::run(listener, Arc::clone(&others), deliver, Arc::clone(&metrics));
        let listening = runtime.spawn(run).abort_handle();
        Ok(Peers { others, metrics, address, listening })
    }

    /// Returns the address of its listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the counters.
    #[must_use]
    pub fn metrics(&self) -> &Arc<PeerMetrics> {
        &self.metrics
    }

    /// Sends messages to a node, in order. Returns those that cannot be queued: the connection is down
    /// or its lane is full.
    pub fn send(&self, to: u64, messages: Vec<M>) -> Vec<M> {
        match self.others.get(to) {
            Some(lanes) => lanes.messages.send(messages),
            None => messages,
        }
    }

    /// Sends large messages that may be delayed, such as parts of snapshots, over a connection of their
    /// own. Returns those that cannot be queued.
    pub fn send_bulk(&self, to: u64, messages: Vec<M>) -> Vec<M> {
        match self.others.get(to) {
            Some(lanes) => lanes.bulk.send(messages),
            None => messages,
        }
    }

    /// Sends small messages that must not wait for large ones, in any order with others, such as
    /// heartbeats: over the connection with less to write. Returns those that cannot be queued.
    pub fn send_urgent(&self, to: u64, messages: Vec<M>) -> Vec<M> {
        let Some(lanes) = self.others.get(to) else { return messages };
        match (lanes.messages.load(), lanes.bulk.load()) {
            (Some(load), Some(bulk)) if bulk < load => lanes.bulk.send(messages),
            _ => lanes.messages.send(messages),
        }
    }

    /// Whether there is a connection to a node, and its lane is less than half full.
    #[must_use]
    pub fn has_room(&self, to: u64) -> bool {
        self.others.get(to).is_some_and(|lanes| lanes.messages.has_room())
    }

    /// Waits until [`Peers::has_room`] holds; returns at once for an unknown node.
    pub async fn room(&self, to: u64) {
        if let Some(lanes) = self.others.get(to) {
            lanes.messages.room().await;
        }
    }

    /// Keeps connections to a node at this `HOST:PORT` from now on, unless the configuration has another
    /// address. There is always room for it.
    pub fn meet(&self, node: u64, address: &str) {
        self.others.meet(node, address, Source::Application);
    }

    /// Stops connecting to the nodes that are not kept, unless they are connected or in the configuration. One that greets,
    /// or is [met](Self::meet) again, is known again.
    pub fn forget_unless(&self, is_kept: impl Fn(u64) -> bool) {
        self.others.forget_unless(is_kept);
    }

    /// Records that nodes are members of the cluster, beside those of the options. There is always room
    /// for them.
    ///
    /// # Errors
    /// That of [`Policy::are_members`].
    pub fn are_members(&self, nodes: &[u64]) -> Result<(), String> {
        self.others.are_members(nodes)
    }

    /// Returns the status of the other nodes, by id.
    #[must_use]
    pub fn status(&self) -> Vec<PeerStatus> {
        let status = |(id, lanes): (u64, Lanes<M>)| PeerStatus {
            id,
            address: lanes.address(),
            connected: lanes.messages.is_connected(),
            native: lanes.messages.native(),
            queued_bytes: lanes.messages.queued_bytes(),
        };
        self.others.all().into_iter().map(status).collect()
    }

    /// Returns the usual time of a round trip to each connected node, or the time for which its present one has lasted if
    /// that is more. Nodes of releases that echo no keep-alives are left out.
    #[must_use]
    pub fn round_trips(&self) -> BTreeMap<u64, Duration> {
        self.others.round_trips()
    }
}

impl<M: Payload> Drop for Peers<M> {
    fn drop(&mut self) {
        self.listening.abort();
        self.others.close();
    }
}
