//! Work for the applier, and its results: [`Task`], [`Done`].

use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Write};
use proto::peer::{Region, RegionError, RegionId};
use raft::confchange::Change;
use raft::{Entries, Entry, EntryId, Index, Payload};
use smallvec::SmallVec;

use crate::collections::Few;
use crate::consistency::CompareEntry;
use crate::format::{AppliedState, MergeState, RegionState, SnapshotMeta};
use crate::machine::StateMachine;
use crate::merge::MergeEntry;
use crate::snapshot::Source;
use crate::split::Split;

/// Work for the applier, executed in the order in which the store returned it.
#[derive(Debug)]
pub enum Task<M: StateMachine> {
    /// Creates a region on this store.
    Create {
        /// Its state.
        state: RegionState,
        /// Its initial applied state.
        applied: AppliedState,
    },
    /// Executes committed entries.
    Apply {
        /// Their region.
        region: RegionId,
        /// The entries, in order.
        entries: Vec<Entries>,
        /// Local parts of the commands in entries that this store proposed.
        locals: Vec<(EntryId, Vec<Option<M::Local>>)>,
    },
    /// Executes the last entries of a region before another one takes its keys.
    Finish {
        /// The region.
        region: RegionId,
        /// Those entries that the region's own log has not handed over.
        entries: Vec<Entries>,
    },
    /// Stores a chunk of an incoming snapshot.
    Stage {
        /// The region.
        region: RegionId,
        /// The snapshot.
        snapshot: u64,
        /// The number of the chunk.
        number: u32,
        /// Its data.
        data: Bytes,
    },
    /// Removes the chunks of a snapshot.
    Unstage {
        /// The region.
        region: RegionId,
        /// The snapshot.
        snapshot: u64,
    },
    /// Replaces a region's data by a snapshot whose chunks are all staged.
    Install {
        /// Its metadata.
        meta: SnapshotMeta,
    },
    /// Removes a region with its data.
    Destroy {
        /// The region.
        region: RegionId,
    },
    /// Takes a view of a region as the source of a snapshot.
    Snapshot {
        /// The region.
        region: RegionId,
        /// Id of the snapshot.
        snapshot: u64,
    },
    /// Removes the stale ones of these derived keys.
    Collect(Vec<Bytes>),
    /// Makes all earlier writes durable.
    Flush,
}

/// Result of a task. It is passed to [`crate::Store::applied`].
#[derive(Debug)]
pub enum Done<R> {
    /// Entries were executed.
    Applied(Applied<R>),
    /// A snapshot was installed durably.
    Installed(SnapshotMeta),
    /// Entries of a region cannot be applied, since data that they need is unreadable, for this reason.
    /// The applier skips the region's entries until a snapshot is installed.
    Damaged(RegionId, String),
    /// A merge found no data of its source. The applier skips the region's entries until a snapshot is
    /// installed.
    Incomplete(RegionId),
    /// A region and its data were removed.
    Destroyed(RegionId),
    /// A view was taken; `None` if the region is not in the engine.
    Snapshot(RegionId, Option<Arc<Source>>),
    /// A view was taken after an entry at which the region's peers are compared.
    Checksum(RegionId, Source),
    /// All earlier writes are durable: of each region those up to this entry.
    Flushed(Vec<(RegionId, Index)>),
}

/// Result of executing entries.
#[derive(Debug)]
pub struct Applied<R> {
    /// Their region.
    pub region: RegionId,
    /// The last one.
    pub last: EntryId,
    /// Time of the last command of the region.
    pub(crate) time: u64,
    /// Results of the commands of each entry; entries without commands are not here.
    pub(crate) outcomes: Few<(EntryId, Few<CommandResult<R>>)>,
    /// Entries that change the region, with their results.
    pub(crate) changes: Vec<Changed>,
    pub(crate) written: Written,
    pub(crate) key_hashes: SmallVec<u32, 4>,
}

/// Hashes a key of the engine, as [`Applied::key_hashes`] does.
#[must_use]
pub fn key_hash(key: &[u8]) -> u32 {
    crc32c::crc32c(key)
}

/// The writes of executed commands to the column families of their region's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    /// Bytes of the keys and values that were set.
    pub bytes: u64,
    /// Number of keys that were set, without the locks of transactions.
    pub puts: u64,
    /// Number of keys that were removed, without the locks of transactions.
    pub deletes: u64,
    /// Number of ranges that were removed, without those of the locks of transactions.
    pub ranges: u64,
}

