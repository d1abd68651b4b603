//! Table metadata and the file footer.
//!
//! ```text
//! meta   cf        u8
//!        low       bytes    no key and no removed range begins below
//!        high      u8 0: no end; 1: bytes    all keys and removed ranges are below
//!        keys, puts, deletes, raw_bytes, newest   varints
//!        ranges    count varint; each: start bytes, end as `high`, count varint, numbers
//!        groups    an index: the last key of each group, and where its filter and index are
//! foot    0  magic    8 bytes  "tkvtab\r\n"
//!         8  version  u32      1
//!        12  meta_len u32      of the block of kind meta, with its head
//!        16  meta_at  u64      where it starts
//!        24  uid      u64      of the folder
//!        32  id       u64      the number of the table
//!        40  zero     u32
//!        44  crc      u32      CRC-32C of bytes 0..44
//! ```
//!
//! Bytes have their length before them, as a varint.

use std::sync::Arc;

use bytes::Bytes;

use super::block::Place;
use super::index::Index;
use super::ranges::{Piece, Ranges};
use super::varint;
use crate::Cf;

/// Bytes of the foot.
pub(super) const FOOT: usize = 48;

const MAGIC: [u8; 8] = *b"tkvtab\r\n";
const VERSION: u32 = 1;

/// Table metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Facts {
    pub(super) cf: Cf,
    /// No key and no removed range begins below.
    pub(super) low: Bytes,
    /// All keys and removed ranges are below; `None` if a range has no end.
    pub(super) high: Option<Bytes>,
    /// Different keys.
    pub(super) keys: u64,
    pub(super) puts: u64,
    pub(super) deletes: u64,
    /// Bytes of keys and values.
    pub(super) raw_bytes: u64,
    /// The newest sequence number in it.
    pub(super) newest: u64,
    pub(super) ranges: Arc<Ranges>,
}

impl Facts {
    /// Whether it holds nothing but one put of each key: a rewrite would free nothing.
    pub(super) fn is_clean(&self) -> bool {
        self.puts == self.keys && self.deletes == 0 && self.ranges.is_empty()
    }

    /// Whether the table may have a part of the keys from `low` to `high`.
    pub(super) fn overlaps(&self, low: &[u8], high: Option<&[u8]>) -> bool {
        high.is_none_or(|high| self.low < *high) && self.reaches(low)
    }

    /// Whether the table reaches up to a key.
    pub(super) fn reaches(&self, key: &[u8]) -> bool {
        self.high.as_ref().is_none_or(|high| key < &high[..])
    }

    /// Appends the facts. The index of the groups follows them.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.cf as u8);
        varint::put_bytes(out, &self.low);
        put_end(out, self.high.as_deref());
        for number in [self.keys, self.puts, self.deletes, self.raw_bytes, self.newest] {
            varint::put(out, number);
        }
        varint::put(out, self.ranges.len() as u64);
        for piece in self.ranges.iter() {
            varint::put_bytes(out, &piece.start);
            put_end(out, piece.end.as_deref());
            varint::put(out, piece.seqs.len() as u64);
            piece.seqs.iter().for_each(|&seq| varint::put(out, seq));
        }
    }

    fn take(bytes: &mut &[u8]) -> Option<Facts> {
        let (&cf, rest) = bytes.split_first()?;
        *bytes = rest;
        let cf = Cf::from_number(cf)?;
        let low = Bytes::copy_from_slice(varint::take_bytes(bytes)?);
        let high = take_end(bytes)?;
        let (keys, puts) = (varint::take(bytes)?, varint::take(bytes)?);
        let deletes = varint::take(bytes)?;
        let (raw_bytes, newest) = (varint::take(bytes)?, varint::take(bytes)?);
        let mut pieces = Vec::new();
        for _ in 0..varint::take(bytes)? {
            let start = Bytes::copy_from_slice(varint::take_bytes(bytes)?);
            let end = take_end(bytes)?;
            let mut seqs = Vec::new();
            for _ in 0..varint::take(bytes)? {
                seqs.push(varint::take(bytes)?);
            }
            pieces.push(Piece { start, end, seqs });
        }
        let ranges = Arc::new(Ranges::new(pieces));
        Some(Facts { cf, low, high, keys, puts, deletes, raw_bytes, newest, ranges })
    }
}

fn put_end(out: &mut Vec<u8>, end: Option<&[u8]>) {
    out.push(u8::from(end.is_some()));
    if let Some(end) = end {
        varint::put_bytes(out, end);
    }
}

fn take_end(bytes: &mut &[u8]) -> Option<Option<Bytes>> {
    let (&flag, rest) = bytes.split_first()?;
    *bytes = rest;
    match flag {
        0 => Some(None),
        1 => Some(Some(Bytes::copy_from_slice(varint::take_bytes(bytes)?))),
        _ => None,
    }
}

/// Reads the content of a block of kind meta.
pub(super) fn parse(mut content: &[u8]) -> Option<(Facts, Index)> {
    let facts = Facts::take(&mut content)?;
    let groups = Index::take(&mut content)?;
    content.is_empty().then_some((facts, groups))
}

/// The foot of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Foot {
    pub(super) meta: Place,
    pub(super) uid: u64,
    pub(super) id: u64,
}

impl Foot {
    pub(super) fn encode(&self) -> [u8; FOOT] {
        let mut bytes = [0; FOOT];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.meta.len.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.meta.offset.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.uid.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.id.to_le_bytes());
        let crc = crc32c::crc32c(&bytes[..44]);
        bytes[44..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8; FOOT]) -> Result<Foot, String> {
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"));
        if bytes[..8] != MAGIC {
            return Err("this is not a table: its foot is wrong".to_owned());
        }
        if crc32c::crc32c(&bytes[..44]) != u32_at(44) {
            return Err("the CRC of the table's foot is wrong".to_owned());
        }
        if u32_at(8) != VERSION {
            return Err(format!("the table has format version {}, not {VERSION}", u32_at(8)));
        }
        let meta = Place { offset: u64_at(16), len: u32_at(12) };
        Ok(Foot { meta, uid: u64_at(24), id: u64_at(32) })
    }
}
