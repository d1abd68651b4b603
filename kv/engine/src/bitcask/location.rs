//! Where a value is.

use std::num::NonZeroU32;

use crate::Prefix;

/// The place of a record on disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Location {
    /// The number of the segment.
    pub(super) segment: NonZeroU32,
    /// Where the record starts in the segment.
    pub(super) offset: u32,
    /// The size of the value in bytes.
    pub(super) value_len: u32,
    /// A copy of the value's first bytes; `None` if the segment's hint has none. Comparisons ignore it.
    pub(super) prefix: Option<Prefix>,
}

impl Location {
    /// Creates a location without a prefix.
    pub(super) fn new(segment: NonZeroU32, offset: u32, value_len: u32) -> Location {
        Location { segment, offset, value_len, prefix: None }
    }

    /// Returns the fields that identify the record.
    pub(super) fn id(&self) -> RecordId {
        (self.segment, self.offset, self.value_len)
    }
}

/// The segment, the offset and the value's size.
pub(super) type RecordId = (NonZeroU32, u32, u32);

impl PartialEq for Location {
    fn eq(&self, other: &Location) -> bool {
        self.id() == other.id()
    }
}
