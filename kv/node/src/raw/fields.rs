//! Fields of encoded commands: a byte string is its length as u32 BE, and its bytes.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use engine::Cf;

pub(super) fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u32(u32::try_from(bytes.len()).expect("keys and values are below 4 GiB"));
    out.put_slice(bytes);
}

pub(super) fn take_bytes(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}

pub(super) fn put_count(out: &mut BytesMut, count: usize) {
    out.put_u32(u32::try_from(count).expect("there are below 2^32 keys in memory"));
}

pub(super) fn put_key(out: &mut BytesMut, (cf, key): &(Cf, Bytes)) {
    out.put_u8(*cf as u8);
    put_bytes(out, key);
}

pub(super) fn take_key(rest: &mut Bytes) -> Option<(Cf, Bytes)> {
    Some((Cf::from_number(rest.try_get_u8().ok()?)?, take_bytes(rest)?))
}
