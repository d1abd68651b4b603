//! A message as it travels: [`Packet`].
//!
//! ```text
//!  0      1        3         11            19           27         35
//! +------+--------+---------+-------------+-------------+----------+------+-------+
//! | kind | opcode | request | sender's    | receiver's  | sequence | body | proof |
//! | u8   | u16    | u64     | incarnation | incarnation | u64      |      |       |
//! +------+--------+---------+-------------+-------------+----------+------+-------+
//! ```
//!
//! Numbers are big-endian. The body is MessagePack; [`Keyring`](crate::Keyring) describes the proof, which is
//! empty without one.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::error::{Error, Result};
use crate::transport::Payload;

const HEAD_BYTES: usize = 35;

/// One message for one node.
#[derive(Clone, Debug)]
pub struct Packet {
    pub(crate) head: Head,
    /// Shared by the packets of a multicast, unless they are encrypted.
    pub(crate) body: Bytes,
    pub(crate) proof: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    pub(crate) kind: Kind,
    pub(crate) opcode: u16,
    /// Number that relates an answer to its request; otherwise 0.
    pub(crate) request: u64,
    pub(crate) incarnation: u64,
    /// The receiver's incarnation as the sender knows it; 0 before it has heard of one.
    pub(crate) receiver_incarnation: u64,
    /// Counts the packets of one incarnation to one receiver, from 1.
    pub(crate) sequence: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Heartbeat = 1,
    Message = 2,
    Request = 3,
    Answer = 4,
    /// Its body is the reason why a request has no answer, in UTF-8.
    Failure = 5,
}

impl Packet {
    /// Creates a packet that is not addressed yet.
    pub(crate) fn new(kind: Kind, opcode: u16, request: u64, body: Bytes) -> Packet {
        let head =
            Head { kind, opcode, request, incarnation: 0, receiver_incarnation: 0, sequence: 0 };
        Packet { head, body, proof: Vec::new() }
    }

    /// Returns its encoding, which [`Endpoint::receive`](crate::Endpoint::receive) takes.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.bytes());
        self.encode(&mut out);
        out.freeze()
    }

    /// Decodes a packet whose proof, if any, is still the end of its body.
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Packet> {
        if bytes.len() < HEAD_BYTES {
            return None;
        }
        let kinds = [Kind::Heartbeat, Kind::Message, Kind::Request, Kind::Answer, Kind::Failure];
        let number = bytes.get_u8();
        let head = Head {
            kind: kinds.into_iter().find(|kind| *kind as u8 == number)?,
            opcode: bytes.get_u16(),
            request: bytes.get_u64(),
            incarnation: bytes.get_u64(),
            receiver_incarnation: bytes.get_u64(),
            sequence: bytes.get_u64(),
        };
        Some(Packet { head, body: bytes, proof: Vec::new() })
    }

    /// Creates the answer to this request.
    pub(crate) fn answer(&self, result: Result<Bytes>) -> Packet {
        let (kind, body) = match result {
            Ok(body) => (Kind::Answer, body),
            Err(error) => (Kind::Failure, error.to_string().into()),
        };
        Packet::new(kind, self.head.opcode, self.head.request, body)
    }

    /// Decodes the value of an answer.
    pub(crate) fn into_answer<T: serde::de::DeserializeOwned>(self) -> Result<T> {
        match self.head.kind {
            Kind::Answer => crate::message::decode(&self.body)
                .map_err(|error| Error::Unanswered(format!("it cannot be decoded: {error}"))),
            _ => Err(Error::Failed(String::from_utf8_lossy(&self.body).into_owned())),
        }
    }
}

impl Head {
    pub(crate) fn encode(&self, out: &mut impl BufMut) {
        out.put_u8(self.kind as u8);
        out.put_u16(self.opcode);
        for number in [self.request, self.incarnation, self.receiver_incarnation, self.sequence] {
            out.put_u64(number);
        }
    }
}

impl Payload for Packet {
    fn encode(&self, out: &mut BytesMut) {
        self.head.encode(out);
        out.put_slice(&self.body);
        out.put_slice(&self.proof);
    }

    fn bytes(&self) -> usize {
        HEAD_BYTES + self.body.len() + self.proof.len()
    }
}
