//! Incoming connections of other nodes, whose messages are delivered.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use proto::peer_frame::{PeerFrame, PeerHello};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::others::{Others, Source};
use super::repeats::Repeats;
use super::round_trip::{self, RoundTrip};
use super::wire::{self, Reader, WireError, Writer};
use super::{Deliver, Incoming, Kind, Payload, PeerMetrics, PeersOptions, STRANGER};
use crate::stream::Stream;
use crate::tls::{Accept, is_handshake};

/// Delay after a failed accept.
const REFUSAL_PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of connections before their greeting, beside two for each known node: all call at once after a start.
/// One more displaces the oldest, so that silent callers cannot keep a member out.
const GREETINGS_MAX: usize = 64;

/// Maximum number of calls of strangers; more are closed.
const CALLS_MAX: usize = 256;

/// State shared by incoming connections.
struct Shared<M: Payload> {
    others: Arc<Others<M>>,
    deliver: Deliver,
    metrics: Arc<PeerMetrics>,
    repeats: Mutex<Repeats>,
}

/// A connection after its greeting.
type Greeted = (PeerHello, Reader, Writer);

/// Lock that a connection holds while it delivers, so that its successor cannot overtake it.
type Turn = Arc<tokio::sync::Mutex<()>>;

/// The tasks of all incoming connections. Dropping it aborts them.
#[derive(Default)]
struct Tasks {
    greetings: JoinSet<Result<Greeted, WireError>>,
    /// Handles of `greetings`, the oldest first.
    waiting: VecDeque<AbortHandle>,
    calls: JoinSet<()>,
    receivers: JoinSet<()>,
    /// Newest connection of each node, by node and whether it carries bulk data.
    newest: BTreeMap<(u64, bool), (AbortHandle, Turn)>,
}

/// Guard of a connection that counts in [`PeerMetrics::receiving`], and resets the node's round trips when it ends.
struct Receiving<'a>(&'a PeerMetrics, Option<&'a Mutex<RoundTrip>>);

impl Drop for Receiving<'_> {
    fn drop(&mut self) {
        self.0.receiving.dec();
        self.1.iter().for_each(|it| *it.lock() = RoundTrip::default());
    }
}

impl<M: Payload> Shared<M> {
    /// Decides whether an event of a node is logged now. Returns the number of suppressed repetitions
    /// if it is.
    fn say(&self, node: u64, reason: &str) -> Option<u64> {
        self.repeats.lock().say(&format!("{node} {reason}"), Instant::now())
    }

    fn greetings_max(&self) -> usize {
        GREETINGS_MAX + 2 * self.others.len()
    }

    fn refuse(&self, reason: &str) {
        if let Some(repeated) = self.say(STRANGER, reason) {
            log::warn!("a {}'s connection is refused", self.others.options.noun;
                "reason" => reason, "repeated" => repeated);
        }
        self.metrics.refused.inc();
    }
}

/// Accepts connections until the task is aborted.
pub(super) async fn run<M: Payload>(
    listener: TcpListener,
    others: Arc<Others<M>>,
    deliver: Deliver,
    metrics: Arc<PeerMetrics>,
) {
    let shared = Arc::new(Shared { others, deliver, metrics, repeats: Mutex::default() });
    let mut tasks = Tasks::default();
    loop {
        tokio::select! {
            biased;
            Some(_) = tasks.calls.join_next() => {}
            Some(_) = tasks.receivers.join_next() => {}
            Some(greeted) = tasks.greetings.join_next() => match greeted {
                Ok(Ok(greeted)) => tasks.serve(greeted, Arc::clone(&shared)),
                Ok(Err(error)) => shared.refuse(&error.to_string()),
                Err(_) => shared.refuse("too many connections have not greeted yet"),
            },
            accepted = listener.accept(), if tasks.greetings.len() <= shared.greetings_max() => match accepted {
                Ok((socket, _)) => tasks.greet(socket, Arc::clone(&shared)),
                Err(error) => {
                    log::warn!("cannot take a connection"; "error" => error.to_string());
                    tokio::time::sleep(REFUSAL_PAUSE).await;
                }
            },
        }
    }
}

impl Tasks {
    fn greet<M: Payload>(&mut self, socket: TcpStream, shared: Arc<Shared<M>>) {
        if !shared.others.options.policy.affords(&socket) {
            return shared.refuse("this process cannot afford another connection");
        }
        let greetings_max = shared.greetings_max();
        self.waiting.retain(|task| !task.is_finished());
        self.waiting.push_back(self.greetings.spawn(async move {
            // A greeting is short, so the timeout is for all of it.
            let greeting = timeout(shared.others.options.patience, greet(socket, &shared.others));
            greeting.await.unwrap_or(Err(WireError::Silent))
        }));
        if self.waiting.len() > greetings_max
            && let Some(oldest) = self.waiting.pop_front()
        {
            oldest.abort();
        }
    }

