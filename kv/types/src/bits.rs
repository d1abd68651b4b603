//! Commands on the bits of strings. Bit 0 is the highest of the first byte.

use bytes::Bytes;
use proto::resp::parse_integer;

use crate::args::{Args, integer, is};
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::view::Stored;
use crate::workspace::Workspace;

/// Number of bits in the longest string of Redis.
const BITS_MAX: u64 = 1 << 32;

/// An integer within a string.
#[derive(Clone, Copy, Debug)]
struct Field {
    offset: u64,
    bits: u32,
    is_signed: bool,
}

/// What becomes of a number that does not fit its field.
#[derive(Clone, Copy, Debug)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

#[derive(Clone, Copy, Debug)]
enum Access {
    Get,
    Set(i64, Overflow),
    Add(i64, Overflow),
}

fn bit(data: &[u8], at: u64) -> bool {
    data.get((at / 8) as usize).is_some_and(|byte| byte & 0x80 >> (at % 8) != 0)
}

impl Field {
    fn parse(kind: &[u8], offset: &[u8]) -> Result<Field> {
        let (is_signed, bits) = match kind
            .split_first()
            .map(|(sign, bits)| (sign, parse_integer(bits)))
        {
            Some((b'i', Some(bits @ 1..=64))) => (true, bits),
            Some((b'u', Some(bits @ 1..=63))) => (false, bits),
            _ => {
                return Err(refused(
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
                ));
            }
        };
        let offset = match offset.strip_prefix(b"#") {
            Some(index) => parse_integer(index).and_then(|it| it.checked_mul(bits)),
            None => parse_integer(offset),
        };
        let offset = offset.and_then(|it| u64::try_from(it).ok()).filter(|it| *it < BITS_MAX);
        let offset = offset.ok_or(refused("ERR bit offset is not an integer or out of range"))?;
        Ok(Field { offset, bits: bits as u32, is_signed })
    }

    fn end(self) -> u64 {
        self.offset + u64::from(self.bits)
    }

    /// Returns the number with the same lowest bits that fits.
    fn wrapped(self, number: i128) -> i128 {
        let min = self.min();
        (number - min).rem_euclid(1 << self.bits) + min
    }

    fn min(self) -> i128 {
        if self.is_signed { -(1 << (self.bits - 1)) } else { 0 }
    }

    /// Returns what a number counts as in a signed field. Redis takes one for too large if its distance to the field's
    /// maximum overflows 64 bits, which happens near -2^63.
    fn signed(self, number: i64) -> i128 {
        let distance = -self.min() - 1 - i128::from(number);
        match self.bits < 64 && distance > i64::MAX.into() {
            true => number.cast_unsigned().into(),
            false => number.into(),
        }
    }

    fn get(self, data: &[u8]) -> i128 {
        self.wrapped(
            (self.offset..self.end()).fold(0, |number, at| number << 1 | i128::from(bit(data, at))),
        )
    }

    /// Writes a number, and returns what it became.
    fn set(self, data: &mut [u8], number: i128, overflow: Overflow) -> Option<i128> {
        let number = match overflow {
            Overflow::Wrap => self.wrapped(number),
            Overflow::Saturate => number.clamp(self.min(), self.min() + (1 << self.bits) - 1),
            Overflow::Fail => Some(number).filter(|it| self.wrapped(*it) == *it)?,
        };
        for (shift, at) in (self.offset..self.end()).rev().enumerate() {
            let (byte, mask) = (&mut data[(at / 8) as usize], 0x80 >> (at % 8));
            *byte = if number >> shift & 1 == 1 { *byte | mask } else { *byte & !mask };
        }
        Some(number)
    }
}

fn accesses(mut args: Args<'_>) -> Result<Vec<(Field, Access)>> {
    let (mut accesses, mut overflow) = (Vec::new(), Overflow::Wrap);
    while !args.is_empty() {
        let taken = match args.0 {
            [name, kind, offset, ..] if is(name, "get") => {
                accesses.push((Field::parse(kind, offset)?, Access::Get));
                3
            }
            [name, kind, offset, number, ..] if is(name, "set") || is(name, "incrby") => {
                let access = if is(name, "set") { Access::Set } else { Access::Add };
                accesses.push((Field::parse(kind, offset)?, access(integer(number)?, overflow)));
                4
            }
            [name, choice, ..] if is(name, "overflow") => {
                let choices = [
                    ("wrap", Overflow::Wrap),
                    ("sat", Overflow::Saturate),
                    ("fail", Overflow::Fail),
                ];
                let found = choices.into_iter().find(|(word, _)| is(choice, word));
                overflow = found.ok_or(refused("ERR Invalid OVERFLOW type specified"))?.1;
                2
            }
            _ => return Err(SYNTAX),
        };
        args.0 = &args.0[taken..];
    }
    Ok(accesses)
}

