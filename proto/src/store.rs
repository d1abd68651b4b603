//! Messages between stores: [`StoreMessage`].
//!
//! ```text
//!   peers of a region     Peer ------------------------------>
//!   a client's write      Forward{id} ----------------------->  leader proposes it
//!                         <------------------ Forwarded{id} --  outcome of each
//!   a client's read       ReadIndex{id} --------------------->  leader confirms that it leads
//!                         <------------------ ReadIndexes{id} -  applied index to wait for, and the time
//!   an unknown key        Locate{keys} ---------------------->  any store
//!                         <------------------ Located --------  regions and their leaders
//! ```
//!
//! A message may be lost; the sender of a question times out at its deadline. An answer travels
//! over the connection that the answering store made.
//!
//! Decoding does not panic on any input, and allocates nothing for lengths that are only announced.

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::dynamo;
use crate::message::{Appender, read_whole};
use crate::outcome::{Outcome, Response, Time};
use crate::peer::{Peer, PeerMessage, Region, RegionId};
use crate::txn::Timestamp;

/// Version of the layout of a message.
const MESSAGE_VERSION: u8 = 4;

/// Approximate bytes of a message beside its contents, for limits of queues.
const OVERHEAD_BYTES: usize = 64;

/// A message from one store to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreMessage {
    /// Message from a peer of a region to another one.
    #[serde(rename = "p")]
    Peer(PeerMessage),
    /// Operations of clients, for the leader to execute.
    #[serde(rename = "f")]
    Forward {
        /// The sender's number of the question.
        id: u64,
        /// Ticks for which the sender waits.
        ticks: u32,
        /// The operations, which are executed independently.
        operations: Vec<Operation>,
        /// Whether a receiver that does not lead forwards them to the leader, which the sender cannot
        /// reach. Left out if not, as in messages of older versions.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        relay: bool,
    },
    /// Answer to a [`StoreMessage::Forward`].
    #[serde(rename = "F")]
    Forwarded {
        /// Number of the question.
        id: u64,
        /// Outcomes of the operations, in order.
        outcomes: Vec<Outcome>,
    },
    /// Request for the read indexes of regions (Raft thesis, section 6.4).
    #[serde(rename = "r")]
    ReadIndex {
        /// The sender's number of the question.
        id: u64,
        /// Ticks for which the sender waits.
        ticks: u32,
        /// The regions, each with the version of its epoch as the sender knows it, and the largest
        /// timestamp of its transactional reads, which the leader must remember; zero without any.
        regions: Vec<(RegionId, u64, Timestamp)>,
    },
    /// Answer to a [`StoreMessage::ReadIndex`].
    #[serde(rename = "R")]
    ReadIndexes {
        /// Number of the question.
        id: u64,
        /// Read indexes of the regions in order; `None` if the answering store does not lead the region
        /// with that version.
        indexes: Vec<Option<ReadIndex>>,
    },
    /// Request for the regions of keys.
    #[serde(rename = "l")]
    Locate {
        /// Keys of the engine.
        keys: Vec<Bytes>,
    },
    /// Regions and leaders that the sender knows.
    #[serde(rename = "L")]
    Located {
        /// Regions with their leaders.
        regions: Vec<(Region, Option<Peer>)>,
    },
    /// Message between the stores of a leaderless cluster, which send no others.
    #[serde(rename = "d")]
    Dynamo(dynamo::Message),
}

/// The point from which on a region may be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadIndex {
    /// Entry that must be applied.
    pub index: raft::Index,
    /// Time of the region by the clock of its leader, which decides what has expired.
    pub time: Time,
}

/// A forwarded operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Commands in the encoding of the raft log.
    #[serde(rename = "c")]
    Commands(Bytes),
    /// A scan, encoded.
    #[serde(rename = "s")]
    Scan(Bytes),
    /// Number of keys in a column family, given by its number.
    #[serde(rename = "n")]
    Count(u8),
}

/// Error of a message that cannot be decoded. It is dropped; raft repeats what matters.
#[derive(Debug, thiserror::Error)]
pub enum StoreMessageError {
    /// The other store speaks another version.
    #[error("a store's message has version {0}, this build reads 4: update the older store")]
    Version(u8),
    /// The bytes are not a message.
    #[error("a store's message cannot be read: {0}")]
    Damaged(String),
}

