//! The interface of a log under test, and its size settings.

use anyhow::Result;

/// A log under test. Indexes of a group are appended in order, by one thread.
pub(crate) trait Log: Send + Sync {
    /// Appends entries of `data` from `index` on; durable afterwards if `sync`.
    fn append(&self, group: u64, index: u64, count: u64, data: &[u8], sync: bool) -> Result<()>;

    /// Drops the entries below `to`.
    fn compact(&self, group: u64, to: u64) -> Result<()>;

    /// Frees what it can, and compacts the groups that block it.
    fn purge(&self) -> Result<()>;
}

/// The sizes that both logs are set up with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub(crate) segment_bytes: u64,
    pub(crate) purge_bytes: u64,
    /// The alignment of our blocks.
    pub(crate) align: u64,
    /// Whether recovery checks every entry; ours only.
    pub(crate) verify_all: bool,
}

impl Sizes {
    pub(crate) fn usual(align: u64) -> Sizes {
        Sizes { segment_bytes: 64 << 20, purge_bytes: 256 << 20, align, verify_all: false }
    }

    pub(crate) fn unpurged(align: u64) -> Sizes {
        Sizes { segment_bytes: 64 << 20, purge_bytes: 1 << 40, align, verify_all: false }
    }

    pub(crate) fn small(align: u64) -> Sizes {
        Sizes { segment_bytes: 8 << 20, purge_bytes: 32 << 20, align, verify_all: false }
    }

    /// Returns the number of files to prepare before the load begins: all it will need, as in a
    /// long-running log. `None` disables preparation.
    pub(crate) fn prepared(self) -> Option<u64> {
        let files = self.purge_bytes / self.segment_bytes + 2;
        (files < 100).then_some(files)
    }
}
