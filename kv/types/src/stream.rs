//! Streams. An entry lies under `e` and its id, and holds its fields and values as counted strings.

pub(crate) mod claim;
pub(crate) mod groups;
mod id;
pub(crate) mod info;
pub(crate) mod pending;
pub(crate) mod read;
mod records;
pub(crate) mod rows;

use bytes::{Bytes, BytesMut};

use crate::args::{Args, integer};
use crate::layout::Kind;
use crate::members;
use crate::reply::{NO_KEY, Reply, Result, SYNTAX, refused, wrong_arity};
use crate::view::Span;
use crate::words::{put_words, take_words};
use crate::workspace::{Collection, Workspace};
use id::{Id, Wanted};

const ENTRIES: &[u8] = crate::layout::STREAM_PREFIX;

/// Number of entries that an approximate trim removes at most, by default.
const TRIM_LIMIT: usize = 10_000;

/// Reads entries with their ids.
fn entries(space: &Workspace<'_>, stream: &Collection, span: Span) -> Result<Vec<(Id, Reply)>> {
    let found = space.range(stream, span)?.into_iter();
    Ok(found
        .map(|(subkey, fields)| (Id::at_end(&subkey), shown(Id::at_end(&subkey), Some(fields))))
        .collect())
}

/// Returns an entry as replies have it; without fields if it was deleted.
fn shown(id: Id, fields: Option<Bytes>) -> Reply {
    let fields = fields.and_then(|mut it| take_words(&mut it));
    Reply::Array(vec![id.into(), fields.map_or(Reply::NullArray, Reply::array)])
}

pub(crate) fn all_entries() -> Span {
    Id::span(ENTRIES, Id::MIN, Id::MAX)
}

/// Returns the id of the first or the last entry; zero if there is none.
fn edge(space: &Workspace<'_>, stream: &Collection, is_last: bool) -> Result<Id> {
    Ok(space
        .first(stream, all_entries().reversed(is_last))?
        .map_or(Id::MIN, |(subkey, _)| Id::at_end(&subkey)))
}

/// The entries that a trim keeps.
#[derive(Clone, Copy, Debug)]
enum Kept {
    Last(u64),
    From(Id),
}

/// The options of `XADD` and `XTRIM`.
#[derive(Debug, Default)]
struct Options {
    kept: Option<Kept>,
    is_approximate: bool,
    limit: Option<usize>,
    must_exist: bool,
}

impl Options {
    /// Parses options up to the first word that is none.
    fn parse(args: &mut Args<'_>, is_add: bool) -> Result<Options> {
        let mut options = Options::default();
        loop {
            if let Some(word) = args.option("maxlen") {
                let len = u64::try_from(integer(options.threshold(word, args)?)?);
                options.kept = Some(Kept::Last(
                    len.map_err(|_| refused("ERR The MAXLEN argument must be >= 0."))?,
                ));
            } else if let Some(word) = args.option("minid") {
                options.kept = Some(Kept::From(Id::strict(options.threshold(word, args)?)?));
            } else if let Some(word) = args.option("limit") {
                let limit = usize::try_from(integer(word)?);
                options.limit =
                    Some(limit.map_err(|_| refused("ERR The LIMIT argument must be >= 0."))?);
            } else if is_add && args.eat("nomkstream") {
                options.must_exist = true;
            } else {
                return Ok(options);
            }
        }
    }

    /// Returns the threshold that `word` is, or that follows it.
    fn threshold<'a>(&mut self, word: &'a Bytes, args: &mut Args<'a>) -> Result<&'a Bytes> {
        if self.kept.is_some() {
            return Err(refused(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
            ));
        }
        let is_sign = (word == "~" || word == "=") && !args.is_empty();
        self.is_approximate = is_sign && word == "~";
        if is_sign { args.word() } else { Ok(word) }
    }

    fn check(&self, is_add: bool) -> Result<()> {
        match (self.kept, self.limit) {
            (None, Some(1..)) => Err(refused(
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            )),
            (None, _) if !is_add => {
                Err(refused("ERR syntax error, XTRIM must be called with a trimming strategy"))
            }
            (_, Some(_)) if !self.is_approximate => {
                Err(refused("ERR syntax error, LIMIT cannot be used without the special ~ option"))
            }
            _ => Ok(()),
        }
    }

    /// Removes the oldest entries, and returns their number. An approximate trim is exact, up to its limit.
    fn trim(&self, space: &mut Workspace<'_>, stream: &mut Collection) -> Result<usize> {
        let limit = self
            .limit
            .or(self.is_approximate.then_some(TRIM_LIMIT))
            .filter(|it| *it > 0)
            .unwrap_or(usize::MAX);
        let span = match self.kept {
            None => return Ok(0),
            Some(Kept::Last(len)) => {
                all_entries().take(limit.min(stream.len().saturating_sub(len) as usize))
            }
            Some(Kept::From(id)) => Span::new(ENTRIES, id.subkey(ENTRIES)).take(limit),
        };
        let removed = space.delete_span(stream, span)?;
        stream.shrink(removed);
        if removed > 0 {
            space.note("xtrim", stream);
        }
        Ok(removed)
    }
}

