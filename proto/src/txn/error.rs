//! Errors about single keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Assertion, LockInfo, Timestamp, WaitFor};

/// Why a command failed. It changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum KeyError {
    /// Another transaction has locked the key: find out its status, resolve the lock, and retry.
    #[error("the key \"{}\" is locked by transaction {}", .0.key.escape_ascii(), .0.start_ts)]
    #[serde(rename = "l")]
    Locked(LockInfo),
    /// Another transaction has changed the key, or this one was rolled back.
    #[error(
        "transaction {start_ts} conflicts with transaction {conflict_start_ts} on the key \"{}\": {reason}",
        key.escape_ascii()
    )]
    #[serde(rename = "w")]
    WriteConflict {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction that failed.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// The transaction that changed the key.
        #[serde(rename = "cs")]
        conflict_start_ts: Timestamp,
        /// When it was committed.
        #[serde(rename = "cc")]
        conflict_commit_ts: Timestamp,
        /// Kind of the conflict, which tells what to do.
        #[serde(rename = "r")]
        reason: ConflictReason,
    },
    /// The key exists, and the transaction inserts it or requires that it does not exist.
    #[error("the key \"{}\" exists", key.escape_ascii())]
    #[serde(rename = "e")]
    AlreadyExists {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
    },
    /// A serializable transaction has read the key, and another one has changed it since: begin a new one.
    #[error("the key \"{}\" was changed after transaction {start_ts} had read it", key.escape_ascii())]
    #[serde(rename = "rc")]
    ReadChanged {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction that failed.
        #[serde(rename = "s")]
        start_ts: Timestamp,
    },
    /// The transaction has no lock on the key, and did not commit it: it was rolled back. Begin a new one.
    #[error("transaction {start_ts} has no lock on the key \"{}\"", key.escape_ascii())]
    #[serde(rename = "nl")]
    LockNotFound {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
    },
    /// The primary key has neither a lock nor a record of the transaction: its first message may be on its
    /// way. Retry until the lock that led there has expired, and then request the rollback.
    #[error("the primary key \"{}\" knows nothing of transaction {start_ts}", key.escape_ascii())]
    #[serde(rename = "nt")]
    TxnNotFound {
        /// The primary key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
    },
    /// The key was read at `commit_ts` or later without seeing the transaction: commit at a new timestamp.
    #[error(
        "transaction {start_ts} must be committed at {min_commit_ts} or later, not at {commit_ts}"
    )]
    #[serde(rename = "x")]
    CommitTsExpired {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// The timestamp that was requested.
        #[serde(rename = "c")]
        commit_ts: Timestamp,
        /// The earliest allowed commit timestamp.
        #[serde(rename = "m")]
        min_commit_ts: Timestamp,
    },
    /// Garbage was collected up to `safe_point`, so that the state at `ts` is not known any more: begin a new
    /// transaction.
    #[error("versions before {safe_point} are collected, and the transaction reads at {ts}")]
    #[serde(rename = "o")]
    TooOld {
        /// The timestamp of the read or of the transaction.
        #[serde(rename = "t")]
        ts: Timestamp,
        /// The earliest timestamp that can still be read.
        #[serde(rename = "p")]
        safe_point: Timestamp,
    },
    /// The transaction is committed, and cannot be rolled back.
    #[error("transaction {start_ts} is committed at {commit_ts}")]
    #[serde(rename = "c")]
    Committed {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// When it was committed.
        #[serde(rename = "c")]
        commit_ts: Timestamp,
    },
    /// The lock names another primary key, which has to be asked instead.
    #[error("the primary key of transaction {} is \"{}\"", .0.start_ts, .0.primary.escape_ascii())]
    #[serde(rename = "pm")]
    PrimaryMismatch(LockInfo),
    /// A mutation's assertion does not hold: a defect of the client.
    #[error("the key \"{}\" should {assertion}", key.escape_ascii())]
    #[serde(rename = "as")]
    AssertionFailed {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// The assertion.
        #[serde(rename = "a")]
        assertion: Assertion,
    },
    /// Waiting for the key's lock would never end, since its owner waits for this transaction: roll it back.
    #[error("waiting for the key \"{}\" would be a deadlock", key.escape_ascii())]
    #[serde(rename = "d")]
    Deadlock {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// Chain of waits, from the owner of the lock to this transaction.
        #[serde(rename = "w")]
        cycle: Vec<WaitFor>,
    },
    /// The key is too long.
    #[error("a key has {bytes} bytes, at most {limit} are allowed")]
    #[serde(rename = "kl")]
    KeyTooLong {
        /// Its length in bytes.
        #[serde(rename = "n")]
        bytes: usize,
        /// The largest length allowed.
        #[serde(rename = "m")]
        limit: usize,
    },
}

/// Kind of a write conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ConflictReason {
    /// The key was changed after the transaction began: begin a new one.
    #[error("it was changed after the transaction began")]
    #[serde(rename = "o")]
    Optimistic,
    /// The key was changed after `for_update_ts`: lock it again with a new one.
    #[error("it was changed after the transaction read it")]
    #[serde(rename = "p")]
    Pessimistic,
    /// The transaction was rolled back: begin a new one.
    #[error("the transaction was rolled back")]
    #[serde(rename = "r")]
    RolledBack,
}
