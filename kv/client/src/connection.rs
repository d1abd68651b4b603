//! One pipelined connection.
//!
//! Callers register a request under the lock of [`State`] and append its frame to the common
//! output buffer; one task writes whatever has gathered there, so that small frames of many
//! callers leave in one write, and hands each answer to the caller that its id names.
//!
//! Invariants:
//! - ids are never reused on a connection, so a late or duplicate response matches
//!   no caller and is dropped;
//! - every id in `in_flight` has a waiting caller: a cancelled caller removes its id;
//! - once the connection is closed, no request is accepted, and every waiting caller has been notified.

mod urgency;

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use proto::frame::{Frame, FrameDecoder, FrameError, SizeLimits};
use proto::monitor::{Query, Report};
use proto::txn::stamped::{Stamped, Unstamped};
use proto::txn::{Timestamp, pushdown};
use proto::{Hello, Message, Request, Response, greeting, issued};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, Semaphore, SemaphorePermit, oneshot};
use tokio::task::JoinHandle;

use crate::connect::Stream;
use crate::error::Cause;
use crate::options::Options;
pub(crate) use urgency::Urgency;
use urgency::{LAZY_TIME, Lingering};

/// Minimum buffer space for a socket read, in bytes.
const READ_BYTES: usize = 64 << 10;

/// An output buffer that grew beyond this many bytes is not kept for the next write.
const OUT_BYTES_KEPT: usize = 1 << 20;

/// Why one request has no answer.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// The request exceeds the server's size limit.
    TooLarge(String),
    /// The server answered with an error.
    Refused(proto::Error),
    /// The connection closed first, or this response is malformed.
    Lost {
        /// Whether the request may have reached the server.
        sent: bool,
        /// The underlying cause.
        cause: Cause,
    },
}

/// A request, with the program that a scan may have.
pub(crate) struct Outgoing<'a> {
    pub(crate) message: Message,
    pub(crate) program: Option<&'a Bytes>,
    pub(crate) urgency: Urgency,
}

impl From<Request> for Outgoing<'_> {
    fn from(request: Request) -> Self {
        Outgoing { message: Message::Request(request), program: None, urgency: Urgency::Now }
    }
}

/// A response, with its frame for the few callers that read more fields than [`Response`] has.
pub(crate) struct Answer {
    pub(crate) response: Response,
    pub(crate) frame: Frame,
}

/// A response of any family.
enum Received {
    Answer(Answer),
    Report(Report),
    Stamped(Stamped),
}

type Outcome = std::result::Result<Received, Failure>;

/// State shared by the callers and the connection's task.
struct Shared {
    state: Mutex<State>,
    /// Notified when `State::out` becomes non-empty, or due.
    output: Notify,
    /// The largest frame and message that the server accepts.
    limits: SizeLimits,
}

struct State {
    /// The callers that wait, by request id.
    in_flight: HashMap<u64, oneshot::Sender<Outcome>>,
    /// Frames waiting to be written.
    out: BytesMut,
    lingering: Lingering,
    /// The id of the next request; ids start at 1 and are never reused.
    id_next: u64,
    /// All ids below this one have been handed to a write.
    sent_below: u64,
    /// The last timestamp that was [reported](issued).
    reported: Timestamp,
    /// Whether data arrived since the last keepalive check.
    heard: bool,
    /// Whether a caller has given up waiting, and no data has arrived since.
    is_overdue: bool,
    /// Why the connection ended, once it has.
    end: Option<Cause>,
}

/// A connection that is open, or was.
pub(crate) struct Connection {
    /// Whether the server is a store of a cluster, which locates regions.
    pub(crate) has_regions: bool,
    /// The cluster of the server: a store names it in its greeting, and a scheduler is asked.
    pub(crate) cluster: OnceLock<u64>,
    shared: Arc<Shared>,
    /// Limits the number of requests in flight.
    slots: Semaphore,
    /// Reads and writes; ended when the connection is dropped.
    task: JoinHandle<()>,
}

/// A permit for one request in flight.
pub(crate) struct Slot<'a> {
    connection: &'a Connection,
    _permit: SemaphorePermit<'a>,
}