impl StoreMessage {
    /// Appends the message to `out`.
    ///
    /// ```text
    ///  0          1
    /// +----------+---------------------------------+
    /// | version  | MessagePack: {kind: fields}     |
    /// | u8 = 4   |                                 |
    /// +----------+---------------------------------+
    /// ```
    pub fn encode(&self, out: &mut BytesMut) {
        out.put_u8(MESSAGE_VERSION);
        put_serialized(self, out);
    }

    /// Decodes what [`StoreMessage::encode`] wrote.
    ///
    /// # Errors
    /// The version is unknown, or the bytes are not a message.
    pub fn decode(bytes: &[u8]) -> Result<StoreMessage, StoreMessageError> {
        match bytes.split_first() {
            Some((&MESSAGE_VERSION, rest)) => {
                read_whole(rest).map_err(|error| StoreMessageError::Damaged(error.to_string()))
            }
            Some((version, _)) => Err(StoreMessageError::Version(*version)),
            None => Err(StoreMessageError::Damaged("it is empty".to_owned())),
        }
    }

    /// Returns its approximate size in bytes, for limits of queues.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        match self {
            StoreMessage::Peer(message) => message.size_bytes(),
            StoreMessage::Forward { operations, .. } => {
                operations.iter().map(|it| OVERHEAD_BYTES + it.bytes()).sum()
            }
            StoreMessage::Forwarded { outcomes, .. } => {
                outcomes.iter().map(|it| OVERHEAD_BYTES + outcome_bytes(it)).sum()
            }
            StoreMessage::ReadIndex { regions, .. } => OVERHEAD_BYTES + 24 * regions.len(),
            StoreMessage::ReadIndexes { indexes, .. } => OVERHEAD_BYTES + 18 * indexes.len(),
            StoreMessage::Locate { keys } => {
                keys.iter().map(|key| OVERHEAD_BYTES + key.len()).sum()
            }
            StoreMessage::Located { regions } => 4 * OVERHEAD_BYTES * regions.len(),
            StoreMessage::Dynamo(message) => message.size_bytes(),
        }
    }
}

impl Operation {
    /// Returns the bytes of its encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Operation::Commands(bytes) | Operation::Scan(bytes) => bytes.len(),
            Operation::Count(_) => 1,
        }
    }
}

/// Returns the bytes of keys and values in an outcome.
#[must_use]
pub fn outcome_bytes(outcome: &Outcome) -> usize {
    outcome.as_ref().map_or(0, |responses| responses.iter().map(response_bytes).sum())
}

/// Returns the bytes of keys and values in a response.
#[must_use]
pub fn response_bytes(response: &Response) -> usize {
    match response {
        Response::Value(Some(value)) | Response::Stored { previous: Some(value), .. } => {
            value.len()
        }
        Response::Values(values) | Response::Held { values, .. } => {
            values.iter().flatten().map(Bytes::len).sum()
        }
        Response::Page { pairs, .. } => {
            pairs.iter().map(|(key, value)| key.len() + value.len()).sum()
        }
        Response::Txn(response) => response.bytes(),
        Response::Ring(response) => response.bytes(),
        Response::Admin(response) => response.bytes(),
        _ => 0,
    }
}

/// Encodes responses as an outcome that goes to another store has them.
///
/// The decoder of responses is large, and this pair of functions keeps other crates from compiling their own.
#[must_use]
pub fn encode_responses(responses: &[Response]) -> Vec<u8> {
    let mut out = BytesMut::new();
    put_serialized(&responses, &mut out);
    out.into()
}

/// Decodes the result of [`encode_responses`]; `None` if it is not valid.
#[must_use]
pub fn decode_responses(bytes: &[u8]) -> Option<Vec<Response>> {
    read_whole(bytes).ok()
}

/// Appends a value as MessagePack without field names.
pub(crate) fn put_serialized(value: &impl Serialize, out: &mut BytesMut) {
    let mut serializer = rmp_serde::Serializer::new(Appender(out));
    value.serialize(&mut serializer).expect("writing to memory does not fail");
}
