//! A key with its value and its expiry, in any format: [`Record`].

use anyhow::{bail, ensure};
use bytes::Bytes;
use node::format::KEY_BYTES_MAX;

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
        Ok(Record { key, value, expiry })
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
