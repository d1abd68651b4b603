//! The part of the admin API that backups use: a store pins a view of its engine, and serves it in pages.
//!
//! No request is forwarded: the client asks each store. Keys and values are those of the engine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::peer::{Peer, RegionId, StoreId};

/// Request of a backup, which the client names by a random `id`. Every request may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Describes the store. Answered by [`Response::Status`].
    Status,
    /// Holds back the writes of the regions that the store leads, until [`Request::Resume`] or for one
    /// election timeout. Answered by [`Response::Status`].
    Pause,
    /// Lets writes proceed. Answered by [`Response::Done`].
    Resume,
    /// Takes a view of the engine, in place of an earlier one of this backup. Answered by [`Response::Done`].
    Pin {
        /// The backup.
        id: u64,
    },
    /// Reads the first pairs of a range from the view. Answered by [`Response::Page`].
    Read {
        /// The backup.
        id: u64,
        /// Number of the column family.
        cf: u8,
        /// The first key.
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        end: Option<Bytes>,
    },
    /// Drops the view. Answered by [`Response::Done`].
    Release {
        /// The backup.
        id: u64,
    },
}

/// Response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// Success.
    Done,
    /// Description of the store.
    Status(Status),
    /// Pairs of a view.
    Page(Page),
}

/// Description of a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// Version of the layout of keys and values in its engine.
    pub format: u32,
    /// The store; 0 if it stands alone.
    pub store: StoreId,
    /// The `HOST:PORT` where clients reach the other stores, as far as it knows.
    pub others: Vec<String>,
    /// Its replication mode.
    pub mode: Mode,
}

/// Replication mode of a store, with the state that a backup needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// It stands alone.
    Solo {
        /// Milliseconds by which the clock of its expiries is ahead of the wall clock.
        ahead_ms: i64,
    },
    /// It has these peers of regions.
    Raft(Vec<Position>),
    /// It belongs to a leaderless cluster.
    Leaderless {
        /// The stores of each partition.
        replicas: Vec<Vec<StoreId>>,
        /// Whether it has received the data of all its partitions.
        is_complete: bool,
    },
}

/// Position of a peer in its raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The region.
    pub region: RegionId,
    /// The peer.
    pub peer: Peer,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry of the log.
    pub last: u64,
    /// Milliseconds by which the region's clock is ahead of the wall clock.
    pub ahead_ms: i64,
}

/// The first pairs of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The pairs, ascending.
    pub pairs: Vec<(Bytes, Bytes)>,
    /// Whether the range may have more after them.
    pub has_more: bool,
}
