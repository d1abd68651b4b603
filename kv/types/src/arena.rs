//! Headers and bounds of spans that share allocations: [`joined`].
//!
//! As vectors, each would take one allocation, and another when it is first cloned.

use std::cell::RefCell;

use bytes::{Bytes, BytesMut};

/// Size of a shared buffer in bytes. It is small, since any one of its slices keeps it allocated.
const BUFFER_BYTES: usize = 1024;

thread_local! {
    /// The unused rest of the newest buffer.
    static FREE: RefCell<BytesMut> = RefCell::default();
}

/// Concatenates parts. It is inlined, so that those of a fixed length are copied without a call.
#[inline(always)]
pub(crate) fn joined<const N: usize>(parts: [&[u8]; N]) -> Bytes {
    let mut out = take(parts.iter().map(|part| part.len()).sum());
    for part in parts {
        out.extend_from_slice(part);
    }
    out.freeze()
}

/// Returns an empty buffer with room for `bytes`.
fn take(bytes: usize) -> BytesMut {
    if bytes > BUFFER_BYTES / 4 {
        return BytesMut::with_capacity(bytes);
    }
    FREE.with_borrow_mut(|free| {
        if free.capacity() < bytes {
            *free = BytesMut::with_capacity(BUFFER_BYTES);
        }
        let rest = free.split_off(bytes);
        std::mem::replace(free, rest)
    })
}
