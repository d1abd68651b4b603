//! Requests for which the store takes a new timestamp: [`Unstamped`], answered by [`Stamped`].
//!
//! ```text
//!  client ── Unstamped ──> store ── one request for all its clients ──> scheduler
//!  client <─── Stamped ─── store executes `Unstamped::at`
//! ```
//!
//! The effect is that of a client that takes the timestamp itself, in one round trip of the client instead of two. On the
//! wire they are the family `ts` of native requests and responses. A store of an earlier release answers
//! [`ErrorCode::Unsupported`](crate::ErrorCode).

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{Mutation, Prewrite, Read, ReadPoint, Response, Timestamp};
use crate::Request;
use crate::family::Family;
use crate::frame::{Frame, FrameError, Kind, SizeLimits};

/// A request of a transaction that lacks a new timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Unstamped {
    /// Reads keys at the timestamp, as [`Read::BatchGet`] does.
    #[serde(rename = "mg")]
    BatchGet(Vec<Bytes>),
    /// Prewrites keys for a commit after the timestamp.
    #[serde(rename = "p")]
    Prewrite {
        /// Its time to live counts from the timestamp. A `min_commit_ts` other than zero stays.
        #[serde(rename = "p")]
        prewrite: Prewrite,
        /// Milliseconds from the timestamp to the `max_commit_ts`, unless the prewrite has an earlier one.
        #[serde(rename = "x")]
        commit_within_ms: u64,
    },
}

/// The answer to an [`Unstamped`] request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stamped {
    /// The timestamp, which the scheduler has issued for this request alone, after its arrival.
    pub ts: Timestamp,
    /// The response to the request at that timestamp.
    #[serde(rename = "r")]
    pub response: Response,
}

const FAMILY: Family = Family(b"\x81\xa2ts");

impl Unstamped {
    /// Returns the complete request for a new timestamp.
    #[must_use]
    pub fn at(self, now: Timestamp) -> Request {
        match self {
            Unstamped::BatchGet(keys) => {
                Request::TxnRead(Read::BatchGet { keys, point: ReadPoint::at(now) })
            }
            Unstamped::Prewrite { mut prewrite, commit_within_ms } => {
                prewrite.ttl_ms = prewrite.ttl_ms.saturating_add(prewrite.start_ts.ms_until(now));
                if prewrite.min_commit_ts == Timestamp(0) {
                    prewrite.min_commit_ts = now.next();
                }
                let latest = now.after_ms(commit_within_ms);
                prewrite.max_commit_ts =
                    Some(prewrite.max_commit_ts.map_or(latest, |own| own.min(latest)));
                Request::TxnWrite(prewrite.into())
            }
        }
    }

    /// Returns its keys.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let (keys, mutations): (&[Bytes], &[Mutation]) = match self {
            Unstamped::BatchGet(keys) => (keys, &[]),
            Unstamped::Prewrite { prewrite, .. } => (&[], &prewrite.mutations),
        };
        keys.iter().chain(mutations.iter().map(|it| &it.key))
    }

    /// Appends it to `out` as request `id`.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
    pub fn encode(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        FAMILY.encode((Kind::Request, self), id, limits, out)
    }

    /// Decodes a frame; `None` if it holds anything but a known request of this family.
    #[must_use]
    pub fn of_frame(frame: &Frame) -> Option<Unstamped> {
        FAMILY.decode(frame, Kind::Request)
    }
}

impl Stamped {
    /// Creates the answer to a request that was executed at `ts`.
    #[must_use]
    pub fn new(ts: Timestamp, response: Response) -> Stamped {
        Stamped { ts, response }
    }

    /// Appends it to `out` as the response to request `id`.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
    pub fn encode(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        FAMILY.encode((Kind::Response, self), id, limits, out)
    }

    /// Decodes a frame; `None` if it holds anything but a response of this family.
    #[must_use]
    pub fn of_frame(frame: &Frame) -> Option<Stamped> {
        FAMILY.decode(frame, Kind::Response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::Write;

    /// Returns the time to live and the bounds of the commit of a prewrite that is stamped a second after its start.
    fn stamped(prewrite: Prewrite) -> (u64, Timestamp, Option<Timestamp>) {
        let now = prewrite.start_ts.after_ms(1000);
        match (Unstamped::Prewrite { prewrite, commit_within_ms: 2000 }).at(now) {
            Request::TxnWrite(Write::Prewrite(it)) => {
                (it.ttl_ms, it.min_commit_ts, it.max_commit_ts)
            }
            other => panic!("{other:?} is no prewrite"),
        }
    }

    #[test]
    fn the_times_of_a_prewrite_count_from_its_stamp() {
        let at = |ms| Timestamp(1).after_ms(ms);
        let open = Prewrite { start_ts: at(0), ttl_ms: 3000, ..Prewrite::default() };
        assert_eq!(stamped(open.clone()), (4000, at(1000).next(), Some(at(3000))));
        let bounded = Prewrite { min_commit_ts: at(5), max_commit_ts: Some(at(1500)), ..open };
        assert_eq!(stamped(bounded.clone()), (4000, at(5), Some(at(1500))));
        assert_eq!(stamped(Prewrite { ttl_ms: u64::MAX, ..bounded }).0, u64::MAX);
    }
}
