//! Storage of a raft group on the wal: [`PeerStorage`].
//!
//! It reads durable entries only; entries that are not durable or not applied are in the raft node's
//! memory.

use std::cell::Cell;

use proto::peer::RegionId;
use raft::{
    BATCH_ENTRIES_MAX, Entries, EntryId, HardState, Index, InitialState, Membership, Snapshot,
    Storage, StorageError, Term,
};
use wal::{GroupId, WalReader};

use crate::entry::LogEntry;
use crate::format;
use crate::log_read::{LogRead, LogReadDone, Wanted, read};

/// The log of one region in the wal.
#[derive(Debug)]
pub(crate) struct PeerStorage {
    reader: WalReader<LogEntry>,
    region: RegionId,
    /// The last truncated entry.
    pub(crate) truncated: EntryId,
    /// State that the node starts with; `None` once it has.
    initial: Option<Box<(HardState, Membership)>>,
    faulty: Vec<Index>,
    /// Whether the terms of damaged entries are known.
    knows_terms: bool,
    /// Snapshot for followers that need truncated entries.
    pub(crate) snapshot: Option<Box<Snapshot>>,
    /// Whether the node requested a snapshot that did not exist.
    wanted: Cell<bool>,
    /// Whether entries for a follower are read from the disk at once, instead of by a [`LogRead`].
    pub(crate) may_wait: bool,
    reads: Vec<OldEntries>,
}

/// Entries for a follower that are not in memory.
#[derive(Debug)]
struct OldEntries {
    lo: Index,
    /// `None` once the read has begun.
    wanted: Option<Wanted>,
    /// `None` until it has ended.
    entries: Option<Result<Entries, StorageError>>,
    ticks: u32,
}

/// Initial state of a peer's log.
#[derive(Debug, Default)]
pub(crate) struct Start {
    pub(crate) truncated: EntryId,
    pub(crate) hard_state: HardState,
    pub(crate) membership: Membership,
    pub(crate) faulty: Vec<Index>,
    /// Whether the terms of damaged entries are known: recovery gave up no range as a whole.
    pub(crate) knows_terms: bool,
}

impl PeerStorage {
    pub(crate) fn new(reader: WalReader<LogEntry>, region: RegionId, start: Start) -> PeerStorage {
        PeerStorage {
            reader,
            region,
            truncated: start.truncated,
            initial: Some(Box::new((start.hard_state, start.membership))),
            faulty: start.faulty,
            knows_terms: start.knows_terms,
            snapshot: None,
            wanted: Cell::new(false),
            may_wait: true,
            reads: Vec::new(),
        }
    }

    /// Forgets what only the start of the node needs.
    pub(crate) fn started(&mut self) {
        self.initial = None;
    }

    /// Returns the damaged entries, ascending.
    pub(crate) fn damaged(&self) -> &[Index] {
        &self.faulty
    }

    /// Whether a snapshot was requested since the last call.
    pub(crate) fn take_wanted(&mut self) -> bool {
        self.wanted.take()
    }

    /// Whether the node has asked for entries whose read has not begun.
    pub(crate) fn wants_entries(&self) -> bool {
        self.reads.iter().any(|it| it.wanted.is_some())
    }

    /// Whether entries are being read, or wait for the node.
    pub(crate) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Returns the reads that have not begun.
    pub(crate) fn begin_reads(&mut self) -> impl Iterator<Item = LogRead> + '_ {
        let wanted = self.reads.iter_mut().filter_map(|it| it.wanted.take());
        wanted.map(|wanted| LogRead { reader: self.reader.clone(), region: self.region, wanted })
    }

    /// Keeps the result of a read for the node, even of one that was given up.
    pub(crate) fn read_done(&mut self, LogReadDone { lo, entries, .. }: LogReadDone) {
        self.reads.retain(|it| it.lo != lo);
        self.reads.push(OldEntries { lo, wanted: None, entries: Some(entries), ticks: 0 });
    }

    /// Forgets reads after `patience` ticks: they were lost, or nobody needs their entries.
    pub(crate) fn tick(&mut self, patience: u32) {
        self.reads.iter_mut().for_each(|it| it.ticks += 1);
        self.reads.retain(|it| it.ticks <= patience);
        if self.reads.is_empty() {
            self.reads = Vec::new();
        }
    }

    fn group(&self) -> GroupId {
        format::group(self.region)
    }

    fn wanted(&self, lo: Index, hi: Index, max_bytes: u64) -> Wanted {
        let hi = hi.min(self.last_index().next()).min(lo.plus(BATCH_ENTRIES_MAX as u64));
        Wanted { lo, hi, max_bytes }
    }

    /// Records that entries from an index on were overwritten.
    pub(crate) fn replaced_from(&mut self, first: Index) {
        self.faulty.retain(|faulty| *faulty < first);
    }

    /// Records that damaged entries were repaired.
    pub(crate) fn repaired(&mut self, repaired: &[Index]) {
        self.faulty.retain(|faulty| !repaired.contains(faulty));
    }

    /// Records that the log begins after an entry.
    pub(crate) fn truncated_to(&mut self, id: EntryId) {
        self.truncated = id;
        self.faulty.retain(|faulty| *faulty > id.index);
        if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.last.index < id.index) {
            self.snapshot = None;
        }
    }

    fn check(&self, index: Index) -> Result<(), StorageError> {
        if index <= self.truncated.index {
            return Err(StorageError::Compacted { up_to: self.truncated.index });
        }
        match self.last_index() {
            last if index > last => Err(StorageError::Unavailable { last }),
            _ => Ok(()),
        }
    }

    /// Like `check`, and fails for an entry that recovery gave up, whose term is only a guess.
    fn check_term(&self, index: Index) -> Result<(), StorageError> {
        self.check(index)?;
        match !self.knows_terms && self.faulty.contains(&index) {
            true => Err(StorageError::Faulty { index }),
            false => Ok(()),
        }
    }
}

