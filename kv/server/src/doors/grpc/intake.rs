//! Limits of gRPC messages that have begun to arrive.
//!
//! They count against the [`Intake`](crate::service::Intake) of all doors. A call that finds no room is refused, and its
//! client retries: waiting would block the other calls of its connection, which share a flow-control window.

use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt, StreamExt, stream};
use hyper::body::Incoming;
use tonic::Status;

use crate::doors::context::Context;

/// Length of the header of a message: a flag for compression, and the length of the message.
const HEADER_BYTES: usize = 5;

/// The messages of one call.
struct Messages {
    body: BodyDataStream,
    input: BytesMut,
    context: Arc<Context>,
}

/// Returns a body of whole messages, so that the decoder allocates nothing for a length that was only announced.
pub(super) fn limited(body: Incoming, context: &Arc<Context>) -> Body {
    let body = Body::new(body).into_data_stream();
    let messages = Messages { body, input: BytesMut::new(), context: Arc::clone(context) };
    Body::from_stream(stream::try_unfold(messages, |mut messages| async move {
        messages.next().await.map(|message| message.map(|message| (message, messages)))
    }))
}

impl Messages {
    /// Returns the next message with its header; `None` at the end of the call.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut share = self.context.intake.share();
        loop {
            if let Some(bytes) = self.announced()?.filter(|bytes| *bytes <= self.input.len()) {
                let message = self.input.split_to(bytes).freeze();
                if self.input.is_empty() {
                    // An idle stream keeps no buffer.
                    self.input = BytesMut::new();
                }
                return Ok(Some(message));
            }
            if share.resize(self.input.len()).now_or_never().is_none() {
                return Err(Status::resource_exhausted("too many large requests at once: retry"));
            }
            let data = match self.input.is_empty() {
                true => self.body.next().await,
                false => {
                    tokio::time::timeout(self.context.config.write_timeout.0, self.body.next())
                        .await
                        .map_err(|_| {
                            Status::deadline_exceeded("the rest of the request did not come")
                        })?
                }
            };
            match data {
                Some(Ok(data)) => self.input.extend_from_slice(&data),
                Some(Err(error)) => return Err(Status::from_error(error.into())),
                None if self.input.is_empty() => return Ok(None),
                None => return Err(Status::invalid_argument("the request is truncated")),
            }
        }
    }

    /// Returns the length of the next message with its header, once that has arrived.
    fn announced(&self) -> Result<Option<usize>, Status> {
        let Some(&[_, length @ ..]) = self.input.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let (bytes, limit) =
            (u32::from_be_bytes(length) as usize, self.context.config.max_request_size);
        if bytes > limit.bytes() {
            let reason = format!("a request of {bytes} bytes exceeds --max-request-size {limit}");
            return Err(Status::out_of_range(reason));
        }
        Ok(Some(HEADER_BYTES + bytes))
    }
}
