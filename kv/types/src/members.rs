//! What hashes, sets and sorted sets share: their members, in the order of a hash.
//!
//! The subkey of a member is `m`, 32 bits of its hash, and the member. So a number is the cursor of a scan, and a random
//! number leads to a random member.

use std::collections::BTreeMap;

use bytes::Bytes;
use engine::Prefix;
use proto::resp::parse_integer;

use crate::args::{self, Args, check_picks, is};
use crate::glob;
use crate::layout::Kind;
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::subkey::{Subkey, subkey_of};
use crate::view::{Element, Span};
use crate::workspace::{Collection, Workspace, hash};

/// Number of members up to which Redis returns them in a meaningful order, and in one page of a scan.
const SMALL: u64 = 512;

/// Number of neighbours among which a random member is chosen, which evens out the gaps between hashes.
const WINDOW: usize = 32;

/// Bytes of a subkey before the member.
pub(crate) const PREFIX_BYTES: usize = 5;

pub(crate) fn subkey(member: &[u8]) -> Subkey {
    subkey_of([b"m", &hash(member).to_be_bytes()[..4], member])
}

/// Looks up a member that is about to be written. Returns its subkey, and the [prefix](Workspace::peek) of its value.
#[inline]
pub(crate) fn find(
    space: &mut Workspace<'_>,
    of: &Collection,
    member: &[u8],
) -> Result<(Subkey, Option<Prefix>)> {
    let (subkey, stored) = match space.peeked.take(of.header.generation, member) {
        Some((subkey, stored)) => (subkey, Some(stored)),
        None => (subkey(member), None),
    };
    space.peek(of, &subkey, stored).map(|prefix| (subkey, prefix))
}

pub(crate) fn from(position: u32) -> Span {
    Span::new([&b"m"[..], &position.to_be_bytes()].concat(), "n")
}

fn position(member: &[u8]) -> u32 {
    (hash(member) >> 32) as u32
}

/// Reads members with their values.
fn read(space: &Workspace<'_>, of: &Collection, span: Span) -> Result<Vec<Element>> {
    let member = |(subkey, value): Element| (subkey.slice(PREFIX_BYTES.min(subkey.len())..), value);
    Ok(space.range(of, span)?.into_iter().map(member).collect())
}

/// Reads all members with their values. Those of a small collection are in the order of Redis: fields as they were
/// added, integers ascending, and members by score.
pub(crate) fn all(space: &Workspace<'_>, of: &Collection) -> Result<Vec<Element>> {
    let mut members = read(space, of, from(0))?;
    match of.header.kind {
        _ if of.len() > SMALL => {}
        Kind::Set => {
            members.sort_by_cached_key(|(member, _)| (parse_integer(member), member.clone()))
        }
        _ => members.sort_by_cached_key(|(member, value)| {
            (value.first_chunk::<8>().copied(), member.clone())
        }),
    }
    Ok(members)
}

/// Picks random members: different ones, or with a negative count that many with repetitions.
pub(crate) fn pick(space: &mut Workspace<'_>, of: &Collection, count: i64) -> Result<Vec<Element>> {
    check_picks(count)?;
    let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let below = |space: &mut Workspace<'_>, len: usize| (space.random() % len as u64) as usize;
    let is_few = of.len() <= (wanted as u64).max(4).saturating_mul(WINDOW as u64);
    let mut pool = if is_few { all(space, of)? } else { Vec::new() };
    if is_few && count >= 0 {
        for at in (0..wanted).take_while(|_| of.len() > wanted as u64).take(pool.len()) {
            let other = at + below(space, pool.len() - at);
            pool.swap(at, other);
        }
        pool.truncate(wanted);
        return Ok(pool);
    }
    let (mut picked, mut distinct) = (Vec::new(), BTreeMap::new());
    while picked.len() + distinct.len() < wanted {
        if !is_few {
            let start = (space.random() >> 32) as u32;
            pool = read(space, of, from(start).take(WINDOW))?;
            pool.extend(read(space, of, from(0).take(WINDOW - pool.len()))?);
        }
        let at = below(space, pool.len().max(1));
        let (member, value) = pool.get(at).cloned().ok_or(crate::reply::INCOMPLETE)?;
        space.charge(member.len() + value.len())?;
        if count < 0 { picked.push((member, value)) } else { drop(distinct.insert(member, value)) }
    }
    picked.extend(distinct);
    Ok(picked)
}

