//! Errors as MySQL's clients know them: [`Error`].

use client::KeyError;
pub use expr::Kind;

/// Result of a statement or of a part of it.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Reason why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The kind, for programs.
    pub kind: Kind,
    /// The description, for people.
    pub message: String,
}

/// Creates an [`Error`] of a kind, with a formatted message.
macro_rules! error {
    ($kind:ident, $($message:tt)+) => {
        $crate::error::Error { kind: $crate::error::Kind::$kind, message: format!($($message)+) }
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
}

impl From<expr::Error> for Error {
    fn from(expr::Error { kind, message, .. }: expr::Error) -> Error {
        Error { kind, message }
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
