//! HyperLogLogs: strings that estimate the number of different elements that were added to them.
//!
//! The string, the hash and the estimate are those of Redis, so a value can move between the two with `GET` and `SET`.

mod estimate;
mod sketch;

use bytes::Bytes;

use crate::reply::{Reply, Result};
use crate::view::Stored;
use crate::workspace::Workspace;
use estimate::{estimate, register_of};
use sketch::Sketch;

fn open(space: &Workspace<'_>, name: &Bytes) -> Result<Option<(Sketch, Stored)>> {
    space.string(name)?.map(|it| Ok((Sketch::decode(&it.data)?, it))).transpose()
}

/// Writes a sketch in place of the `old` value, whose expiry it keeps.
fn save(space: &mut Workspace<'_>, name: &Bytes, sketch: &Sketch, old: Option<Stored>) {
    let value = Stored::new(sketch.encode(), old.and_then(|it| it.expiry));
    space.changes.set(space.key(name), Some(value));
}

fn union(space: &Workspace<'_>, names: &[Bytes]) -> Result<Sketch> {
    let mut union = Sketch::default();
    for name in names {
        if let Some((sketch, value)) = open(space, name)? {
            space.charge(value.data.len())?;
            union.merge(&sketch);
        }
    }
    Ok(union)
}

pub(crate) fn pfadd(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (sketch, old) = open(space, &words[1])?.unzip();
    let (mut sketch, mut is_changed) = (sketch.unwrap_or_default(), old.is_none());
    for element in &words[2..] {
        is_changed |= sketch.raise(register_of(element));
    }
    if is_changed {
        save(space, &words[1], &sketch, old);
    }
    Ok(is_changed.into())
}

/// `PFCOUNT`. Unlike Redis it caches no result in the value, and so stays a read.
pub(crate) fn pfcount(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(estimate(union(space, &words[1..])?.registers()).into())
}

pub(crate) fn pfmerge(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (sketch, old) = (union(space, &words[1..])?, space.string(&words[1])?);
    save(space, &words[1], &sketch, old);
    Ok(Reply::Ok)
}
