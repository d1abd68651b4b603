//! The lengths and strings of RDB: [`Input`].

use bytes::{Buf, Bytes};

/// Bytes that a decoded string counts beside its own.
const STRING_BYTES: usize = 64;

/// The first byte of a compressed string.
const COMPRESSED: u8 = 0xc3;

/// Bytes that are being decoded. A method returns `None` if they are invalid, or if the result would be too large.
#[derive(Debug)]
pub struct Input<'a> {
    rest: &'a [u8],
    /// Bytes that may still be decoded; `None` once that was not enough.
    room: Option<usize>,
}

impl<'a> Input<'a> {
    /// Begins to decode bytes into at most `room` bytes of memory.
    #[must_use]
    pub fn new(bytes: &'a [u8], room: usize) -> Input<'a> {
        Input { rest: bytes, room: Some(room) }
    }

    /// Returns the bytes that are left.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether decoding has failed for lack of room.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.room.is_none()
    }

    /// Accounts for a decoded string.
    pub(super) fn charge(&mut self, bytes: usize) -> Option<()> {
        self.room = self.room?.checked_sub(bytes.saturating_add(STRING_BYTES));
        self.room.map(drop)
    }

    /// Takes a byte.
    pub fn byte(&mut self) -> Option<u8> {
        self.rest.try_get_u8().ok()
    }

    pub(super) fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..len)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(super) fn length(&mut self) -> Option<u64> {
        match self.byte()? {
            first @ ..0x40 => Some(first.into()),
            first @ ..0x80 => Some(u64::from(first & 0x3f) << 8 | u64::from(self.byte()?)),
            0x80 => Some(u32::from_be_bytes(self.array()?).into()),
            0x81 => Some(u64::from_be_bytes(self.array()?)),
            _ => None,
        }
    }

    /// Takes a string, which may be stored as an integer or compressed.
    pub fn string(&mut self) -> Option<Bytes> {
        let first = *self.rest.first()?;
        if let 0xc0..=0xc2 = first {
            let bytes = self.take(1 + (1 << (first - 0xc0)))?;
            return self.charge(0).map(|()| digits(signed(&bytes[1..])));
        }
        self.take((first == COMPRESSED).into())?;
        let stored = usize::try_from(self.length()?).ok()?;
        let len = if first == COMPRESSED { usize::try_from(self.length()?).ok()? } else { stored };
        let bytes = self.take(stored)?;
        self.charge(len)?;
        if first == COMPRESSED {
            decompress(bytes, len)
        } else {
            Some(Bytes::copy_from_slice(bytes))
        }
    }

    /// Takes a number of items, and then each of them. Returns all their words.
    pub(super) fn repeated<T: IntoIterator<Item = Bytes>>(
        &mut self,
        item: impl Fn(&mut Self) -> Option<T>,
    ) -> Option<Vec<Bytes>> {
        let mut words = Vec::new();
        for _ in 0..self.length()? {
            words.extend(item(self)?);
        }
        Some(words)
    }
}

/// Decodes a signed integer of one to eight bytes, the lowest first.
pub(super) fn signed(mut bytes: &[u8]) -> i64 {
    bytes.get_int_le(bytes.len())
}

pub(super) fn digits(number: i64) -> Bytes {
    number.to_string().into()
}

/// Decompresses LZF, whose items are runs of literal bytes and references to earlier output.
fn decompress(mut input: &[u8], len: usize) -> Option<Bytes> {
    let mut output = Vec::new();
    while output.len() < len {
        let mut next = || input.try_get_u8().ok().map(usize::from);
        let control = next()?;
        let count = match control >> 5 {
            0 => {
                output.extend_from_slice(input.split_off(..=control)?);
                continue;
            }
            7 => 9 + next()?,
            short => 2 + short,
        };
        let start = output.len().checked_sub(((control & 0x1f) << 8 | next()?) + 1)?;
        // The source may overlap the copy.
        (start..start + count).for_each(|at| output.push(output[at]));
    }
    (output.len() == len && input.is_empty()).then(|| output.into())
}