impl Connection {
    /// Performs the handshake on `stream` and starts the connection's task.
    pub(crate) async fn open(mut stream: Stream, options: &Options) -> Result<Connection, Failure> {
        let mut input = BytesMut::with_capacity(READ_BYTES);
        let lost = |cause| Failure::Lost { sent: false, cause };
        let (hello, cluster) =
            greet(&mut stream, &mut input, options).await.map_err(|end| match end {
                Cause::Server(error) => Failure::Refused(error),
                cause => lost(cause),
            })?;
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                in_flight: HashMap::new(),
                out: BytesMut::new(),
                lingering: Lingering::default(),
                id_next: 1,
                sent_below: 1,
                reported: Timestamp::default(),
                heard: true,
                is_overdue: false,
                end: None,
            }),
            output: Notify::new(),
            limits: hello.limits(),
        });
        let decoder = FrameDecoder::joining(options.sizes());
        let task = tokio::spawn(drive(shared.clone(), stream, decoder, input, options.keepalive));
        let (has_regions, slots) = (hello.has_regions, Semaphore::new(options.in_flight_max));
        let cluster = cluster.map(OnceLock::from).unwrap_or_default();
        Ok(Connection { has_regions, cluster, shared, slots, task })
    }

    /// Whether requests are still accepted.
    pub(crate) fn is_open(&self) -> bool {
        self.shared.state.lock().end.is_none()
    }

    /// Whether the server has been silent since a caller gave up waiting for it.
    pub(crate) fn is_overdue(&self) -> bool {
        self.shared.state.lock().is_overdue
    }

    /// [Reports](issued) a timestamp of the scheduler ahead of the next request, unless the store has been told it.
    pub(crate) fn report_issued(&self, ts: Timestamp) {
        let mut state = self.shared.state.lock();
        let was_empty = state.out.is_empty();
        if state.reported < ts && issued::encode(ts, self.shared.limits, &mut state.out).is_ok() {
            state.reported = ts;
            drop(state);
            if was_empty {
                self.shared.output.notify_one();
            }
        }
    }

    /// Waits for a free in-flight slot.
    pub(crate) async fn slot(&self) -> Slot<'_> {
        let permit = self.slots.acquire().await.expect("the semaphore is never closed");
        Slot { connection: self, _permit: permit }
    }
}

impl Slot<'_> {
    /// Sends `message` and waits for its response. Dropping the future discards the response.
    pub(crate) async fn call(self, message: &Outgoing<'_>) -> Result<Answer, Failure> {
        let encode = |id, limits, out: &mut BytesMut| match (&message.message, message.program) {
            (Message::Request(Request::TxnRead(read)), Some(program)) => {
                pushdown::encode((read, program), id, limits, out)
            }
            (plain, _) => plain.encode_cut(id, limits, out),
        };
        match self.exchange(encode, message.urgency).await? {
            Received::Answer(answer) => Ok(answer),
            _ => Err(mismatch()),
        }
    }

    /// The same for the monitoring API.
    pub(crate) async fn query(self, query: &Query) -> Result<Report, Failure> {
        match self.exchange(|id, limits, out| query.encode(id, limits, out), Urgency::Now).await? {
            Received::Report(report) => Ok(report),
            _ => Err(mismatch()),
        }
    }

    /// The same for a request whose timestamp the store takes.
    pub(crate) async fn call_unstamped(self, request: &Unstamped) -> Result<Stamped, Failure> {
        let encode = |id, limits, out: &mut BytesMut| request.encode(id, limits, out);
        match self.exchange(encode, Urgency::Now).await? {
            Received::Stamped(stamped) => Ok(stamped),
            _ => Err(mismatch()),
        }
    }

    async fn exchange(self, encode: impl Encode, urgency: Urgency) -> Outcome {
        let mut waiting = self.connection.shared.send(encode, urgency)?;
        let outcome = (&mut waiting.answer).await;
        waiting.answered = true;
        outcome.expect("the end of a connection answers every waiting caller")
    }
}

/// A function that appends a request with an id to a buffer.
trait Encode: FnOnce(u64, SizeLimits, &mut BytesMut) -> Result<(), FrameError> {}

impl<F: FnOnce(u64, SizeLimits, &mut BytesMut) -> Result<(), FrameError>> Encode for F {}

fn mismatch() -> Failure {
    Failure::Lost { sent: true, cause: Cause::protocol("an answer of another API") }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A caller's entry in the table of requests in flight.
struct Waiting<'a> {
    shared: &'a Shared,
    id: u64,
    answer: oneshot::Receiver<Outcome>,
    /// Whether the entry was already removed from the table.
    answered: bool,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.answered {
            let mut state = self.shared.state.lock();
            state.is_overdue |= state.in_flight.remove(&self.id).is_some();
        }
    }
}

