//! The ranks of a sorted set, in logarithmic time: a skip list of counts.
//!
//! ```text
//!   level 2    "":7                        f:3
//!   level 1    "":2        c:5             f:3
//!   level 0        a   b   c   d  d2 d3 e  f   g   h
//! ```
//!
//! Level 0 has all members. One in 64 of a level is also in the next, as the hash of its order key decides, and so is the
//! empty key. The subkey of an entry is its level and its order key. Its value, a u64 BE, counts the members from it to
//! before the next entry of its level. A level is added when the highest has become long.
//!
//! A member that is in level 0 alone only changes counts. Such changes are collected, and [`update_ranks`] writes each
//! count once for all of them. It must be called before ranks are read, and before the changes leave the workspace.
//! Until then all counts are those of the set without these changes.

use bytes::{Buf, Bytes};

use crate::arena::joined;
use crate::reply::{INCOMPLETE, Result};
use crate::view::{Element, Span, after};
use crate::workspace::{Collection, Workspace, hash};

const FAN_OUT_BITS: u32 = 6;

/// Expected length of the highest level at which another is added.
const TOP_LEN_MAX: u64 = 128;

const HEIGHT_MAX: u8 = 8;

/// Maximum number of collected changes, all of which [`link`] looks through.
const UNCOUNTED_MAX: usize = 1024;

/// Number of entries that a scan reads in the time of one seek, about.
const SEEK_ENTRIES: u64 = 4;

/// An order key with the number of members that it stands for.
type Entry = (Bytes, u64);

pub(super) fn at_level(level: u8, key: &[u8]) -> Bytes {
    joined([&[level], key])
}

pub(super) fn level_span(level: u8, start: &[u8], end: &[u8]) -> Span {
    Span::new(at_level(level, start), at_level(level, end))
}

/// Returns the highest level that an order key is in.
fn reach(key: &[u8]) -> u8 {
    (hash(key).trailing_zeros() / FAN_OUT_BITS) as u8
}

fn height(set: &Collection) -> u8 {
    set.header.counter as u8
}

fn entries(space: &Workspace<'_>, set: &Collection, span: Span) -> Result<Vec<Entry>> {
    let entries = space.range(set, span)?.into_iter();
    let entry = |(mut subkey, value): Element| {
        subkey.advance(1);
        (subkey, count_of(&value))
    };
    Ok(entries.map(entry).collect())
}

/// Decodes the value of an entry; one of level 0 counts as 1.
fn count_of(value: &[u8]) -> u64 {
    value.first_chunk().map_or(1, |it| u64::from_be_bytes(*it) % (1 << 40))
}

fn put(space: &mut Workspace<'_>, set: &Collection, subkey: Bytes, count: u64) -> Result<()> {
    space.put(set, subkey, joined([&count.to_be_bytes()]))
}

/// Returns the subkey and the count of the last entry of a level before a key.
fn before(space: &Workspace<'_>, set: &Collection, level: u8, key: &[u8]) -> Result<(Bytes, u64)> {
    let last = space.first(set, level_span(level, b"", key).reversed(true))?;
    last.map(|(subkey, value)| (subkey, count_of(&value))).ok_or(INCOMPLETE)
}

/// Returns the rest of a level from a key on.
fn from(level: u8, key: &[u8]) -> Span {
    Span::new(at_level(level, key), vec![level + 1])
}

/// Notes that a member of level 0 alone was added or removed.
fn defer(space: &mut Workspace<'_>, set: &Collection, key: Bytes, change: i64) -> Result<()> {
    if height(set) == 0 {
        return Ok(());
    }
    if space
        .uncounted
        .as_ref()
        .is_some_and(|(other, changes)| !other.is(set) || changes.len() >= UNCOUNTED_MAX)
    {
        update_ranks(space)?;
    }
    space.uncounted.get_or_insert_with(|| (set.clone(), Vec::new())).1.push((key, change));
    Ok(())
}

/// Brings the counts of all levels up to date.
pub(crate) fn update_ranks(space: &mut Workspace<'_>) -> Result<()> {
    let Some((set, mut changes)) = space.uncounted.take() else { return Ok(()) };
    changes.sort_unstable();
    (1..=height(&set)).try_for_each(|level| update_level(space, &set, level, &changes))
}

/// Adds ascending changes to the counts of a level.
fn update_level(
    space: &mut Workspace<'_>,
    set: &Collection,
    level: u8,
    mut rest: &[(Bytes, i64)],
) -> Result<()> {
    let level_len = set.len().unbounded_shr(FAN_OUT_BITS * u32::from(level));
    let is_dense = rest.len() as u64 * SEEK_ENTRIES >= level_len;
    let mut span = level_span(level, b"", b"").reversed(true).take(1);
    while let Some((last, _)) = rest.last() {
        span.end = at_level(level, last);
        let page = space.page(set, &span)?;
        page.first().ok_or(INCOMPLETE)?;
        for (entry, count) in page {
            let covered = rest.iter().rev().take_while(|(key, _)| key[..] > entry[1..]).count();
            let (earlier, covered) = rest.split_at(rest.len() - covered);
            let change: i64 = covered.iter().map(|(_, change)| change).sum();
            if !covered.is_empty() {
                put(space, set, entry, count_of(&count).saturating_add_signed(change))?;
            }
            rest = earlier;
        }
        if is_dense {
            span.limit = rest.len().min(span.limit * 4);
        }
    }
    Ok(())
}

