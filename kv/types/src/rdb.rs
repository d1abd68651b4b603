//! Values in the format RDB, as `DUMP` and `RESTORE` of Redis exchange them.
//!
//! ```text
//! +-------------+-----------+--------------------+------------------------------+
//! | encoding u8 | the value | RDB version u16 LE | CRC-64 of all before, u64 LE |
//! +-------------+-----------+--------------------+------------------------------+
//! ```
//!
//! It writes the plain encodings of Redis 7.0, and reads those of 2.6 to 7.2. Clients send these bytes and every replica
//! decodes them, so no length in them is trusted.

mod input;
mod packed;
mod stream;

use bytes::{Buf, BufMut, Bytes};
use crc::{CRC_64_REDIS, Crc};

use crate::args::double;
use crate::layout::Kind;
use crate::rows::Row;
pub use input::Input;
pub use stream::ENCODINGS as STREAM_ENCODINGS;

static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The version that Redis 7.0 writes.
const VERSION: u16 = 10;

/// The newest versions of Redis and of Valkey in which the encodings below are known to mean the same.
const VERSION_MAX: u16 = 14;
const VALKEY_VERSION: u16 = 80;

const STRING: u8 = 0;
const LIST: u8 = 1;
const SET: u8 = 2;
const SORTED_SET: u8 = 5;
const HASH: u8 = 4;
const LIST_AS_ZIPLIST: u8 = 10;
const SET_AS_INTEGERS: u8 = 11;
const SORTED_SET_AS_ZIPLIST: u8 = 12;
const HASH_AS_ZIPLIST: u8 = 13;
const LIST_AS_ZIPLISTS: u8 = 14;
const HASH_AS_LISTPACK: u8 = 16;
const SORTED_SET_AS_LISTPACK: u8 = 17;
const LIST_AS_LISTPACKS: u8 = 18;
const SET_AS_LISTPACK: u8 = 20;
/// A sorted set whose scores are text.
const OLD_SORTED_SET: u8 = 3;

/// The value of a key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Value {
    String(Bytes),
    Collection(Kind, Vec<Row>),
}

/// Appends the version and the checksum to the body of a payload.
#[must_use]
pub fn sealed(mut body: Vec<u8>) -> Vec<u8> {
    body.put_u16_le(VERSION);
    body.put_u64_le(CRC.checksum(&body));
    body
}

/// Returns the body of a payload; `None` if its version or its checksum is wrong.
#[must_use]
pub fn body(payload: &[u8]) -> Option<&[u8]> {
    let (body, end) = payload.split_last_chunk::<10>()?;
    let is_known = matches!((&end[..]).get_u16_le(), 0..=VERSION_MAX | VALKEY_VERSION);
    // The sum over bytes that end with their own is zero.
    (is_known && CRC.checksum(payload) == 0).then_some(body)
}

fn put_length(out: &mut Vec<u8>, length: u64) {
    match length {
        ..0x40 => out.put_u8(length as u8),
        0x40..0x4000 => out.put_u16(0x4000 | length as u16),
        0x4000..0x1_0000_0000 => {
            out.extend([0x80].into_iter().chain((length as u32).to_be_bytes()))
        }
        _ => out.extend([0x81].into_iter().chain(length.to_be_bytes())),
    }
}

/// Appends a string with its length.
pub fn put_string(out: &mut Vec<u8>, string: &[u8]) {
    put_length(out, string.len() as u64);
    out.put_slice(string);
}

impl Value {
    /// Returns the body of its payload; `None` if the rows are not those of its kind.
    pub(crate) fn encode(&self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let (encoding, rows) = match self {
            Value::String(string) => {
                out.push(STRING);
                put_string(&mut out, string);
                return Some(out);
            }
            Value::Collection(Kind::Stream, rows) => return stream::encode(rows),
            Value::Collection(Kind::List, rows) => (LIST, rows),
            Value::Collection(Kind::Set, rows) => (SET, rows),
            Value::Collection(Kind::SortedSet, rows) => (SORTED_SET, rows),
            Value::Collection(Kind::Hash, rows) => (HASH, rows),
        };
        out.push(encoding);
        put_length(&mut out, rows.len() as u64);
        for row in rows {
            match (encoding, &row[..]) {
                (SORTED_SET, [member, score]) => {
                    put_string(&mut out, member);
                    out.put_f64_le(double(score).ok()?);
                }
                _ => row.iter().for_each(|it| put_string(&mut out, it)),
            }
        }
        Some(out)
    }

    /// Takes an encoding and its value.
    pub(crate) fn decode(input: &mut Input<'_>) -> Option<Value> {
        let encoding = input.byte()?;
        let (kind, words) = match encoding {
            STRING => return input.string().map(Value::String),
            _ if STREAM_ENCODINGS.contains(&encoding) => {
                return Some(Value::Collection(Kind::Stream, input.stream(encoding)?));
            }
            LIST => (Kind::List, input.repeated(|it| Some([it.string()?]))?),
            SET => (Kind::Set, input.repeated(|it| Some([it.string()?]))?),
            HASH => (Kind::Hash, input.repeated(|it| Some([it.string()?, it.string()?]))?),
            SORTED_SET => (Kind::SortedSet, input.repeated(|it| Some([it.string()?, score(it)?]))?),
            OLD_SORTED_SET => {
                (Kind::SortedSet, input.repeated(|it| Some([it.string()?, old_score(it)?]))?)
            }
            LIST_AS_ZIPLIST => (Kind::List, packed::ziplist(input)?),
            LIST_AS_ZIPLISTS => (Kind::List, input.repeated(packed::ziplist)?),
            LIST_AS_LISTPACKS => (Kind::List, input.repeated(list_node)?),
            SET_AS_INTEGERS => (Kind::Set, packed::integers(input)?),
            SET_AS_LISTPACK => (Kind::Set, packed::listpack(input)?),
            HASH_AS_ZIPLIST => (Kind::Hash, packed::ziplist(input)?),
            HASH_AS_LISTPACK => (Kind::Hash, packed::listpack(input)?),
            SORTED_SET_AS_ZIPLIST => (Kind::SortedSet, packed::ziplist(input)?),
            SORTED_SET_AS_LISTPACK => (Kind::SortedSet, packed::listpack(input)?),
            _ => return None,
        };
        let width = if matches!(kind, Kind::Hash | Kind::SortedSet) { 2 } else { 1 };
        (!words.is_empty() && words.len().is_multiple_of(width))
            .then(|| Value::Collection(kind, words.chunks(width).map(<[Bytes]>::to_vec).collect()))
    }
}

fn score(input: &mut Input<'_>) -> Option<Bytes> {
    Some(format!("{:e}", f64::from_le_bytes(input.array()?)).into())
}

fn old_score(input: &mut Input<'_>) -> Option<Bytes> {
    match input.byte()? {
        253 => None,
        254 => Some("inf".into()),
        255 => Some("-inf".into()),
        len => input.take(len.into()).map(Bytes::copy_from_slice),
    }
}

/// Takes a node of a list: one large element, or a listpack.
fn list_node(input: &mut Input<'_>) -> Option<Vec<Bytes>> {
    match input.length()? {
        1 => Some(vec![input.string()?]),
        2 => packed::listpack(input),
        _ => None,
    }
}