/// `BITFIELD` and `BITFIELD_RO`.
pub(crate) fn bitfield(space: &mut Workspace<'_>, words: &[Bytes], may_write: bool) -> Result {
    let accesses = accesses(Args(&words[2..]))?;
    let written = accesses.iter().filter(|(_, access)| !matches!(access, Access::Get));
    let len = written.map(|(field, _)| field.end().div_ceil(8) as usize).max();
    if len.is_some() && !may_write {
        return Err(refused("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let before = space.string(&words[1])?.unwrap_or(Stored::new(Bytes::new(), None));
    let len = len.unwrap_or(0).max(before.data.len());
    space.check_value(len)?;
    let mut data = before.data.to_vec();
    data.resize(len, 0);
    let results = accesses.into_iter().map(|(field, access)| {
        let old = field.get(&data);
        let result = match access {
            Access::Get => Some(old),
            Access::Set(number, overflow) if field.is_signed => {
                field.set(&mut data, field.signed(number), overflow).map(|_| old)
            }
            Access::Set(number, overflow) => {
                field.set(&mut data, number.cast_unsigned().into(), overflow).map(|_| old)
            }
            Access::Add(number, overflow) => {
                field.set(&mut data, old + i128::from(number), overflow)
            }
        };
        result.map(|number| Reply::Integer(number as i64))
    });
    let reply = Reply::array(results);
    if data != before.data {
        space.changes.set(space.key(&words[1]), Some(Stored::new(data.into(), before.expiry)));
    }
    Ok(reply)
}

/// Parses the unit of a range, and returns its number of bits.
fn unit(word: Option<&Bytes>) -> Result<i64> {
    let is_bit = word.map(|it| Args(std::slice::from_ref(it)).either("byte", "bit")).transpose()?;
    Ok(if is_bit == Some(true) { 1 } else { 8 })
}

/// Returns the bits of a range, whose ends count from the end of the string if negative.
fn bits_of(data: &[u8], (first, last): (i64, i64), unit: i64) -> std::ops::Range<u64> {
    let len = data.len() as i64 * 8 / unit;
    let place = |at: i64| if at < 0 { (at + len).max(0) } else { at.min(len) };
    (place(first) * unit).cast_unsigned()..((place(last) + 1).min(len) * unit).cast_unsigned()
}

/// Returns the bytes that a range of bits touches, each with its offset and the mask of the bits within the range.
fn masked(data: &[u8], bits: std::ops::Range<u64>) -> impl Iterator<Item = (u64, u8, u8)> {
    let bytes = if bits.is_empty() { 0..0 } else { bits.start / 8..bits.end.div_ceil(8) };
    bytes.map(move |at| {
        let (before, behind) =
            (bits.start.saturating_sub(at * 8), (at * 8 + 8).saturating_sub(bits.end));
        (at * 8, data[at as usize], (0xff_u8 >> before) & (0xff << behind))
    })
}

pub(crate) fn bitcount(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let Some(Stored { data, .. }) = space.string(&words[1])? else { return Ok(Reply::Integer(0)) };
    let range = match words.len() {
        2 => (0, -1),
        4 | 5 => (integer(&words[2])?, integer(&words[3])?),
        _ => return Err(SYNTAX),
    };
    if range.1 < range.0 && range.0 < 0 {
        return Ok(Reply::Integer(0));
    }
    let bytes = masked(&data, bits_of(&data, range, unit(words.get(4))?));
    Ok(bytes.map(|(_, byte, mask)| u64::from((byte & mask).count_ones())).sum::<u64>().into())
}

pub(crate) fn bitpos(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let flip = match integer(&words[2])? {
        0 => 0xff,
        1 => 0,
        _ => return Err(refused("ERR The bit argument must be 1 or 0.")),
    };
    let Some(Stored { data, .. }) = space.string(&words[1])? else {
        return Ok(Reply::Integer(if flip == 0 { -1 } else { 0 }));
    };
    Args(words.get(6..).unwrap_or_default()).end()?;
    let bound = |at: usize, default| words.get(at).map_or(Ok(default), |it| integer(it));
    let (first, unit) = (bound(3, 0)?, unit(words.get(5))?);
    let bits = bits_of(&data, (first, bound(4, -1)?), unit);
    let mut bytes = masked(&data, bits.clone()).map(|(at, byte, mask)| (at, (byte ^ flip) & mask));
    let found =
        bytes.find(|(_, byte)| *byte != 0).map(|(at, byte)| at + u64::from(byte.leading_zeros()));
    // Without an end, zeros follow the string.
    let behind = (flip != 0 && words.len() < 5 && !bits.is_empty()).then_some(bits.end);
    Ok(found.or(behind).map_or(Reply::Integer(-1), Into::into))
}

pub(crate) fn bitop(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let combine: fn(u8, u8) -> u8 = match &words[1].to_ascii_lowercase()[..] {
        b"and" => |one, other| one & other,
        b"or" => |one, other| one | other,
        b"xor" => |one, other| one ^ other,
        b"not" if words.len() == 4 => |one, _| one,
        b"not" => return Err(refused("ERR BITOP NOT must be called with a single source key.")),
        _ => return Err(SYNTAX),
    };
    let mut result: Option<Vec<u8>> = None;
    for name in &words[3..] {
        let data = space.string(name)?.map(|it| it.data).unwrap_or_default();
        let Some(result) = &mut result else {
            result = Some(data.to_vec());
            continue;
        };
        result.resize(result.len().max(data.len()), 0);
        let others = data.iter().copied().chain(std::iter::repeat(0));
        result.iter_mut().zip(others).for_each(|(byte, other)| *byte = combine(*byte, other));
    }
    let mut result = result.unwrap_or_default();
    if is(&words[1], "not") {
        result.iter_mut().for_each(|byte| *byte = !*byte);
    }
    let (key, len) = (space.key(&words[2]), result.len());
    match len {
        0 => space.remove(key)?,
        _ => space.changes.set(key, Some(Stored::new(result.into(), None))),
    }
    Ok(len.into())
}
