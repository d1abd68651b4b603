//! Stage 0b: one change to a store, and its bytes in the log. The format is yours to design.

/// One change to a store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Record {
    /// The key has this value from now on.
    Set {
        /// Any bytes, possibly none.
        key: Vec<u8>,
        /// Any bytes, possibly none.
        value: Vec<u8>,
    },
    /// A tombstone: the key is absent from now on.
    Remove {
        /// Any bytes, possibly none.
        key: Vec<u8>,
    },
}

/// The result of [`Record::decode`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decoded {
    /// The bytes begin with a valid record.
    Whole {
        /// The record.
        record: Record,
        /// The number of bytes that it takes. The next record begins there.
        length: usize,
    },
    /// The bytes end before the record does.
    Incomplete,
    /// The bytes are not what `encode` wrote, and more bytes would not change that.
    Damaged,
}

impl Record {
    /// Converts the record to bytes, in a format of your own.
    ///
    /// Records lie back to back in the log, so the bytes must show where this one ends. No byte value is free to
    /// serve as a separator, unless you escape it. A tombstone must differ from an empty value.
    ///
    /// Cover every byte with a checksum, so that `decode` notices damage; `crate::crc32` computes one. Draw your
    /// format in this comment.
    pub fn encode(&self) -> Vec<u8> {
        // stage 0b
        let (kind, key, value) = match self {
            Record::Set { key, value } => (layout::SET, key, &value[..]),
            Record::Remove { key } => (layout::REMOVE, key, &[][..]),
        };
        let mut header = vec![kind];
        header.extend((key.len() as u64).to_le_bytes());
        header.extend((value.len() as u64).to_le_bytes());
        let body = [key, value].concat();
        [layout::with_checksum(header), layout::with_checksum(body)].concat()
    }

    /// Reads the record at the start of `bytes`, and ignores whatever follows it.
    ///
    /// Returns `Incomplete` for every proper prefix of a record, including the empty one, and `Damaged` if a checksum
    /// does not match. A record with a changed byte is never `Whole`, unless the change leaves its meaning intact.
    ///
    /// The bytes come from a disk, so never panic, whatever lengths they claim. `slice::get` and `saturating_add` help.
    pub fn decode(bytes: &[u8]) -> Decoded {
        // stage 0b
        let Some((header, rest)) = bytes.split_at_checked(layout::HEADER_BYTES) else {
            return Decoded::Incomplete;
        };
        let Some(header) = layout::verified(header) else { return Decoded::Damaged };
        let key_bytes = layout::length(&header[1..9]);
        let value_bytes = layout::length(&header[9..17]);
        let body_bytes = key_bytes.saturating_add(value_bytes).saturating_add(layout::CRC_BYTES);
        let Some(body) = rest.get(..body_bytes) else { return Decoded::Incomplete };
        let Some(body) = layout::verified(body) else { return Decoded::Damaged };
        let (key, value) = body.split_at(key_bytes);
        let record = match header[0] {
            layout::SET => Record::Set { key: key.to_vec(), value: value.to_vec() },
            layout::REMOVE => Record::Remove { key: key.to_vec() },
            _ => return Decoded::Damaged,
        };
        Decoded::Whole { record, length: layout::HEADER_BYTES + body_bytes }
    }
}

// since 0b
/// The format of a record. Numbers are little-endian.
///
/// ```text
/// | kind: 1 | key length: 8 | value length: 8 | CRC: 4 | key | value | CRC: 4 |
/// |<--------------------- header --------------------->|<------- body ------->|
/// ```
///
/// The header has a checksum of its own, so that a damaged length is not mistaken for an incomplete record.
mod layout {
    use crate::crc32;

    pub(super) const SET: u8 = 1;
    pub(super) const REMOVE: u8 = 2;
    pub(super) const CRC_BYTES: usize = 4;
    pub(super) const HEADER_BYTES: usize = 1 + 8 + 8 + CRC_BYTES;

    pub(super) fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.extend(crc32(&bytes).to_le_bytes());
        bytes
    }

    /// Returns the bytes without their trailing checksum, or `None` if it does not match.
    pub(super) fn verified(bytes: &[u8]) -> Option<&[u8]> {
        let (content, checksum) = bytes.split_last_chunk::<CRC_BYTES>()?;
        (crc32(content) == u32::from_le_bytes(*checksum)).then_some(content)
    }

    pub(super) fn length(field: &[u8]) -> usize {
        let length = u64::from_le_bytes(field.try_into().expect("a length has eight bytes"));
        usize::try_from(length).unwrap_or(usize::MAX)
    }
}
