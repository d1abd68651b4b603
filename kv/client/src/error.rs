//! Errors, classified by what the caller can do about them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use proto::refusal::Refusal;

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request has no result.
///
/// | variant | was it carried out? | what the caller can do |
/// |---|---|---|
/// | `Invalid` | no | change the request |
/// | `Rejected` | no | give up: the same request fails again |
/// | `Retry` | no | send it again after the pause |
/// | `Redirect` | no | ask the other server |
/// | `Region` | no | look up the region again; see [`Refusal`] |
/// | `Unreachable` | no | start the server, or try later |
/// | `Unfinished` | no, or it has no effect | send it again |
/// | `Undetermined` | unknown | read before repeating the write |
/// | `Conflict`, `LockTimeout` | no | run the transaction again |
/// | `Protocol` | no, or it has no effect | check the address and the versions |
///
/// `Retry`, `Unreachable` and `Unfinished` are retried up to [`Options::retries`](crate::Options::retries) times before
/// they are returned. A `Redirect` with an address is followed; without one, the request is retried if several servers
/// are known.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request or an option is invalid; nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The server rejected the request permanently.
    #[error(transparent)]
    Rejected(proto::Error),
    /// The server did not execute the request; a retry may succeed.
    #[error("the server cannot do it now")]
    Retry {
        /// Delay requested by the server; zero leaves it to the caller.
        after: Duration,
        /// The error as the server sent it.
        source: proto::Error,
    },
    /// Another server is in charge.
    #[error("another server is in charge")]
    Redirect {
        /// The `HOST:PORT` to ask, if the server knows it.
        address: Option<String>,
        /// The error as the server sent it.
        source: proto::Error,
    },
    /// The region that the request names refused it. Only requests of
    /// [`Raw::in_region`](crate::Raw::in_region) fail with it.
    #[error("the region refused the request")]
    Region {
        /// Reason of the refusal, with what the server knows of the region.
        refusal: Box<Refusal>,
        /// The error as the server sent it.
        source: proto::Error,
    },
    /// There is no connection to the server.
    #[error("cannot reach a tinykv server at {address}")]
    Unreachable {
        /// The server's address.
        address: String,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// The request has no answer, but also no effect: it was a read, or was never sent.
    #[error("the request was not finished")]
    Unfinished {
        /// The underlying cause.
        #[source]
        cause: Cause,
    },
    /// A write was sent and has no answer: it may or may not have been carried out.
    #[error("the write may or may not have been carried out")]
    Undetermined {
        /// The underlying cause.
        #[source]
        cause: Cause,
    },
    /// The transaction conflicts with another one, and has changed nothing.
    #[error("the transaction has failed: run it again")]
    Conflict {
        /// Key and reason of the failure.
        source: proto::txn::KeyError,
    },
    /// Another transaction did not release its lock in time; this one has changed nothing.
    #[error("another transaction holds a lock for more than {}", humantime::format_duration(*after))]
    LockTimeout {
        /// Duration of the wait.
        after: Duration,
    },
    /// The other end is not a compatible tinykv server.
    #[error("the answer from {address} is not understood: {reason}")]
    Protocol {
        /// The server's address.
        address: String,
        /// Description of the protocol violation.
        reason: String,
    },
}

/// Why a request that was begun has no answer.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Cause {
    /// The answer did not come in time.
    #[error("no answer within {}", humantime::format_duration(*timeout))]
    Deadline {
        /// The timeout that elapsed.
        timeout: Duration,
    },
    /// The connection broke.
    #[error("the connection was lost")]
    Disconnected {
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// The server violated the protocol.
    #[error("the answer is not understood: {reason}")]
    Protocol {
        /// Description of the protocol violation.
        reason: String,
    },
    /// The server reported an error.
    #[error(transparent)]
    Server(proto::Error),
}

/// Reason of a protocol error: the response is of another type than the request asks for.
pub(crate) const OTHER_REQUEST: &str = "the answer to another request";

impl Cause {
    /// A lost connection.
    pub(crate) fn disconnected(source: io::Error) -> Cause {
        Cause::Disconnected { source: Arc::new(source) }
    }

    /// A protocol violation.
    pub(crate) fn protocol(reason: impl ToString) -> Cause {
        Cause::Protocol { reason: reason.to_string() }
    }
}

impl Error {
    /// Classifies a server error by its action.
    pub(crate) fn from_server(error: proto::Error) -> Error {
        if let Some(refusal) = Refusal::of_error(&error) {
            return Error::Region { refusal: Box::new(refusal), source: error };
        }
        match &error.action {
            proto::Action::Reject => Error::Rejected(error),
            proto::Action::Retry { after_ms } => {
                Error::Retry { after: Duration::from_millis(*after_ms), source: error }
            }
            proto::Action::Redirect { address } => {
                Error::Redirect { address: address.clone(), source: error }
            }
            proto::Action::Undetermined => Error::Undetermined { cause: Cause::Server(error) },
        }
    }

    /// Marks a write as undetermined: an earlier attempt may have executed it, however the last one failed.
    pub(crate) fn into_undetermined(self) -> Error {
        let cause = match self {
            Error::Unfinished { cause } | Error::Undetermined { cause } => cause,
            Error::Unreachable { source, .. } => Cause::Disconnected { source },
            Error::Protocol { reason, .. } => Cause::Protocol { reason },
            Error::Rejected(source)
            | Error::Retry { source, .. }
            | Error::Redirect { source, .. }
            | Error::Region { source, .. } => Cause::Server(source),
            error => return error,
        };
        Error::Undetermined { cause }
    }

    /// Converts the error of a request that is now known to have had no effect.
    pub(crate) fn into_unfinished(self) -> Error {
        match self {
            Error::Undetermined { cause } => Error::Unfinished { cause },
            error => error,
        }
    }

    /// The retry delay requested by the server.
    pub(crate) fn pause(&self) -> Duration {
        match self {
            Error::Retry { after, .. } => *after,
            _ => Duration::ZERO,
        }
    }

    /// Whether the request certainly had no effect, and a retry may succeed.
    #[must_use]
    pub fn may_repeat(&self) -> bool {
        matches!(self, Error::Retry { .. } | Error::Unreachable { .. } | Error::Unfinished { .. })
    }

    /// The name of the variant in lower case, for programs and for counting.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Error::Invalid(_) => "invalid",
            Error::Rejected(_) => "rejected",
            Error::Retry { .. } => "retry",
            Error::Redirect { .. } => "redirect",
            Error::Region { .. } => "region",
            Error::Unreachable { .. } => "unreachable",
            Error::Unfinished { .. } => "unfinished",
            Error::Undetermined { .. } => "undetermined",
            Error::Conflict { .. } => "conflict",
            Error::LockTimeout { .. } => "lock timeout",
            Error::Protocol { .. } => "protocol",
        }
    }
}
