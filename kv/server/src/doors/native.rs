//! The native protocol: pipelined requests with ids, each answered as soon as it is executed.
//!
//! One task per connection reads and writes. Outcomes of requests in flight arrive through a channel.
//! While the maximum number of requests is in flight, or the client does not read its answers, no
//! input is read. Waiting answers are bounded in bytes over all connections.

mod admin;
pub(super) mod answer;
mod monitor;
mod request;

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use proto::frame::{Frame, FrameDecoder, FrameError, SizeLimits};
use proto::monitor::Query;
use proto::txn::stamped::{Stamped, Unstamped};
use proto::{Error, ErrorCode, Hello, Message, Response, admin_answer, greeting, issued};

use crate::config::Config;
use crate::doors::context::Context;
use crate::doors::gate::Gate;
use crate::doors::stream::Stream;
use crate::doors::tls::refuse_impostor;
use crate::service::{Mailbox, OutcomeSender, ScanProgram, TaggedOutcome};
use request::{Finished, Flight};

/// Bytes of answers after which they are written before further requests are executed.
const FLUSH_BYTES: usize = 256 << 10;

/// Maximum bytes of an unfinished message of a client that has not authenticated.
const UNAUTHENTICATED_BYTES_MAX: usize = 16 << 10;

/// Program and version in the greeting.
const AGENT: &str = concat!("tinykv-server ", env!("CARGO_PKG_VERSION"));

