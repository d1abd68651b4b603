//! Outcomes of requests: responses, or the error.
//!
//! A node decides the outcome, other stores pass it on, and each door translates it to its protocol:
//!
//! ```text
//!  node ── Outcome ──> door of this store            resp, native
//!       └─ Outcome ──> message to the store whose client asked, and on to its door
//! ```
//!
//! [`RequestError::effect`] tells for every error whether anything was executed, and a door says no
//! less and no more than that.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::peer::{RegionError, StoreId};

/// Outcome of a request: the responses of its commands in order, or the error. Where they read or write
/// much, only the first commands are executed, at least one: the others have no response, and are to be
/// requested again.
pub type Outcome = Result<Vec<Response>, RequestError>;

/// Time of the wall clock, in milliseconds since the Unix epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Time(pub u64);

impl Time {
    /// Returns the time `ms` milliseconds later, at most the maximum.
    #[must_use]
    pub fn after_ms(self, ms: u64) -> Time {
        Time(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`; 0 if it is not earlier.
    #[must_use]
    pub fn since_ms(self, earlier: Time) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms", self.0)
    }
}

/// Response to one command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// Success.
    Done,
    /// A value; `None` if the key is absent.
    Value(Option<Bytes>),
    /// The value of each requested key, in order.
    Values(Vec<Option<Bytes>>),
    /// A number of keys that existed, or of bytes.
    Count(u64),
    /// The new number of a key.
    Integer(i64),
    /// Result of a conditional put.
    Stored {
        /// Whether the condition held, so that the key was set.
        stored: bool,
        /// The previous value; `None` if the key was absent or the value was not requested.
        previous: Option<Bytes>,
    },
    /// Whether anything was changed.
    Changed(bool),
    /// Time to live of a key.
    Ttl(Ttl),
    /// One page of a scan.
    Page {
        /// Keys with their values, in the order of the scan; values are empty if left out.
        pairs: Vec<(Bytes, Bytes)>,
        /// Whether a limit ended the page before the range ended.
        has_more: bool,
    },
    /// Response of the admin API.
    Admin(Box<crate::admin::Response>),
    /// Response of the scheduler.
    Scheduler(Box<crate::scheduler::Response>),
    /// Response of the transactional API.
    Txn(Box<crate::txn::Response>),
    /// Response of the API of a leaderless cluster.
    Ring(Box<crate::ring::Response>),
    /// The command failed and changed nothing.
    Failed(Failure),
    /// Values as the engine has them, of keys that a region holds for another store, and the region's time. No
    /// client gets it.
    Held {
        /// The time of the region.
        time: Time,
        /// The value of each key.
        values: Vec<Option<Bytes>>,
    },
}

/// Time to live of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ttl {
    /// The key is absent.
    Absent,
    /// The key never expires.
    Forever,
    /// The key expires.
    Until {
        /// When, by the clock of the store that answers.
        time: Time,
        /// Milliseconds until then.
        left_ms: u64,
    },
}

/// Failure of one command, which changed nothing. The other commands of the request were executed.
///
/// Except for `Engine`, the command itself is the cause, and fails again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// The value or the result is not a decimal number of 64 bits.
    #[error("value is not an integer or out of range")]
    NotInteger,
    /// The sum does not fit 64 bits.
    #[error("increment or decrement would overflow")]
    Overflow,
    /// The value or the increment is not a decimal number.
    #[error("value is not a valid float")]
    NotFloat,
    /// The sum is not finite.
    #[error("increment would produce NaN or Infinity")]
    NotFinite,
    /// The key to be moved is absent.
    #[error("no such key")]
    NoSuchKey,
    /// The key holds data of another type.
    #[error("Operation against a key holding the wrong kind of value")]
    WrongType,
    /// The key is too long.
    #[error("the key has {bytes} bytes, at most {limit} are allowed")]
    KeyTooLong {
        /// Its length in bytes.
        bytes: usize,
        /// The largest length allowed.
        limit: usize,
    },
    /// The value is too long, or would be.
    #[error("the value has {bytes} bytes, at most {limit} are allowed")]
    ValueTooLong {
        /// Its length in bytes.
        bytes: usize,
        /// The largest length allowed.
        limit: usize,
    },
    /// The command, or the transaction that it belongs to, reads or writes too much at once.
    #[error("more than {limit} bytes would be read or written at once: ask for less at a time")]
    TooMuch {
        /// The largest number of bytes allowed.
        limit: usize,
    },
    /// The command would set keys in several regions of a cluster atomically.
    #[error(
        "ranges over several regions cannot be read or deleted at once: leave DBSIZE, KEYS, SCAN, \
         RANDOMKEY, FLUSHDB and FLUSHALL out of the transaction"
    )]
    SeveralRegions,
    /// The store holds more data than its limit allows, and has nothing to evict.
    #[error("command not allowed when used memory > 'maxmemory'.")]
    OutOfMemory,
    /// The engine failed.
    #[error(transparent)]
    Engine(#[from] EngineFailure),
    /// A key that a script or a transaction has read was changed before it could commit.
    #[error("the keys were changed by others meanwhile")]
    Conflict,
}

/// Failure of an engine, as data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct EngineFailure {
    /// Kind of the failure, for programs.
    pub kind: EngineFailureKind,
    /// Description, for people.
    pub message: String,
}

/// Kind of a failure of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EngineFailureKind {
    /// The disk is full; nothing was written.
    DiskFull,
    /// Stored bytes are damaged.
    Corrupt,
    /// The engine refuses the request, such as for the size of a key or batch.
    Invalid,
    /// The engine stopped after a failure, perhaps while it wrote the batch.
    Stopped,
    /// A write or sync failed: what reached the disk is unknown.
    Io,
}

/// Error of a request as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RequestError {
    /// A queue or a limit is full.
    #[error("{0}")]
    Busy(String),
    /// No leader could be reached before the deadline.
    #[error("there is no leader that can be reached now, try again")]
    NoLeader,
    /// Another store leads, which clients reach at `address`.
    #[error("another store leads: {address}")]
    NotLeader {
        /// The `HOST:PORT` of its native protocol.
        address: String,
    },
    /// The region that the client named refused.
    #[error(transparent)]
    Region(RegionError),
    /// The request is invalid, and fails again.
    #[error("{0}")]
    Refused(String),
    /// The disk of the leader is short of space.
    #[error(
        "the disk of store {store} is {shortage}: nothing was done. Free space on it or make it \
         larger; writes go on by themselves then"
    )]
    DiskFull {
        /// The leader.
        store: StoreId,
        /// Degree of the shortage.
        shortage: Shortage,
    },
    /// The store stopped after a defect or a failure of its disk.
    #[error("the store stopped after a defect: its log says more, restart the server")]
    Stopped,
    /// Whether the writes were or will be executed is unknown.
    #[error("the write may or may not have been carried out: {0}")]
    Undetermined(String),
    /// Some commands failed; the result of each command.
    #[error("only some of the commands were carried out")]
    Partial(Vec<Result<Response, RequestError>>),
    /// The engine failed to write the request's batch.
    #[error(transparent)]
    Engine(#[from] EngineFailure),
}

/// Shortage of space on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shortage {
    /// Less than the reserve is free: requests that need space are refused.
    Low,
    /// Nothing is free.
    Full,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Shortage::Low => "nearly full",
            Shortage::Full => "full",
        })
    }
}

/// Effect of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing was or will be executed.
    None,
    /// The effect is unknown.
    Unknown,
}

impl RequestError {
    /// Returns the effect of the request; of [`RequestError::Partial`], see each command's error.
    #[must_use]
    pub fn effect(&self) -> Effect {
        match self {
            RequestError::Busy(_)
            | RequestError::NoLeader
            | RequestError::NotLeader { .. }
            | RequestError::Refused(_)
            | RequestError::DiskFull { .. }
            | RequestError::Stopped => Effect::None,
            RequestError::Region(RegionError::Undetermined { .. }) => Effect::Unknown,
            RequestError::Region(_) => Effect::None,
            RequestError::Undetermined(_) | RequestError::Partial(_) => Effect::Unknown,
            RequestError::Engine(failure) => failure.effect(),
        }
    }

    /// Returns the error of a request whose reply was dropped by a defect of the server.
    #[must_use]
    pub fn lost() -> RequestError {
        RequestError::Undetermined("the server lost the request; its log says more".to_owned())
    }
}

impl EngineFailure {
    /// Returns the effect of a batch whose write ended with this failure.
    #[must_use]
    pub fn effect(&self) -> Effect {
        match self.kind {
            // Another thread's sync may have failed after the batch had reached the file.
            EngineFailureKind::Io | EngineFailureKind::Stopped => Effect::Unknown,
            EngineFailureKind::DiskFull
            | EngineFailureKind::Corrupt
            | EngineFailureKind::Invalid => Effect::None,
        }
    }
}

/// Returns the result of each of `len` commands of a request; of those that were not executed, that they
/// may be requested again.
#[must_use]
pub fn each(outcome: Outcome, len: usize) -> Vec<Result<Response, RequestError>> {
    let mut each = match outcome {
        Ok(responses) => responses.into_iter().map(Ok).collect(),
        Err(RequestError::Partial(each)) => each,
        Err(error) => vec![Err(error); len],
    };
    each.resize_with(len.max(each.len()), || Err(left_over()));
    each
}

/// Returns the error that [`each`] gives to a command that was not executed.
#[must_use]
pub fn left_over() -> RequestError {
    RequestError::Busy("too much is asked for at once".to_owned())
}