/// `HRANDFIELD` and `ZRANDMEMBER key [count [option]]`. `show` converts the value that the option asks for.
pub(crate) fn random_with(
    space: &mut Workspace<'_>,
    words: &[Bytes],
    (kind, option): (Kind, &str),
    show: fn(Bytes) -> Reply,
) -> Result {
    let count = words.get(2).map(|it| args::signed(it)).transpose()?;
    let has_values = words.len() > 3;
    if words.len() > 4 || (has_values && !is(&words[3], option)) {
        return Err(SYNTAX);
    }
    if has_values && count.is_some_and(|it| it.unsigned_abs() > i64::MAX.unsigned_abs() / 2) {
        return Err(refused("ERR value is out of range"));
    }
    let mut picked = match space.open(&words[1], kind)? {
        Some(of) => pick(space, &of, count.unwrap_or(1))?,
        None => Vec::new(),
    };
    Ok(match count {
        None => picked.pop().map(|(member, _)| member).into(),
        Some(_) if has_values => {
            Reply::Pairs(picked.into_iter().map(|(it, value)| (it.into(), show(value))).collect())
        }
        Some(_) => Reply::array(picked.into_iter().map(|(member, _)| member)),
    })
}

/// `HSCAN`, `SSCAN` and `ZSCAN key cursor [MATCH pattern] [COUNT count]`. `show` converts the value of a member.
pub(crate) fn scan(
    space: &Workspace<'_>,
    words: &[Bytes],
    kind: Kind,
    show: fn(&Collection, Bytes) -> Option<Bytes>,
) -> Result {
    let digits = args::text(&words[2]);
    let cursor = digits.parse::<u64>().or_else(|_| digits.parse().map(i64::cast_unsigned));
    let cursor = cursor.map_err(|_| refused("ERR invalid cursor"))?;
    let page = |next: u32, items| {
        Reply::Array(vec![Bytes::from(next.to_string()).into(), Reply::Array(items)])
    };
    let Some(of) = space.open(&words[1], kind)? else { return Ok(page(0, Vec::new())) };
    let (mut options, mut pattern, mut count) = (Args(&words[3..]), None, 10);
    while !options.is_empty() {
        match options.option("count") {
            Some(word) => {
                count =
                    usize::try_from(args::integer(word)?).ok().filter(|it| *it > 0).ok_or(SYNTAX)?
            }
            None => pattern = Some(options.option("match").ok_or(SYNTAX)?),
        }
    }
    let (members, next) = match u32::try_from(cursor) {
        _ if of.len() <= SMALL / 4 => (all(space, &of)?, 0),
        Ok(start) => read_page(space, &of, start, count)?,
        Err(_) => (Vec::new(), 0),
    };
    let matching = members
        .into_iter()
        .filter(|(it, _)| pattern.is_none_or(|pattern| glob::matches(pattern, it)));
    let items = matching.flat_map(|(member, value)| [Some(member), show(&of, value)]).flatten();
    Ok(page(next, items.map(Reply::Bulk).collect()))
}

/// Reads at least `count` members, and returns the position of the next; 0 at the end.
fn read_page(
    space: &Workspace<'_>,
    of: &Collection,
    start: u32,
    count: usize,
) -> Result<(Vec<Element>, u32)> {
    let mut limit = count.saturating_add(1);
    loop {
        let mut members = read(space, of, from(start).take(limit))?;
        let Some(next) = members.get(limit - 1).map(|(member, _)| position(member)) else {
            return Ok((members, 0));
        };
        members.retain(|(member, _)| position(member) < next);
        if !members.is_empty() {
            return Ok((members, next));
        }
        limit *= 2;
    }
}

/// Answers with the length of a collection.
pub(crate) fn count(space: &Workspace<'_>, name: &Bytes, kind: Kind) -> Result {
    Ok(space.open(name, kind)?.map_or(0, |it| it.len()).into())
}

/// Removes members of a hash or a set, and returns how many it had.
pub(crate) fn remove(
    space: &mut Workspace<'_>,
    name: &Bytes,
    kind: Kind,
    members: &[Bytes],
) -> Result<u64> {
    let Some(mut of) = space.open(name, kind)? else { return Ok(0) };
    let mut removed = 0;
    for member in members {
        if let (subkey, Some(_)) = find(space, &of, member)? {
            space.delete(&of, subkey);
            of.shrink(1);
            removed += 1;
        }
    }
    if removed > 0 {
        space.save(&of);
    }
    Ok(removed)
}