    /// Starts to answer a stranger, or to receive from a node in the place of its older connection.
    fn serve<M: Payload>(&mut self, (hello, reader, writer): Greeted, shared: Arc<Shared<M>>) {
        if hello.from == STRANGER {
            if self.calls.len() >= CALLS_MAX {
                return shared.refuse("too many strangers call at once");
            }
            self.calls.spawn(async move {
                let _ =
                    timeout(shared.others.options.patience, answer(&shared, reader, writer)).await;
            });
            return;
        }
        shared.metrics.connections.inc();
        let key = (hello.from, hello.snapshots);
        self.newest.retain(|_, (task, _)| !task.is_finished());
        let (older, turn) = self.newest.remove(&key).unzip();
        older.iter().for_each(AbortHandle::abort);
        let turn = turn.unwrap_or_default();
        let task = self.receivers.spawn(take(hello, shared, Arc::clone(&turn), reader, writer));
        self.newest.insert(key, (task, turn));
    }
}

/// Performs the handshake, reads the greeting of a node, and answers it.
async fn greet<M: Payload>(socket: TcpStream, others: &Others<M>) -> Result<Greeted, WireError> {
    let options = &others.options;
    socket.set_nodelay(true)?;
    let mut first = [0];
    socket.peek(&mut first).await?;
    let stream = match (&options.tls, is_handshake(first[0])) {
        (Some(tls), true) => {
            Stream::accept(socket, tls, Accept { requires_certificate: true, protocols: &[] })
                .await?
        }
        (None, true) => return Err(WireError::Protocol("it speaks TLS, and this side does not")),
        (_, false) => socket.into(),
    };
    let certificate = stream.certificate().cloned();
    let (mut reader, mut writer) = wire::split(stream, options.patience);
    let PeerFrame::Hello(hello) = reader.next(options.patience).await? else {
        return Err(WireError::Protocol("it did not greet"));
    };
    let known = others.get(hello.from).map(|lanes| lanes.address());
    let verdict = match options.tls.is_some() && certificate.is_none() {
        true => Err(format!("this {} speaks TLS only", options.noun)),
        false => options.check(&hello, certificate.as_ref(), known.as_deref()),
    };
    if let Err(reason) = verdict {
        writer.send(&PeerFrame::Refused(reason.clone())).await?;
        return Err(WireError::Refused(reason));
    }
    if hello.from != STRANGER {
        others.meet(hello.from, &hello.address, Source::Greeting);
    }
    writer.send(&PeerFrame::Welcome(options.hello(Kind::Messages, hello.from))).await?;
    Ok((hello, reader, writer))
}

/// Answers the one request of a stranger.
async fn answer<M: Payload>(
    shared: &Shared<M>,
    mut reader: Reader,
    mut writer: Writer,
) -> Result<(), WireError> {
    reader.frame_bytes_max = wire::CALL_BYTES_MAX;
    let request = reader.single(shared.others.options.patience).await?;
    let (answer, answered) = oneshot::channel();
    (shared.deliver)(Incoming::Call { request, answer });
    let Ok(answer) = answered.await else { return Ok(()) };
    writer.send(&PeerFrame::Messages(vec![answer])).await
}

/// Receives messages of a node until the connection ends, and logs the reason.
async fn take<M: Payload>(
    hello: PeerHello,
    shared: Arc<Shared<M>>,
    turn: Turn,
    mut reader: Reader,
    writer: Writer,
) {
    let (from, options) = (hello.from, &shared.others.options);
    reader.frame_bytes_max = options.frame_bytes_max;
    let _turn = turn.lock().await;
    shared.metrics.receiving.inc();
    let lanes = shared.others.get(from).filter(|_| hello.announces(round_trip::ANNOUNCEMENT));
    let trip = lanes.as_ref().map(|it| &*it.round_trip);
    let _receiving = Receiving(&shared.metrics, trip);
    let error = tokio::select! {
        error = read(from, &shared, reader, trip) => error,
        error = live(options, writer, trip) => error,
    };
    let reason = error.to_string();
    if let Some(repeated) = shared.say(from, &reason) {
        log::info!("a {}'s connection ended", options.noun; options.noun => from,
            "reason" => reason, "repeated" => repeated);
    }
}

async fn read<M: Payload>(
    from: u64,
    shared: &Shared<M>,
    mut reader: Reader,
    trip: Option<&Mutex<RoundTrip>>,
) -> WireError {
    // A node without messages is silent, so only the loss of the connection ends the wait.
    let patience = Duration::from_secs(24 * 3600);
    loop {
        let frame = match reader.next(patience).await {
            Ok(frame) => frame,
            Err(error) => return error,
        };
        match frame {
            PeerFrame::Messages(messages) => {
                let bytes: usize = messages.iter().map(Bytes::len).sum();
                shared.metrics.received_messages.inc_by(messages.len() as u64);
                shared.metrics.received_bytes.inc_by(bytes as u64);
                (shared.deliver)(Incoming::Messages { from, messages });
            }
            PeerFrame::Alive => trip.iter().for_each(|it| it.lock().echoed(Instant::now())),
            _ => return WireError::Protocol("that is no message"),
        }
    }
}

/// Sends signs of life, so that the other side detects soon that the network drops packets.
async fn live(
    options: &PeersOptions,
    mut writer: Writer,
    trip: Option<&Mutex<RoundTrip>>,
) -> WireError {
    let mut alive = tokio::time::interval(options.patience / 4);
    alive.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        alive.tick().await;
        trip.iter().for_each(|it| it.lock().sent(Instant::now()));
        if let Err(error) = writer.send(&PeerFrame::Alive).await {
            return error;
        }
    }
}
