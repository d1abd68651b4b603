//! Answers of the admin API that [`admin::Response`](crate::admin::Response) cannot express: [`AdminAnswer`].

use bytes::BytesMut;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::admin::StoreInfo;
use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::message::{decode_payload, encode_payload, read_whole};

/// An answer of the admin API. On the wire it takes the place of an `admin::Response`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AdminAnswer {
    /// The stores of the cluster. A reader of `admin::Response::Stores` understands it, and ignores the further fields.
    Stores(Vec<StoreStatus>),
    /// Any answer as JSON text, for a client that [`expects_json`].
    #[serde(rename = "j")]
    Json(String),
}

/// A store as another one knows it, with the state of the connection to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreStatus {
    /// Its id and addresses.
    #[serde(flatten)]
    pub info: StoreInfo,
    /// Bytes of messages that wait to be sent to it; `None` if the answering store does not say.
    #[serde(default)]
    pub queued_bytes: Option<u64>,
}

/// The admin family of [`Response`](crate::Response).
#[derive(Serialize, Deserialize)]
enum Family<T> {
    #[serde(rename = "a")]
    Admin(T),
}

impl AdminAnswer {
    /// Appends it to `out` as the response to request `id`.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then as it was before.
    pub fn encode(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        frame::encode_cut(Kind::Response, id, limits, out, |out| {
            encode_payload(&Family::Admin(self), out)
        })
    }

    /// Decodes the frame of a response.
    ///
    /// # Errors
    /// [`FrameError::Payload`] if it is another response.
    pub fn decode(frame: &Frame) -> Result<AdminAnswer, FrameError> {
        decode_payload(frame).map(|Family::Admin(answer)| answer)
    }
}

impl StoreStatus {
    /// Creates the status of a store.
    #[must_use]
    pub fn new(info: StoreInfo, queued_bytes: u64) -> StoreStatus {
        StoreStatus { info, queued_bytes: Some(queued_bytes) }
    }
}

/// Whether a greeting is that of release 6ad7b6a's client, which reads admin answers only as JSON text. Its version
/// number is that of the next release, but all later greetings have the field `msg`.
#[must_use]
pub fn expects_json(greeting: &Frame) -> bool {
    #[derive(Deserialize)]
    struct Fields {
        a: String,
        msg: Option<IgnoredAny>,
    }
    read_whole(&greeting.payload)
        .is_ok_and(|Fields { a, msg }| a == "tinykv-client 0.1.0" && msg.is_none())
}
