//! A node on sockets: [`Node`], and [`call`] for those who are none.
//!
//! The task that has read a frame runs its handlers, under the lock of the endpoint. So there is no queue of
//! incoming messages: while handlers are busy nothing is read, TCP holds the sender back, its lane fills, and
//! its callers wait.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, MissedTickBehavior, timeout_at};

use crate::context::Context;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::message::{Message, Request, encode};
use crate::options::Options;
use crate::packet::{Kind, Packet};
use crate::router::Router;
use crate::tls::Tls;
use crate::transport::{self, Incoming, PeerMetrics, PeerStatus, Peers, PeersOptions, STRANGER};

/// Maximum time for each step of a stranger's call.
const CALL_PATIENCE: Duration = Duration::from_secs(10);

/// A running node with the state `S`. Dropping it closes its connections.
///
/// Messages from one node to another arrive in order and at most once. Those in flight when a connection
/// breaks are lost. Handlers use their [`Context`]: calling the node from one would deadlock.
pub struct Node<S>(Arc<Shared<S>>);

struct Shared<S> {
    endpoint: Mutex<Endpoint<S>>,
    /// Set before the lock of the endpoint is first released.
    peers: OnceLock<Peers<Packet>>,
    /// Notified after each input.
    changed: Notify,
    /// Maximum time for which a caller waits for room.
    timeout: Duration,
}

impl<S: Send + 'static> Node<S> {
    /// Starts a node in tasks of the current tokio runtime. It keeps a connection to every other member.
    ///
    /// # Errors
    /// Those of [`Endpoint::new`], [`Error::Listen`], and [`Error::Invalid`] outside of a runtime.
    pub fn start(
        listener: TcpListener,
        options: Options,
        state: S,
        router: Router<S>,
    ) -> Result<Node<S>> {
        let runtime = Handle::try_current().map_err(Error::invalid)?;
        let tick = options.tick;
        let transport = PeersOptions {
            tls: options.tls.clone(),
            takes_calls: true,
            lane_bytes_max: options.queue_bytes_max,
            patience: tick.saturating_mul(options.down_ticks),
            ..PeersOptions::new(options.cluster_id, options.id, options.members.clone())
        };
        let shared = Arc::new(Shared {
            timeout: tick.saturating_mul(options.request_ticks),
            endpoint: Mutex::new(Endpoint::new(options, state, router)?),
            peers: OnceLock::new(),
            changed: Notify::new(),
        });
        let weak = Arc::downgrade(&shared);
        let deliver = Arc::new(move |incoming| {
            if let Some(shared) = weak.upgrade() {
                shared.step(|endpoint| deliver(endpoint, incoming));
            }
        });
        let starting = shared.endpoint.lock();
        let _ = shared.peers.set(Peers::start(&runtime, listener, transport, deliver)?);
        drop(starting);
        runtime.spawn(keep_time(Arc::downgrade(&shared), tick));
        Ok(Node(shared))
    }

    /// Returns the address of its listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.peers().address()
    }

    /// Returns the counters of its connections. [`Context::counters`] has those of its messages.
    #[must_use]
    pub fn metrics(&self) -> &PeerMetrics {
        self.0.peers().metrics()
    }

    /// Returns the status of the connections to the other nodes.
    #[must_use]
    pub fn status(&self) -> Vec<PeerStatus> {
        self.0.peers().status()
    }

    /// Runs a function in the place of a handler.
    pub fn with<T>(&self, action: impl FnOnce(&mut S, &mut Context<S>) -> T) -> T {
        self.0.step(|endpoint| endpoint.with(action))
    }

    /// Waits until a condition holds. It is checked after each input.
    pub async fn until(&self, mut condition: impl FnMut(&S, &Context<S>) -> bool) {
        loop {
            let changed = self.0.changed.notified();
            {
                let endpoint = self.0.endpoint.lock();
                if condition(endpoint.state(), endpoint.context()) {
                    return;
                }
            }
            changed.await;
        }
    }

    /// Queues a message, once the receiver is up and its queue has room.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after [`Options::request_ticks`], and [`Error::Invalid`].
    pub async fn send<M: Message>(&self, to: u64, message: &M) -> Result<()> {
        let packet = Packet::new(Kind::Message, M::OPCODE, 0, encode(message)?);
        self.with_room(to, |context| context.try_post(to, packet)).await
    }

    /// Sends a request like a message, and waits for its answer.
    ///
    /// # Errors
    /// Those of [`Node::send`], [`Error::Failed`], and [`Error::Unanswered`].
    pub async fn request<R: Request>(&self, to: u64, request: &R) -> Result<R::Answer> {
        let (sender, answer) = oneshot::channel();
        let then = |_: &mut S, _: &mut Context<S>, result| drop(sender.send(result));
        self.with_room(to, |context| context.request(to, request, then)).await?;
        answer.await.map_err(|_| Error::Unanswered("decoding it panicked".to_owned()))?
    }

    /// Runs `post` as soon as a node can take a message.
    async fn with_room(
        &self,
        to: u64,
        post: impl FnOnce(&mut Context<S>) -> Result<()>,
    ) -> Result<()> {
        let mut deadline = None;
        loop {
            {
                // All packets are queued under this lock, so nobody takes the room in between.
                let mut endpoint = self.0.endpoint.lock();
                let context = endpoint.context();
                if !context.options.members.contains_key(&to) {
                    return Err(Error::Invalid(format!("node {to} is no member")));
                }
                if to == context.id() || context.is_up(to) && self.0.peers().has_room(to) {
                    let result = endpoint.with(|_, context| post(context));
                    self.0.flush(&mut endpoint);
                    break result;
                }
            }
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + self.0.timeout);
            let ready = async {
                self.until(|_, context| context.is_up(to)).await;
                self.0.peers().room(to).await;
            };
            timeout_at(deadline, ready).await.map_err(|_| Error::Unavailable(to))?;
        }?;
        // A caller that never has to wait must not starve the connections.
        tokio::task::coop::consume_budget().await;
        Ok(())
    }
}

