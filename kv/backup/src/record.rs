//! Contents of a backup: keys and values as their users see them. These types are a disk format.

use std::fmt;

use bytes::Bytes;
use engine::Cf;
use proto::ring::Update;
use serde::{Deserialize, Serialize};

use crate::stream::Stream;

/// Keys with their values, ascending. It must not be read beyond an error.
pub type Records<'a> = Stream<'a, Key, Value>;

/// A key space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Space {
    /// Raw keys in the column family `default`, which are also those of Redis clients.
    #[serde(rename = "d")]
    Default,
    /// Raw keys in the column family `lock`.
    #[serde(rename = "l")]
    Lock,
    /// Raw keys in the column family `write`.
    #[serde(rename = "w")]
    Write,
    /// Keys of transactions.
    #[serde(rename = "t")]
    Txn,
    /// Objects of a leaderless cluster.
    #[serde(rename = "o")]
    Object,
}

/// A key in its space.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    /// The space.
    pub space: Space,
    /// The user's key; that of an object has its hash in front, by which stores sort it.
    pub bytes: Bytes,
}

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// A value that does not expire.
    #[serde(rename = "p")]
    Plain(Bytes),
    /// A value with its expiry, in milliseconds since the Unix epoch.
    #[serde(rename = "e")]
    Expiring(Bytes, u64),
    /// The updates that create an object.
    #[serde(rename = "o")]
    Object(Vec<Update>),
}

/// Guarantee of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// All keys are as they were at one moment.
    Moment,
    /// Each key is at least as new as its last write that a quorum acknowledged before the backup began.
    PerKey,
    /// It was made from the folders of stopped stores, and has every acknowledged write.
    Recovered,
    /// It was made from the folders of too few stores: acknowledged writes may be missing.
    Partial,
}

/// Counts and checksum of all records of a backup, those in its bases included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Number of raw keys.
    pub raw: u64,
    /// Number of keys of transactions.
    pub txn: u64,
    /// Number of objects.
    pub objects: u64,
    /// CRC-32C of the encoded records.
    pub checksum: u32,
}

impl Space {
    /// Returns the column family of a space of raw keys.
    #[must_use]
    pub fn cf(self) -> Option<Cf> {
        match self {
            Space::Default => Some(Cf::Default),
            Space::Lock => Some(Cf::Lock),
            Space::Write => Some(Cf::Write),
            Space::Txn | Space::Object => None,
        }
    }
}

impl Key {
    /// Returns the key as clients name it.
    #[must_use]
    pub fn user_key(&self) -> Bytes {
        match self.space {
            Space::Object => dynamo::key_of(&self.bytes),
            _ => self.bytes.clone(),
        }
    }
}

impl Totals {
    /// Returns the number of keys in all spaces.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.raw.saturating_add(self.txn).saturating_add(self.objects)
    }

    /// Adds the next record.
    pub(crate) fn add(&mut self, key: &Key, value: &Value) {
        match key.space {
            Space::Txn => self.txn += 1,
            Space::Object => self.objects += 1,
            _ => self.raw += 1,
        }
        let encoded = rmp_serde::to_vec(&(key, value)).expect("writing to memory does not fail");
        self.checksum = crc32c::crc32c_append(self.checksum, &encoded);
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Consistency::Moment => "one moment",
            Consistency::PerKey => "per key",
            Consistency::Recovered => "recovered",
            Consistency::Partial => "partial",
        })
    }
}