/// Returns the sum of the collected changes in a range of order keys.
fn uncounted(space: &Workspace<'_>, set: &Collection, keys: std::ops::Range<&[u8]>) -> i64 {
    let changes = space.uncounted.iter().filter(|(other, _)| other.is(set)).flat_map(|it| &it.1);
    changes.filter(|(key, _)| keys.contains(&&key[..])).map(|(_, change)| change).sum()
}

/// Counts a member that was added to level 0.
pub(super) fn inserted(space: &mut Workspace<'_>, set: &mut Collection, key: Bytes) -> Result<()> {
    match reach(&key) {
        0 => defer(space, set, key, 1)?,
        _ => link(space, set, &key)?,
    }
    if height(set) < HEIGHT_MAX
        && set.len() > TOP_LEN_MAX << (FAN_OUT_BITS * u32::from(height(set)))
    {
        update_ranks(space)?;
        add_level(space, set)?;
    }
    Ok(())
}

/// Adds a member to the levels that it reaches, and counts it in those above.
fn link(space: &mut Workspace<'_>, set: &Collection, key: &[u8]) -> Result<()> {
    for level in 1..=height(set) {
        let (previous, count) = before(space, set, level, key)?;
        if reach(key) < level {
            put(space, set, previous, count + 1)?;
            continue;
        }
        let mut kept: u64 = entries(space, set, level_span(level - 1, &previous[1..], key))?
            .iter()
            .map(|it| it.1)
            .sum();
        if level == 1 {
            kept = kept.saturating_add_signed(-uncounted(space, set, &previous[1..]..key));
        }
        put(space, set, previous, kept)?;
        put(space, set, at_level(level, key), (count + 1).saturating_sub(kept))?;
    }
    Ok(())
}

fn add_level(space: &mut Workspace<'_>, set: &mut Collection) -> Result<()> {
    let (top, mut next): (u8, Vec<Entry>) = (height(set), vec![(Bytes::new(), 0)]);
    for (key, count) in entries(space, set, from(top, b""))? {
        match next.last_mut() {
            Some(last) if key.is_empty() || reach(&key) <= top => last.1 += count,
            _ => next.push((key, count)),
        }
    }
    next.iter().try_for_each(|(key, count)| put(space, set, at_level(top + 1, key), *count))?;
    set.header.counter += 1;
    Ok(())
}

/// Counts a member that was removed from level 0.
pub(super) fn removed(space: &mut Workspace<'_>, set: &Collection, key: Bytes) -> Result<()> {
    match reach(&key) {
        0 => defer(space, set, key, -1),
        _ => unlink(space, set, &key),
    }
}

/// Undoes [`link`].
fn unlink(space: &mut Workspace<'_>, set: &Collection, key: &[u8]) -> Result<()> {
    for level in 1..=height(set) {
        let (previous, mut count) = before(space, set, level, key)?;
        if reach(key) >= level {
            count += count_of(&space.get(set, &at_level(level, key))?.ok_or(INCOMPLETE)?);
            space.delete(set, at_level(level, key));
        }
        put(space, set, previous, count.saturating_sub(1))?;
    }
    Ok(())
}

/// Returns the number of members before an order key, which need not exist.
pub(super) fn rank(space: &Workspace<'_>, set: &Collection, key: &[u8]) -> Result<u64> {
    debug_assert!(space.uncounted.is_none(), "the ranks are up to date");
    let (mut start, mut rank) = (Bytes::new(), 0);
    for level in (1..=height(set)).rev() {
        let mut passed = entries(space, set, level_span(level, &start, &after(key)))?;
        start = passed.pop().ok_or(INCOMPLETE)?.0;
        rank += passed.iter().map(|it| it.1).sum::<u64>();
    }
    Ok(rank + space.range(set, level_span(0, &start, key))?.len() as u64)
}

/// Returns the order key of the member with a rank, which must exist.
pub(super) fn select(space: &Workspace<'_>, set: &Collection, mut rank: u64) -> Result<Bytes> {
    debug_assert!(space.uncounted.is_none(), "the ranks are up to date");
    let mut start = Bytes::new();
    for level in (0..=height(set)).rev() {
        let mut rest = from(level, &start).take(TOP_LEN_MAX as usize);
        start = 'level: loop {
            let page = entries(space, set, rest.clone())?;
            rest.start = after(&at_level(level, &page.last().ok_or(INCOMPLETE)?.0));
            for (key, count) in page {
                match rank.checked_sub(count) {
                    Some(left) => rank = left,
                    None => break 'level key,
                }
            }
        };
    }
    Ok(start)
}
