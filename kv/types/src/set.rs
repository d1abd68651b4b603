//! Sets. The element of a member is empty.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::resp::parse_integer;

use crate::args::{self, Args, at_least};
use crate::layout::Kind;
use crate::members::{self, subkey};
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::workspace::{Collection, Workspace};

/// How sets are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// Adds members, and returns how many are new.
fn add(space: &mut Workspace<'_>, set: &mut Collection, members: &[Bytes]) -> Result<u64> {
    let before = set.len();
    for member in members {
        if let (subkey, None) = members::find(space, set, member)? {
            space.put(set, subkey, Bytes::new())?;
            set.header.len += 1;
        }
    }
    if set.len() > before {
        space.save(set);
    }
    Ok(set.len() - before)
}

fn contains(space: &Workspace<'_>, set: Option<&Collection>, member: &[u8]) -> Result<bool> {
    set.map_or(Ok(false), |set| Ok(space.peek(set, &subkey(member), None)?.is_some()))
}

fn all(space: &Workspace<'_>, set: Option<&Collection>) -> Result<Vec<Bytes>> {
    let members = set.map(|set| members::all(space, set)).transpose()?;
    Ok(members.into_iter().flatten().map(|(member, _)| member).collect())
}

fn as_set(members: Vec<Bytes>) -> Reply {
    Reply::Set(members.into_iter().map(Reply::Bulk).collect())
}

pub(crate) fn sadd(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut set = space.open_or_create(&words[1], Kind::Set)?;
    add(space, &mut set, &words[2..]).map(Into::into)
}

pub(crate) fn srem(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::remove(space, &words[1], Kind::Set, &words[2..]).map(Into::into)
}

pub(crate) fn scard(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::count(space, &words[1], Kind::Set)
}

pub(crate) fn sismember(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    contains(space, space.open(&words[1], Kind::Set)?.as_ref(), &words[2]).map(Into::into)
}

pub(crate) fn smismember(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let set = space.open(&words[1], Kind::Set)?;
    let found = words[2..].iter().map(|member| contains(space, set.as_ref(), member));
    found.collect::<Result<Vec<_>>>().map(Reply::array)
}

pub(crate) fn smembers(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    all(space, space.open(&words[1], Kind::Set)?.as_ref()).map(as_set)
}

pub(crate) fn smove(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(source) = space.open(&words[1], Kind::Set)? else { return Ok(false.into()) };
    let mut target = space.open_or_create(&words[2], Kind::Set)?;
    let is_member = contains(space, Some(&source), &words[3])?;
    if is_member && words[1] != words[2] {
        members::remove(space, &words[1], Kind::Set, &words[3..])?;
        add(space, &mut target, &words[3..])?;
    }
    Ok(is_member.into())
}

fn pick(space: &mut Workspace<'_>, name: &Bytes, count: i64) -> Result<Vec<Bytes>> {
    let Some(set) = space.open(name, Kind::Set)? else { return Ok(Vec::new()) };
    Ok(members::pick(space, &set, count)?.into_iter().map(|(member, _)| member).collect())
}

pub(crate) fn spop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Args(words.get(3..).unwrap_or_default()).end()?;
    let count = words.get(2).map(|it| args::count(it)).transpose()?;
    let mut picked = pick(space, &words[1], count.map_or(1, |it| it as i64))?;
    members::remove(space, &words[1], Kind::Set, &picked)?;
    Ok(if count.is_some() { as_set(picked) } else { picked.pop().into() })
}

pub(crate) fn srandmember(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    match words {
        [_, name] => Ok(pick(space, name, 1)?.pop().into()),
        [_, name, count] => pick(space, name, args::signed(count)?).map(Reply::array),
        _ => Err(SYNTAX),
    }
}

pub(crate) fn sscan(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::scan(space, words, Kind::Set, |_, _| None)
}

/// Combines sets, and stops at `limit` members.
fn combine(
    space: &Workspace<'_>,
    names: &[Bytes],
    operation: Operation,
    limit: usize,
) -> Result<Vec<Bytes>> {
    let mut sets = names.iter().map(|it| space.open(it, Kind::Set)).collect::<Result<Vec<_>>>()?;
    if operation == Operation::Union {
        let mut union = BTreeSet::new();
        for set in &sets {
            union.extend(all(space, set.as_ref())?.into_iter().map(|it| (parse_integer(&it), it)));
        }
        return Ok(union.into_iter().map(|(_, member)| member).collect());
    }
    let is_intersection = operation == Operation::Intersection;
    if is_intersection {
        sets.sort_by_key(|set| set.as_ref().map(Collection::len));
    }
    let mut found = Vec::new();
    'members: for member in all(space, sets[0].as_ref())? {
        for other in &sets[1..] {
            if contains(space, other.as_ref(), &member)? != is_intersection {
                continue 'members;
            }
        }
        found.push(member);
        if found.len() == limit {
            break;
        }
    }
    Ok(found)
}

/// `SUNION`, `SINTER` and `SDIFF`.
pub(crate) fn combined(space: &Workspace<'_>, words: &[Bytes], operation: Operation) -> Result {
    combine(space, &words[1..], operation, usize::MAX).map(as_set)
}

/// `SUNIONSTORE`, `SINTERSTORE` and `SDIFFSTORE`.
pub(crate) fn store(space: &mut Workspace<'_>, words: &[Bytes], operation: Operation) -> Result {
    let members = combine(space, &words[2..], operation, usize::MAX)?;
    let mut set = space.create(space.key(&words[1]), Kind::Set)?;
    members.iter().try_for_each(|member| space.put(&set, subkey(member), Bytes::new()))?;
    set.header.len = members.len() as u64;
    space.replace(&set).map(|()| set.len().into())
}

pub(crate) fn sintercard(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let count = at_least(&words[1], 1, "ERR numkeys should be greater than 0")?;
    let too_many = refused("ERR Number of keys can't be greater than number of args");
    let (names, options) = words[2..].split_at_checked(count).ok_or(too_many)?;
    let (mut options, mut limit) = (Args(options), 0);
    while let Some(word) = options.option("limit") {
        limit = at_least(word, 0, "ERR LIMIT can't be negative")?;
    }
    options.end()?;
    Ok(combine(space, names, Operation::Intersection, limit)?.len().into())
}
