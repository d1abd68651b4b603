//! Layout of the raw API in an engine: keys, values and expiries.
//!
//! The prefix is the one of TiKV's API V2, so that raw keys and transactions (prefix `x`) can
//! share a column family. [`Cf::Expiry`] holds one entry for each key that expires, put and
//! removed in the batch that changes the key; its order lets a sweep find what is due without
//! looking at anything else. An entry whose key has another expiry is stale (a range
//! delete leaves some): the key's own value always decides.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use engine::{Cf, Range};

use proto::outcome::Time;

pub use proto::keys::{decode_bounds, decode_key, encode_key};

/// Version of everything that a node stores: keys and values of all APIs, and the commands in raft entries. It
/// is raised by any change that an older program would misread.
///
/// Format 2 adds joint membership changes, and format 3 the collections and databases of Redis.
pub const VERSION: u32 = 3;

/// The column families that the raw API may use.
pub const RAW_CFS: [Cf; 3] = [Cf::Default, Cf::Lock, Cf::Write];

/// Maximum length of a user's key in bytes: the engine's limit without the prefixes.
pub const KEY_BYTES_MAX: usize = (64 << 10) - 16;

/// Maximum length of a user's value in bytes, in a store that stands alone: the limit of redis.
pub const VALUE_BYTES_MAX: usize = 512 << 20;

/// Maximum length of a user's value in bytes, in a cluster, where each replica writes it to its log.
pub const CLUSTER_VALUE_BYTES_MAX: usize = 8 << 20;

/// The engine's value for an empty one that does not expire. All others are longer.
pub(super) const EMPTY_VALUE: &[u8] = &[0];

/// Bit 0 of a value's header: an expiry follows.
const EXPIRES: u8 = 1;

/// Header of a value whose key is held: see [`encode_held`].
const HELD: u8 = 2;

/// Bit of the first byte of an entry in [`Cf::Expiry`]: the key is held until then.
const HOLDS: u8 = 0x80;

/// Returns the engine's range of the user's keys from `start` to before `end`.
#[must_use]
pub fn encode_range(start: &[u8], end: Option<&[u8]>) -> Range {
    let end = end.map_or_else(proto::keys::raw_end, encode_key);
    Range { start: encode_key(start), end: Some(end) }
}

/// Encodes a user's value as the engine's value.
///
/// ```text
///  0        1                         9
/// +--------+-------------------------+----------------------+
/// | flags  | expiry u64 BE, ms since | user's value         |
/// | u8     | the epoch, if bit 0     |                      |
/// +--------+-------------------------+----------------------+
///  flags: bit 0 = it expires, the others are 0; a header of 2 is that of a held key
/// ```
#[must_use]
pub fn encode_value(user_value: &[u8], expiry: Option<Time>) -> Bytes {
    if user_value.is_empty() && expiry.is_none() {
        return Bytes::from_static(EMPTY_VALUE);
    }
    // A buffer that is full becomes `Bytes` without another allocation.
    let mut value = Vec::with_capacity(expiry.map_or(1, |_| 9) + user_value.len());
    match expiry {
        None => value.push(0),
        Some(Time(ms)) => {
            value.put_u8(EXPIRES);
            value.put_u64(ms);
        }
    }
    value.extend_from_slice(user_value);
    value.into()
}

/// A user's value with its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The user's value.
    pub data: Bytes,
    /// Time from which on it is expired; `None` means never.
    pub expiry: Option<Time>,
}

impl Value {
    /// Whether it has not expired.
    #[must_use]
    pub fn is_alive(&self, now: Time) -> bool {
        self.expiry.is_none_or(|expiry| now < expiry)
    }
}

/// Encodes the value of a key that is held for an atomic chunk: see [`super::hold`].
///
/// ```text
///  0     1                5            5 + n
/// +-----+----------------+------------+--------------------------+
/// | 2   | n u32 BE       | the hold   | the engine's value       |
/// | u8  |                |            | without it               |
/// +-----+----------------+------------+--------------------------+
///  the value of an absent key: empty, expired at 0
/// ```
pub(crate) fn encode_held(hold: &[u8], value: Option<&[u8]>) -> Bytes {
    let absent = absent_value();
    let value = value.unwrap_or(&absent);
    let mut held = BytesMut::with_capacity(5 + hold.len() + value.len());
    held.put_u8(HELD);
    held.put_u32(u32::try_from(hold.len()).expect("a hold fits a raft entry"));
    held.put_slice(hold);
    held.put_slice(value);
    held.freeze()
}

/// Returns the time at which a hold is taken for abandoned, with which it begins.
fn until(hold: &[u8]) -> Option<Time> {
    hold.first_chunk().map(|ms| Time(u64::from_be_bytes(*ms)))
}

/// Returns the value of a held key that is absent.
pub(crate) fn absent_value() -> Bytes {
    encode_value(b"", Some(Time(0)))
}

