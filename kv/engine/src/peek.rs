//! The result of a lookup that reads no value: [`Peek`].
//!
//! Many writes need only the beginning of the value that they replace, such as a score.

use std::ops::Deref;

/// The result of [`Engine::peek`](crate::Engine::peek) for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Peek {
    /// The key must be read.
    Unknown,
    /// The key has no value.
    Absent,
    /// The key has a value with this prefix.
    Present(Prefix),
}

/// The first [`Prefix::BYTES`] bytes of a value, or all of a shorter one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Prefix {
    len: u8,
    bytes: [u8; Prefix::BYTES],
}

impl Peek {
    /// Describes a value that has been read.
    #[inline]
    #[must_use]
    pub fn of(value: Option<&[u8]>) -> Peek {
        value.map_or(Peek::Absent, |value| Peek::Present(Prefix::of(value)))
    }
}

impl Prefix {
    /// Maximum length. With it, a version in bitcask's index takes 32 bytes.
    pub const BYTES: usize = 10;

    /// Copies the beginning of a value.
    #[inline]
    #[must_use]
    pub fn of(value: &[u8]) -> Prefix {
        // Neither arm calls `memcpy`.
        let bytes = match value.first_chunk() {
            Some(bytes) => *bytes,
            None => std::array::from_fn(|at| value.get(at).copied().unwrap_or(0)),
        };
        Prefix { len: value.len().min(Prefix::BYTES) as u8, bytes }
    }
}

impl Deref for Prefix {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len.into()]
    }
}
