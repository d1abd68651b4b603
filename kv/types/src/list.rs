//! Lists. Their elements have consecutive positions, as u64 BE after `l`; the header has the first.
//!
//! So an index costs one lookup, and a change in the middle moves the shorter side.

use bytes::Bytes;

use crate::args::{self, Args, at_least, integer, part};
use crate::layout::{Kind, LIST_PREFIX};
use crate::members;
use crate::reply::{INCOMPLETE, NO_KEY, Reply, Result, SYNTAX, refused, wrong_arity};
use crate::subkey::{Subkey, subkey_of};
use crate::view::Span;
use crate::workspace::{Collection, Workspace};

/// Number of elements that a search reads first. It doubles from page to page.
const FIRST_PAGE: u64 = 16;

fn subkey(list: &Collection, index: u64) -> Subkey {
    subkey_of([LIST_PREFIX, &(list.header.counter + index).to_be_bytes()])
}

/// Returns the subkey of the element at one end.
fn outermost(list: &Collection, is_right: bool) -> Subkey {
    subkey(list, if is_right { list.len().saturating_sub(1) } else { 0 })
}

/// Reads `len` elements from an index on.
fn read(space: &Workspace<'_>, list: &Collection, (start, len): (u64, u64)) -> Result<Vec<Bytes>> {
    let values: Vec<Bytes> = match len {
        1 => space.get(list, &subkey(list, start))?.into_iter().collect(),
        _ => {
            let span = Span::new(subkey(list, start).to_vec(), subkey(list, start + len).to_vec());
            space.range(list, span)?.into_iter().map(|(_, value)| value).collect()
        }
    };
    if values.len() as u64 == len { Ok(values) } else { Err(INCOMPLETE) }
}

/// Reads `len` elements after the first `skipped`, as seen from one end.
fn read_from(
    space: &Workspace<'_>,
    list: &Collection,
    is_right: bool,
    (skipped, len): (u64, u64),
) -> Result<Vec<Bytes>> {
    let mut values =
        read(space, list, (if is_right { list.len() - skipped - len } else { skipped }, len))?;
    if is_right {
        values.reverse();
    }
    Ok(values)
}

fn push(
    space: &mut Workspace<'_>,
    list: &mut Collection,
    is_right: bool,
    value: Bytes,
) -> Result<()> {
    list.header.counter -= u64::from(!is_right);
    list.header.len += 1;
    space.put(list, outermost(list, is_right), value)
}

/// Removes up to `count` elements at one end, and returns them from the outermost on.
fn pop(
    space: &mut Workspace<'_>,
    list: &mut Collection,
    is_right: bool,
    count: u64,
) -> Result<Vec<Bytes>> {
    let values = read_from(space, list, is_right, (0, count.min(list.len())))?;
    values.iter().for_each(|_| remove_outermost(space, list, is_right));
    Ok(values)
}

fn remove_outermost(space: &mut Workspace<'_>, list: &mut Collection, is_right: bool) {
    space.delete(list, outermost(list, is_right));
    list.header.counter += u64::from(!is_right);
    list.shrink(1);
}

/// Returns the indexes of up to `count` elements with a value, among the first `looks` from one end.
fn find(
    space: &Workspace<'_>,
    list: &Collection,
    value: &Bytes,
    is_right: bool,
    (count, looks): (usize, u64),
) -> Result<Vec<u64>> {
    let (mut found, mut seen, end) = (Vec::new(), 0, looks.min(list.len()));
    while seen < end && found.len() < count {
        let page = read_from(space, list, is_right, (seen, seen.max(FIRST_PAGE).min(end - seen)))?;
        let matches = (seen..).zip(&page).filter(|(_, it)| *it == value);
        found.extend(matches.map(|(at, _)| if is_right { list.len() - 1 - at } else { at }));
        seen += page.len() as u64;
    }
    found.truncate(count);
    Ok(found)
}

/// Returns the position of an index, which counts from the end if negative.
fn position(list: &Collection, index: i64) -> Option<u64> {
    let from_start = if index < 0 {
        list.len().checked_sub(index.unsigned_abs())?
    } else {
        index.unsigned_abs()
    };
    (from_start < list.len()).then_some(from_start)
}

/// Replaces the value of a key by a list, and answers with its length.
pub(crate) fn store(
    space: &mut Workspace<'_>,
    name: &Bytes,
    mut values: impl Iterator<Item = Bytes>,
) -> Result {
    let mut list = space.create(space.key(name), Kind::List)?;
    values.try_for_each(|value| push(space, &mut list, true, value))?;
    space.replace(&list).map(|()| list.len().into())
}

