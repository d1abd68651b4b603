//! The errors of the stores and of the command line.

use std::{fmt, io};

/// The result of an operation that can fail.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason that an operation failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The command is malformed; the text says how. Nothing was changed.
    Usage(String),
    /// The disk or the terminal failed. `?` converts an `io::Error` into this.
    Io(io::Error),
    /// The log does not hold a valid record where one should begin.
    Corrupt {
        /// The start of that record, in bytes from the start of the file.
        offset: u64,
    },
    /// An earlier write or sync failed. The store takes no more writes until it is opened again.
    Poisoned,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Usage(text) => f.write_str(text),
            Error::Io(_) => f.write_str("input or output failed"),
            Error::Corrupt { offset } => write!(f, "the log has no valid record at byte {offset}"),
            Error::Poisoned => f.write_str("an earlier write failed; open the store again"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Io(source) => Some(source),
            Error::Usage(_) | Error::Corrupt { .. } | Error::Poisoned => None,
        }
    }
}

impl From<io::Error> for Error {
    fn from(source: io::Error) -> Error {
        Error::Io(source)
    }
}
