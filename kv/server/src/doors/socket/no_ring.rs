//! Replaces the ring on systems without io_uring. Creating it always fails.

use std::io;

use slab::Slab;

use super::transfer::Transfer;

pub(super) enum Ring {}

impl Ring {
    pub(super) fn new(_: u32) -> io::Result<Ring> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn perform(self, _: &mut Slab<Transfer>, _: &[usize]) -> io::Result<Ring> {
        match self {}
    }
}
