//! A client's report of the newest timestamp that the scheduler has issued to it.
//!
//! A store need not ask the scheduler about timestamps up to that one. The report is the payload of an unsolicited `Pong`,
//! which has no answer, and which stores of all releases accept.

use bytes::BytesMut;
use serde::{Deserialize, Serialize};

use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::message::{encode_payload, read_whole};
use crate::txn::Timestamp;

#[derive(Serialize, Deserialize)]
struct Report {
    ts: Timestamp,
}

/// Appends a report to `out`.
///
/// # Errors
/// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
pub fn encode(ts: Timestamp, limits: SizeLimits, out: &mut BytesMut) -> Result<(), FrameError> {
    frame::encode_cut(Kind::Pong, 0, limits, out, |out| encode_payload(&Report { ts }, out))
}

/// Returns the timestamp that the frame of a `Pong` reports, if any.
#[must_use]
pub fn timestamp_of(frame: &Frame) -> Option<Timestamp> {
    read_whole::<Report>(&frame.payload).ok().map(|it| it.ts)
}
