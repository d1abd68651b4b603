//! The compact encoding of peer messages. All numbers are LEB128.
//!
//! ```text
//!  kind u8 | region | from: id, store | to: id, store | conf_ver | version | time | term | body
//!
//!  kind & 0x0f   body
//!  1  append     prev term, prev index, commit, count; each entry: term, index, length, command
//!  2  accepted   index
//!  3  commit     index
//!  4  heartbeat  commit, round
//!  5  answer     round
//!  kind & 0x10, 0x20: the sender, the receiver is a learner
//!
//!  kind 0, for any other message:  0 u8 | length u32 BE | MessagePack
//! ```

use bytes::{BufMut, Bytes, BytesMut};
use raft::{BATCH_ENTRIES_MAX, Body, Entries, Entry, EntryId, Index, Message, Payload, Term};

use crate::message::read_whole;
use crate::peer::{Epoch, Peer, PeerBody, PeerMessage, RegionId};
use crate::store::put_serialized;

const OTHER: u8 = 0;
const APPEND: u8 = 1;
const ACCEPTED: u8 = 2;
const COMMIT: u8 = 3;
const HEARTBEAT: u8 = 4;
const ANSWER: u8 = 5;
const FROM_LEARNER: u8 = 0x10;
const TO_LEARNER: u8 = 0x20;

/// Appends a message.
pub(super) fn put(message: &PeerMessage, out: &mut BytesMut) {
    let PeerMessage { region, from, to, epoch, time, body } = message;
    let raft = match body {
        PeerBody::Raft(raft) if (raft.from, raft.to) == (from.id, to.id) => raft,
        _ => return put_other(message, out),
    };
    let (kind, fields): (u8, &[u64]) = match &raft.body {
        Body::Append { prev, commit, entries } if !entries.has_change() => {
            (APPEND, &[prev.term.0, prev.index.0, commit.0, entries.len() as u64])
        }
        Body::AppendAccepted { index } => (ACCEPTED, &[index.0]),
        Body::Commit { index } => (COMMIT, &[index.0]),
        Body::Heartbeat { commit, round } => (HEARTBEAT, &[commit.0, *round]),
        Body::HeartbeatResponse { round } => (ANSWER, &[*round]),
        _ => return put_other(message, out),
    };
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    out.put_u8(kind | flag(from.learner, FROM_LEARNER) | flag(to.learner, TO_LEARNER));
    put_numbers(&[region.0, from.id.0, from.store.0, to.id.0, to.store.0], out);
    put_numbers(&[epoch.conf_ver, epoch.version, *time, raft.term.0], out);
    put_numbers(fields, out);
    let Body::Append { entries, .. } = &raft.body else { return };
    for entry in entries {
        if let Payload::Normal(command) = &entry.payload {
            put_numbers(&[entry.term.0, entry.index.0, command.len() as u64], out);
            out.put_slice(command);
        }
    }
}

fn put_other(message: &PeerMessage, out: &mut BytesMut) {
    out.put_u8(OTHER);
    out.put_u32(0);
    let start = out.len();
    put_serialized(message, out);
    let length = u32::try_from(out.len() - start).expect("a message is smaller than a frame");
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
}

/// Appends at most five numbers.
fn put_numbers(numbers: &[u64], out: &mut BytesMut) {
    let (mut bytes, mut length) = ([0; 50], 0);
    for &(mut number) in numbers {
        while number >= 0x80 {
            bytes[length] = number as u8 | 0x80;
            (length, number) = (length + 1, number >> 7);
        }
        bytes[length] = number as u8;
        length += 1;
    }
    out.put_slice(&bytes[..length]);
}

/// Decodes the messages from an offset to the end; `None` if one is invalid.
pub(super) fn take_all(bytes: &Bytes, at: usize) -> Option<Vec<PeerMessage>> {
    let mut reader = Reader { bytes, at };
    let mut messages = Vec::new();
    while reader.at < bytes.len() {
        messages.push(reader.message()?);
    }
    Some(messages)
}

struct Reader<'a> {
    bytes: &'a Bytes,
    at: usize,
}

impl Reader<'_> {
    fn message(&mut self) -> Option<PeerMessage> {
        let kind = self.byte()?;
        if kind == OTHER {
            let length = u32::from_be_bytes(self.slice(4)?[..].try_into().ok()?);
            return read_whole(&self.slice(length.into())?).ok();
        }
        let region = RegionId(self.number()?);
        let (from, to) = (self.peer(kind & FROM_LEARNER != 0)?, self.peer(kind & TO_LEARNER != 0)?);
        let epoch = Epoch { conf_ver: self.number()?, version: self.number()? };
        let (time, term) = (self.number()?, Term(self.number()?));
        let body = match kind & !(FROM_LEARNER | TO_LEARNER) {
            APPEND => Body::Append {
                prev: self.id()?,
                commit: Index(self.number()?),
                entries: self.entries()?,
            },
            ACCEPTED => Body::AppendAccepted { index: Index(self.number()?) },
            COMMIT => Body::Commit { index: Index(self.number()?) },
            HEARTBEAT => Body::Heartbeat { commit: Index(self.number()?), round: self.number()? },
            ANSWER => Body::HeartbeatResponse { round: self.number()? },
            _ => return None,
        };
        let body = PeerBody::Raft(Message { from: from.id, to: to.id, term, body });
        Some(PeerMessage { region, from, to, epoch, time, body })
    }

    fn peer(&mut self, learner: bool) -> Option<Peer> {
        Some(Peer { learner, ..Peer::voter(self.number()?, self.number()?) })
    }

    fn id(&mut self) -> Option<EntryId> {
        Some(EntryId { term: Term(self.number()?), index: Index(self.number()?) })
    }

    fn entries(&mut self) -> Option<Entries> {
        let count = self.number().filter(|count| *count <= BATCH_ENTRIES_MAX as u64)?;
        let mut entries = Vec::with_capacity(count.min(1) as usize);
        for _ in 0..count {
            let (EntryId { term, index }, length) = (self.id()?, self.number()?);
            entries.push(Entry { term, index, payload: Payload::Normal(self.slice(length)?) });
        }
        Some(Entries::new(entries))
    }

    fn byte(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn slice(&mut self, length: u64) -> Option<Bytes> {
        let end = self.at.checked_add(length.try_into().ok()?)?;
        let slice = (end <= self.bytes.len()).then(|| self.bytes.slice(self.at..end))?;
        self.at = end;
        Some(slice)
    }
}