impl Shared {
    /// Registers a request and queues its frame.
    fn send(&self, encode: impl Encode, urgency: Urgency) -> Result<Waiting<'_>, Failure> {
        let (sender, answer) = oneshot::channel();
        let mut state = self.state.lock();
        if let Some(cause) = &state.end {
            return Err(Failure::Lost { sent: false, cause: cause.clone() });
        }
        let id = state.id_next;
        let was_empty = state.out.is_empty();
        encode(id, self.limits, &mut state.out)
            .map_err(|error| Failure::TooLarge(error.to_string()))?;
        state.id_next += 1;
        state.in_flight.insert(id, sender);
        let becomes_due = state.lingering.add(urgency);
        drop(state);
        if was_empty || becomes_due {
            self.output.notify_one();
        }
        Ok(Waiting { shared: self, id, answer, answered: false })
    }

    /// Hands an outcome to the caller that waits for `id`.
    ///
    /// # Errors
    /// If no request ever had this id: the server is confused, and no later answer can be
    /// trusted.
    fn answer(&self, id: u64, outcome: Outcome) -> Result<(), Cause> {
        let mut state = self.state.lock();
        if id == 0 || id >= state.id_next {
            return Err(Cause::protocol(format!("it answers request {id}, which was never sent")));
        }
        let sender = state.in_flight.remove(&id);
        drop(state);
        if let Some(sender) = sender {
            // The caller may have just been cancelled.
            let _ = sender.send(outcome);
        }
        Ok(())
    }

    /// Queues a frame that no caller waits for.
    fn queue(&self, message: &Message, id: u64) {
        let mut state = self.state.lock();
        // Ping and Pong are a head only: they fit in every limit.
        let fits = message.encode(id, usize::MAX, &mut state.out);
        debug_assert!(fits.is_ok());
        state.lingering.add(Urgency::Now);
        drop(state);
        self.output.notify_one();
    }

    /// Waits while all queued requests are lazy, for at most [`LAZY_TIME`].
    async fn linger(&self) {
        let waits = || self.state.lock().lingering.waits();
        if waits() {
            let joined = async {
                while waits() {
                    self.output.notified().await;
                }
                tokio::task::yield_now().await;
            };
            let is_joined = tokio::time::timeout(LAZY_TIME, joined).await.is_ok();
            self.state.lock().lingering.ended(is_joined);
        }
    }

    /// Closes the connection: fails all requests in flight, and rejects new ones.
    fn end(&self, cause: &Cause) {
        let mut state = self.state.lock();
        state.end = Some(cause.clone());
        let in_flight = std::mem::take(&mut state.in_flight);
        let sent_below = state.sent_below;
        state.out = BytesMut::new();
        drop(state);
        for (id, sender) in in_flight {
            let _ = sender.send(Err(Failure::Lost { sent: id < sent_below, cause: cause.clone() }));
        }
    }
}

/// Closes the connection even if its task panics or is aborted.
struct EndGuard(Arc<Shared>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        if self.0.state.lock().end.is_none() {
            self.0.end(&Cause::disconnected(io::ErrorKind::ConnectionAborted.into()));
        }
    }
}

/// Says hello and waits for the server's hello, and the cluster that it names.
async fn greet(
    stream: &mut Stream,
    input: &mut BytesMut,
    options: &Options,
) -> Result<(Hello, Option<u64>), Cause> {
    let hello = Message::Hello(Hello {
        agent: concat!("tinykv-client ", env!("CARGO_PKG_VERSION")).to_owned(),
        frame_bytes_max: options.frame_bytes_max as u64,
        message_bytes_max: options.message_bytes_max as u64,
        has_regions: false,
        credentials: options.credentials.clone(),
    });
    let mut out = BytesMut::new();
    hello.encode(0, usize::MAX, &mut out).map_err(Cause::protocol)?;
    stream.writer.write_all(&out).await.map_err(Cause::disconnected)?;
    stream.writer.flush().await.map_err(Cause::disconnected)?;
    let mut decoder = FrameDecoder::new(options.frame_bytes_max);
    loop {
        if let Some(frame) = decoder.decode(input).map_err(Cause::protocol)? {
            return match Message::decode(&frame).map_err(Cause::protocol)? {
                Message::Hello(hello) => Ok((hello, greeting::cluster_of(&frame))),
                Message::Error(error) => Err(Cause::Server(error)),
                other => {
                    Err(Cause::protocol(format!("a {} frame instead of a hello", other.kind())))
                }
            };
        }
        read(&mut stream.reader, input).await?;
    }
}

/// Reads the available bytes, at least one.
async fn read(
    reader: &mut (impl AsyncReadExt + Unpin + ?Sized),
    input: &mut BytesMut,
) -> Result<(), Cause> {
    net::reserve_for_read(input, READ_BYTES);
    match reader.read_buf(input).await {
        Ok(0) => Err(Cause::disconnected(io::ErrorKind::UnexpectedEof.into())),
        Ok(_) => Ok(()),
        Err(error) => Err(Cause::disconnected(error)),
    }
}

