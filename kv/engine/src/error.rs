//! Engine errors.

use std::io;
use std::path::PathBuf;

/// The result of an engine's operation.
pub type Result<T> = std::result::Result<T, Error>;

/// An engine error. Callers should give up on `Corrupt`, `Poisoned` and `Format`, ask the user on `Locked` and
/// `WrongEngine`, retry after space was freed on `DiskFull`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Stored bytes are damaged. Nothing was changed.
    #[error("{}: damaged at byte {offset}: {reason}", file.display())]
    Corrupt {
        /// The damaged file.
        file: PathBuf,
        /// Where in the file the damaged record starts, in bytes.
        offset: u64,
        /// A description of the damage.
        reason: String,
    },
    /// The file system failed.
    #[error("{}: cannot {action}", file.display())]
    Io {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        /// The affected file or folder.
        file: PathBuf,
        /// The underlying OS error.
        source: io::Error,
    },
    /// The disk is full, or no file can be opened any more. Reads and deletes go on; writes work again
    /// once there is space.
    #[error("{}: {}", file.display(), shortage(source))]
    DiskFull {
        /// The file that could not grow.
        file: PathBuf,
        /// The underlying OS error.
        source: io::Error,
    },
    /// An earlier write or sync failed, so that what is on disk is not known. Restart the store.
    #[error("the engine stopped after an earlier failure: {0}")]
    Poisoned(String),
    /// Another process, or another engine of this one, holds the data folder.
    #[error("{}: the data folder is in use by another process", folder.display())]
    Locked {
        /// The data folder.
        folder: PathBuf,
    },
    /// Another engine made the data folder.
    #[error("{}: the data folder was made by the engine `{found}`, not `{wanted}`", folder.display())]
    WrongEngine {
        /// The data folder.
        folder: PathBuf,
        /// The engine that made it.
        found: String,
        /// The engine asked for.
        wanted: String,
    },
    /// The data folder has a format that this version cannot read.
    #[error("{}: {reason}", folder.display())]
    Format {
        /// The data folder.
        folder: PathBuf,
        /// A description of the problem and its remedy.
        reason: String,
    },
    /// An argument is out of bounds.
    #[error("{0}")]
    Invalid(String),
}

/// Describes the exhausted resource.
fn shortage(source: &io::Error) -> String {
    match source.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "the disk is full".to_owned(),
        _ => source.to_string(),
    }
}

impl Error {
    /// Returns the error of a read that must not wait, and would have to.
    pub(crate) fn would_block() -> Error {
        Error::Invalid("the read would wait for the disk".to_owned())
    }

    /// Whether a read failed since stored bytes are damaged or the disk does not return them: another
    /// copy of the data is needed.
    #[must_use]
    pub fn is_unreadable(&self) -> bool {
        matches!(self, Error::Corrupt { .. } | Error::Io { .. })
    }

    /// Duplicates the error for another writer of a failed group.
    pub(crate) fn copy(&self) -> Error {
        match self {
            Error::DiskFull { file, source } => {
                let copy = source.raw_os_error().map(io::Error::from_raw_os_error);
                let source = copy.unwrap_or_else(|| source.kind().into());
                Error::DiskFull { file: file.clone(), source }
            }
            Error::Io { action, file, source } => {
                Error::Io { action, file: file.clone(), source: source.kind().into() }
            }
            Error::Invalid(reason) => Error::Invalid(reason.clone()),
            other => Error::Poisoned(other.to_string()),
        }
    }
}