pub(crate) fn xadd(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut args = Args(&words[2..]);
    let options = Options::parse(&mut args, true)?;
    let wanted = args.word().ok().map(|it| Wanted::parse(it)).transpose()?;
    options.check(true)?;
    let Some(wanted) = wanted.filter(|_| !args.is_empty() && args.0.len().is_multiple_of(2)) else {
        return Err(wrong_arity("xadd"));
    };
    if wanted == Wanted::Exactly(Id::MIN) {
        return Err(refused("ERR The ID specified in XADD must be greater than 0-0"));
    }
    if options.must_exist && space.open(&words[1], Kind::Stream)?.is_none() {
        return Ok(Reply::Null);
    }
    let mut stream = space.open_or_create(&words[1], Kind::Stream)?;
    let id = wanted.after(Id(stream.header.last_id), space.now())?;
    let mut fields = BytesMut::new();
    put_words(&mut fields, args.0);
    space.put(&stream, id.subkey(ENTRIES), fields.freeze())?;
    stream.header.last_id = id.0;
    stream.header.counter = (stream.header.counter + 1).min(1 << 63);
    stream.header.len += 1;
    options.trim(space, &mut stream)?;
    space.save(&stream);
    Ok(id.into())
}

pub(crate) fn xtrim(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut args = Args(&words[2..]);
    let options = Options::parse(&mut args, false)?;
    args.end().and_then(|()| options.check(false))?;
    let Some(mut stream) = space.open(&words[1], Kind::Stream)? else {
        return Ok(Reply::Integer(0));
    };
    let removed = options.trim(space, &mut stream)?;
    if removed > 0 {
        space.save(&stream);
    }
    Ok(removed.into())
}

pub(crate) fn xlen(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::count(space, &words[1], Kind::Stream)
}

/// `XRANGE` and `XREVRANGE`.
pub(crate) fn xrange(space: &Workspace<'_>, words: &[Bytes], is_reversed: bool) -> Result {
    let (first, last) = if is_reversed { (&words[3], &words[2]) } else { (&words[2], &words[3]) };
    let span = Id::span(ENTRIES, Id::start(first)?, Id::end(last)?).reversed(is_reversed);
    let (mut options, mut count) = (Args(&words[4..]), usize::MAX);
    while let Some(word) = options.option("count") {
        count = integer(word)?.max(0) as usize;
    }
    options.end()?;
    Ok(match space.open(&words[1], Kind::Stream)? {
        None => Reply::Array(Vec::new()),
        Some(_) if count == 0 => Reply::NullArray,
        Some(stream) => {
            Reply::array(entries(space, &stream, span.take(count))?.into_iter().map(|it| it.1))
        }
    })
}

pub(crate) fn xdel(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(mut stream) = space.open(&words[1], Kind::Stream)? else {
        return Ok(Reply::Integer(0));
    };
    let before = stream.len();
    for word in &words[2..] {
        let id = Id::strict(word)?;
        if space.get(&stream, &id.subkey(ENTRIES))?.is_some() {
            space.delete(&stream, id.subkey(ENTRIES));
            stream.shrink(1);
            stream.header.deleted_id = stream.header.deleted_id.max(id.0);
        }
    }
    if stream.len() < before {
        space.save(&stream);
    }
    Ok((before - stream.len()).into())
}

pub(crate) fn xsetid(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let id = Id::strict(&words[2])?;
    let (mut options, mut added, mut deleted) = (Args(&words[3..]), None, Id::MIN);
    while !options.is_empty() {
        if let Some(word) = options.option("entriesadded") {
            added = Some(
                u64::try_from(integer(word)?)
                    .map_err(|_| refused("ERR entries_added must be positive"))?,
            );
            continue;
        }
        deleted = Id::strict(options.option("maxdeletedid").ok_or(SYNTAX)?)?;
        if id < deleted {
            return Err(refused(
                "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
            ));
        }
    }
    let mut stream = space.open(&words[1], Kind::Stream)?.ok_or(NO_KEY)?;
    if id < edge(space, &stream, true)? {
        return Err(refused(
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ));
    }
    if added.is_some_and(|added| added < stream.len()) {
        return Err(refused(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ));
    }
    stream.header.last_id = id.0;
    stream.header.counter = added.unwrap_or(stream.header.counter);
    if deleted != Id::MIN {
        stream.header.deleted_id = deleted.0;
    }
    space.save(&stream);
    Ok(Reply::Ok)
}