/// The task of a connection.
async fn drive(
    shared: Arc<Shared>,
    stream: Stream,
    decoder: FrameDecoder,
    input: BytesMut,
    keepalive: Duration,
) {
    let guard = EndGuard(shared);
    let shared = &*guard.0;
    let end = tokio::select! {
        end = read_answers(shared, stream.reader, decoder, input) => end,
        end = write_requests(shared, stream.writer) => end,
        end = watch(shared, keepalive) => end,
    };
    shared.end(&end);
}

/// Dispatches responses until the connection closes. Returns the cause.
async fn read_answers(
    shared: &Shared,
    mut reader: Box<dyn tokio::io::AsyncRead + Send + Unpin>,
    mut decoder: FrameDecoder,
    mut input: BytesMut,
) -> Cause {
    loop {
        loop {
            match decoder.decode(&mut input) {
                Ok(None) => break,
                Ok(Some(frame)) => {
                    let id = frame.id;
                    let of_other_family = (Report::of_frame(&frame).map(Received::Report))
                        .or_else(|| Stamped::of_frame(&frame).map(Received::Stamped));
                    let taken = match of_other_family {
                        Some(received) => shared.answer(id, Ok(received)),
                        None => take(shared, id, Message::decode(&frame).map(|it| (it, frame))),
                    };
                    if let Err(cause) = taken {
                        return cause;
                    }
                }
                Err(error) => {
                    let id = error.request_id().unwrap_or(0);
                    if let Err(cause) = take(shared, id, Err(error)) {
                        return cause;
                    }
                }
            }
        }
        if let Err(cause) = read(&mut *reader, &mut input).await {
            return cause;
        }
        let mut state = shared.state.lock();
        (state.heard, state.is_overdue) = (true, false);
    }
}

/// Handles one message from the server.
fn take(
    shared: &Shared,
    id: u64,
    message: Result<(Message, Frame), FrameError>,
) -> Result<(), Cause> {
    match message {
        Ok((Message::Response(response), frame)) => {
            shared.answer(id, Ok(Received::Answer(Answer { response, frame })))
        }
        Ok((Message::Error(error), _)) if id != 0 => {
            shared.answer(id, Err(Failure::Refused(error)))
        }
        Ok((Message::Error(error), _)) => Err(Cause::Server(error)),
        Ok((Message::Ping, _)) => {
            shared.queue(&Message::Pong, id);
            Ok(())
        }
        Ok((Message::Pong | Message::Hello(_), _)) => Ok(()),
        Ok((Message::Request(_), _)) => Err(Cause::protocol("a server does not ask")),
        // Framing is intact: only this response is lost.
        Err(error) if error.request_id().is_some_and(|id| id != 0) => {
            shared.answer(id, Err(Failure::Lost { sent: true, cause: Cause::protocol(error) }))
        }
        Err(error) => Err(Cause::protocol(error)),
    }
}

/// Writes queued frames until the connection closes. Returns the cause.
async fn write_requests(
    shared: &Shared,
    mut writer: Box<dyn tokio::io::AsyncWrite + Send + Unpin>,
) -> Cause {
    let mut out = BytesMut::new();
    loop {
        shared.linger().await;
        {
            let mut state = shared.state.lock();
            std::mem::swap(&mut out, &mut state.out);
            state.sent_below = state.id_next;
            state.lingering.take();
        }
        if out.is_empty() {
            shared.output.notified().await;
            // Lets the callers that are ready now add their frames to the same write.
            tokio::task::yield_now().await;
            continue;
        }
        let written = async {
            writer.write_all(&out).await?;
            writer.flush().await
        };
        if let Err(error) = written.await {
            return Cause::disconnected(error);
        }
        if out.capacity() > OUT_BYTES_KEPT {
            out = BytesMut::new();
        }
        out.clear();
    }
}

/// Pings a silent server; returns if it stays silent.
async fn watch(shared: &Shared, keepalive: Duration) -> Cause {
    let mut interval = tokio::time::interval(keepalive);
    interval.tick().await;
    let mut asked = false;
    loop {
        interval.tick().await;
        let heard = std::mem::take(&mut shared.state.lock().heard);
        if heard {
            asked = false;
        } else if asked {
            return Cause::disconnected(io::ErrorKind::TimedOut.into());
        } else {
            asked = true;
            shared.queue(&Message::Ping, 0);
        }
    }
}
