//! A segment: a file of frames, and its metadata.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use wal::File;

use super::frame::Salt;
use super::segment_head::{Listed, SEGMENT_HEAD, SegmentHead};
use crate::folder::{Folder, corrupt, failed};
use crate::{Error, Result};

/// An open segment.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) id: NonZeroU32,
    pub(super) head: SegmentHead,
    pub(super) salt: Salt,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    /// Where the next frame of the newest segment goes; where the seal of a sealed one begins.
    pub(super) end: AtomicU64,
    /// No put in it was overwritten by a batch up to this one: the number in the head, or a later
    /// one that was found out since.
    pub(super) clean_seq: AtomicU64,
    /// The sequence number of the newest batch in it; of a sealed one.
    pub(super) last_seq: AtomicU64,
    /// Bytes of records that put.
    pub(super) puts: AtomicU64,
    /// Bytes of those of them that were written to [`Cf::Lock`](crate::Cf::Lock) since the start.
    pub(super) locks: AtomicU64,
    /// Bytes of the puts that are the newest of their key.
    pub(super) live: AtomicU64,
    /// Bytes of tombstone records.
    pub(super) removals: AtomicU64,
    /// Whether a hint file stands beside it.
    pub(super) hinted: AtomicBool,
    /// Whether a read found a damaged record in it.
    pub(super) is_unreadable: AtomicBool,
    /// Bytes of live records when a merge last found a needed one damaged; 0 if none did. The segment is
    /// left alone while as much is live. `u64::MAX` without a hint, for then all of it stays.
    pub(super) damaged: AtomicU64,
}

impl Segment {
    pub(super) fn new(folder: &Folder, head: SegmentHead, file: Arc<dyn File>) -> Segment {
        Segment {
            id: head.listed.id,
            head,
            salt: Salt::new(head.uid, head.listed.id.get()),
            path: folder.segment(head.listed.id),
            file,
            end: AtomicU64::new(SEGMENT_HEAD as u64),
            clean_seq: AtomicU64::new(head.clean_seq),
            last_seq: AtomicU64::new(0),
            puts: AtomicU64::new(0),
            locks: AtomicU64::new(0),
            live: AtomicU64::new(0),
            removals: AtomicU64::new(0),
            hinted: AtomicBool::new(false),
            is_unreadable: AtomicBool::new(false),
            damaged: AtomicU64::new(0),
        }
    }

    /// Creates the file of a segment, with its head, durably.
    pub(super) fn create(folder: &Folder, head: SegmentHead, allocate: u64) -> Result<Segment> {
        let path = folder.segment(head.listed.id);
        let file = folder.create(&path)?;
        let made = file
            .allocate(allocate.max(SEGMENT_HEAD as u64))
            .and_then(|()| file.write_all_at(&head.encode(), 0))
            .and_then(|()| file.sync_data())
            .map_err(|e| failed("create the segment", &path, e))
            .and_then(|()| folder.sync());
        if let Err(error) = made {
            // Nothing refers to the file; if it stays, the next start removes it.
            let _ = folder.remove(&path);
            return Err(error);
        }
        Ok(Segment::new(folder, head, file))
    }

    /// Opens the file of a segment, and checks its head.
    pub(super) fn open(
        folder: &Folder,
        listed: Listed,
        uid: u64,
        mode: wal::OpenMode,
    ) -> Result<Segment> {
        let path = folder.segment(listed.id);
        let file = folder.fs.open(&path, mode).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => corrupt(&path, 0, "the segment is missing"),
            _ => failed("open the segment", &path, error),
        })?;
        let mut bytes = [0; SEGMENT_HEAD];
        file.read_exact_at(&mut bytes, 0).map_err(|error| match error.kind() {
            std::io::ErrorKind::UnexpectedEof => corrupt(&path, 0, "the segment has no head"),
            _ => failed("read the segment", &path, error),
        })?;
        let head = SegmentHead::decode(&bytes).map_err(|reason| corrupt(&path, 0, reason))?;
        if head.uid != uid || head.listed != listed {
            return Err(corrupt(&path, 0, "the segment belongs to another folder or place"));
        }
        Ok(Segment::new(folder, head, file))
    }

    pub(super) fn corrupt(&self, offset: u64, reason: impl Into<String>) -> Error {
        corrupt(&self.path, offset, reason)
    }

    pub(super) fn failed(&self, action: &'static str, source: std::io::Error) -> Error {
        failed(action, &self.path, source)
    }

    /// The error for a failed sync. It is never retryable, even if the cause is a full disk.
    pub(super) fn sync_failed(&self, action: &'static str, source: std::io::Error) -> Error {
        Error::Io { action, file: self.path.clone(), source }
    }

    /// Whether a merge would meet the damage again that the last one met.
    pub(super) fn is_left_alone(&self) -> bool {
        match self.damaged.load(Ordering::Relaxed) {
            0 => false,
            u64::MAX => true,
            live => self.live().max(1) >= live,
        }
    }

    /// Bytes of records that are the newest of their key.
    pub(super) fn live(&self) -> u64 {
        self.live.load(Ordering::Relaxed)
    }

    /// Bytes of records that were overwritten or removed.
    pub(super) fn dead(&self) -> u64 {
        self.puts.load(Ordering::Relaxed).saturating_sub(self.live.load(Ordering::Relaxed))
    }

    /// Whether locks are at least half of its live bytes, even if none of its other puts is dead.
    pub(super) fn is_of_locks(&self) -> bool {
        let [puts, locks] = [&self.puts, &self.locks].map(|it| it.load(Ordering::Relaxed));
        self.live() > 2 * puts.saturating_sub(locks)
    }

    /// Estimates the bytes that a merge copies: frames are dropped with their records.
    pub(super) fn needed(&self) -> u64 {
        let removals = self.removals.load(Ordering::Relaxed);
        let all = self.puts.load(Ordering::Relaxed) + removals;
        let kept = self.live.load(Ordering::Relaxed).min(all) + removals;
        (self.len() as f64 * kept as f64 / all.max(1) as f64) as u64
    }

    /// Whether no put in it is hidden by a removal at `seq`.
    pub(super) fn holds_nothing_before(&self, seq: u64) -> bool {
        self.head.first_seq > seq || self.clean_seq.load(Ordering::Relaxed) >= seq
    }

    /// The size in bytes.
    pub(super) fn len(&self) -> u64 {
        self.end.load(Ordering::Relaxed)
    }
}

/// All segments that readers may need, by number.
#[derive(Clone, Debug, Default)]
pub(super) struct Segments(Vec<Arc<Segment>>);

impl Segments {
    pub(super) fn get(&self, id: NonZeroU32) -> Option<&Arc<Segment>> {
        self.0.binary_search_by_key(&id, |segment| segment.id).ok().map(|i| &self.0[i])
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Segment>> {
        self.0.iter()
    }

    pub(super) fn insert(&mut self, segment: Arc<Segment>) {
        match self.0.binary_search_by_key(&segment.id, |other| other.id) {
            Ok(i) => self.0[i] = segment,
            Err(i) => self.0.insert(i, segment),
        }
    }

    pub(super) fn remove(&mut self, ids: &[NonZeroU32]) {
        self.0.retain(|segment| !ids.contains(&segment.id));
    }
}
