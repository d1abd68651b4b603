//! Encoding of transactional keys in the key space of engines and regions.
//!
//! A key of the engine is a user's key, and in some column families a timestamp behind it. So that all
//! versions of a key are neighbours, and a region has all of them and the key's lock, the user's key is
//! encoded such that none is a prefix of another: every key of the engine between `encode_key(a)` and
//! `encode_key(b)` belongs to a user's key from `a` to before `b`. Bounds of regions are encoded keys
//! without a timestamp; [`split_key`] cuts it off.

use std::ops::Deref;

use bytes::{BufMut, Bytes, BytesMut};
use smallvec::SmallVec;

use crate::peer::Region;

/// First byte of every transactional key, as in TiKV's API V2. No key begins with the next byte.
const TXN: u8 = b'x';

/// Bytes of a user's key in one group.
const GROUP_BYTES: usize = 8;

/// Last byte of a full group that is followed by another one.
const MORE: u8 = 0xff;

/// Maximum length of a [`lookup_key`] on the stack.
const LOOKUP_BYTES: usize = 128;

/// Maximum length of a user's key in bytes: encoded and with a timestamp, it is within the engine's limit.
pub const KEY_BYTES_MAX: usize = 56 << 10;

/// Encodes a user's key as the engine's key, in the memcomparable format of TiKV and MyRocks.
///
/// ```text
///  0      1                 9          10
/// +------+-----------------+----------+-----------------+----------+---
/// | 'x'  | 8 bytes of the  | 0xff:    | the next ones,  | 0xff - p | p bytes of padding,
/// |      | user's key      | more     | padded with 0   |          | 1 to 8, end the key
/// +------+-----------------+----------+-----------------+----------+---
/// ```
#[must_use]
pub fn encode_key(user_key: &[u8]) -> Bytes {
    encode_key_with(user_key, &[]).into()
}

/// Returns the [encoded](encode_key) key followed by `suffix`, without spare capacity: it becomes `Bytes` without a
/// second allocation.
#[must_use]
pub fn encode_key_with(user_key: &[u8], suffix: &[u8]) -> Vec<u8> {
    let len = encoded_len(user_key);
    let mut key = Vec::with_capacity(len + suffix.len());
    key.resize(len, 0);
    write_key(user_key, &mut key);
    key.extend_from_slice(suffix);
    key
}

/// Returns the same bytes as [`encode_key`], but keeps a short key on the stack.
#[inline]
#[must_use]
pub fn lookup_key(user_key: &[u8]) -> impl Deref<Target = [u8]> + use<> {
    let len = encoded_len(user_key);
    // `inline_with_length` would convert the array byte by byte.
    let mut key: SmallVec<u8, LOOKUP_BYTES> = match len {
        ..=LOOKUP_BYTES => SmallVec::inline([0; LOOKUP_BYTES]),
        _ => SmallVec::from_vec(vec![0; len]),
    };
    key.truncate(len);
    write_key(user_key, &mut key);
    key
}

fn encoded_len(user_key: &[u8]) -> usize {
    1 + (user_key.len() / GROUP_BYTES + 1) * (GROUP_BYTES + 1)
}

/// Encodes a key into zeros of its [`encoded_len`]. All copies but the last have a fixed size, and so are no calls.
#[inline]
fn write_key(user_key: &[u8], out: &mut [u8]) {
    let (full, last) = user_key.as_chunks::<GROUP_BYTES>();
    out[0] = TXN;
    let (groups, _) = out[1..].as_chunks_mut::<{ GROUP_BYTES + 1 }>();
    for (group, bytes) in groups.iter_mut().zip(full) {
        group[..GROUP_BYTES].copy_from_slice(bytes);
        group[GROUP_BYTES] = MORE;
    }
    let group = &mut groups[full.len()];
    group[..last.len()].copy_from_slice(last);
    group[GROUP_BYTES] = MORE - (GROUP_BYTES - last.len()) as u8;
}

/// Decodes an engine's key to the user's key and what follows it; `None` if it is not valid.
#[must_use]
pub fn decode_key(key: &[u8]) -> Option<(Bytes, &[u8])> {
    let mut user_key = BytesMut::with_capacity(key.len());
    decode_key_into(key, &mut user_key).map(|rest| (user_key.freeze(), rest))
}

/// Appends the user's key of an engine's key to a buffer, and returns what follows it. `None` if it is not valid; the
/// buffer may then have a part of it.
pub fn decode_key_into<'k>(key: &'k [u8], user_key: &mut BytesMut) -> Option<&'k [u8]> {
    let (&TXN, mut rest) = key.split_first()? else { return None };
    loop {
        let (group, after) = rest.split_first_chunk::<GROUP_BYTES>()?;
        let (&marker, after) = after.split_first()?;
        rest = after;
        if marker == MORE {
            user_key.put_slice(group);
            continue;
        }
        let padding = usize::from(MORE - marker);
        let (last, zeros) = group.split_at(GROUP_BYTES.checked_sub(padding)?);
        user_key.put_slice(last);
        return zeros.iter().all(|byte| *byte == 0).then_some(rest);
    }
}

