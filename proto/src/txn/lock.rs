//! Locks of transactions, as clients see them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Timestamp;

/// Purpose of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockKind {
    /// The transaction will set the key.
    #[serde(rename = "p")]
    Put,
    /// The transaction will remove the key.
    #[serde(rename = "d")]
    Delete,
    /// The transaction will not change the key, and no other may until it is committed.
    #[serde(rename = "l")]
    Lock,
    /// The transaction has not begun to commit: others may read the key, and not write it.
    #[serde(rename = "s")]
    Pessimistic,
}

/// A lock on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockInfo {
    /// The key.
    #[serde(rename = "k")]
    pub key: Bytes,
    /// The key whose lock or record decides whether the transaction is committed.
    #[serde(rename = "p")]
    pub primary: Bytes,
    /// Start timestamp of the transaction, which identifies it.
    #[serde(rename = "s")]
    pub start_ts: Timestamp,
    /// Purpose.
    #[serde(rename = "t")]
    pub kind: LockKind,
    /// Time to live in milliseconds since the physical part of `start_ts`. Others may roll the
    /// transaction back afterwards.
    #[serde(rename = "ttl")]
    pub ttl_ms: u64,
    /// Timestamp up to which the transaction has seen the key; zero if it is optimistic.
    #[serde(rename = "f", default)]
    pub for_update_ts: Timestamp,
    /// The transaction will not be committed at an earlier timestamp.
    #[serde(rename = "c", default)]
    pub min_commit_ts: Timestamp,
    /// Whether the transaction is committed as soon as all its locks exist.
    #[serde(rename = "a", default)]
    pub is_async: bool,
}

impl LockInfo {
    /// Whether its time to live has passed.
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        is_expired(self.start_ts, self.ttl_ms, now)
    }
}

/// Whether the time to live of a transaction's lock has passed.
#[must_use]
pub(super) fn is_expired(start_ts: Timestamp, ttl_ms: u64, now: Timestamp) -> bool {
    start_ts.physical_ms().saturating_add(ttl_ms) < now.physical_ms()
}
