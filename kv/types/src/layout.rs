//! How databases and collections lie in raw keys.
//!
//! | | column family | raw key | raw value |
//! |---|---|---|---|
//! | a key of database 0 | `default` | its name | a string, or a [`Header`] |
//! | a key of another database | `lock` | `FF FF "db"`, the number, its name | the same |
//! | an element | `write` | the raw key, [`SEPARATOR`], the generation, a subkey | depends on the type |
//!
//! So expiry, holds, snapshots and backups treat them as any other raw key. Only keys that go on with zero bytes sort
//! between a key and its elements, which therefore share a region. Each new collection has a new generation: the
//! elements of an earlier one under the same name are never seen, whenever they are removed.

use bytes::{Buf, Bytes};
use engine::Cf;

use crate::arena::joined;

/// A raw key with its column family.
pub type Key = (Cf, Bytes);

/// The prefix of the subkeys of a list's elements.
pub(crate) const LIST_PREFIX: &[u8] = b"l";

/// The prefix of the subkeys of a stream's entries.
pub(crate) const STREAM_PREFIX: &[u8] = b"e";

/// Number of databases.
pub const DATABASES: u8 = 16;

/// The column family of elements.
pub const ELEMENTS: Cf = Cf::Write;

/// The column families of the databases.
pub const FAMILIES: [Cf; 2] = [Cf::Default, Cf::Lock];

/// What follows the key of a collection in the keys of its elements.
pub const SEPARATOR: &[u8] = b"\0\0\0\0\0\0\0\0\xc1\x7e\x5a";

/// Maximum length of an element's raw key in bytes, which is that of any raw key.
pub(crate) const ELEMENT_KEY_BYTES_MAX: usize = (64 << 10) - 16;

const DATABASE: &[u8] = b"\xff\xffdb";

/// The beginning of a header. It is not valid UTF-8, and no known format begins with it.
const SIGNATURE: &[u8] = b"\xc1\xfe\x9d\x07\xb3tinykv\x01";

/// The position of the first element of a new list.
const LIST_MIDDLE: u64 = 1 << 63;

/// The bit of a sorted set's stored counter that says whether it has been large.
const WAS_LARGE: u64 = 16;

/// Type of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Fields with values.
    Hash,
    /// Members.
    Set,
    /// Values in a row.
    List,
    /// Members with scores.
    SortedSet,
    /// Entries with ids, and consumer groups.
    Stream,
}

const KINDS: [Kind; 5] = [Kind::Hash, Kind::Set, Kind::List, Kind::SortedSet, Kind::Stream];

/// The value of a collection's key.
///
/// ```text
/// +-----------+------+------------+--------+--------+---------+--------------------------------+
/// | signature | kind | generation | stamp  | length | counter | of a stream: the last id and   |
/// | 12 bytes  | u8   | u64 BE     | u64 BE | u64 BE | u64 BE  | the highest deleted, u128 BE   |
/// +-----------+------+------------+--------+--------+---------+--------------------------------+
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Header {
    /// The type.
    pub kind: Kind,
    /// Names the elements of this collection.
    pub generation: u64,
    /// A random number that every change renews: the same header means the same elements.
    pub(crate) stamp: u64,
    /// Number of fields, members or entries.
    pub len: u64,
    /// Of a hash and a stream, the number of additions so far; of a list, the position of its first element; of a
    /// sorted set, whether it has a tree of counts.
    pub(crate) counter: u64,
    /// Of a sorted set, whether it has ever outgrown the compact encoding of Redis, which shows in some scores.
    pub(crate) was_large: bool,
    pub(crate) last_id: u128,
    pub(crate) deleted_id: u128,
}

impl Kind {
    /// Returns the type that `TYPE` calls so.
    #[must_use]
    pub fn named(name: &str) -> Option<Kind> {
        KINDS.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns what `TYPE` calls it.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["hash", "set", "list", "zset", "stream"][self as usize]
    }
}

impl Header {
    pub(crate) fn new(kind: Kind, generation: u64) -> Header {
        let counter = if kind == Kind::List { LIST_MIDDLE } else { 0 };
        Header {
            kind,
            generation,
            stamp: 0,
            len: 0,
            counter,
            was_large: false,
            last_id: 0,
            deleted_id: 0,
        }
    }

