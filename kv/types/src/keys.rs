//! Commands that take a key of any type elsewhere. They copy the elements of a collection one by one.

use bytes::Bytes;

use crate::args::{Args, integer};
use crate::layout::{self, DATABASES, Header, Key};
use crate::reply::{Error, NO_KEY, Reply, Result, SYNTAX, refused};
use crate::view::Span;
use crate::workspace::Workspace;

const SAME: Error = refused("ERR source and destination objects are the same");

fn database(word: &[u8]) -> Result<u8> {
    let number = u8::try_from(integer(word)?).ok().filter(|it| *it < DATABASES);
    number.ok_or(refused("ERR DB index is out of range"))
}

/// Parses `[DB number] [REPLACE]`.
fn copy_options(words: &[Bytes]) -> Result<(Option<u8>, bool)> {
    let (mut options, mut target, mut replaces) = (Args(&words[3..]), None, false);
    while !options.is_empty() {
        if options.eat("replace") {
            replaces = true;
        } else {
            target = Some(database(options.option("db").ok_or(SYNTAX)?)?);
        }
    }
    Ok((target, replaces))
}

/// Returns the key that a command names in a database of its own choice.
pub(crate) fn other_database(command: &str, words: &[Bytes]) -> Option<Key> {
    match command {
        "move" => Some(layout::key(database(&words[2]).ok()?, &words[1])),
        "copy" => Some(layout::key(copy_options(words).ok()?.0?, &words[2])),
        _ => None,
    }
}

/// Copies a key with its expiry, unless it is absent, or the target exists and may not be replaced.
fn copy_key(space: &mut Workspace<'_>, from: &Key, to: Key, replaces: bool) -> Result<bool> {
    let Some(value) = space.value(from)? else { return Ok(false) };
    if space.value(&to)?.is_some() && !replaces {
        return Ok(false);
    }
    if Header::decode(&value.data).is_none() {
        space.changes.set(to, Some(value));
        return Ok(true);
    }
    let source = space.open_any(from.clone())?.ok_or(NO_KEY)?;
    let mut target = space.create(to, source.header.kind)?;
    target.header = Header { generation: target.header.generation, ..source.header };
    target.expiry = source.expiry;
    for (subkey, value) in space.range(&source, Span::all())? {
        space.put(&target, subkey, value)?;
    }
    space.save(&target);
    Ok(true)
}

/// `RENAME` and `RENAMENX`.
pub(crate) fn rename(space: &mut Workspace<'_>, words: &[Bytes], replaces: bool) -> Result {
    let (from, to) = (space.key(&words[1]), space.key(&words[2]));
    space.value(&from)?.ok_or(NO_KEY)?;
    let is_moved = from != to && copy_key(space, &from, to, replaces)?;
    if is_moved {
        space.remove(from)?;
    }
    Ok(if replaces { Reply::Ok } else { is_moved.into() })
}

pub(crate) fn copy(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (target, replaces) = copy_options(words)?;
    let (from, to) =
        (space.key(&words[1]), layout::key(target.unwrap_or(space.database), &words[2]));
    if from == to { Err(SAME) } else { copy_key(space, &from, to, replaces).map(Into::into) }
}

pub(crate) fn move_key(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (from, to) = (space.key(&words[1]), layout::key(database(&words[2])?, &words[1]));
    if from == to {
        return Err(SAME);
    }
    let is_moved = copy_key(space, &from, to, false)?;
    if is_moved {
        space.remove(from)?;
    }
    Ok(is_moved.into())
}
