//! Errors that stop a store. A refused command results in a `proto::peer::RegionError` instead.

use proto::peer::RegionId;

/// Result of an operation whose error stops the store.
pub type Result<T> = std::result::Result<T, Error>;

/// The store cannot start or continue; the message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An option is invalid.
    #[error("option {option} must be {rule}")]
    Option {
        /// The field of [`crate::Config`].
        option: &'static str,
        /// Requirement on its value.
        rule: &'static str,
    },
    /// The folder belongs to another store or cluster.
    #[error("the data belongs to {found}, not to {wanted}; check the store's id and its path")]
    WrongStore {
        /// Owner according to the folder.
        found: String,
        /// Owner according to the configuration.
        wanted: String,
    },
    /// The stored state of a region is inconsistent: files were lost or mixed.
    #[error(
        "region {region}: {reason}; if a part of the folder was moved, put it back, but never an old copy"
    )]
    Inconsistent {
        /// The region.
        region: RegionId,
        /// Description of the inconsistency.
        reason: String,
    },
    /// The engine failed.
    #[error("the engine failed")]
    Engine(#[from] engine::Error),
    /// The wal refused a batch.
    #[error("the log refused a batch")]
    Wal(#[from] wal::Error),
    /// A raft group cannot start from the stored state.
    #[error("region {region}: its raft group cannot start")]
    Raft {
        /// The region.
        region: RegionId,
        /// Cause.
        source: raft::ConfigError,
    },
}

impl Error {
    /// Whether the engine's disk is full: nothing was written, and the write may be retried.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Error::Engine(engine::Error::DiskFull { .. }))
    }

    pub(crate) fn inconsistent(region: RegionId, reason: impl Into<String>) -> Error {
        Error::Inconsistent { region, reason: reason.into() }
    }
}