/// Splits an engine's value into the hold and the value without it; `None` if the key is not held.
pub(crate) fn split_held(value: &Bytes) -> Option<(Bytes, Bytes)> {
    let (&HELD, rest) = value.split_first()? else { return None };
    let (len, _) = rest.split_first_chunk()?;
    let end = 5 + u32::from_be_bytes(*len) as usize;
    (end <= value.len()).then(|| (value.slice(5..end), value.slice(end..)))
}

/// Decodes an engine's value without copying bytes.
///
/// # Errors
/// `Invalid` if it was not written by [`encode_value`].
pub fn decode_value(value: &Bytes) -> engine::Result<Value> {
    into_value(value.clone())
}

/// [`decode_value`] for a value that is not needed afterwards, which saves counting its references.
pub(crate) fn into_value(mut value: Bytes) -> engine::Result<Value> {
    if let Some((expiry, data)) = split_beginning(&value) {
        value.advance(value.len() - data.len());
        return Ok(Value { data: value, expiry });
    }
    match value.first() {
        Some(&HELD) => match split_held(&value) {
            Some((_, value)) => into_value(value),
            None => Err(not_raw("its hold is cut off")),
        },
        Some(&EXPIRES) => Err(not_raw("its expiry is cut off")),
        Some(flags) => Err(not_raw(&format!("its header {flags:#04x} is not known"))),
        None => Err(not_raw("it has no header")),
    }
}

/// Splits the beginning of an engine's value into the expiry and the beginning of the user's value. Returns `None` if
/// that takes more of it, or if the key is held.
#[inline]
pub(crate) fn split_beginning(beginning: &[u8]) -> Option<(Option<Time>, &[u8])> {
    match beginning.split_first()? {
        (0, data) => Some((None, data)),
        (&EXPIRES, rest) => {
            rest.split_first_chunk().map(|(ms, data)| (Some(Time(u64::from_be_bytes(*ms))), data))
        }
        _ => None,
    }
}

/// Returns the error for a stored value that the raw API did not write.
fn not_raw(reason: &str) -> engine::Error {
    engine::Error::Invalid(format!("a stored value is not of the raw API: {reason}"))
}

/// Returns the entry in [`Cf::Expiry`] that a key with this value has, if any: that of its hold, or else of
/// its expiry.
#[must_use]
pub fn index_entry(cf: Cf, key: &[u8], value: &Bytes) -> Option<Bytes> {
    if let Some((hold, _)) = split_held(value) {
        return Some(encode_entry(cf as u8 | HOLDS, until(&hold)?, key));
    }
    Some(encode_expiry(cf, decode_value(value).ok()?.expiry?, key))
}

/// Returns the range of the entries of a column family's held keys.
pub(crate) fn holds_range(cf: Cf) -> Range {
    Range::new(vec![cf as u8 | HOLDS], vec![(cf as u8 | HOLDS) + 1])
}

/// Returns the range of the entries of all held keys.
pub(crate) fn holds_range_all() -> Range {
    Range::new(vec![HOLDS], vec![u8::MAX])
}

/// Returns the column family of an entry in [`Cf::Expiry`].
pub(crate) fn entry_cf(entry: &[u8]) -> Option<Cf> {
    entry.first().and_then(|cf| Cf::from_number(cf & !HOLDS))
}

/// Encodes the key of an entry in [`Cf::Expiry`], whose value is empty.
///
/// ```text
///  0     1                         9
/// +-----+-------------------------+---------------------+
/// | cf  | expiry u64 BE, ms since | engine's key ('r'…) |
/// | u8  | the epoch               |                     |
/// +-----+-------------------------+---------------------+
///  of a held key: cf + 128, and the time at which its hold is taken for abandoned
/// ```
#[must_use]
pub fn encode_expiry(cf: Cf, expiry: Time, key: &[u8]) -> Bytes {
    encode_entry(cf as u8, expiry, key)
}

fn encode_entry(kind: u8, time: Time, key: &[u8]) -> Bytes {
    let mut entry = BytesMut::with_capacity(9 + key.len());
    entry.put_u8(kind);
    entry.put_u64(time.0);
    entry.put_slice(key);
    entry.freeze()
}

/// Decodes an entry in [`Cf::Expiry`] to the expiry and the engine's key; `None` if it is not valid.
#[must_use]
pub fn decode_expiry(entry: &Bytes) -> Option<(Time, Bytes)> {
    let ms = entry.get(1..9)?.first_chunk()?;
    Some((Time(u64::from_be_bytes(*ms)), entry.slice(9..)))
}

/// Returns the range of a column family's entries that are due at `until`.
#[must_use]
pub fn expiry_range(cf: Cf, until: Time) -> Range {
    Range::new(vec![cf as u8], encode_expiry(cf, until.after_ms(1), b""))
}

/// Returns the range of all entries of a column family.
#[must_use]
pub fn expiry_range_all(cf: Cf) -> Range {
    Range::new(vec![cf as u8], vec![cf as u8 + 1])
}
