//! Messages of the native protocol.
//!
//! Payloads are MessagePack (rmp-serde): structs and struct variants are maps with short names,
//! enums are `{name: content}` or just the name, keys and values are `bin`, never arrays.
//!
//! # Compatibility
//!
//! - A field that is added later has a new name and `#[serde(default)]`. An old receiver ignores
//!   it, a new one reads an old message with the default: both ways work. So a field may be added
//!   only where ignoring it is right; otherwise add a variant.
//! - A variant that is added later is an error to an old receiver: [`FrameError::Payload`], which
//!   a server answers with [`ErrorCode::Unsupported`](crate::ErrorCode) while the connection goes
//!   on.
//! - A frame kind that is added later is the same: [`FrameError::UnknownKind`].
//! - An error code that is added later arrives as [`ErrorCode::Other`](crate::ErrorCode).
//! - Names on the wire (`serde(rename)`) and kinds are never changed and never used again.
//! - A change of the frame's layout is a new version byte; the connection ends with
//!   [`FrameError::Version`].

use std::io::{self, ErrorKind};

use bytes::BytesMut;
use rmp_serde::{decode, encode};
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::credentials::Credentials;
use crate::error::Error;
use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::region::NamedRegion;
use crate::{admin, raw, ring, scheduler, txn};

/// Greeting of a client, and the server's answer to it.
///
/// It is optional: a client that needs neither a login nor facts about the server starts with a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Program and version, like `tinykv-server 0.1.0`.
    #[serde(rename = "a", default)]
    pub agent: String,
    /// The largest frame that the sender accepts, in bytes with its head; 0 if it does not say.
    #[serde(rename = "max", default)]
    pub frame_bytes_max: u64,
    /// The largest message that the sender accepts in several frames, in bytes without their heads; 0 if
    /// it joins none.
    #[serde(rename = "msg", default)]
    pub message_bytes_max: u64,
    /// Whether the sender is a store of a cluster, which locates regions.
    #[serde(rename = "reg", default, skip_serializing_if = "is_false")]
    pub has_regions: bool,
    /// The user as which a client logs in; `None` means the default user, without a password. A server that
    /// refuses the client answers with an error instead of its greeting.
    #[serde(rename = "auth", default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_false(value: &bool) -> bool {
    !value
}

impl Hello {
    /// Returns the sizes that its sender accepts.
    #[must_use]
    pub fn limits(&self) -> SizeLimits {
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        SizeLimits {
            frame_bytes: match size(self.frame_bytes_max) {
                0 => frame::FRAME_BYTES_MAX,
                bytes => bytes,
            },
            message_bytes: size(self.message_bytes_max),
        }
    }
}

/// Request of a client: each family of requests is a variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The raw API.
    #[serde(rename = "r")]
    Raw(raw::Request),
    /// The admin API of a cluster.
    #[serde(rename = "a")]
    Admin(admin::Request),
    /// The raw API, in a region that the client names: region errors are returned to the client.
    /// Answered as [`Request::Raw`]. A variant and not a field of that, since a server that ignored the region
    /// would execute what it must refuse.
    #[serde(rename = "n")]
    InRegion(InRegion),
    /// A read of a transaction.
    #[serde(rename = "tr")]
    TxnRead(txn::Read),
    /// A step of a transaction.
    #[serde(rename = "tw")]
    TxnWrite(txn::Write),
    /// The scheduler, which stores ask. A store refuses it.
    #[serde(rename = "s")]
    Scheduler(scheduler::Request),
    /// The API of a leaderless cluster. Other stores refuse it.
    #[serde(rename = "d")]
    Ring(ring::Request),
}

/// A request of the raw API that names its region. It is executed only if all its keys are in the
/// region; otherwise the error is a [`Refusal`](crate::refusal::Refusal).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InRegion {
    /// The region.
    #[serde(rename = "n")]
    pub region: NamedRegion,
    /// The request.
    #[serde(rename = "r")]
    pub request: raw::Request,
}

/// Response to an executed request, of the same family.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The raw API.
    #[serde(rename = "r")]
    Raw(raw::Response),
    /// The admin API of a cluster.
    #[serde(rename = "a")]
    Admin(admin::Response),
    /// The transactional API.
    #[serde(rename = "t")]
    Txn(txn::Response),
    /// The scheduler.
    #[serde(rename = "s")]
    Scheduler(scheduler::Response),
    /// The API of a leaderless cluster.
    #[serde(rename = "d")]
    Ring(ring::Response),
}

