//! The outgoing connection to one node, which reconnects after each loss.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use proto::peer_frame::{PeerFrame, PeerHello, encode_messages};
use tokio::sync::Semaphore;

use super::lane::Lane;
use super::repeats::Repeats;
use super::wire::{self, Reader, WireError, Writer};
use super::{Deliver, Incoming, Kind, Payload, PeersOptions, round_trip};
use crate::backoff::Backoff;
use crate::stream::Stream;

/// Target of a connection.
pub(super) struct Target {
    pub(super) kind: Kind,
    /// The node; 0 if it is to say who it is.
    pub(super) id: u64,
    /// Its `HOST:PORT`.
    pub(super) address: Arc<Mutex<String>>,
    /// Members beside those of the options.
    pub(super) members: Arc<Mutex<BTreeSet<u64>>>,
}

impl Target {
    /// Creates the target for whichever node is at an address.
    fn at(address: &str) -> Target {
        let address = Arc::new(Mutex::new(address.to_owned()));
        Target { kind: Kind::Messages, id: 0, address, members: Arc::default() }
    }

    fn is_member(&self) -> bool {
        self.members.lock().contains(&self.id)
    }
}

/// Keeps a connection to a node until the task is aborted.
pub(super) async fn run<M: Payload>(
    target: Target,
    lane: Arc<Lane<M>>,
    options: Arc<PeersOptions>,
    deliver: Deliver,
) {
    let mut backoff = Backoff::new(options.backoff.0, options.backoff.1);
    let mut repeats = Repeats::default();
    let (id, noun) = (target.id, options.noun);
    loop {
        let error = match connect(&target, &options).await {
            Err(error) => error,
            Ok((reader, writer, hello)) => {
                let echoes =
                    target.kind == Kind::Messages && hello.announces(round_trip::ANNOUNCEMENT);
                let native = hello.native;
                let failures = backoff.failures();
                backoff.reset();
                log::info!("connected to a {}", noun; noun => id, "failures_before" => failures);
                lane.metrics().connections.inc();
                lane.open(native.clone());
                let native = (!native.is_empty()).then_some(native);
                let address = target.address.lock().clone();
                deliver(Incoming::Connected { node: id, native, address });
                let error = drive(&lane, &options, (reader, writer), echoes).await;
                lane.close();
                deliver(Incoming::Disconnected(id));
                error
            }
        };
        lane.metrics().failures.inc();
        let reason = error.to_string();
        let repeated = repeats.say(&reason, Instant::now());
        if backoff.failures() == 0 || repeated.is_some() {
            log::warn!("no connection to a {}", noun; noun => id, "reason" => reason,
                "repeated" => repeated.unwrap_or_default());
        }
        tokio::time::sleep(backoff.pause()).await;
    }
}

/// Returns the id of the node at an address, which also learns of this one.
///
/// # Errors
/// The reason, if it cannot be reached or refuses.
pub async fn identify(address: &str, options: &PeersOptions) -> Result<u64, String> {
    let greeting = connect(&Target::at(address), options).await;
    greeting.map(|(_, _, hello)| hello.from).map_err(|error| error.to_string())
}

/// Sends one request of at most 1 MiB over a connection of its own, and returns the answer. The id in
/// `options` is [`STRANGER`](super::STRANGER).
///
/// # Errors
/// The reason, if the node cannot be reached, refuses, or does not answer.
pub async fn call(address: &str, options: &PeersOptions, request: Bytes) -> Result<Bytes, String> {
    let exchange = async {
        let (mut reader, mut writer, _) = connect(&Target::at(address), options).await?;
        PeerFrame::Messages(vec![request]).encode(wire::CALL_BYTES_MAX, &mut writer.out)?;
        writer.flush().await?;
        reader.frame_bytes_max = options.frame_bytes_max;
        reader.single(options.patience).await
    };
    exchange.await.map_err(|error| error.to_string())
}

