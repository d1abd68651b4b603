//! Queries for the changes of a region, with which a client keeps its copies of keys current.
//!
//! ```text
//!  client ── a scan at timestamp T, whose program is a Query ──> leader: a read index, then its journal and a view
//!  client <───────────────────── Changes, as `Values` ─────────
//! ```
//!
//! The first key of the scan selects the region. The answer describes the region at some moment after the query arrived. If it
//! omits a key of its range, that key has not changed since the query's position. Only pending keys can still get a commit
//! at T or before.
//!
//! A query travels as a [program](super::pushdown), so a store may ignore it, and answer the scan itself. Followers always
//! do. The client must then drop its copies.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Response, Timestamp};
use crate::message::read_whole;

/// First byte of a program that is a query.
const TAG: u8 = 0xfd;

/// Maximum number of pending keys of a query or an answer.
pub const PENDING_MAX: usize = 1024;

/// A place in the journal that a store keeps while it leads a region with the same range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Position {
    /// The store.
    pub store: u64,
    /// A number that the store gives to no other journal.
    pub journal: u64,
    /// The number of the next write.
    pub next: u64,
}

/// A request for the changes of a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Query {
    /// The keys that interest the client. It must be allowed to read them all.
    pub range: Range<Bytes>,
    /// The position of the last answer; `None` begins anew.
    pub since: Option<Position>,
    /// The pending keys of the last answer.
    pub pending: Vec<Bytes>,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Changes {
    /// The part of the query's range that is in the region.
    pub range: Range<Bytes>,
    /// The position for the next query.
    pub position: Position,
    /// All keys that have an unfinished write, in order.
    pub pending: Vec<Bytes>,
    /// The other keys that may have changed, in order.
    pub versions: Vec<Newest>,
}

/// The newest version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Newest {
    /// The key.
    pub key: Bytes,
    /// Its value; `None` if it is absent.
    pub value: Option<Bytes>,
    /// A timestamp from which reads see that value.
    pub since: Timestamp,
}

impl Position {
    /// Creates a position.
    #[must_use]
    pub fn new(store: u64, journal: u64, next: u64) -> Position {
        Position { store, journal, next }
    }
}

impl Query {
    /// Creates the first query for a range.
    #[must_use]
    pub fn new(range: Range<Bytes>) -> Query {
        Query { range, since: None, pending: Vec::new() }
    }

    /// Encodes it as the program of a scan: a tag, and MessagePack without names.
    #[must_use]
    pub fn to_program(&self) -> Bytes {
        tagged(self)
    }

    /// Decodes a program; `None` if it is no valid query.
    #[must_use]
    pub fn of_program(program: &[u8]) -> Option<Query> {
        untagged(program).filter(|it: &Query| it.pending.len() <= PENDING_MAX)
    }
}

impl Changes {
    /// Creates an answer without keys.
    #[must_use]
    pub fn new(range: Range<Bytes>, position: Position) -> Changes {
        Changes { range, position, pending: Vec::new(), versions: Vec::new() }
    }

    /// Encodes it like a query, as the only value of a response.
    #[must_use]
    pub fn to_response(&self) -> Response {
        Response::Values(vec![Some(tagged(self))])
    }

    /// Decodes the response to a query; `None` if the store has not told the changes.
    #[must_use]
    pub fn of_response(response: &Response) -> Option<Changes> {
        let Response::Values(values) = response else { return None };
        untagged(values.first()?.as_ref()?)
    }
}

impl Newest {
    /// Creates a version.
    #[must_use]
    pub fn new(key: Bytes, value: Option<Bytes>, since: Timestamp) -> Newest {
        Newest { key, value, since }
    }
}

fn tagged(content: &impl Serialize) -> Bytes {
    let mut bytes = Vec::with_capacity(256);
    bytes.push(TAG);
    rmp_serde::encode::write(&mut bytes, content).expect("memory takes all bytes");
    bytes.into()
}

fn untagged<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    read_whole(bytes.strip_prefix(&[TAG])?).ok()
}
