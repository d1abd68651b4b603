//! Scans that come with a program, with which the store drops, shortens or combines pairs before it answers.
//!
//! The program is a further field of [`Read::Scan`]. Unless it is a query for [changes](super::changes), its bytes mean nothing to
//! this crate. A store may ignore it: one of an earlier release does, and so does one that forwards the scan. So the sender must
//! accept plain pairs too.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{Read, ReadPoint};
use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::message::{encode_payload, read_whole};

/// A running program.
pub trait Reducer {
    /// Takes the next pair of the scan, whose key is still [encoded](super::keys). Returns whether it takes more.
    fn add(&mut self, key: &[u8], value: &[u8]) -> bool;

    /// Returns the pairs of the response.
    fn finish(&mut self) -> Vec<(Bytes, Bytes)>;

    /// Returns the only ranges of keys that it wants from an ascending scan, sorted and without overlaps. `None` means all.
    fn ranges(&self) -> Option<Vec<Range<Bytes>>> {
        None
    }

    /// Whether it looks at values. If not, a scan need not read them, and passes empty ones.
    fn needs_values(&self) -> bool {
        true
    }
}

#[derive(Serialize, Deserialize)]
enum Family<T> {
    #[serde(rename = "tr")]
    TxnRead(Variant<T>),
}

#[derive(Serialize, Deserialize)]
enum Variant<T> {
    #[serde(rename = "s")]
    Scan(T),
}

/// The fields of [`Read::Scan`], and the program.
#[derive(Serialize)]
struct Sent<'a> {
    s: &'a Bytes,
    #[serde(skip_serializing_if = "Option::is_none")]
    e: &'a Option<Bytes>,
    n: u32,
    rev: bool,
    ko: bool,
    p: &'a ReadPoint,
    x: &'a Bytes,
}

#[derive(Deserialize)]
struct Received {
    x: Bytes,
}

/// Appends a read to `out` as request `id`. Only a scan gets the program.
///
/// # Errors
/// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
pub fn encode(
    (read, program): (&Read, &Bytes),
    id: u64,
    limits: SizeLimits,
    out: &mut BytesMut,
) -> Result<(), FrameError> {
    frame::encode_cut(Kind::Request, id, limits, out, |out| match read {
        Read::Scan { start, end, limit, reverse, keys_only, point } => {
            let (s, e, n, rev, ko) = (start, end, *limit, *reverse, *keys_only);
            let sent = Sent { s, e, n, rev, ko, p: point, x: program };
            encode_payload(&Family::TxnRead(Variant::Scan(sent)), out)
        }
        other => encode_payload(&crate::Request::TxnRead(other.clone()), out),
    })
}

/// Returns the program of the scan in a frame, if it has one.
#[must_use]
pub fn program_of(frame: &Frame) -> Option<Bytes> {
    let Family::TxnRead(Variant::Scan(Received { x })) = read_whole(&frame.payload).ok()?;
    Some(x)
}