/// Connects and exchanges greetings. Returns that of the node.
async fn connect(
    target: &Target,
    options: &PeersOptions,
) -> Result<(Reader, Writer, PeerHello), WireError> {
    let address = target.address.lock().clone();
    let connecting = Stream::connect(&address, options.tls.as_ref());
    let stream = tokio::time::timeout(options.patience, connecting)
        .await
        .map_err(|_| WireError::Silent)??;
    let certificate = stream.certificate().cloned();
    let (mut reader, mut writer) = wire::split(stream, options.patience);
    writer.send(&PeerFrame::Hello(options.hello(target.kind, target.id))).await?;
    match reader.next(options.patience).await? {
        PeerFrame::Welcome(hello) if hello.from != target.id && target.id != 0 => {
            Err(WireError::Protocol("it answers under another id"))
        }
        PeerFrame::Welcome(hello) => {
            // The handshake has verified the host.
            options.check(&hello, certificate.as_ref(), None).map_err(WireError::Refused)?;
            let is_member = options.members.contains_key(&target.id) || target.is_member();
            // The policy may write to a disk.
            let (policy, greeting) = (Arc::clone(&options.policy), hello.clone());
            let answered =
                tokio::task::spawn_blocking(move || policy.answered(&greeting, is_member));
            answered
                .await
                .unwrap_or_else(|error| Err(error.to_string()))
                .map_err(WireError::Refused)?;
            Ok((reader, writer, hello))
        }
        PeerFrame::Refused(reason) => Err(WireError::Refused(reason)),
        _ => Err(WireError::Protocol("it did not greet")),
    }
}

/// Sends messages until the connection is lost. Returns the cause.
async fn drive<M: Payload>(
    lane: &Lane<M>,
    options: &PeersOptions,
    (reader, writer): (Reader, Writer),
    echoes: bool,
) -> WireError {
    // A permit for each keep-alive that is to be echoed.
    let owed = Semaphore::new(0);
    tokio::select! {
        error = write(lane, options, writer, &owed) => error,
        error = listen(options, reader, echoes.then_some(&owed)) => error,
    }
}

async fn write<M: Payload>(
    lane: &Lane<M>,
    options: &PeersOptions,
    mut writer: Writer,
    owed: &Semaphore,
) -> WireError {
    loop {
        let messages = tokio::select! {
            biased;
            Ok(echo) = owed.acquire() => {
                echo.forget();
                match writer.send(&PeerFrame::Alive).await {
                    Ok(()) => continue,
                    Err(error) => return error,
                }
            }
            messages = lane.take() => messages,
        };
        encode(&messages, options.frame_bytes_max, &mut writer.out);
        match writer.flush().await {
            Err(error) => return error,
            Ok(bytes) => {
                lane.metrics().sent_messages.inc_by(messages.len() as u64);
                lane.metrics().sent_frames.inc();
                lane.metrics().sent_bytes.inc_by(bytes as u64);
            }
        }
    }
}

/// Encodes messages as a frame. A message that is too large is dropped.
fn encode<M: Payload>(messages: &[M], frame_bytes_max: usize, out: &mut BytesMut) {
    let frame = |messages: &[M], out: &mut BytesMut| {
        encode_messages(messages, frame_bytes_max, out, |message, out| message.encode(out))
    };
    if frame(messages, out).is_err() {
        for message in messages {
            if let Err(error) = frame(std::slice::from_ref(message), out) {
                log::error!("a message is dropped"; "error" => error.to_string());
            }
        }
    }
}

/// Receives signs of life of the other side.
async fn listen(options: &PeersOptions, mut reader: Reader, owed: Option<&Semaphore>) -> WireError {
    loop {
        match reader.next(options.patience).await {
            Ok(PeerFrame::Alive) => owed.iter().for_each(|it| it.add_permits(1)),
            Ok(_) => return WireError::Protocol("it was not asked for that"),
            Err(error) => return error,
        }
    }
}
