//! Records of what transactions did to a key.

use bytes::{Buf, Bytes, BytesMut};
use proto::txn::{RecordKind, Timestamp};

use crate::arena::Arena;

/// Bit 0 of the flags: a short value follows.
const SHORT_VALUE: u8 = 1;

/// Bit 1 of the flags: [`Record::has_rollback`].
const HAS_ROLLBACK: u8 = 2;

/// Bytes of a record before its short value.
const HEAD_BYTES: usize = 10;
const _: () =
    assert!(HEAD_BYTES <= engine::Prefix::BYTES, "garbage collection reads only prefixes");

/// Committed write or rollback at a key. It is stored under its commit timestamp, a rollback under the start
/// timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Kind of the write.
    pub kind: RecordKind,
    /// The transaction.
    pub start_ts: Timestamp,
    /// The value, if it is short.
    pub short_value: Option<Bytes>,
    /// Whether another transaction, which started at this record's timestamp, was rolled back. A commit timestamp that
    /// is not from the scheduler can equal another's start timestamp, and there is only one record per timestamp.
    pub has_rollback: bool,
}

impl Record {
    /// Creates a record without a value.
    #[must_use]
    pub fn new(kind: RecordKind, start_ts: Timestamp) -> Record {
        Record { kind, start_ts, short_value: None, has_rollback: false }
    }

    /// Whether it determines what readers see: it sets or removes the key.
    #[must_use]
    pub fn is_visible(&self) -> bool {
        matches!(self.kind, RecordKind::Put | RecordKind::Delete)
    }

    /// Encodes the record.
    ///
    /// ```text
    ///  0      1       2                 10
    /// +------+-------+-----------------+-------------+
    /// | kind | flags | start_ts u64 BE | short value |
    /// | u8   | u8    |                 |             |
    /// +------+-------+-----------------+-------------+
    ///  kind: 'P' put | 'D' delete | 'L' lock | 'R' rollback
    ///  flags: bit 0 = there is a short value, perhaps an empty one
    ///         bit 1 = the transaction that began at the record's own timestamp was rolled back
    /// ```
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let short_value = self.short_value.as_deref();
        let mut out = BytesMut::with_capacity(encoded_len(short_value));
        self.put(short_value, &mut out);
        out.freeze()
    }

    /// Encodes it with a borrowed short value instead of its own.
    pub(crate) fn encode_in(&self, short_value: Option<&[u8]>, arena: &mut Arena) -> Bytes {
        arena.add(encoded_len(short_value), |out| self.put(short_value, out))
    }

    fn put(&self, short_value: Option<&[u8]>, out: &mut BytesMut) {
        let mut head = [0; HEAD_BYTES];
        head[0] = match self.kind {
            RecordKind::Put => b'P',
            RecordKind::Delete => b'D',
            RecordKind::Lock => b'L',
            RecordKind::Rollback => b'R',
        };
        head[1] = if short_value.is_some() { SHORT_VALUE } else { 0 };
        head[1] |= if self.has_rollback { HAS_ROLLBACK } else { 0 };
        head[2..].copy_from_slice(&self.start_ts.0.to_be_bytes());
        out.extend_from_slice(&head);
        out.extend_from_slice(short_value.unwrap_or_default());
    }

    /// Decodes a record, as slices of the bytes; `None` if they are not valid.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Option<Record> {
        let (record, short_value) = Record::parse(bytes)?;
        let short_value = short_value.map(|value| bytes.slice(bytes.len() - value.len()..));
        Some(Record { short_value, ..record })
    }

    /// Decodes a record, and lends its short value apart from it.
    pub(crate) fn parse(mut rest: &[u8]) -> Option<(Record, Option<&[u8]>)> {
        let kind = match rest.try_get_u8().ok()? {
            b'P' => RecordKind::Put,
            b'D' => RecordKind::Delete,
            b'L' => RecordKind::Lock,
            b'R' => RecordKind::Rollback,
            _ => return None,
        };
        let flags = rest.try_get_u8().ok()?;
        let start_ts = Timestamp(rest.try_get_u64().ok()?);
        let has_short_value = flags & SHORT_VALUE != 0;
        let is_valid =
            flags & !(SHORT_VALUE | HAS_ROLLBACK) == 0 && (has_short_value || rest.is_empty());
        let has_rollback = flags & HAS_ROLLBACK != 0;
        let record = Record { kind, start_ts, short_value: None, has_rollback };
        is_valid.then_some((record, has_short_value.then_some(rest)))
    }
}

fn encoded_len(short_value: Option<&[u8]>) -> usize {
    HEAD_BYTES + short_value.map_or(0, <[u8]>::len)
}
