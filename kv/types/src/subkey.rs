//! The subkey of an element that a command looks up or writes: [`Subkey`].

use smallvec::SmallVec;

/// Maximum length that needs no allocation.
const INLINE_BYTES: usize = 64;

pub(crate) type Subkey = SmallVec<u8, INLINE_BYTES>;

/// Concatenates parts. It is inlined, so that those of a fixed length are copied without a call.
#[inline(always)]
pub(crate) fn subkey_of<const N: usize>(parts: [&[u8]; N]) -> Subkey {
    if parts.iter().map(|part| part.len()).sum::<usize>() > INLINE_BYTES {
        return parts.concat().into();
    }
    let (mut inline, mut len) = ([0; INLINE_BYTES], 0);
    for part in parts {
        inline[len..][..part.len()].copy_from_slice(part);
        len += part.len();
    }
    Subkey::inline_with_length(inline, len)
}
