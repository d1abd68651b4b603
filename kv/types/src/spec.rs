//! The description of a command: [`Spec`].

use std::ops::Range;

use proto::resp::parse_integer;

use crate::args::is;
use crate::reply::Result;
use crate::workspace::Workspace;

/// Executes a command whose number of words is valid.
pub(crate) type Run = fn(&mut Workspace<'_>, &[bytes::Bytes]) -> Result;

/// The description of a command.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Spec {
    /// Its name in lower case.
    pub name: &'static str,
    /// Number of its words with the name; if negative, the minimum.
    pub arity: i64,
    /// Its flags, as `COMMAND` shows them.
    pub flags: &'static [&'static str],
    /// The positions of its keys.
    pub keys: Keys,
    /// Its group in the documentation of Redis.
    pub group: Group,
    /// The first version of Redis that had it.
    pub since: &'static str,
    /// Its purpose, in a sentence.
    pub summary: &'static str,
    pub(crate) run: Run,
}

/// The positions of the keys among the words of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Keys {
    /// The first, the last (if negative, counted from the end), and the step; zeros if there are none.
    Fixed(i64, i64, i64),
    /// They follow their number, which is at this position.
    Counted(usize),
    /// A destination, and then the number of the others.
    Stored,
    /// The first half of what follows `STREAMS`.
    Streams,
    /// The first argument, and what follows `STORE`.
    Sorted,
    /// The first argument, and what follows `STORE` or `STOREDIST` among the options, which begin at this position.
    Radius(usize),
}

/// A group of commands in the documentation of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "they are named after the groups")]
pub enum Group {
    String,
    Generic,
    Connection,
    Server,
    Bitmap,
    Transactions,
    Set,
    Hash,
    List,
    SortedSet,
    Stream,
    PubSub,
    Scripting,
    Geo,
    HyperLogLog,
}

impl Group {
    /// Returns its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Group::String => "string",
            Group::Generic => "generic",
            Group::Connection => "connection",
            Group::Server => "server",
            Group::Bitmap => "bitmap",
            Group::Transactions => "transactions",
            Group::Set => "set",
            Group::Hash => "hash",
            Group::List => "list",
            Group::SortedSet => "sorted-set",
            Group::Stream => "stream",
            Group::PubSub => "pubsub",
            Group::Scripting => "scripting",
            Group::Geo => "geo",
            Group::HyperLogLog => "hyperloglog",
        }
    }
}

impl Keys {
    /// Returns the positions. Where the words are invalid, they include all that the command reads before it fails.
    pub fn positions<W: AsRef<[u8]>>(self, words: &[W]) -> impl Iterator<Item = usize> + use<W> {
        let len = words.len();
        let counted = |at: usize| {
            let count =
                words.get(at).and_then(|it| usize::try_from(parse_integer(it.as_ref())?).ok());
            at + 1..at + 1 + count.filter(|count| at + count < len).unwrap_or(0)
        };
        let (destination, range, step) = match self {
            Keys::Fixed(0, ..) => (None, 0..0, 1),
            Keys::Fixed(first, last, step) => {
                let last = if last < 0 { len.cast_signed() + last as isize } else { last as isize };
                (None, first as usize..len.min((last + 1).max(0).cast_unsigned()), step as usize)
            }
            Keys::Counted(at) => (None, counted(at), 1),
            Keys::Stored => ((!counted(2).is_empty()).then_some(1), counted(2), 1),
            Keys::Sorted => (Some(1), after_store(words, 2), 1),
            Keys::Radius(first) => (Some(1), after_store(words, first), 1),
            Keys::Streams => {
                let first = after_streams(words);
                (None, first..first + (len - first) / 2, 1)
            }
        };
        destination.into_iter().chain(range.step_by(step))
    }

    /// Returns the first, the last and the step as `COMMAND` shows them.
    #[must_use]
    pub fn fixed(self) -> (i64, i64, i64) {
        match self {
            Keys::Fixed(first, last, step) => (first, last, step),
            Keys::Stored | Keys::Sorted | Keys::Radius(_) => (1, 1, 1),
            Keys::Counted(_) | Keys::Streams => (0, 0, 0),
        }
    }
}

/// Returns the position after the option `STREAMS`, or the end.
fn after_streams<W: AsRef<[u8]>>(words: &[W]) -> usize {
    let mut at = 1;
    while let Some(word) = words.get(at).map(AsRef::as_ref) {
        at += match word {
            _ if is(word, "streams") => return at + 1,
            _ if is(word, "group") => 3,
            _ if is(word, "count") || is(word, "block") => 2,
            _ => 1,
        };
    }
    words.len()
}

/// Returns the position of the value of the last option that stores, if there is one from `first` on.
fn after_store<W: AsRef<[u8]>>(words: &[W], first: usize) -> Range<usize> {
    let (mut at, mut found) = (first, 0..0);
    while let Some(word) = words.get(at).map(AsRef::as_ref).filter(|_| at + 1 < words.len()) {
        let stores = is(word, "store") || is(word, "storedist");
        if stores {
            found = at + 1..at + 2;
        }
        at += match word {
            _ if is(word, "limit") => 3,
            _ if stores || is(word, "by") || is(word, "get") => 2,
            _ => 1,
        };
    }
    found
}
