//! The payload of `FUNCTION DUMP` and `FUNCTION RESTORE`, which Redis reads and writes too.
//!
//! ```text
//! +--------------------------------------+--------------------+----------------------------+
//! | for each library: 245, its source as | RDB version u16 LE | CRC-64 of all before, u64  |
//! | a string of RDB                      |                    | LE                         |
//! +--------------------------------------+--------------------+----------------------------+
//! ```

use bytes::{Buf, BufMut, Bytes};
use crc::{CRC_64_REDIS, Crc};

static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

const LIBRARY: u8 = 245;

/// The version of RDB that Redis 7.0 writes, and the newest whose libraries are known to have this form.
const VERSION: u16 = 10;
const VERSION_MAX: u16 = 12;

/// The first bytes of a string: a length of 32 bits follows, or the lengths of a compressed string.
const LONG: u8 = 0x80;
const COMPRESSED: u8 = 0xc3;

/// Maximum size of all sources in a payload.
const SOURCE_BYTES_MAX: usize = 64 << 20;

pub(super) fn encode(sources: &[Bytes]) -> Vec<u8> {
    let mut payload = Vec::new();
    for source in sources {
        payload.extend([LIBRARY, LONG]);
        payload.put_u32(u32::try_from(source.len()).expect("a value is below 4 GiB"));
        payload.put_slice(source);
    }
    payload.put_u16_le(VERSION);
    payload.put_u64_le(CRC.checksum(&payload));
    payload
}

/// Returns the sources, or the error reply.
pub(super) fn decode(payload: &[u8]) -> Result<Vec<Bytes>, &'static str> {
    // The sum over bytes that end with their own is zero.
    let (mut rest, _) = payload
        .split_last_chunk::<10>()
        .filter(|(_, end)| (&end[..]).get_u16_le() <= VERSION_MAX && CRC.checksum(payload) == 0)
        .ok_or("ERR DUMP payload version or checksum are wrong")?;
    let (mut sources, mut room) = (Vec::new(), SOURCE_BYTES_MAX);
    while let Some(&kind) = rest.split_off_first() {
        if kind != LIBRARY {
            return Err("ERR given type is not a function");
        }
        let source =
            string(&mut rest, room).ok_or("ERR failed loading the given functions payload")?;
        room -= source.len();
        sources.push(source.into());
    }
    Ok(sources)
}

/// Takes a string of at most `room` bytes.
fn string(rest: &mut &[u8], room: usize) -> Option<Vec<u8>> {
    let is_compressed = rest.first() == Some(&COMPRESSED);
    rest.advance(is_compressed.into());
    let stored = length(rest)?;
    let len =
        Some(if is_compressed { length(rest)? } else { stored }).filter(|len| *len <= room)?;
    let bytes = rest.split_off(..stored)?;
    if is_compressed { decompress(bytes, len) } else { Some(bytes.to_vec()) }
}

fn length(rest: &mut &[u8]) -> Option<usize> {
    match rest.try_get_u8().ok()? {
        first @ ..0x40 => Some(first.into()),
        first @ ..LONG => {
            Some(usize::from(first & 0x3f) << 8 | usize::from(rest.try_get_u8().ok()?))
        }
        LONG => usize::try_from(rest.try_get_u32().ok()?).ok(),
        _ => None,
    }
}

/// Decompresses LZF, whose items are runs of literal bytes and references to earlier output.
fn decompress(mut input: &[u8], len: usize) -> Option<Vec<u8>> {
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
    (output.len() == len && input.is_empty()).then_some(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(body: &[u8]) -> Vec<u8> {
        let mut payload = [body, &VERSION.to_le_bytes()].concat();
        payload.put_u64_le(CRC.checksum(&payload));
        payload
    }

    #[test]
    fn sources_survive_and_any_damage_is_refused() {
        let sources = [Bytes::from("one"), Bytes::from(vec![7; 300])];
        let payload = encode(&sources);
        assert_eq!(decode(&payload).as_deref(), Ok(&sources[..]));
        for at in 0..payload.len() {
            let mut damaged = payload.clone();
            damaged[at] ^= 1;
            assert!(decode(&damaged).is_err() && decode(&payload[..at]).is_err(), "byte {at}");
        }
    }

    #[test]
    fn a_compressed_source_is_checked_against_its_length() {
        let payload = |len, distance| {
            sealed(&[LIBRARY, COMPRESSED, 6, len, 1, b'a', b'b', 0xe0, 1, distance])
        };
        assert_eq!(decode(&payload(12, 1)), Ok(vec!["abababababab".into()]));
        for (len, distance) in [(11, 1), (13, 1), (12, 2)] {
            assert!(decode(&payload(len, distance)).is_err(), "{len} bytes from {distance} back");
        }
    }
}
