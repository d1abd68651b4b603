//! Errors of requests, and of a stored state.

use proto::peer::{RegionId, StoreId};
use proto::{Error as WireError, ErrorCode};

/// Refusal of a request. The message says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This scheduler does not lead the others, or has just ceased to. The request may have been carried
    /// out in the second case; repeating it does no harm.
    #[error("this scheduler does not lead: ask the one that does")]
    NotLeading,
    /// Something that the request needs is not there yet: repeat it later.
    #[error("{reason}; try again later")]
    NotYet {
        /// The unmet precondition.
        reason: String,
    },
    /// The folder of the store belongs to another cluster.
    #[error(
        "the store belongs to cluster {theirs} and the scheduler to {}: correct the scheduler's address. If the \
         scheduler has lost its folder, keep those of the stores, which have the data: start the scheduler on a \
         new folder, and run `tinykv admin recover-scheduler`",
        if *ours == 0 { "none".to_owned() } else { format!("cluster {ours}") }
    )]
    WrongCluster {
        /// The cluster of the store.
        theirs: u64,
        /// The cluster of the scheduler; 0 if it has none yet.
        ours: u64,
    },
    /// No store has this id. A store that is told so does not belong to the cluster any more.
    #[error(
        "store {store} is not in the cluster: `tinykv admin stores` lists those that are. If the scheduler has lost \
         its folder, keep the store's, and run `tinykv admin recover-scheduler` with the ids of all stores. If the store was \
         drained and forgotten, start it with an empty folder"
    )]
    UnknownStore {
        /// The id.
        store: StoreId,
    },
    /// The store was drained, and its id is not used again.
    #[error(
        "store {store} was removed from the cluster, and its regions are on other stores: to join again, start it \
         with an empty folder"
    )]
    RemovedStore {
        /// The store.
        store: StoreId,
    },
    /// No leader has reported the region, or it was replaced by others.
    #[error("region {region} is unknown: look up its keys")]
    UnknownRegion {
        /// The region.
        region: RegionId,
    },
    /// The request makes no sense, and never will.
    #[error("{reason}")]
    Invalid {
        /// The problem and how to fix it.
        reason: String,
    },
}

impl Error {
    pub(crate) fn invalid(reason: impl Into<String>) -> Error {
        Error::Invalid { reason: reason.into() }
    }

    pub(crate) fn not_yet(reason: impl Into<String>) -> Error {
        Error::NotYet { reason: reason.into() }
    }
}

impl From<Error> for WireError {
    /// Converts the error for whoever sent the request. The address of the scheduler that leads is known
    /// to the shell alone.
    fn from(error: Error) -> WireError {
        let message = error.to_string();
        match error {
            Error::NotLeading => WireError::retry(ErrorCode::NotLeader, 0, message),
            Error::NotYet { .. } => WireError::retry(ErrorCode::ServerIsBusy, 0, message),
            Error::UnknownRegion { .. } => WireError::reject(ErrorCode::RegionNotFound, message),
            Error::WrongCluster { .. }
            | Error::UnknownStore { .. }
            | Error::RemovedStore { .. }
            | Error::Invalid { .. } => WireError::reject(ErrorCode::InvalidRequest, message),
        }
    }
}

/// A stored state that cannot be read. A scheduler that led without it would give out ids and timestamps
/// twice.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// A newer version of this program wrote it.
    #[error(
        "the scheduler's state has format {found}, and this program reads {known}: use the newer one"
    )]
    Version {
        /// The version of the state.
        found: u32,
        /// The version that is known here.
        known: u32,
    },
    /// It is damaged.
    #[error(
        "the scheduler's state is damaged: start the schedulers on new folders, and run `tinykv admin recover-scheduler`"
    )]
    Damaged(#[source] rmp_serde::decode::Error),
    /// It can be read, but its numbers cannot be right.
    #[error("the scheduler's state is damaged: {what} is {number}")]
    Impossible {
        /// The number's name.
        what: &'static str,
        /// The number.
        number: u64,
    },
}