impl Storage for PeerStorage {
    fn initial_state(&self) -> Result<InitialState, StorageError> {
        let started = StorageError::Failed("the node has started already");
        let (hard_state, membership) = (**self.initial.as_ref().ok_or(started)?).clone();
        Ok(InitialState { hard_state, membership, faulty: self.faulty.clone() })
    }

    /// Reads durable entries from `lo` to before `hi`, within `max_bytes` but at least one.
    ///
    /// `check` fails for a `lo` outside the log, `wanted` bounds the range, and the function `read`
    /// fetches it from the wal.
    fn entries(&self, lo: Index, hi: Index, max_bytes: u64) -> Result<Entries, StorageError> {
        // stage 2b
        self.check(lo)?;
        read(&self.reader, self.region, self.wanted(lo, hi, max_bytes))
    }

    fn entries_nowait(
        &mut self,
        lo: Index,
        hi: Index,
        max_bytes: u64,
    ) -> Option<Result<Entries, StorageError>> {
        let wanted = self.wanted(lo, hi, max_bytes);
        let is_cached = || self.reader.is_cached(self.group(), lo.0..wanted.hi.0, max_bytes);
        if self.may_wait || self.check(lo).is_err() || is_cached() {
            return Some(self.entries(lo, hi, max_bytes));
        }
        if let Some(place) = self.reads.iter().position(|it| it.lo == lo) {
            let read = self.reads[place].entries.take()?;
            self.reads.swap_remove(place);
            // Another leader may have replaced the entries since, and a snapshot the whole log.
            let is_current = match &read {
                Ok(entries) => {
                    entries.last_id().index < hi
                        && self.term(entries.last_id().index) == Ok(entries.last_id().term)
                }
                Err(error) => {
                    matches!(error, StorageError::Faulty { .. } | StorageError::Failed(_))
                }
            };
            if is_current {
                return Some(read);
            }
        }
        self.reads.push(OldEntries { lo, wanted: Some(wanted), entries: None, ticks: 0 });
        None
    }

    /// Returns the term of an entry, from the wal's index in memory (`self.reader.term`).
    ///
    /// The last truncated entry still has a term, in `self.truncated`: raft needs it as `prev`. Any
    /// other index must pass `check_term`. An entry that the wal lacks is `Unavailable`.
    fn term(&self, index: Index) -> Result<Term, StorageError> {
        // stage 2b
        if index == self.truncated.index {
            return Ok(self.truncated.term);
        }
        self.check_term(index)?;
        let term = self.reader.term(self.group(), index.0);
        term.map(Term).ok_or(StorageError::Unavailable { last: self.last_index() })
    }

    /// Returns the index after the last truncated entry, even if the log is empty.
    fn first_index(&self) -> Index {
        self.truncated.index.next()
    }

    /// Returns the last index of this region's group in the wal, or the last truncated one if that
    /// is higher or the group has no entries.
    fn last_index(&self) -> Index {
        // stage 2b
        let last = self.reader.last_index(self.group()).map_or(Index(0), Index);
        last.max(self.truncated.index)
    }

    fn snapshot(&self) -> Result<Snapshot, StorageError> {
        match &self.snapshot {
            Some(snapshot) if snapshot.last.index >= self.truncated.index => {
                Ok((**snapshot).clone())
            }
            _ => {
                self.wanted.set(true);
                Err(StorageError::SnapshotNotReady)
            }
        }
    }
}
