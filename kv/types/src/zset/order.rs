//! The members of a sorted set in their order.
//!
//! An *order key* is a score in eight bytes that sort as the numbers do, and then the member. Each member has an
//! element under the byte 0 and its order key. Both zeros have the same order key, so that element is `-` for a negative
//! zero, and empty otherwise. As in Redis, a set that has never been [large](is_large) drops that sign.

use bytes::Bytes;

use super::ranks::{self, ORDER_PREFIX};
pub(super) use super::ranks::{END, between};
use crate::arena::joined;
use crate::layout::Kind;
use crate::members::{self, PREFIX_BYTES, subkey};
use crate::reply::{Reply, Result};
use crate::subkey::{Subkey, subkey_of};
use crate::view::{Element, Span};
use crate::workspace::{Collection, Workspace};

/// A member with its score.
pub(super) type Scored = (Bytes, f64);

const SIGN: u64 = 1 << 63;

/// Maximum number of members in the compact encoding of Redis.
pub(super) const SMALL_LEN_MAX: usize = 128;

/// Maximum length of a member in that encoding, in bytes.
const SMALL_MEMBER_BYTES_MAX: usize = 64;

/// Whether a set of these members does not fit the compact encoding of Redis.
pub(super) fn is_large(members: &[Scored]) -> bool {
    members.len() > SMALL_LEN_MAX || members.iter().any(|(it, _)| it.len() > SMALL_MEMBER_BYTES_MAX)
}

/// Converts a score to a number that sorts the same.
pub(super) fn sortable(score: f64) -> u64 {
    if score.is_sign_negative() { !score.to_bits() } else { score.to_bits() | SIGN }
}

pub(super) fn decode_score(bytes: &[u8]) -> f64 {
    let number = bytes.first_chunk().map_or(SIGN, |it| u64::from_be_bytes(*it));
    f64::from_bits(if number & SIGN == 0 { !number } else { number ^ SIGN })
}

fn encode_score(score: f64) -> [u8; 8] {
    // Both zeros are equal.
    sortable(score + 0.0).to_be_bytes()
}

pub(super) fn order_key(score: f64, member: &[u8]) -> Bytes {
    joined([&encode_score(score), member])
}

pub(super) fn score_of(
    space: &Workspace<'_>,
    set: &Collection,
    member: &[u8],
) -> Result<Option<f64>> {
    Ok(space.peek(set, &subkey(member), None)?.map(|it| decode_score(&it)))
}

/// Looks up a member that is about to be written. Returns its [`subkey`] and its score.
pub(super) fn find(
    space: &mut Workspace<'_>,
    set: &Collection,
    member: &[u8],
) -> Result<(Subkey, Option<f64>)> {
    let (subkey, prefix) = members::find(space, set, member)?;
    Ok((subkey, prefix.map(|it| decode_score(&it))))
}

pub(super) fn whole() -> Span {
    between(b"", END)
}

pub(super) fn read(space: &Workspace<'_>, set: &Collection, span: Span) -> Result<Vec<Scored>> {
    let scored = |(subkey, sign): Element| {
        let score = if sign.is_empty() { decode_score(&subkey[1..]) } else { -0.0 };
        (subkey.slice(subkey.len().min(9)..), score)
    };
    Ok(space.range(set, span)?.into_iter().map(scored).collect())
}

/// Returns the subkey of a member's place in the order.
fn place(score: f64, member: &[u8]) -> Subkey {
    subkey_of([ORDER_PREFIX, &encode_score(score), member])
}

/// Adds the member with a [`subkey`], or updates its score. `old` must be its current score, or `None` for a new member.
pub(super) fn put(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    subkey: &[u8],
    old: Option<f64>,
    score: f64,
) -> Result<()> {
    let member = &subkey[PREFIX_BYTES..];
    if let Some(old) = old {
        unlink(space, set, member, old)?;
    }
    set.header.was_large |=
        set.len() >= SMALL_LEN_MAX as u64 || member.len() > SMALL_MEMBER_BYTES_MAX;
    let score = if set.header.was_large { score } else { score + 0.0 };
    let place = place(score, member);
    space.put(set, subkey, Bytes::copy_from_slice(&sortable(score).to_be_bytes()))?;
    space.put(set, &place, if score.to_bits() == SIGN { "-" } else { "" }.into())?;
    set.header.len += 1;
    ranks::count(space, set, &place[1..], 1)
}

/// Removes the member with a [`subkey`], which has this score.
pub(super) fn remove(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    subkey: &[u8],
    score: f64,
) -> Result<()> {
    space.delete(set, subkey);
    unlink(space, set, &subkey[PREFIX_BYTES..], score)
}

/// Takes a member out of the order.
fn unlink(
    space: &mut Workspace<'_>,
    set: &mut Collection,
    member: &[u8],
    score: f64,
) -> Result<()> {
    let place = place(score, member);
    space.delete(set, &place);
    set.shrink(1);
    ranks::count(space, set, &place[1..], -1)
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
        _ => members.iter().try_for_each(|(it, score)| remove(space, set, &subkey(it), *score))?,
    }
    space.save(set);
    Ok(())
}

/// Replaces the value of a key by a sorted set of different members, and answers with their number.
pub(super) fn store(
    space: &mut Workspace<'_>,
    name: &Bytes,
    members: &[Scored],
    starts_large: bool,
) -> Result<Reply> {
    let mut set = space.create(space.key(name), Kind::SortedSet)?;
    set.header.was_large = starts_large;
    members
        .iter()
        .try_for_each(|(member, score)| put(space, &mut set, &subkey(member), None, *score))?;
    space.replace(&set).map(|()| set.len().into())
}
