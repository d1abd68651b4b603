//! Commands that take a key of any type elsewhere. They copy the elements of a collection one by one.

use bytes::Bytes;

use crate::args::{Args, integer};
use crate::layout::{self, DATABASES, Header, Key};
use crate::reply::{Error, NO_KEY, Reply, Result, SYNTAX, refused};
use crate::spec::{Group, Keys, Spec};
use crate::view::{Element, Span, Stored};
use crate::workspace::Workspace;

const SAME: Error = refused("ERR source and destination objects are the same");

/// `SWAPDB` for one name: its words are the name and the other database. No client can send it.
pub(crate) static SWAP: Spec = Spec {
    name: "swapdb",
    arity: 3,
    flags: &["write"],
    keys: Keys::Fixed(1, 1, 1),
    group: Group::Generic,
    since: "4.0.0",
    summary: "Exchanges the values of a name in two databases.",
    run: swap,
};

/// The value of a key with all its elements.
type Whole = (Stored, Vec<Element>);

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

fn read_whole(space: &Workspace<'_>, key: &Key) -> Result<Option<Whole>> {
    let Some(value) = space.value(key)? else { return Ok(None) };
    let collection =
        Header::decode(&value.data).map(|_| space.open_any(key.clone())).transpose()?;
    let elements = collection.flatten().map(|it| space.range(&it, Span::all())).transpose()?;
    Ok(Some((value, elements.unwrap_or_default())))
}

fn write_whole(space: &mut Workspace<'_>, key: Key, whole: Option<Whole>) -> Result<()> {
    let Some((value, elements)) = whole else { return space.remove(key) };
    let Some(header) = Header::decode(&value.data) else {
        space.changes.set(key, Some(value));
        return Ok(());
    };
    let mut target = space.create(key, header.kind)?;
    target.header = Header { generation: target.header.generation, ..header };
    target.expiry = value.expiry;
    for (subkey, value) in elements {
        space.put(&target, subkey, value)?;
    }
    space.save(&target);
    Ok(())
}

/// Copies a key with its expiry, unless it is absent, or the target exists and may not be replaced.
fn copy_key(space: &mut Workspace<'_>, from: &Key, to: Key, replaces: bool) -> Result<bool> {
    if space.value(from)?.is_none() || (space.value(&to)?.is_some() && !replaces) {
        return Ok(false);
    }
    let whole = read_whole(space, from)?;
    write_whole(space, to, whole).map(|()| true)
}

fn swap(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (one, other) = (space.key(&words[1]), layout::key(database(&words[2])?, &words[1]));
    let (its, others) = (read_whole(space, &one)?, read_whole(space, &other)?);
    write_whole(space, one, others)?;
    write_whole(space, other, its).map(|()| Reply::Ok)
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