/// Message of one frame, without its request id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Greeting, with id 0.
    Hello(Hello),
    /// A request. Its id is the client's choice, unique among its requests in flight.
    Request(Request),
    /// The answer to the request of the same id.
    Response(Response),
    /// The refusal of the request of the same id; id 0 if it concerns the connection, which the
    /// server then closes.
    Error(Error),
    /// Request for a `Pong` of the same id.
    Ping,
    /// The answer to a `Ping`.
    Pong,
}

impl Message {
    /// Returns the kind of the frame of this message.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Message::Hello(_) => Kind::Hello,
            Message::Request(_) => Kind::Request,
            Message::Response(_) => Kind::Response,
            Message::Error(_) => Kind::Error,
            Message::Ping => Kind::Ping,
            Message::Pong => Kind::Pong,
        }
    }

    /// Appends the message to `out` as one frame of at most `frame_bytes_max` bytes.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it would be larger. `out` is then as it was before.
    pub fn encode(
        &self,
        id: u64,
        frame_bytes_max: usize,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        self.encode_cut(id, SizeLimits::of_frame(frame_bytes_max), out)
    }

    /// Appends the message to `out`, as several frames if one is not enough.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then as it was before.
    pub fn encode_cut(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        frame::encode_cut(self.kind(), id, limits, out, |out| match self {
            Message::Hello(hello) => encode_payload(hello, out),
            Message::Request(request) => encode_payload(request, out),
            Message::Response(response) => encode_payload(response, out),
            Message::Error(error) => encode_payload(error, out),
            Message::Ping | Message::Pong => Ok(()),
        })
    }

    /// Decodes the message of a frame.
    ///
    /// # Errors
    /// [`FrameError::Payload`] if the payload is invalid for the frame's kind. Only this frame is
    /// affected: the connection continues.
    pub fn decode(frame: &Frame) -> Result<Message, FrameError> {
        Ok(match frame.kind {
            Kind::Hello => Message::Hello(decode_payload(frame)?),
            Kind::Request => Message::Request(decode_payload(frame)?),
            Kind::Response => Message::Response(decode_payload(frame)?),
            Kind::Error => Message::Error(decode_payload(frame)?),
            Kind::Ping => Message::Ping,
            Kind::Pong => Message::Pong,
            // The decoder of frames joins them.
            Kind::Part => return Err(FrameError::UnknownKind { kind: 7, id: frame.id }),
        })
    }
}

/// A writer to a buffer. MessagePack writes every marker and name separately, and the general writer of `bytes` runs a
/// loop for each.
pub(crate) struct Appender<'a>(pub(crate) &'a mut BytesMut);

impl io::Write for Appender<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Appends `payload` as MessagePack.
pub(crate) fn encode_payload<T: Serialize>(
    payload: &T,
    out: &mut BytesMut,
) -> Result<(), encode::Error> {
    let mut serializer = rmp_serde::Serializer::new(Appender(out)).with_struct_map();
    payload.serialize(&mut serializer)
}

/// Maximum nesting of a payload, also within ignored fields.
const PAYLOAD_DEPTH_MAX: usize = 32;

/// Decodes the whole payload of `frame` as a `T`.
pub(crate) fn decode_payload<'a, T: Deserialize<'a>>(frame: &'a Frame) -> Result<T, FrameError> {
    read_whole(&frame.payload).map_err(|reason| FrameError::Payload {
        kind: frame.kind,
        id: frame.id,
        reason: Box::new(reason),
    })
}

/// Decodes a `T` from exactly all bytes of `payload`.
pub(crate) fn read_whole<'a, T: Deserialize<'a>>(payload: &'a [u8]) -> Result<T, decode::Error> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(payload);
    deserializer.set_max_depth(PAYLOAD_DEPTH_MAX);
    let value = T::deserialize(&mut deserializer)?;
    // The deserializer does not tell how many bytes are left, but fails to read a marker at the end.
    match IgnoredAny::deserialize(&mut deserializer) {
        Err(decode::Error::InvalidMarkerRead(end)) if end.kind() == ErrorKind::UnexpectedEof => {
            Ok(value)
        }
        _ => Err(decode::Error::custom("there are bytes behind the payload")),
    }
}