impl Written {
    /// Counts the writes of a batch to the column families of a machine.
    fn of<M: StateMachine>(batch: &Batch) -> Written {
        let (mut written, families) = (Written::default(), M::FAMILIES);
        for write in batch.writes() {
            match write {
                Write::Put { cf, key, value } if families.contains(cf) => {
                    written.bytes += (key.len() + value.len()) as u64;
                    written.puts += u64::from(*cf != Cf::Lock);
                }
                Write::Delete { cf, .. } if families.contains(cf) => {
                    written.deletes += u64::from(*cf != Cf::Lock)
                }
                Write::DeleteRange { cf, range } if families.contains(cf) => {
                    written.ranges += u64::from(*cf != Cf::Lock || M::reports(&range.start));
                }
                _ => {}
            }
        }
        written
    }
}

impl std::ops::AddAssign for Written {
    fn add_assign(&mut self, other: Written) {
        self.bytes += other.bytes;
        self.puts += other.puts;
        self.deletes += other.deletes;
        self.ranges += other.ranges;
    }
}

impl<R> Applied<R> {
    /// The result for a region that stays at the entry `last`.
    pub(crate) fn nothing(region: RegionId, last: EntryId) -> Applied<R> {
        let (outcomes, changes, written) = (Few::new(), Vec::new(), Written::default());
        Applied { region, last, time: 0, outcomes, changes, written, key_hashes: SmallVec::new() }
    }

    /// Returns the writes of the entries.
    #[must_use]
    pub fn written(&self) -> Written {
        self.written
    }

    /// Returns the [`key_hash`] of each key that the entries have set or removed other than by a range, if the machine
    /// [reports](StateMachine::reports) it.
    #[must_use]
    pub fn key_hashes(&self) -> &[u32] {
        &self.key_hashes
    }

    /// Takes note of the writes of a batch to the column families of a machine.
    pub(crate) fn add_writes<M: StateMachine>(&mut self, batch: &Batch) {
        self.written += Written::of::<M>(batch);
        self.key_hashes.extend(batch.writes().iter().filter_map(|write| match write {
            Write::Put { cf, key, .. } | Write::Delete { cf, key } if M::FAMILIES.contains(cf) => {
                M::reports(key).then(|| key_hash(key))
            }
            _ => None,
        }));
    }

    /// Whether an entry changed the members or the range of the region, or tried to. Other peers may be waiting for
    /// this store to notice.
    #[must_use]
    pub fn changes_region(&self) -> bool {
        !self.changes.is_empty()
    }
}

/// Result of an entry that changes its region.
#[derive(Debug)]
pub(crate) struct Changed {
    pub(crate) id: EntryId,
    pub(crate) kind: ChangeKind,
    /// Reason why it did not take effect, if so.
    pub(crate) refused: Option<RegionError>,
    /// The region afterwards.
    pub(crate) region: Region,
    /// Its part in a merge afterwards.
    pub(crate) merge: MergeState,
}

/// Change of a region by an entry.
#[derive(Debug)]
pub(crate) enum ChangeKind {
    /// The members.
    Members(Arc<Change>),
    /// The range of keys: these regions split off.
    Split(Vec<Region>),
    /// The part in a merge.
    Merging,
    /// The range of keys: it has those of this region too.
    Merged(RegionId),
}

/// Result of a command.
pub(crate) type CommandResult<R> = std::result::Result<R, RegionError>;

impl<M: StateMachine> Task<M> {
    /// Returns the region if the task only executes commands, which touch no other region.
    pub(crate) fn commands_of(&self) -> Option<RegionId> {
        let Task::Apply { region, entries, .. } = self else { return None };
        let has_commands =
            |entry: &Entry| matches!(&entry.payload, Payload::Normal(data) if !is_of_region(data));
        entries.iter().flatten().all(has_commands).then_some(*region)
    }

    /// Bytes of entries and chunks that it keeps in memory until it is done.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        match self {
            Task::Apply { entries, .. } | Task::Finish { entries, .. } => {
                entries.iter().flatten().map(Entry::size_bytes).sum()
            }
            Task::Stage { data, .. } => data.len() as u64,
            _ => 0,
        }
    }
}

/// Whether an entry without commands concerns its whole region.
pub(crate) fn is_of_region(data: &[u8]) -> bool {
    Split::is_in(data) || MergeEntry::is_in(data) || CompareEntry::is_in(data)
}