/// `LPUSH` and `RPUSH`.
pub(crate) fn push_all(space: &mut Workspace<'_>, words: &[Bytes], is_right: bool) -> Result {
    let mut list = space.open_or_create(&words[1], Kind::List)?;
    words[2..].iter().try_for_each(|value| push(space, &mut list, is_right, value.clone()))?;
    space.save(&list);
    Ok(list.len().into())
}

/// `LPUSHX` and `RPUSHX`.
pub(crate) fn push_existing(space: &mut Workspace<'_>, words: &[Bytes], is_right: bool) -> Result {
    match space.open(&words[1], Kind::List)? {
        Some(_) => push_all(space, words, is_right),
        None => Ok(Reply::Integer(0)),
    }
}

/// `LPOP` and `RPOP`.
pub(crate) fn pop_some(space: &mut Workspace<'_>, words: &[Bytes], is_right: bool) -> Result {
    if words.len() > 3 {
        return Err(wrong_arity(if is_right { "rpop" } else { "lpop" }));
    }
    let count = words.get(2).map(|it| args::count(it)).transpose()?;
    if let Some(count) = count {
        let popped = pop_first(space, &words[1..2], is_right, count)?;
        return Ok(popped.map_or(Reply::NullArray, |(_, values)| Reply::array(values)));
    }
    let Some(list) = &mut space.open(&words[1], Kind::List)? else { return Ok(Reply::Null) };
    let value = space.get(list, &outermost(list, is_right))?.ok_or(INCOMPLETE)?;
    remove_outermost(space, list, is_right);
    space.save(list);
    Ok(value.into())
}

/// Pops from the first list that exists, and returns its name too.
fn pop_first(
    space: &mut Workspace<'_>,
    names: &[Bytes],
    is_right: bool,
    count: usize,
) -> Result<Option<(Bytes, Vec<Bytes>)>> {
    for name in names {
        if let Some(mut list) = space.open_awaited(name, Kind::List)? {
            let values = pop(space, &mut list, is_right, count as u64)?;
            if !values.is_empty() {
                space.save(&list);
            }
            return Ok(Some((name.clone(), values)));
        }
    }
    Ok(None)
}

/// `BLPOP` and `BRPOP`.
pub(crate) fn blocking_pop(space: &mut Workspace<'_>, words: &[Bytes], is_right: bool) -> Result {
    let last = words.len() - 1;
    space.blocking(&words[last], |space| {
        let popped = pop_first(space, &words[1..last], is_right, 1)?;
        Ok(popped.map_or(Reply::NullArray, |(name, values)| {
            Reply::array([name].into_iter().chain(values))
        }))
    })
}

fn pop_several(
    space: &mut Workspace<'_>,
    (names, is_right, count): (&[Bytes], bool, usize),
) -> Result {
    let popped = pop_first(space, names, is_right, count)?;
    Ok(popped.map_or(Reply::NullArray, |(name, values)| {
        Reply::Array(vec![name.into(), Reply::array(values)])
    }))
}

pub(crate) fn lmpop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    pop_several(space, Args(&words[1..]).several_pop(["left", "right"])?)
}

pub(crate) fn blmpop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let pop = Args(&words[2..]).several_pop(["left", "right"])?;
    space.blocking(&words[1], |space| pop_several(space, pop))
}

fn move_one(
    space: &mut Workspace<'_>,
    words: &[Bytes],
    (from_right, to_right): (bool, bool),
) -> Result {
    let Some(mut source) = space.open_awaited(&words[1], Kind::List)? else {
        return Ok(Reply::Null);
    };
    let value = pop(space, &mut source, from_right, 1)?.pop().ok_or(INCOMPLETE)?;
    let mut target = source;
    if words[1] != words[2] {
        space.save(&target);
        target = space.open_or_create(&words[2], Kind::List)?;
    }
    push(space, &mut target, to_right, value.clone())?;
    space.save(&target);
    Ok(value.into())
}

/// `LMOVE` and `BLMOVE`.
pub(crate) fn lmove(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut sides = Args(&words[3..]);
    let sides = (sides.either("left", "right")?, sides.either("left", "right")?);
    match words.get(5) {
        Some(timeout) => space.blocking(timeout, |space| move_one(space, words, sides)),
        None => move_one(space, words, sides),
    }
}

/// `RPOPLPUSH` and `BRPOPLPUSH`.
pub(crate) fn rpoplpush(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    match words.get(3) {
        Some(timeout) => space.blocking(timeout, |space| move_one(space, words, (true, false))),
        None => move_one(space, words, (true, false)),
    }
}

pub(crate) fn llen(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::count(space, &words[1], Kind::List)
}

