//! Reads of old entries for a lagging follower, which may wait for the disk: [`LogRead`].

use proto::peer::RegionId;
use raft::{Entries, Index, StorageError};
use wal::WalReader;

use crate::entry::LogEntry;
use crate::format;

/// A read of the wal, to run on any thread.
#[derive(Debug)]
pub struct LogRead {
    pub(crate) reader: WalReader<LogEntry>,
    pub(crate) region: RegionId,
    pub(crate) wanted: Wanted,
}

/// Entries of a region: from `lo` on, below `hi`, within `max_bytes`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) lo: Index,
    pub(crate) hi: Index,
    pub(crate) max_bytes: u64,
}

/// Result of a [`LogRead`], for [`Store::log_read`](crate::Store::log_read).
#[derive(Debug)]
pub struct LogReadDone {
    pub(crate) region: RegionId,
    pub(crate) lo: Index,
    pub(crate) entries: Result<Entries, StorageError>,
}

impl LogRead {
    /// Reads the entries.
    #[must_use]
    pub fn run(self) -> LogReadDone {
        let LogRead { reader, region, wanted } = self;
        LogReadDone { region, lo: wanted.lo, entries: read(&reader, region, wanted) }
    }
}

/// Reads entries, up to the first damaged one.
pub(crate) fn read(
    reader: &WalReader<LogEntry>,
    region: RegionId,
    wanted: Wanted,
) -> Result<Entries, StorageError> {
    let Wanted { lo, hi, max_bytes } = wanted;
    let read = |hi: Index| reader.fetch(format::group(region), lo.0..hi.0, max_bytes);
    let entries = match read(hi) {
        Err(wal::Error::Faulty { index, .. } | wal::Error::Entry { index, .. }) if index > lo.0 => {
            read(Index(index))
        }
        other => other,
    };
    let entries = entries.map_err(failed)?;
    Ok(Entries::new(entries.into_iter().map(|entry| entry.0).collect()))
}

/// Converts an error of the wal for the raft node.
fn failed(error: wal::Error) -> StorageError {
    match error {
        wal::Error::Faulty { index, .. } | wal::Error::Entry { index, .. } => {
            StorageError::Faulty { index: Index(index) }
        }
        wal::Error::Compacted { first, .. } => {
            StorageError::Compacted { up_to: Index(first).prev() }
        }
        wal::Error::Unavailable { last, .. } => StorageError::Unavailable { last: Index(last) },
        _ => StorageError::Failed("the log cannot be read"),
    }
}
