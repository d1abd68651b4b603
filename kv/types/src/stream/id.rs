//! The ids of stream entries: [`Id`].

use bytes::Bytes;
use proto::outcome::Time;

use crate::reply::{Error, Reply, Result, refused};
use crate::view::{Span, after};

const INVALID: Error = refused("ERR Invalid stream ID specified as stream command argument");

/// Milliseconds in the upper half, and a sequence number in the lower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(pub(super) u128);

/// The id that `XADD` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    Any,
    At(u64),
    Exactly(Id),
}

fn number(digits: &[u8]) -> Result<u64> {
    std::str::from_utf8(digits).ok().and_then(|it| it.trim_start().parse().ok()).ok_or(INVALID)
}

impl Id {
    pub(super) const MIN: Id = Id(0);
    pub(super) const MAX: Id = Id(u128::MAX);

    fn new(ms: u64, sequence: u64) -> Id {
        Id(u128::from(ms) << 64 | u128::from(sequence))
    }

    fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    /// Parses an id, `-` or `+`. `sequence` completes milliseconds alone.
    pub(super) fn parse(word: &[u8], sequence: u64) -> Result<Id> {
        match word.iter().position(|it| *it == b'-') {
            _ if word == b"-" => Ok(Id::MIN),
            _ if word == b"+" => Ok(Id::MAX),
            Some(at) => Ok(Id::new(number(&word[..at])?, number(&word[at + 1..])?)),
            None => Ok(Id::new(number(word)?, sequence)),
        }
    }

    /// Parses an id in digits.
    pub(super) fn strict(word: &[u8]) -> Result<Id> {
        if word == b"-" || word == b"+" { Err(INVALID) } else { Id::parse(word, 0) }
    }

    /// Parses the start of a range, which is left out after `(`.
    pub(super) fn start(word: &[u8]) -> Result<Id> {
        match word {
            [b'(', rest @ ..] => {
                Id::strict(rest)?.next().ok_or(refused("ERR invalid start ID for the interval"))
            }
            _ => Id::parse(word, 0),
        }
    }

    /// Parses the end of a range, which is left out after `(`.
    pub(super) fn end(word: &[u8]) -> Result<Id> {
        let [b'(', rest @ ..] = word else { return Id::parse(word, u64::MAX) };
        let id = Id::strict(rest).and_then(|_| Id::parse(rest, u64::MAX))?;
        id.0.checked_sub(1).map(Id).ok_or(refused("ERR invalid end ID for the interval"))
    }

    pub(super) fn next(self) -> Option<Id> {
        self.0.checked_add(1).map(Id)
    }

    pub(super) fn subkey(self, prefix: &[u8]) -> Bytes {
        [prefix, &self.0.to_be_bytes()].concat().into()
    }

    /// Returns the id with which a subkey ends.
    pub(super) fn at_end(subkey: &[u8]) -> Id {
        Id(subkey.last_chunk().map_or(0, |it| u128::from_be_bytes(*it)))
    }

    /// Returns the span of the subkeys with the ids from `first` to `last`.
    pub(super) fn span(prefix: &[u8], first: Id, last: Id) -> Span {
        Span::new(first.subkey(prefix), after(&last.subkey(prefix)))
    }

    /// Returns the span of the subkeys with a later id.
    pub(super) fn later(self, prefix: &[u8]) -> Span {
        Span::new(after(&self.subkey(prefix)), after(&Id::MAX.subkey(prefix)))
    }

    pub(super) fn text(self) -> Bytes {
        format!("{}-{}", self.ms(), self.0 as u64).into()
    }
}

impl From<Id> for Reply {
    fn from(id: Id) -> Reply {
        id.text().into()
    }
}

impl Wanted {
    pub(super) fn parse(word: &[u8]) -> Result<Wanted> {
        match word.strip_suffix(b"-*") {
            _ if word == b"*" => Ok(Wanted::Any),
            Some(ms) => number(ms).map(Wanted::At),
            None => Id::strict(word).map(Wanted::Exactly),
        }
    }

    /// Returns the id of the entry that follows the `last`.
    pub(super) fn after(self, last: Id, now: Time) -> Result<Id> {
        let next = last.next().ok_or(refused(
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ))?;
        let id = match self {
            Wanted::Any => Some(next.max(Id::new(now.0, 0))),
            Wanted::At(ms) => Some(next.max(Id::new(ms, 0))).filter(|it| it.ms() == ms),
            Wanted::Exactly(id) => Some(id).filter(|it| *it >= next),
        };
        id.ok_or(refused(
            "ERR The ID specified in XADD is equal or smaller than the target stream top item",
        ))
    }
}
