//! Zeros that are written ahead of a log: [`Zeros`].
//!
//! The first sync of a block that was only allocated must also write the file's metadata. With zeros ahead, one sync
//! does that for many.

use std::ops::Range;

use wal::File;

/// Maximum bytes of a synced group for which writing every block twice costs less than the metadata.
const GROUP_BYTES_MAX: u64 = 64 << 10;

/// Zeros are written up to the next multiple of this number of bytes.
const STEP: u64 = 256 << 10;

const PAGE: [u8; 4 << 10] = [0; 4 << 10];

/// Whether all bytes are zeros.
pub(crate) fn are_zeros(bytes: &[u8]) -> bool {
    bytes.chunks(PAGE.len()).all(|chunk| PAGE.starts_with(chunk))
}

/// The end offset of the zeros in one file.
#[derive(Debug, Default)]
pub(crate) struct Zeros(u64);

impl Zeros {
    /// Writes zeros after the place of a group that is about to be synced, within the `allocated` bytes of the file.
    /// A full disk is no error, since the zeros only save time.
    pub(crate) fn write(
        &mut self,
        file: &dyn File,
        group: Range<u64>,
        allocated: u64,
    ) -> std::io::Result<()> {
        if group.end <= self.0 || !(1..=GROUP_BYTES_MAX).contains(&(group.end - group.start)) {
            return Ok(());
        }
        self.0 = group.end.next_multiple_of(STEP);
        let page = PAGE.len() as u64;
        let mut pages = group.end.div_ceil(page)..self.0.min(allocated) / page;
        match pages.try_for_each(|number| file.write_all_at(&PAGE, number * page)) {
            Err(error) if wal::is_exhausted(&error) => Ok(()),
            written => written,
        }
    }
}