/// Returns the engine's key after all transactional keys.
#[must_use]
pub fn end() -> Bytes {
    Bytes::from_static(&[TXN + 1])
}

/// Returns the greatest key at which a region may be split that is not above `key`: a transactional key
/// without its timestamp, so that the versions of a key stay together; any other key as it is.
#[must_use]
pub fn split_key(key: &Bytes) -> Bytes {
    match decode_key(key) {
        Some((_, rest)) => key.slice(..key.len() - rest.len()),
        None => key.clone(),
    }
}

/// Returns the user's keys of a region: the first one, and the one after the last, where `None` means
/// no bound. `None` if the region has no transactional keys, or a bound that is not between two of them.
#[must_use]
pub fn decode_bounds(region: &Region) -> Option<(Bytes, Option<Bytes>)> {
    let (first, behind) = (Bytes::from_static(&[TXN]), end());
    let is_past = region.start >= behind;
    let is_before = !region.end.is_empty() && region.end <= first;
    if is_past || is_before {
        return None;
    }
    let user_key = |bound: &Bytes| match decode_key(bound) {
        Some((user_key, [])) => Some(user_key),
        _ => None,
    };
    let start = if region.start <= first { Bytes::new() } else { user_key(&region.start)? };
    let is_unbounded = region.end.is_empty() || region.end >= behind;
    let end = if is_unbounded { None } else { Some(user_key(&region.end)?) };
    Some((start, end))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_lookup_key_is_the_same_on_the_stack_and_on_the_heap() {
        for len in 0..2 * LOOKUP_BYTES {
            let key = vec![7; len];
            assert_eq!(decode_key(&lookup_key(&key)), Some((key.into(), &[][..])));
        }
    }

    #[test]
    fn a_key_is_encoded_as_drawn() {
        assert_eq!(&encode_key(b"")[..], b"x\0\0\0\0\0\0\0\0\xf7");
        assert_eq!(&encode_key(b"abc")[..], b"xabc\0\0\0\0\0\xfa");
        assert_eq!(&encode_key(b"abcdefgh")[..], b"xabcdefgh\xff\0\0\0\0\0\0\0\0\xf7");
        let longest = encode_key(&[1; KEY_BYTES_MAX]);
        assert!(longest.len() + 8 <= usize::from(u16::MAX));
    }

    proptest! {
        #[test]
        fn keys_come_back_in_the_same_order(
            one in prop::collection::vec(0_u8..3, 0..20),
            other in prop::collection::vec(0_u8..3, 0..20),
            behind in prop::collection::vec(any::<u8>(), 8),
        ) {
            let with_timestamp = [&encode_key(&one)[..], &behind].concat();
            prop_assert_eq!(decode_key(&with_timestamp), Some((one.clone().into(), &behind[..])));
            prop_assert_eq!(&[&lookup_key(&one)[..], &behind].concat(), &with_timestamp);
            prop_assert_eq!(split_key(&with_timestamp.clone().into()), encode_key(&one));
            prop_assert_eq!(one.cmp(&other), encode_key(&one).cmp(&encode_key(&other)));
            // No other key is between a key and its versions.
            prop_assert_eq!(one < other, with_timestamp < encode_key(&other).to_vec());
        }

        #[test]
        fn no_bytes_panic(bytes in prop::collection::vec(prop_oneof![Just(b'x'), any::<u8>()], 0..30)) {
            if let Some((user_key, rest)) = decode_key(&bytes) {
                prop_assert_eq!([&encode_key(&user_key)[..], rest].concat(), bytes);
            }
        }
    }

    #[test]
    fn bounds_of_a_region_are_those_of_its_transactional_keys() {
        let bounds =
            |start: Bytes, end: Bytes| decode_bounds(&Region { start, end, ..Region::default() });
        let b = Bytes::from_static;
        assert_eq!(bounds(b(b""), b(b"")), Some((b(b""), None)));
        assert_eq!(bounds(b(b"r"), b(b"y")), Some((b(b""), None)));
        let (one, other) = (encode_key(b"b"), encode_key(b"d"));
        assert_eq!(bounds(one.clone(), other), Some((b(b"b"), Some(b(b"d")))));
        assert_eq!(bounds(b(b"y"), b(b"")), None);
        assert_eq!(bounds(b(b""), b(b"rz")), None);
        let version = [&one[..], &[0; 8]].concat();
        assert_eq!(bounds(version.into(), b(b"")), None, "it would part the versions of a key");
    }
}
