//! A whole collection as rows of strings, for files.
//!
//! | type | a row |
//! |---|---|
//! | hash | field, value |
//! | set, list | member or value |
//! | sorted set | member, score |
//! | stream | `entry`, id, fields and values; `last`, id, entries added, highest deleted id; `group`, name, last delivered id, entries read or -1; `consumer`, group, name, when it was seen; `pending`, group, id, consumer, when it was delivered, how often |

use bytes::Bytes;
use proto::outcome::Time;

use crate::changes::{Changes, Patch};
use crate::layout::{self, Header, Key, Kind};
use crate::reply::{Error, INCOMPLETE, Result, refused};
use crate::spec::Run;
use crate::view::{Element, Span, Stored, Unavailable, View};
use crate::workspace::{Collection, Workspace};
use crate::{hash, list, members, set, stream, zset};

/// One element of a collection.
pub type Row = Vec<Bytes>;

/// A view without keys.
struct Nothing;

impl View for Nothing {
    fn now(&self) -> Time {
        Time(0)
    }

    fn value(&self, _: &Key) -> std::result::Result<Option<Stored>, Unavailable> {
        Ok(None)
    }

    fn element(
        &self,
        _: &Key,
        _: u64,
        _: &[u8],
    ) -> std::result::Result<Option<Bytes>, Unavailable> {
        Ok(None)
    }

    fn elements(
        &self,
        _: &Key,
        _: u64,
        _: &Span,
    ) -> std::result::Result<Vec<Element>, Unavailable> {
        Ok(Vec::new())
    }
}

fn text_of(error: Error) -> String {
    match error {
        Error::Refused(text) => text.trim_start_matches("ERR ").to_owned(),
        Error::Unavailable => unreachable!("all is in memory"),
    }
}

pub(crate) fn read(space: &Workspace<'_>, of: &Collection) -> Result<Vec<Row>> {
    Ok(match of.header.kind {
        Kind::Hash => members::all(space, of)?
            .into_iter()
            .map(|(field, it)| vec![field, hash::value_of(it)])
            .collect(),
        Kind::Set => members::all(space, of)?.into_iter().map(|(member, _)| vec![member]).collect(),
        Kind::List => {
            space.range(of, Span::all())?.into_iter().map(|(_, value)| vec![value]).collect()
        }
        Kind::SortedSet => zset::rows(space, of)?,
        Kind::Stream => stream::rows::read(space, of)?,
    })
}

/// Returns the rows of a collection, given its elements by subkey.
///
/// # Errors
/// The reason, if they are damaged or too large.
pub fn of_elements(
    header: &Header,
    elements: Vec<Element>,
) -> std::result::Result<Vec<Row>, String> {
    let (key, mut changes) = (layout::key(0, &Bytes::new()), Changes::default());
    elements.into_iter().for_each(|(subkey, value)| {
        changes.set_element(&key, header.generation, &subkey, Some(value))
    });
    changes.set(key.clone(), Some(Stored::new(header.encode(), None)));
    let view = changes.over(&Nothing);
    let space = Workspace::new(&view, 0, 0, usize::MAX);
    space.open_any(key).and_then(|of| read(&space, &of.ok_or(INCOMPLETE)?)).map_err(text_of)
}

/// Returns the header and the elements of a new collection. The `seed` must be random.
///
/// # Errors
/// The reason, if the rows are not those of such a collection.
pub fn assemble(
    (database, name): (u8, &Bytes),
    kind: Kind,
    rows: &[Row],
    seed: u64,
) -> std::result::Result<Patch, String> {
    let mut space = Workspace::new(&Nothing, database, seed, usize::MAX);
    write(&mut space, name, kind, rows).map_err(text_of)?;
    zset::update_ranks(&mut space);
    let patch = space.changes.into_patches().next().map(|(_, patch)| patch);
    patch.ok_or_else(|| format!("a {} cannot be empty", kind.name()))
}

pub(crate) fn write(
    space: &mut Workspace<'_>,
    name: &Bytes,
    kind: Kind,
    rows: &[Row],
) -> Result<()> {
    let (len, add): (usize, Run) = match kind {
        Kind::Hash => (2, hash::hset),
        Kind::Set => (1, set::sadd),
        Kind::List => (1, |space, words| list::push_all(space, words, true)),
        Kind::SortedSet => (2, |space, words| zset::zadd(space, words, false)),
        Kind::Stream => return stream::rows::write(space, name, rows),
    };
    for row in rows {
        if row.len() != len {
            return Err(refused(if len == 1 {
                "each element must have one string"
            } else {
                "each element must have two strings"
            }));
        }
        let mut words = [&[Bytes::new(), name.clone()][..], row].concat();
        if kind == Kind::SortedSet {
            words.swap(2, 3);
        }
        space.forget_reads();
        add(space, &words)?;
    }
    Ok(())
}
