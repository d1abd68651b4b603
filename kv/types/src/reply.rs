//! The results of a command: [`Reply`], or an [`Error`] in the words of Redis.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use proto::outcome::Failure;
use proto::resp::{Version, Writer};

use crate::view::Unavailable;

/// The result of a command or of a step of it.
pub(crate) type Result<T = Reply> = std::result::Result<T, Error>;

/// Why a command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Error {
    /// The text of an error reply.
    Refused(Cow<'static, str>),
    Unavailable,
}

pub(crate) const SYNTAX: Error = refused("ERR syntax error");
pub(crate) const NOT_INTEGER: Error = refused("ERR value is not an integer or out of range");
pub(crate) const NOT_FLOAT: Error = refused("ERR value is not a valid float");
pub(crate) const NO_KEY: Error = refused("ERR no such key");
pub(crate) const WRONG_TYPE: Error =
    refused("WRONGTYPE Operation against a key holding the wrong kind of value");
pub(crate) const INCOMPLETE: Error = refused(
    "ERR the elements of this key do not match its header: delete it, or restore it from a backup",
);

pub(crate) const fn refused(text: &'static str) -> Error {
    Error::Refused(Cow::Borrowed(text))
}

pub(crate) fn wrong_arity(name: &str) -> Error {
    format!("ERR wrong number of arguments for '{name}' command").into()
}

impl From<String> for Error {
    fn from(text: String) -> Error {
        Error::Refused(text.into())
    }
}

impl From<Unavailable> for Error {
    fn from(_: Unavailable) -> Error {
        Error::Unavailable
    }
}

/// A reply, before it takes the form of a version of RESP.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reply {
    Ok,
    Integer(i64),
    Bulk(Bytes),
    Double(f64),
    /// A double, given by its digits.
    Decimal(String),
    Null,
    NullArray,
    Array(Vec<Reply>),
    Set(Vec<Reply>),
    Map(Vec<(Reply, Reply)>),
    /// A flat array in RESP2, and an array of pairs in RESP3.
    Pairs(Vec<(Reply, Reply)>),
    /// An array of pairs in RESP2, and a map in RESP3.
    Keyed(Vec<(Reply, Reply)>),
}

impl Reply {
    pub(crate) fn array<T: Into<Reply>>(items: impl IntoIterator<Item = T>) -> Reply {
        Reply::Array(items.into_iter().map(Into::into).collect())
    }

    /// Creates a map with constant keys.
    pub(crate) fn record(fields: impl IntoIterator<Item = (&'static str, Reply)>) -> Reply {
        Reply::Map(
            fields.into_iter().map(|(name, value)| (Bytes::from(name).into(), value)).collect(),
        )
    }

    pub(crate) fn write(&self, out: &mut BytesMut, version: Version) {
        let mut writer = Writer::new(out, version);
        let is_nested = matches!(
            (self, version),
            (Reply::Pairs(_), Version::V3) | (Reply::Keyed(_), Version::V2)
        );
        match self {
            Reply::Ok => writer.ok(),
            Reply::Integer(number) => writer.integer(*number),
            Reply::Bulk(bytes) => writer.bulk(bytes),
            Reply::Double(number) => Reply::Decimal(format_double(*number)).write(out, version),
            Reply::Decimal(digits) if version == Version::V2 => writer.bulk(digits.as_bytes()),
            Reply::Decimal(digits) => out.extend_from_slice(format!(",{digits}\r\n").as_bytes()),
            Reply::Null => writer.null(),
            Reply::NullArray => writer.null_array(),
            Reply::Array(items) | Reply::Set(items) => {
                if matches!(self, Reply::Set(_)) {
                    writer.set(items.len())
                } else {
                    writer.array(items.len())
                }
                items.iter().for_each(|item| item.write(out, version));
            }
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
                if is_nested {
                    writer.array(pairs.len())
                } else {
                    writer.map(pairs.len())
                }
                for (first, second) in pairs {
                    if is_nested {
                        Writer::new(out, version).array(2);
                    }
                    first.write(out, version);
                    second.write(out, version);
                }
            }
        }
    }
}

impl From<Bytes> for Reply {
    fn from(bytes: Bytes) -> Reply {
        Reply::Bulk(bytes)
    }
}

impl From<f64> for Reply {
    fn from(number: f64) -> Reply {
        Reply::Double(number)
    }
}

impl From<bool> for Reply {
    fn from(yes: bool) -> Reply {
        Reply::Integer(yes.into())
    }
}

impl From<u64> for Reply {
    fn from(count: u64) -> Reply {
        Reply::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Reply {
    fn from(count: usize) -> Reply {
        (count as u64).into()
    }
}

impl<T: Into<Reply>> From<Option<T>> for Reply {
    fn from(value: Option<T>) -> Reply {
        value.map_or(Reply::Null, Into::into)
    }
}

pub(crate) fn failed(failure: &Failure) -> Error {
    format!("ERR {failure}").into()
}

/// Formats a number as `%.17g` does.
#[must_use]
pub fn format_double(number: f64) -> String {
    if number.is_nan() {
        return "nan".to_owned();
    }
    if number.is_infinite() || (number.fract() == 0.0 && number.abs() < 1e17) {
        return format!("{number:.0}");
    }
    let scientific = format!("{number:.16e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let trimmed = |digits: &str| digits.trim_end_matches('0').trim_end_matches('.').to_owned();
    match exponent.parse::<i32>().unwrap_or(0) {
        exponent @ -4..16 => {
            trimmed(&format!("{number:.*}", (16 - exponent).unsigned_abs() as usize))
        }
        exponent => format!("{}e{exponent:+03}", trimmed(digits)),
    }
}
