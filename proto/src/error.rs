//! Errors of the native protocol: a code for programs, a message for people, and what the client may
//! do.

use serde::{Deserialize, Serialize};

use crate::region::RegionDetails;

/// Error of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Code of the error, for programs.
    #[serde(rename = "c")]
    pub code: ErrorCode,
    /// Description and remedy, for people.
    #[serde(rename = "m", default)]
    pub message: String,
    /// Action that the client may take.
    #[serde(rename = "a", default)]
    pub action: Action,
    /// Details of a region's refusal, if the request named a region; see
    /// [`Refusal`](crate::refusal::Refusal).
    #[serde(rename = "r", default, skip_serializing_if = "Option::is_none")]
    pub region: Option<Box<RegionDetails>>,
}

/// Action that a client may take after an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Give up: the same request fails again. Also the default for errors without an action.
    #[default]
    #[serde(rename = "reject")]
    Reject,
    /// Retry: the request was not executed.
    #[serde(rename = "retry")]
    Retry {
        /// Delay before the retry, in milliseconds; 0 leaves it to the client.
        #[serde(rename = "ms", default)]
        after_ms: u64,
    },
    /// Ask another server: the request was not executed.
    #[serde(rename = "redirect")]
    Redirect {
        /// The `HOST:PORT` of that server; `None` if it is unknown.
        #[serde(rename = "to", default)]
        address: Option<String>,
    },
    /// Read before repeating: a write may or may not have been executed.
    #[serde(rename = "unknown")]
    Undetermined,
}

/// Code of an error. A number on the wire, so that a code added later reaches an old client as
/// [`ErrorCode::Other`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "u16", into = "u16")]
#[non_exhaustive]
pub enum ErrorCode {
    /// 1: the request breaks a rule or a limit: an empty key, a key too long, a TTL of 0.
    InvalidRequest,
    /// 2: the server does not know this request, frame kind or option; it may be older.
    Unsupported,
    /// 3: there is no column family of that name.
    UnknownColumnFamily,
    /// 4: a queue or a limit of the server is full.
    ServerIsBusy,
    /// 5: the server drains its connections to stop.
    ShuttingDown,
    /// 6: the deadline of the request passed.
    DeadlineExceeded,
    /// 7: the disk is full, or the store is at its `maxmemory`; reads and deletes still work.
    DiskFull,
    /// 8: stored bytes are damaged.
    Corrupt,
    /// 9: the engine stopped after a failed write or sync; the server must be restarted.
    Stopped,
    /// 10: this server does not lead the region of the key.
    NotLeader,
    /// 11: a defect of the server; its log says more.
    Internal,
    /// 12: a range of several regions cannot be read or deleted at once.
    SeveralRegions,
    /// 13: the epoch of the named region is not the present one.
    EpochNotMatch,
    /// 14: the named region is not on this server.
    RegionNotFound,
    /// 15: a key is outside of the named region.
    KeyNotInRegion,
    /// 16: the credentials are missing or wrong, or the server is in protected mode.
    Unauthenticated,
    /// 17: the user may not make this request.
    PermissionDenied,
    /// Unknown code.
    Other(u16),
}

impl From<u16> for ErrorCode {
    fn from(number: u16) -> ErrorCode {
        match number {
            1 => ErrorCode::InvalidRequest,
            2 => ErrorCode::Unsupported,
            3 => ErrorCode::UnknownColumnFamily,
            4 => ErrorCode::ServerIsBusy,
            5 => ErrorCode::ShuttingDown,
            6 => ErrorCode::DeadlineExceeded,
            7 => ErrorCode::DiskFull,
            8 => ErrorCode::Corrupt,
            9 => ErrorCode::Stopped,
            10 => ErrorCode::NotLeader,
            11 => ErrorCode::Internal,
            12 => ErrorCode::SeveralRegions,
            13 => ErrorCode::EpochNotMatch,
            14 => ErrorCode::RegionNotFound,
            15 => ErrorCode::KeyNotInRegion,
            16 => ErrorCode::Unauthenticated,
            17 => ErrorCode::PermissionDenied,
            other => ErrorCode::Other(other),
        }
    }
}

impl From<ErrorCode> for u16 {
    fn from(code: ErrorCode) -> u16 {
        match code {
            ErrorCode::InvalidRequest => 1,
            ErrorCode::Unsupported => 2,
            ErrorCode::UnknownColumnFamily => 3,
            ErrorCode::ServerIsBusy => 4,
            ErrorCode::ShuttingDown => 5,
            ErrorCode::DeadlineExceeded => 6,
            ErrorCode::DiskFull => 7,
            ErrorCode::Corrupt => 8,
            ErrorCode::Stopped => 9,
            ErrorCode::NotLeader => 10,
            ErrorCode::Internal => 11,
            ErrorCode::SeveralRegions => 12,
            ErrorCode::EpochNotMatch => 13,
            ErrorCode::RegionNotFound => 14,
            ErrorCode::KeyNotInRegion => 15,
            ErrorCode::Unauthenticated => 16,
            ErrorCode::PermissionDenied => 17,
            ErrorCode::Other(other) => other,
        }
    }
}

impl Error {
    /// Creates an error without details of a region.
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>, action: Action) -> Error {
        Error { code, message: message.into(), action, region: None }
    }

    /// Creates an error that the client should not retry.
    #[must_use]
    pub fn reject(code: ErrorCode, message: impl Into<String>) -> Error {
        Error::new(code, message, Action::Reject)
    }

    /// Creates an error after which the client may retry, `after_ms` milliseconds later (0 leaves the
    /// delay to the client).
    #[must_use]
    pub fn retry(code: ErrorCode, after_ms: u64, message: impl Into<String>) -> Error {
        Error::new(code, message, Action::Retry { after_ms })
    }

    /// Creates an error that redirects the client to another server.
    #[must_use]
    pub fn redirect(code: ErrorCode, address: Option<String>, message: impl Into<String>) -> Error {
        Error::new(code, message, Action::Redirect { address })
    }

    /// Creates an error after which the effect of the write is unknown.
    #[must_use]
    pub fn undetermined(code: ErrorCode, message: impl Into<String>) -> Error {
        Error::new(code, message, Action::Undetermined)
    }
}