    /// Decodes a raw value; `None` if it is a string.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Header> {
        let mut rest = value.strip_prefix(SIGNATURE)?;
        let kind = *KINDS.get(usize::from(rest.try_get_u8().ok()?))?;
        let mut number = || rest.try_get_u64().ok();
        let (generation, stamp, len, counter) = (number()?, number()?, number()?, number()?);
        let mut id = || if kind == Kind::Stream { rest.try_get_u128().ok() } else { Some(0) };
        let (last_id, deleted_id) = (id()?, id()?);
        let was_large = kind == Kind::SortedSet && counter & WAS_LARGE != 0;
        let counter = if was_large { counter & !WAS_LARGE } else { counter };
        // The native protocol can write any bytes. Within these bounds no arithmetic overflows.
        let is_valid = match kind {
            Kind::List => counter.abs_diff(LIST_MIDDLE) < 1 << 60,
            Kind::SortedSet => counter < WAS_LARGE,
            _ => counter <= 1 << 63,
        };
        (is_valid && len < 1 << 60 && rest.is_empty()).then_some(Header {
            kind,
            generation,
            stamp,
            len,
            counter,
            was_large,
            last_id,
            deleted_id,
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let counter = if self.was_large { self.counter | WAS_LARGE } else { self.counter };
        let numbers = [self.generation, self.stamp, self.len, counter].map(u64::to_be_bytes);
        let ids = [self.last_id, self.deleted_id].map(u128::to_be_bytes);
        let ids = if self.kind == Kind::Stream { ids.as_flattened() } else { &[] };
        joined([SIGNATURE, &[self.kind as u8], numbers.as_flattened(), ids])
    }
}

/// Returns the generation of a raw value, if it is a header.
#[must_use]
pub fn generation(value: &[u8]) -> Option<u64> {
    Header::decode(value).map(|header| header.generation)
}

/// Whether a raw value that begins with these bytes may be a header.
#[must_use]
pub fn may_be_header(beginning: &[u8]) -> bool {
    beginning.iter().zip(SIGNATURE).all(|(byte, expected)| byte == expected)
}

/// Returns what `TYPE` says of a raw value.
#[must_use]
pub fn type_name(value: &[u8]) -> &'static str {
    Header::decode(value).map_or("string", |header| header.kind.name())
}

/// Returns the raw key of a name in a database.
#[must_use]
pub fn key(database: u8, name: &Bytes) -> Key {
    match database {
        0 => (Cf::Default, name.clone()),
        _ => (Cf::Lock, [DATABASE, &[database], name].concat().into()),
    }
}

/// Returns the database and the name of a raw key; `None` if it is in no database.
#[must_use]
pub fn name((cf, key): &Key) -> Option<(u8, Bytes)> {
    match (cf, key.strip_prefix(DATABASE)) {
        (Cf::Default, _) => Some((0, key.clone())),
        (Cf::Lock, Some([database @ 1..DATABASES, ..])) => {
            Some((*database, key.slice(DATABASE.len() + 1..)))
        }
        _ => None,
    }
}

/// Returns the column family of a database, its first raw key, and the one after its last.
#[must_use]
pub fn bounds(database: u8) -> (Cf, Bytes, Option<Bytes>) {
    let (cf, start) = key(database, &Bytes::new());
    (cf, start, (database > 0).then(|| key(database + 1, &Bytes::new()).1))
}

/// Returns the raw key of an element.
#[must_use]
pub fn element_key(key: &[u8], generation: u64, subkey: &[u8]) -> Bytes {
    [key, &infix(generation), subkey].concat().into()
}

/// Whether a subkey is that of a list's element or a stream's entry. Those are written in their order, and so are
/// neighbours in an engine's log, too.
#[must_use]
pub fn is_appended(subkey: &[u8]) -> bool {
    subkey.starts_with(LIST_PREFIX) || subkey.starts_with(STREAM_PREFIX)
}

/// Returns the separator and the generation, which stand before the subkey in the raw key of an element.
#[must_use]
pub fn infix(generation: u64) -> [u8; SEPARATOR.len() + 8] {
    let mut infix = [0; SEPARATOR.len() + 8];
    infix[..SEPARATOR.len()].copy_from_slice(SEPARATOR);
    infix[SEPARATOR.len()..].copy_from_slice(&generation.to_be_bytes());
    infix
}

/// Returns the first raw key that an element of a collection can have, and one after the last.
#[must_use]
pub fn element_bounds(key: &[u8], generation: u64) -> (Bytes, Bytes) {
    (element_key(key, generation, b""), element_key(key, generation, b"\xff"))
}

/// Returns a raw key after the elements of all generations of a key.
#[must_use]
pub fn end_of_elements(key: &[u8]) -> Bytes {
    element_bounds(key, u64::MAX).1
}

/// Returns the raw key and the generation of the collection to which a key of [`ELEMENTS`] belongs, if any.
#[must_use]
pub fn owner(element: &Bytes) -> Option<(Bytes, u64)> {
    let at = find_separator(element)?;
    let generation = element[at + SEPARATOR.len()..].first_chunk()?;
    Some((element.slice(..at), u64::from_be_bytes(*generation)))
}

/// Returns the position of the first [`SEPARATOR`] in a key.
#[must_use]
pub fn find_separator(key: &[u8]) -> Option<usize> {
    key.windows(SEPARATOR.len()).position(|window| window == SEPARATOR)
}
