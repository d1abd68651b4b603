//! Errors of backups.

use std::io;
use std::path::{Path, PathBuf};

/// The result of an operation on a backup.
pub type Result<T> = std::result::Result<T, Error>;

/// Error of a backup. Only `Unavailable` may pass when the operation is repeated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Stores that are needed do not answer.
    #[error("{0}")]
    Unavailable(String),
    /// The request cannot be met, or the data of a store is not understood.
    #[error("{0}")]
    Invalid(String),
    /// A file of a backup is damaged.
    #[error("{}: damaged at byte {offset}: {reason}", file.display())]
    Corrupt {
        /// The file.
        file: PathBuf,
        /// Offset of the damaged part.
        offset: u64,
        /// Description of the damage.
        reason: &'static str,
    },
    /// The file system failed.
    #[error("cannot use {}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// The engine of a stopped store cannot be read.
    #[error(transparent)]
    Engine(#[from] engine::Error),
    /// The log of a stopped store cannot be replayed.
    #[error(transparent)]
    Replay(#[from] raftstore::Error),
}

impl Error {
    /// Returns the conversion of an error of the file system at a path.
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Error + '_ {
        |source| Error::Io { path: path.to_owned(), source }
    }

    /// Returns the error for a pair of an engine that cannot be decoded.
    pub(crate) fn undecodable(key: &[u8]) -> Error {
        Error::Invalid(format!(
            "the stored key \"{}\" or its value is not valid",
            key.escape_ascii()
        ))
    }
}
