//! Strings of RDB that hold many words: listpacks, the ziplists that they have replaced, and sets of integers.
//!
//! ```text
//!  listpack   bytes u32 | words u16            | each: its form, its data, its size backwards   | FF
//!  ziplist    bytes u32 | last u32 | words u16 | each: the previous size, its form, its data    | FF
//!  integers   width u32 | words u32            | each: a signed integer of that width
//! ```
//!
//! These numbers are little-endian. A count of 65,535 words stands for any number.

use bytes::{BufMut, Bytes};

use super::input::{Input, digits, signed};

const END: u8 = 0xff;

/// Takes a listpack.
pub(super) fn listpack(input: &mut Input<'_>) -> Option<Vec<Bytes>> {
    words(input, 0, |packed| {
        let before = packed.rest().len();
        let word = listpack_word(packed)?;
        packed.take(backward_len(before - packed.rest().len())).map(|_| word)
    })
}

/// Takes a ziplist.
pub(super) fn ziplist(input: &mut Input<'_>) -> Option<Vec<Bytes>> {
    words(input, 4, |packed| {
        if packed.byte()? == 0xfe {
            packed.take(4)?;
        }
        match packed.byte()? {
            first @ ..0x40 => string(packed, first.into()),
            first @ ..0x80 => wide(first & 0x3f, packed).and_then(|len| string(packed, len.into())),
            0x80 => packed.array().and_then(|len| string(packed, u32::from_be_bytes(len))),
            0xfe => integer(packed, 1),
            0xc0 => integer(packed, 2),
            0xf0 => integer(packed, 3),
            0xd0 => integer(packed, 4),
            0xe0 => integer(packed, 8),
            first @ 0xf1..=0xfd => Some(digits((first - 0xf1).into())),
            _ => None,
        }
    })
}

/// Takes a set of integers.
pub(super) fn integers(input: &mut Input<'_>) -> Option<Vec<Bytes>> {
    let whole = input.string()?;
    let mut packed = Input::new(&whole, 0);
    let [width, count] =
        [packed.array()?, packed.array()?].map(|it| u32::from_le_bytes(it) as usize);
    if ![2, 4, 8].contains(&width) || width.checked_mul(count)? != packed.rest().len() {
        return None;
    }
    packed.rest().chunks(width).map(|it| input.charge(0).map(|()| digits(signed(it)))).collect()
}

/// Takes a listpack or a ziplist, whose head has `gap` bytes between its size and its count.
fn words(
    input: &mut Input<'_>,
    gap: usize,
    next: impl Fn(&mut Input<'_>) -> Option<Bytes>,
) -> Option<Vec<Bytes>> {
    let whole = input.string()?;
    let (mut packed, mut words) = (Input::new(&whole, 0), Vec::new());
    let size = u32::from_le_bytes(packed.array()?) as usize;
    packed.take(gap)?;
    let count = u16::from_le_bytes(packed.array()?);
    while packed.rest() != [END] {
        let word = next(&mut packed)?;
        input.charge(word.len())?;
        words.push(word);
    }
    (size == whole.len() && (count == u16::MAX || words.len() == usize::from(count)))
        .then_some(words)
}

fn listpack_word(packed: &mut Input<'_>) -> Option<Bytes> {
    match packed.byte()? {
        first @ ..0x80 => Some(digits(first.into())),
        first @ ..0xc0 => string(packed, (first & 0x3f).into()),
        // Thirteen bits with a sign.
        first @ ..0xe0 => Some(digits(((wide(first, packed)? << 3).cast_signed() >> 3).into())),
        first @ ..0xf0 => wide(first & 0x0f, packed).and_then(|len| string(packed, len.into())),
        0xf0 => packed.array().and_then(|len| string(packed, u32::from_le_bytes(len))),
        first @ 0xf1..=0xf3 => integer(packed, usize::from(first - 0xf1) + 2),
        0xf4 => integer(packed, 8),
        _ => None,
    }
}

/// Completes a number of two bytes, the highest first.
fn wide(high: u8, packed: &mut Input<'_>) -> Option<u16> {
    Some(u16::from_be_bytes([high, packed.byte()?]))
}

fn string(packed: &mut Input<'_>, len: u32) -> Option<Bytes> {
    packed.take(len as usize).map(Bytes::copy_from_slice)
}

fn integer(packed: &mut Input<'_>, width: usize) -> Option<Bytes> {
    packed.take(width).map(signed).map(digits)
}

/// Returns the number of bytes in which a listpack repeats the size of a word. Redis takes one more than it needs for
/// some sizes, and every reader has to do the same.
fn backward_len(size: usize) -> usize {
    1 + [128, (1 << 14) - 1, (1 << 21) - 1, (1 << 28) - 1].iter().filter(|it| size >= **it).count()
}

/// A listpack that is being written.
#[derive(Default)]
pub(super) struct Listpack {
    body: Vec<u8>,
    count: usize,
}

impl Listpack {
    pub(super) fn push_number(&mut self, number: u64) {
        match number {
            ..0x80 => self.push(&[number as u8], &[]),
            _ => self.push(&[0xf4], &number.to_le_bytes()),
        }
    }

    pub(super) fn push_string(&mut self, string: &[u8]) {
        match string.len() {
            len @ ..0x40 => self.push(&[0x80 | len as u8], string),
            len => self.push(&[&[0xf0][..], &(len as u32).to_le_bytes()].concat(), string),
        }
    }

    fn push(&mut self, form: &[u8], data: &[u8]) {
        let size = form.len() + data.len();
        let len = backward_len(size);
        // Seven bits each; the highest bit tells that more come before.
        let backwards =
            (0..len).map(|at| (size >> (7 * (len - 1 - at))) as u8 & 0x7f | u8::from(at > 0) << 7);
        self.body.extend(form.iter().chain(data).copied().chain(backwards));
        self.count += 1;
    }

    pub(super) fn finish(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.body.len() + 7);
        out.put_u32_le(self.body.len() as u32 + 7);
        out.put_u16_le(u16::try_from(self.count).unwrap_or(u16::MAX));
        out.extend(self.body.into_iter().chain([END]));
        out
    }
}
