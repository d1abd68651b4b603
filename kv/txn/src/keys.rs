//! Keys of the engine: where the lock, the records and the values of a user's key are.
//!
//! All of them begin with the encoded key, which [`proto::txn::keys`] draws, so they are in the same region.
//!
//! ```text
//!  family    key                          value
//!  lock      encoded key                  the lock of a running transaction: `lock.rs`
//!  write     encoded key, !commit_ts BE   what a transaction did: `record.rs`
//!  default   encoded key, !start_ts BE    a value that is too long for the lock and the record
//! ```
//!
//! The bits of a timestamp are inverted, so that the newest version comes first.

use bytes::Bytes;
use engine::Range;
use proto::txn::keys::{decode_key, encode_key, encode_key_with, end};
use proto::txn::{ReadPoint, Timestamp};

/// Bytes of a timestamp in a key.
pub(crate) const TIMESTAMP_BYTES: usize = 8;

/// Returns the engine key of a version: of a write record at its commit timestamp, or of a long
/// value at its transaction's start timestamp.
///
/// It is `encode_key` of the user's key, followed by the timestamp, inverted and big-endian, so
/// that newer versions sort first. `encode_key_with` joins the two.
#[must_use]
pub fn version_key(user_key: &[u8], ts: Timestamp) -> Bytes {
    // stage 4a
    encode_key_with(user_key, &(!ts.0).to_be_bytes()).into()
}

/// Splits the key of a version into the key, still encoded, and the timestamp.
///
/// A key that is too short to hold a timestamp is an `invalid` error, never a panic.
pub(crate) fn split_version(key: &Bytes) -> engine::Result<(Bytes, Timestamp)> {
    // stage 4a
    let Some((encoded, inverted)) = key.split_last_chunk::<TIMESTAMP_BYTES>() else {
        return Err(invalid("a key has no timestamp"));
    };
    Ok((key.slice(..encoded.len()), Timestamp(!u64::from_be_bytes(*inverted))))
}

/// Decodes an encoded key to the user's key.
pub(crate) fn user_key(encoded: &[u8]) -> engine::Result<Bytes> {
    match decode_key(encoded) {
        Some((user_key, [])) => Ok(user_key),
        _ => Err(invalid("a key is not encoded as one of a transaction")),
    }
}

/// Returns the range of a key's versions from `newest` down to timestamp 0, both included.
///
/// A `Range` excludes its end, so the end must lie just past the version at 0, and before any
/// version of another key.
pub(crate) fn versions_range(user_key: &[u8], newest: Timestamp) -> Range {
    // stage 4a
    let end = encode_key_with(user_key, &[0xff; TIMESTAMP_BYTES + 1]);
    Range { start: version_key(user_key, newest), end: Some(end.into()) }
}

/// Returns the range of a key's versions at or after `oldest`.
pub(crate) fn versions_since(user_key: &[u8], oldest: Timestamp) -> Range {
    let version = |ts| version_key(user_key, ts);
    match oldest.0.checked_sub(1) {
        Some(before) => Range::new(version(ReadPoint::LATEST), version(Timestamp(before))),
        None => versions_range(user_key, ReadPoint::LATEST),
    }
}

/// Returns the range of all that belongs to the user's keys from `start` to before `end`.
pub(crate) fn range_of(start: &[u8], end_key: Option<&[u8]>) -> Range {
    Range { start: encode_key(start), end: Some(end_key.map_or_else(end, encode_key)) }
}

/// Returns the bound after the oldest possible version of an encoded key.
pub(crate) fn after_versions(encoded: &[u8]) -> Bytes {
    [encoded, &[0xff; TIMESTAMP_BYTES + 1]].concat().into()
}

/// Returns the range of the engine's keys that belong to transactions.
pub(crate) fn all_keys() -> std::ops::Range<Bytes> {
    encode_key(&[])..end()
}

/// Returns the error for stored bytes that no transaction wrote.
pub(crate) fn invalid(what: &str) -> engine::Error {
    engine::Error::Invalid(format!("stored data is not of a transaction: {what}"))
}