/// Serves one connection until it ends.
pub(crate) async fn serve(
    mut stream: Stream,
    context: &Arc<Context>,
    mailbox: &Arc<Mailbox>,
) -> io::Result<()> {
    let accepted = accepted(&context.config);
    let mut decoder = FrameDecoder::joining(accepted);
    let (done, mut finished) = OutcomeSender::new(Arc::clone(&context.backlog));
    let mut flight = Flight::new(context, mailbox, done, Gate::new(context, &stream.connection));
    // The client's size limits.
    let mut limits = SizeLimits::of_frame(accepted.frame_bytes);
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    let inflight_max = context.config.max_connection_inflight;
    let mut may_read = true;
    loop {
        // Complete frames first, within the limit of requests in flight.
        while flight.len() < inflight_max && output.len() < FLUSH_BYTES && may_read {
            match decoder.decode(&mut input) {
                Ok(Some(frame)) => {
                    stream.connection.begin();
                    let id = frame.id;
                    if let Some(query) = Query::of_frame(&frame) {
                        let report =
                            monitor::answer(query, &mut flight.gate, stream.certificate(), context);
                        monitor::write(Box::pin(report).await, id, limits, &mut output);
                    } else if let Some(answer) =
                        receive(&frame, &stream, &mut flight, context, &mut limits)
                    {
                        flight.count(&answer);
                        write_at_once(&answer, id, &context.config, limits, &mut output);
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    may_read = refuse_frame(&error, context, limits, &mut output);
                }
            }
        }
        // Beyond one write, finished answers stay in the channel, without a second copy here.
        while output.len() < FLUSH_BYTES
            && let Ok(arrived) = finished.try_recv()
        {
            finish(&mut flight, arrived, context, limits, &mut output);
        }
        if !output.is_empty() {
            stream.write(&mut output).await?;
            continue;
        }
        if flight.is_empty() {
            stream.connection.finish(context.now());
            if !may_read {
                return stream.finish(&mut output).await;
            }
            if context.is_stopping() {
                return Ok(());
            }
        }
        stream.kept_bytes = decoder.begun_bytes();
        if input.len() + stream.kept_bytes > UNAUTHENTICATED_BYTES_MAX
            && let Err(denial) = flight.gate.authenticate(None)
        {
            answer::write(&answer::of_denial(&denial), 0, limits, &mut output);
            return stream.finish(&mut output).await;
        }
        tokio::select! {
            biased;
            Some(arrived) = finished.recv() => {
                finish(&mut flight, arrived, context, limits, &mut output);
            }
            more = stream.read(&mut input), if may_read && flight.len() < inflight_max => {
                may_read = more?;
            }
        }
    }
}

/// Appends the answer to an invalid frame. Returns whether later frames can be found; earlier requests are answered
/// in any case.
fn refuse_frame(
    error: &FrameError,
    context: &Context,
    limits: SizeLimits,
    output: &mut BytesMut,
) -> bool {
    let id = error.request_id();
    answer::write(&refuse(error), id.unwrap_or(0), limits, output);
    if id.is_none() {
        context.metrics.rejected.protocol.inc();
    }
    id.is_some()
}

/// Appends an answer that needed no work of the store.
fn write_at_once(
    answer: &Message,
    id: u64,
    config: &Config,
    limits: SizeLimits,
    output: &mut BytesMut,
) {
    match answer {
        Message::Hello(hello) if config.is_scheduled() => {
            answer::write_with(id, limits, output, |out| {
                greeting::encode(hello, config.cluster_id, id, limits, out)
            });
        }
        _ => answer::write(answer, id, limits, output),
    }
}

/// Completes a request, and appends its answer.
fn finish(
    flight: &mut Flight<'_>,
    arrived: TaggedOutcome,
    context: &Context,
    limits: SizeLimits,
    output: &mut BytesMut,
) {
    let Some(Finished { id, answer, stamp }) = flight.finish(arrived) else { return };
    flight.count(&answer);
    if let Message::Response(Response::Admin(response)) = &answer
        && let Some(reshaped) = admin::reshape(response, flight.expects_json, context)
    {
        return answer::write_with(id, limits, output, |out| reshaped.encode(id, limits, out));
    }
    match (answer, stamp) {
        (Message::Response(Response::Txn(response)), Some(ts)) => {
            let stamped = Stamped::new(ts, response);
            answer::write_with(id, limits, output, |out| stamped.encode(id, limits, out));
        }
        (answer, _) => answer::write(&answer, id, limits, output),
    }
}

/// Returns the sizes that are accepted from clients.
fn accepted(config: &Config) -> SizeLimits {
    SizeLimits {
        frame_bytes: config.max_frame_size.bytes(),
        message_bytes: config.max_request_size.bytes(),
    }
}

/// Answers a greeting, and sets the limits of answers to those of the client.
fn greet(hello: &Hello, config: &Config, limits: &mut SizeLimits) -> Message {
    let (client, accepted) = (hello.limits(), accepted(config));
    if client.message_bytes > 0 {
        let frame_bytes = client.frame_bytes.min(accepted.frame_bytes);
        *limits = SizeLimits { frame_bytes, ..client };
    }
    Message::Hello(Hello {
        agent: AGENT.to_owned(),
        frame_bytes_max: accepted.frame_bytes as u64,
        message_bytes_max: accepted.message_bytes as u64,
        has_regions: config.is_clustered() && !config.is_leaderless(),
        credentials: None,
    })
}

/// Handles a frame. Returns the answer if it is available at once.
fn receive(
    frame: &Frame,
    stream: &Stream,
    flight: &mut Flight<'_>,
    context: &Context,
    limits: &mut SizeLimits,
) -> Option<Message> {
    if let Some(request) = Unstamped::of_frame(frame) {
        return flight.start_unstamped(request, frame.payload.len(), frame.id);
    }
    let message = match Message::decode(frame) {
        Ok(message) => message,
        Err(error) => return Some(refuse(&error)),
    };
    if let Some(refusal) = refuse_impostor(&message, stream.certificate(), context) {
        return Some(refusal);
    }
    let program = ScanProgram::of(&message, frame);
    match message {
        Message::Hello(hello) => Some(match flight.gate.authenticate(hello.credentials.as_ref()) {
            Ok(()) => {
                flight.expects_json = admin_answer::expects_json(frame);
                greet(&hello, &context.config, limits)
            }
            Err(denial) => answer::of_denial(&denial),
        }),
        Message::Request(request) => flight.start(request, program, frame.id),
        Message::Ping => Some(Message::Pong),
        Message::Pong => {
            flight.timestamp_reported(issued::timestamp_of(frame)?);
            None
        }
        Message::Response(_) | Message::Error(_) => {
            let error = Error::reject(ErrorCode::InvalidRequest, "a client sends requests only");
            Some(Message::Error(error))
        }
    }
}

/// Returns the answer to an invalid frame.
fn refuse(error: &FrameError) -> Message {
    let code = match error {
        FrameError::UnknownKind { .. }
        | FrameError::Payload { .. }
        | FrameError::Version { .. } => ErrorCode::Unsupported,
        FrameError::TooLarge { .. }
        | FrameError::TooShort { .. }
        | FrameError::Interrupted { .. }
        | FrameError::Encode(_) => ErrorCode::InvalidRequest,
    };
    Message::Error(Error::reject(code, error.to_string()))
}
