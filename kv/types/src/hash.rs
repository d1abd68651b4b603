//! Hashes. The element of a field holds the number of its addition as u64 BE, and then its value.

use bytes::Bytes;
use proto::outcome::Failure;
use proto::resp::parse_integer;

use crate::args::{integer, text};
use crate::float::LongDouble;
use crate::layout::Kind;
use crate::members::{self, subkey};
use crate::reply::{NOT_FLOAT, Reply, Result, failed, refused, wrong_arity};
use crate::view::Element;
use crate::workspace::{Collection, Workspace};

const NUMBER_BYTES: usize = 8;

pub(crate) fn value_of(element: Bytes) -> Bytes {
    element.slice(NUMBER_BYTES.min(element.len())..)
}

/// Sets a field, given the beginning of its present element, if any.
fn put(
    space: &mut Workspace<'_>,
    hash: &mut Collection,
    (subkey, before): (&[u8], Option<&[u8]>),
    value: &[u8],
) -> Result<()> {
    let number = before.and_then(|it| it.first_chunk().copied());
    let number = number.unwrap_or(hash.header.counter.to_be_bytes());
    space.put(hash, subkey, [&number[..], value].concat().into())?;
    hash.header.counter += u64::from(before.is_none());
    hash.header.len += u64::from(before.is_none());
    Ok(())
}

/// Sets a field to the result of `change`, which gets its present value, if any.
fn update(
    space: &mut Workspace<'_>,
    hash: &mut Collection,
    field: &[u8],
    change: impl FnOnce(Option<Bytes>) -> Result<Bytes>,
) -> Result<()> {
    let subkey = subkey(field);
    let before = space.get(hash, &subkey)?;
    let value = change(before.clone().map(value_of))?;
    put(space, hash, (&subkey, before.as_deref()), &value)
}

fn get(space: &Workspace<'_>, hash: Option<&Collection>, field: &[u8]) -> Result<Option<Bytes>> {
    hash.map_or(Ok(None), |hash| Ok(space.get(hash, &subkey(field))?.map(value_of)))
}

pub(crate) fn field(space: &Workspace<'_>, name: &Bytes, field: &[u8]) -> Result<Option<Bytes>> {
    get(space, space.open(name, Kind::Hash)?.as_ref(), field)
}

/// Reads the field that is the second argument.
fn named(space: &Workspace<'_>, words: &[Bytes]) -> Result<Option<Bytes>> {
    field(space, &words[1], &words[2])
}

fn all(space: &Workspace<'_>, name: &Bytes) -> Result<impl Iterator<Item = Element>> {
    let fields =
        space.open(name, Kind::Hash)?.map(|hash| members::all(space, &hash)).transpose()?;
    Ok(fields.into_iter().flatten().map(|(field, element)| (field, value_of(element))))
}

pub(crate) fn hset(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    if words.len() % 2 == 1 {
        return Err(wrong_arity(&text(&words[0]).to_lowercase()));
    }
    let mut hash = space.open_or_create(&words[1], Kind::Hash)?;
    let before = hash.len();
    for pair in words[2..].chunks(2) {
        let (subkey, prefix) = members::find(space, &hash, &pair[0])?;
        put(space, &mut hash, (&subkey, prefix.as_deref()), &pair[1])?;
    }
    space.save(&hash);
    Ok((hash.len() - before).into())
}

pub(crate) fn hmset(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    hset(space, words).map(|_| Reply::Ok)
}

pub(crate) fn hsetnx(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    if named(space, words)?.is_some() { Ok(false.into()) } else { hset(space, words) }
}

pub(crate) fn hget(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    named(space, words).map(Into::into)
}

pub(crate) fn hexists(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(named(space, words)?.is_some().into())
}

pub(crate) fn hstrlen(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(named(space, words)?.map_or(0, |value| value.len()).into())
}

pub(crate) fn hmget(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let hash = space.open(&words[1], Kind::Hash)?;
    let values = words[2..].iter().map(|field| get(space, hash.as_ref(), field));
    values.collect::<Result<Vec<_>>>().map(Reply::array)
}

pub(crate) fn hlen(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::count(space, &words[1], Kind::Hash)
}

pub(crate) fn hgetall(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(Reply::Map(
        all(space, &words[1])?.map(|(field, value)| (field.into(), value.into())).collect(),
    ))
}

pub(crate) fn hkeys(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(Reply::array(all(space, &words[1])?.map(|(field, _)| field)))
}

pub(crate) fn hvals(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    Ok(Reply::array(all(space, &words[1])?.map(|(_, value)| value)))
}

pub(crate) fn hdel(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::remove(space, &words[1], Kind::Hash, &words[2..]).map(Into::into)
}

pub(crate) fn hincrby(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let mut sum = integer(&words[3])?;
    let mut hash = space.open_or_create(&words[1], Kind::Hash)?;
    update(space, &mut hash, &words[2], |value| {
        let number = value.map_or(Some(0), |it| parse_integer(&it));
        let number = number.ok_or(refused("ERR hash value is not an integer"))?;
        sum = sum.checked_add(number).ok_or_else(|| failed(&Failure::Overflow))?;
        Ok(sum.to_string().into())
    })?;
    space.save(&hash);
    Ok(Reply::Integer(sum))
}

pub(crate) fn hincrbyfloat(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let delta = LongDouble::parse(&words[3]).ok_or(NOT_FLOAT)?;
    if !delta.is_finite() {
        return Err(refused("ERR value is NaN or Infinity"));
    }
    let mut hash = space.open_or_create(&words[1], Kind::Hash)?;
    let mut sum = Bytes::new();
    update(space, &mut hash, &words[2], |value| {
        let number = LongDouble::parse(value.as_deref().unwrap_or(b"0"));
        sum = number.ok_or(refused("ERR hash value is not a float"))?.sum(delta)?;
        Ok(sum.clone())
    })?;
    space.save(&hash);
    Ok(sum.into())
}

pub(crate) fn hrandfield(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::random_with(space, words, (Kind::Hash, "withvalues"), |it| value_of(it).into())
}

pub(crate) fn hscan(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    members::scan(space, words, Kind::Hash, |_, it| Some(value_of(it)))
}
