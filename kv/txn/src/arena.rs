//! Keys and values that share their allocations: [`Arena`].

use bytes::{Bytes, BytesMut};

/// Bytes of one allocation. An engine that keeps a value as it is keeps that much alive.
const BLOCK_BYTES: usize = 8 << 10;

/// The unused rest of the last allocation.
#[derive(Debug, Default)]
pub(crate) struct Arena(BytesMut);

impl Arena {
    /// Returns what `fill` appends, which should be at most `len` bytes.
    pub(crate) fn add(&mut self, len: usize, fill: impl FnOnce(&mut BytesMut)) -> Bytes {
        if self.0.capacity() < len {
            self.0 = BytesMut::with_capacity(len.max(BLOCK_BYTES));
        }
        fill(&mut self.0);
        self.0.split().freeze()
    }
}