impl<S> Shared<S> {
    fn peers(&self) -> &Peers<Packet> {
        self.peers.get().expect("the node has started")
    }

    fn step<T>(&self, input: impl FnOnce(&mut Endpoint<S>) -> T) -> T {
        let mut endpoint = self.endpoint.lock();
        let result = input(&mut endpoint);
        self.flush(&mut endpoint);
        result
    }

    fn flush(&self, endpoint: &mut Endpoint<S>) {
        for (to, packet) in endpoint.take_outgoing() {
            // The transport counts what it cannot queue.
            self.peers().send(to, vec![packet]);
        }
        self.changed.notify_waiters();
    }
}

/// Sends one request to the node at `HOST:PORT` over a connection of its own, without being a node.
///
/// The request must allow [`Request::FROM_STRANGERS`]. With TLS the caller needs a certificate, of any role.
///
/// # Errors
/// [`Error::Invalid`], [`Error::Failed`], and [`Error::Unanswered`].
pub async fn call<R: Request>(
    address: &str,
    cluster_id: u64,
    tls: Option<&Tls>,
    request: &R,
) -> Result<R::Answer> {
    let usual = PeersOptions::new(cluster_id, STRANGER, BTreeMap::new());
    let options = PeersOptions { tls: tls.cloned(), patience: CALL_PATIENCE, ..usual };
    let request = Packet::new(Kind::Request, R::OPCODE, 0, encode(request)?).to_bytes();
    let answer = transport::call(address, &options, request).await.map_err(Error::Unanswered)?;
    Packet::decode(answer).ok_or(Error::Unanswered("it is no packet".to_owned()))?.into_answer()
}

fn deliver<S>(endpoint: &mut Endpoint<S>, incoming: Incoming) {
    match incoming {
        Incoming::Messages { from, messages } => {
            messages.into_iter().for_each(|bytes| endpoint.receive(from, bytes));
        }
        Incoming::Call { request, answer } => {
            if let Some(packet) = endpoint.answer_stranger(request) {
                let _ = answer.send(packet.to_bytes());
            }
        }
        Incoming::Connected { node, .. } => endpoint.with(|_, context| context.heartbeat(node)),
        Incoming::Disconnected(_) => {}
    }
}

/// Ticks until the node is dropped.
async fn keep_time<S>(shared: Weak<Shared<S>>, tick: Duration) {
    let mut interval = tokio::time::interval(tick);
    // A process that was suspended must not blame the others for the silence.
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let Some(shared) = shared.upgrade() else { return };
        shared.step(Endpoint::tick);
    }
}
