//! How the keys of the raw API lie in the one key space of engines and regions.

use std::ops::Deref;

use bytes::{BufMut, Bytes, BytesMut};
use smallvec::SmallVec;

use crate::peer::Region;

/// First byte of every raw key. No key begins with the next byte, so that the two bound the raw
/// keys of a column family.
pub const RAW: u8 = b'r';

/// Encodes a user's key as the engine's key.
///
/// ```text
///  0      1
/// +------+------------------+
/// | 'r'  | user's key       |
/// +------+------------------+
/// ```
#[must_use]
pub fn encode_key(user_key: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + user_key.len());
    key.put_u8(RAW);
    key.put_slice(user_key);
    key.freeze()
}

/// Encodes the concatenated parts like [`encode_key`], but keeps a short key on the stack.
#[inline]
#[must_use]
pub fn lookup_key<const N: usize>(parts: [&[u8]; N]) -> impl Deref<Target = [u8]> + use<N> {
    let mut key = SmallVec::<u8, 128>::inline([RAW]);
    parts.into_iter().for_each(|part| key.extend(part));
    key
}

/// Whether an engine's key is one of the raw API.
#[must_use]
pub fn is_raw(key: &[u8]) -> bool {
    key.first() == Some(&RAW)
}

/// Decodes an engine's key to the user's key.
#[must_use]
pub fn decode_key(key: &Bytes) -> Bytes {
    key.slice(1.min(key.len())..)
}

/// Returns the user's keys of a region: the first one, and the one after the last, where `None` means
/// no bound. `None` if the region has no raw keys.
#[must_use]
pub fn decode_bounds(region: &Region) -> Option<(Bytes, Option<Bytes>)> {
    let (first, behind) = (encode_key(b""), raw_end());
    let is_past = region.start >= behind;
    let is_before = !region.end.is_empty() && region.end <= first;
    if is_past || is_before {
        return None;
    }
    let start = if region.start <= first { Bytes::new() } else { decode_key(&region.start) };
    let is_unbounded = region.end.is_empty() || region.end >= behind;
    Some((start, (!is_unbounded).then(|| decode_key(&region.end))))
}

/// Returns the engine's key after all raw keys.
#[must_use]
pub fn raw_end() -> Bytes {
    Bytes::from_static(&[RAW + 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_of_a_region_are_those_of_its_raw_keys() {
        let region = |start: &'static str, end: &'static str| Region {
            start: Bytes::from(start),
            end: Bytes::from(end),
            ..Region::default()
        };
        let bounds = |start, end| {
            let text = |key: Bytes| String::from_utf8(key.to_vec()).unwrap();
            let (start, end) = decode_bounds(&region(start, end))?;
            Some((text(start), end.map(text)))
        };
        let some = |start: &str, end: Option<&str>| Some((start.into(), end.map(str::to_owned)));
        assert_eq!(bounds("", ""), some("", None));
        assert_eq!(bounds("a", "z"), some("", None));
        assert_eq!(bounds("rb", "rd"), some("b", Some("d")));
        assert_eq!(bounds("r", "rd"), some("", Some("d")));
        assert_eq!(bounds("rb", "s"), some("b", None));
        assert_eq!(bounds("", "r"), None);
        assert_eq!(bounds("s", ""), None);
    }
}
