//! The members of a sorted set in their order.
//!
//! An *order key* is a score in eight bytes that sort as the numbers do, and then the member. Each member has an empty
//! element under the byte 0 and its order key. A negative zero is stored as zero.

use bytes::Bytes;

use super::ranks::{self, at_level, level_span};
use crate::arena::joined;
use crate::layout::Kind;
use crate::members::subkey;
use crate::reply::{Reply, Result};
use crate::view::{Element, Span};
use crate::workspace::{Collection, Workspace};

/// A member with its score.
pub(super) type Scored = (Bytes, f64);

/// An order key after all others: no score begins with two such bytes.
pub(super) const END: &[u8] = b"\xff\xff";

const SIGN: u64 = 1 << 63;

/// Converts a score to a number that sorts the same.
pub(super) fn sortable(score: f64) -> u64 {
    if score.is_sign_negative() { !score.to_bits() } else { score.to_bits() | SIGN }
}

pub(super) fn decode_score(bytes: &[u8]) -> f64 {
    let number = bytes.first_chunk().map_or(SIGN, |it| u64::from_be_bytes(*it));
    f64::from_bits(if number & SIGN == 0 { !number } else { number ^ SIGN })
}

pub(super) fn order_key(score: f64, member: &[u8]) -> Bytes {
    // Both zeros are equal.
    joined([&sortable(score + 0.0).to_be_bytes(), member])
}

pub(super) fn score_of(
    space: &Workspace<'_>,
    set: &Collection,
    member: &[u8],
) -> Result<Option<f64>> {
    Ok(space.get(set, &subkey(member))?.map(|it| decode_score(&it)))
}

/// Returns the span of the members from one order key to before another.
pub(super) fn between(start: &[u8], end: &[u8]) -> Span {
    level_span(0, start, end)
}

pub(super) fn whole() -> Span {
    between(b"", END)
}

pub(super) fn read(space: &Workspace<'_>, set: &Collection, span: Span) -> Result<Vec<Scored>> {
    let scored =
        |(subkey, _): Element| (subkey.slice(subkey.len().min(9)..), decode_score(&subkey[1..]));
    Ok(space.range(set, span)?.into_iter().map(scored).collect())
}

/// Adds a member that is absent.
pub(super) fn insert(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    (member, score): &Scored,
) -> Result<()> {
    let key = order_key(*score, member);
    space.put(set, subkey(member), key.slice(..8))?;
    space.put(set, at_level(0, &key), Bytes::new())?;
    set.header.len += 1;
    ranks::inserted(space, set, key)
}

/// Removes a member that has this score.
pub(super) fn remove(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    (member, score): &Scored,
) -> Result<()> {
    let key = order_key(*score, member);
    space.delete(set, subkey(member));
    space.delete(set, at_level(0, &key));
    set.shrink(1);
    ranks::removed(space, set, key)
}

/// Removes members, and saves the set.
pub(super) fn remove_all(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    members: &[Scored],
) -> Result<()> {
    match members.len() as u64 {
        0 => return Ok(()),
        all if all == set.len() => set.header.len = 0,
        _ => members.iter().try_for_each(|it| remove(space, set, it))?,
    }
    space.save(set);
    Ok(())
}

/// Replaces the value of a key by a sorted set of different members, and answers with their number.
pub(super) fn store(space: &mut Workspace<'_>, name: &Bytes, members: &[Scored]) -> Result<Reply> {
    let mut set = space.create(space.key(name), Kind::SortedSet)?;
    members.iter().try_for_each(|it| insert(space, &mut set, it))?;
    space.replace(&set).map(|()| set.len().into())
}
