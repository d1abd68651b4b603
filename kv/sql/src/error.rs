//! Errors as MySQL's clients know them: [`Error`].

use client::KeyError;
pub(crate) use expr::Cause;
pub use expr::Kind;

/// Result of a statement or of a part of it.
pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Reason why a statement failed, with the exact number that clients are told.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    pub(crate) kind: Kind,
    pub(crate) cause: Cause,
    pub(crate) message: String,
}

/// Errors as the library's users see them. They construct these and match on them, so no field can be added.
pub(crate) mod public {
    /// Result of a statement or of a part of it.
    pub type Result<T, E = Error> = std::result::Result<T, E>;

    /// Reason why a statement failed. `SHOW WARNINGS` has its exact number, where [`Kind`](super::Kind) lacks that.
    #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
    #[error("{message}")]
    pub struct Error {
        /// The kind, for programs.
        pub kind: super::Kind,
        /// The description, for people.
        pub message: String,
    }

    impl From<super::Error> for Error {
        fn from(super::Error { kind, message, .. }: super::Error) -> Error {
            Error { kind, message }
        }
    }

    impl From<expr::Error> for Error {
        fn from(error: expr::Error) -> Error {
            super::Error::from(error).into()
        }
    }

    impl From<client::Error> for Error {
        fn from(error: client::Error) -> Error {
            super::Error::from(error).into()
        }
    }

    impl From<std::io::Error> for Error {
        fn from(error: std::io::Error) -> Error {
            super::Error::from(error).into()
        }
    }
}

/// Creates an [`Error`] with a [`Cause`] and a formatted message.
macro_rules! error {
    ($cause:ident, $($message:tt)+) => {
        $crate::error::Error::new($crate::error::Cause::$cause, format!($($message)+))
    };
}

/// Returns early with an [`Error`].
macro_rules! bail {
    ($($error:tt)+) => {
        return Err($crate::error::error!($($error)+))
    };
}

pub(crate) use {bail, error};

impl Error {
    pub(crate) fn new(cause: Cause, message: String) -> Error {
        Error { kind: cause.kind(), cause, message }
    }

    /// Creates the error for a feature of MySQL that is left out.
    pub(crate) fn unsupported(feature: &str) -> Error {
        expr::Error::unsupported(feature).into()
    }

    /// Creates the error for stored bytes that cannot be decoded.
    pub(crate) fn corrupt(what: &str) -> Error {
        expr::Error::corrupt(what).into()
    }

    /// Whether the whole transaction is rolled back, and may succeed if it is repeated.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self.kind, Kind::Conflict | Kind::SchemaChanged)
    }

    /// Whether it is of a commit that may or may not have happened.
    pub(crate) fn is_undetermined(&self) -> bool {
        self.kind == Kind::Undetermined
    }

    /// Whether it is due to the values of a row, and not to the state of the statement or of the cluster.
    pub(crate) fn is_of_row(&self) -> bool {
        use Kind::{Conflict, Interrupted, LockTimeout, SchemaChanged, Timeout, Unavailable};
        ![Conflict, Interrupted, LockTimeout, SchemaChanged, Timeout, Unavailable]
            .contains(&self.kind)
    }
}

impl From<expr::Error> for Error {
    fn from(expr::Error { cause, message, .. }: expr::Error) -> Error {
        Error::new(cause, message)
    }
}

impl From<public::Error> for Error {
    fn from(public::Error { kind, message }: public::Error) -> Error {
        Error::new(kind.into(), message)
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        const ADVICE: &str = "try restarting transaction";
        match error {
            client::Error::Conflict { source } => match source {
                KeyError::Deadlock { .. } => {
                    error!(Conflict, "Deadlock found when trying to get lock; {ADVICE}")
                }
                KeyError::TooOld { .. } => {
                    error!(Conflict, "The snapshot is older than the safe point; {ADVICE}")
                }
                _ => error!(Conflict, "Conflict with a concurrent transaction; {ADVICE}"),
            },
            client::Error::LockTimeout { .. } => {
                error!(LockTimeout, "Lock wait timeout exceeded; {ADVICE}")
            }
            error => {
                let cause = std::error::Error::source(&error).map(|it| format!(": {it}"));
                error!(
                    Unavailable,
                    "Got an error from the cluster: {error}{}",
                    cause.unwrap_or_default()
                )
            }
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        error!(Disconnected, "The connection is lost: {error}")
    }
}