pub(crate) fn lindex(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(list) = space.open(&words[1], Kind::List)? else { return Ok(Reply::Null) };
    let Some(at) = position(&list, integer(&words[2])?) else { return Ok(Reply::Null) };
    Ok(read(space, &list, (at, 1))?.pop().into())
}

pub(crate) fn lset(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let list = space.open(&words[1], Kind::List)?.ok_or(NO_KEY)?;
    let at = position(&list, integer(&words[2])?).ok_or(refused("ERR index out of range"))?;
    space.put(&list, subkey(&list, at), words[3].clone())?;
    space.save(&list);
    Ok(Reply::Ok)
}

pub(crate) fn lrange(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (first, last) = (integer(&words[2])?, integer(&words[3])?);
    let Some(list) = space.open(&words[1], Kind::List)? else {
        return Ok(Reply::Array(Vec::new()));
    };
    read(space, &list, part(first, last, list.len())).map(Reply::array)
}

pub(crate) fn ltrim(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (first, last) = (integer(&words[2])?, integer(&words[3])?);
    let Some(mut list) = space.open(&words[1], Kind::List)? else { return Ok(Reply::Ok) };
    match part(first, last, list.len()) {
        (_, 0) => list.header.len = 0,
        (start, len) => {
            let behind = list.len() - start - len;
            // Each removal takes memory until the command is applied.
            (0..start + behind).try_for_each(|_| space.charge(size_of::<u64>()))?;
            (0..start).for_each(|_| remove_outermost(space, &mut list, false));
            (0..behind).for_each(|_| remove_outermost(space, &mut list, true));
        }
    }
    space.save(&list);
    Ok(Reply::Ok)
}

pub(crate) fn linsert(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let is_after = Args(&words[2..]).either("before", "after")?;
    let Some(mut list) = space.open(&words[1], Kind::List)? else { return Ok(Reply::Integer(0)) };
    let Some(pivot) = find(space, &list, &words[3], false, (1, u64::MAX))?.pop() else {
        return Ok(Reply::Integer(-1));
    };
    let before = pivot + u64::from(is_after);
    let behind = list.len() - before;
    let is_right = behind < before;
    let moved = pop(space, &mut list, is_right, before.min(behind))?;
    for value in [words[4].clone()].into_iter().chain(moved.into_iter().rev()) {
        push(space, &mut list, is_right, value)?;
    }
    space.save(&list);
    Ok(list.len().into())
}

pub(crate) fn lrem(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let count = integer(&words[2])?;
    let Some(mut list) = space.open(&words[1], Kind::List)? else { return Ok(Reply::Integer(0)) };
    let wanted = if count == 0 { usize::MAX } else { count.unsigned_abs() as usize };
    let mut found = find(space, &list, &words[3], count < 0, (wanted, u64::MAX))?;
    found.sort_unstable();
    let (Some(first), Some(last), len) = (found.first(), found.last(), list.len()) else {
        return Ok(Reply::Integer(0));
    };
    let is_right = len - first < last + 1;
    let moved = pop(space, &mut list, is_right, (len - first).min(last + 1))?;
    for (depth, value) in moved.into_iter().enumerate().rev() {
        let index = if is_right { len - 1 - depth as u64 } else { depth as u64 };
        if found.binary_search(&index).is_err() {
            push(space, &mut list, is_right, value)?;
        }
    }
    space.save(&list);
    Ok(found.len().into())
}

pub(crate) fn lpos(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (mut options, mut rank, mut count, mut looks) = (Args(&words[3..]), 1, None, 0);
    while !options.is_empty() {
        if let Some(word) = options.option("rank") {
            rank = args::signed(word)?;
            if rank == 0 {
                return Err(refused(
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
                     negative to start from the end of the list",
                ));
            }
        } else if let Some(word) = options.option("count") {
            count = Some(at_least(word, 0, "ERR COUNT can't be negative")?);
        } else {
            looks = at_least(
                options.option("maxlen").ok_or(SYNTAX)?,
                0,
                "ERR MAXLEN can't be negative",
            )?;
        }
    }
    let unlimited = |limit: usize| if limit == 0 { usize::MAX } else { limit };
    let skipped = rank.unsigned_abs() as usize - 1;
    let limits = (unlimited(count.unwrap_or(1)).saturating_add(skipped), unlimited(looks) as u64);
    let list = space.open(&words[1], Kind::List)?;
    let found = list.map(|list| find(space, &list, &words[2], rank < 0, limits)).transpose()?;
    let mut found = found.into_iter().flatten().skip(skipped);
    Ok(if count.is_some() { Reply::array(found) } else { found.next().into() })
}
