//! A key with its value and its expiry, in any format: [`Record`].

use anyhow::{bail, ensure};
use bytes::Bytes;
use node::format::KEY_BYTES_MAX;
use types::Patch;
use types::layout::{DATABASES, Kind};
use types::rows::{self, Row};

/// Minimum expiry in milliseconds since 1970. A smaller number is probably in seconds.
const MILLISECONDS_MIN: u64 = 100_000_000_000;

/// Maximum time to live in milliseconds: a thousand years.
const TTL_MS_MAX: u64 = 1000 * 365 * 86_400_000;

/// The names under which files give an expiry.
pub(super) const EXPIRY_FIELDS: [&str; 3] = ["expires_at_ms", "ttl", "ttl_ms"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    pub(super) expiry: Expiry,
    /// The database of Redis clients.
    pub(super) database: u8,
    /// The type and the elements, if it is a collection. Its `value` is empty then.
    pub(super) collection: Option<(Kind, Vec<Row>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expiry {
    Never,
    /// A Unix time in milliseconds.
    At(u64),
    /// Milliseconds from the import.
    After(u64),
}

impl Record {
    pub(super) fn new(key: Bytes, value: Bytes, expiry: Expiry) -> anyhow::Result<Record> {
        ensure!(
            key.len() <= KEY_BYTES_MAX,
            "the key has {} bytes, more than {KEY_BYTES_MAX}",
            key.len()
        );
        Ok(Record { key, value, expiry, database: 0, collection: None })
    }

    /// Returns it in a database, and as a collection if it is one.
    pub(super) fn with(
        self,
        database: u32,
        collection: Option<(Kind, Vec<Row>)>,
    ) -> anyhow::Result<Record> {
        let Some(database) = u8::try_from(database).ok().filter(|it| *it < DATABASES) else {
            bail!(
                "it has keys in database {database}, and there are {DATABASES}; choose one with --db"
            );
        };
        let record = Record { database, collection, ..self };
        record.assemble().map(|_| record)
    }

    /// Returns the header and the elements, if it is a collection.
    pub(super) fn assemble(&self) -> anyhow::Result<Option<Patch>> {
        let assemble = |(kind, rows): &(Kind, Vec<Row>)| {
            rows::assemble((self.database, &self.key), *kind, rows, rand::random())
        };
        self.collection.as_ref().map(assemble).transpose().map_err(anyhow::Error::msg)
    }

    /// Returns the size of its strings in bytes.
    pub(super) fn bytes(&self) -> usize {
        let elements = self.collection.iter().flat_map(|(_, rows)| rows).flatten();
        self.key.len() + self.value.len() + elements.map(Bytes::len).sum::<usize>()
    }
}

impl Expiry {
    /// Parses those of the [`EXPIRY_FIELDS`] that a record has. An empty one means no expiry, and so does -1, as in Redis.
    pub(super) fn parse<'a>(
        fields: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> anyhow::Result<Expiry> {
        let mut given =
            fields.map(|(name, text)| (name, text.trim())).filter(|it| !matches!(it.1, "" | "-1"));
        let Some((name, text)) = given.next() else { return Ok(Expiry::Never) };
        if let Some((other, _)) = given.next() {
            bail!("it has both `{name}` and `{other}`");
        }
        let Ok(number @ 1..) = text.parse::<u64>() else {
            bail!(
                "`{name}` is {text:?}; write a positive whole number without separators, or leave it empty"
            );
        };
        let ms = if name == "ttl" { number.saturating_mul(1000) } else { number };
        if name != "expires_at_ms" {
            ensure!(ms <= TTL_MS_MAX, "`{name}` is {number}, which is more than a thousand years");
            return Ok(Expiry::After(ms));
        }
        ensure!(
            ms >= MILLISECONDS_MIN,
            "`{name}` is {number}, which is before 1974; it counts milliseconds since 1970"
        );
        Ok(Expiry::At(ms))
    }

    /// Returns the milliseconds that are left at a Unix time; `None` if it never expires.
    pub(super) fn ttl_ms(self, now_ms: u64) -> Option<u64> {
        match self {
            Expiry::Never => None,
            Expiry::At(ms) => Some(ms.saturating_sub(now_ms)),
            Expiry::After(ms) => Some(ms),
        }
    }
}
