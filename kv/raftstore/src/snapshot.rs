//! Snapshots of a region: read from a view, sent in chunks, received, checked.
//!
//! ```text
//!  sender                                                  receiver
//!  raft wants one -> Task::Snapshot -> a view
//!  raft sends it  -> ChunkTask (any thread) -> Chunk ---->  in order? crc? -> Task::Stage
//!                                    ^      <---- ChunkAck
//!                                    `- a window of chunks; those not acknowledged are sent again
//!                                                  last --> raft takes it -> Task::Install
//! ```
//!
//! Nothing is read on the thread of the store. An interrupted transfer resumes with the first chunk
//! that the receiver lacks, or is given up after `snapshot_ticks`; raft then requests a new one.

mod incoming;
mod outgoing;
mod pairs;

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use engine::{Cf, Direction, Range, View};
use proto::peer::{RegionId, SnapshotChunk};
use raft::NodeId;

use crate::format::SnapshotMeta;
use pairs::put_pair;

pub(crate) use incoming::{ChunkVerdict, Incoming};
pub(crate) use outgoing::{Outgoing, TickResult};
pub(crate) use pairs::{Pair, take_pair};

/// Maximum bytes of the chunks that are sent before the receiver has answered. It refuses most snapshots while many stores
/// offer one.
const OFFER_CHUNK_BYTES: usize = 16 << 10;

/// View of a region, the source of a snapshot.
#[derive(Debug)]
pub struct Source {
    pub(crate) meta: SnapshotMeta,
    pub(crate) view: Arc<dyn View>,
    pub(crate) ranges: Vec<(Cf, Range)>,
}

/// Reads the next part of a region, on any thread that may wait for the disk: a chunk of a snapshot, or what is
/// compared with other peers.
#[derive(Debug)]
pub struct ChunkTask {
    pub(crate) region: RegionId,
    /// Receiver of the snapshot; `None` if only the checksum is wanted.
    pub(crate) to: Option<NodeId>,
    /// Number of the transfer, or of the computation of a checksum.
    pub(crate) attempt: u64,
    pub(crate) cursor: Cursor,
}

/// Result of a [`ChunkTask`], for [`crate::Store::chunk_read`].
#[derive(Debug)]
pub struct ChunkRead {
    pub(crate) region: RegionId,
    pub(crate) to: Option<NodeId>,
    pub(crate) attempt: u64,
    pub(crate) cursor: Cursor,
    pub(crate) chunk: engine::Result<SnapshotChunk>,
}

/// Position in the source of a snapshot.
#[derive(Debug)]
pub(crate) struct Cursor {
    pub(crate) source: Arc<Source>,
    /// Index of the range of the source that is being read, and the position in it.
    place: usize,
    start: Option<Bytes>,
    /// Pair whose value was cut, with the remaining bytes.
    cut: Option<(Cf, Bytes, Bytes)>,
    number: u32,
    crc: u32,
    chunk_bytes: usize,
    /// Number of the first chunk after the offer, and the value of `chunk_bytes` from then on.
    full_size: (u32, usize),
}

impl ChunkTask {
    /// Reads the chunk.
    #[must_use]
    pub fn run(mut self) -> ChunkRead {
        if self.cursor.number == self.cursor.full_size.0 {
            self.cursor.chunk_bytes = self.cursor.full_size.1;
        }
        let chunk = self.cursor.read();
        let ChunkTask { region, to, attempt, cursor } = self;
        ChunkRead { region, to, attempt, cursor, chunk }
    }
}

impl Cursor {
    pub(crate) fn new(source: Arc<Source>, chunk_bytes: usize) -> Cursor {
        Cursor::with_offer(source, chunk_bytes, 0)
    }

    /// Creates a cursor whose first `small` chunks have at most [`OFFER_CHUNK_BYTES`].
    fn with_offer(source: Arc<Source>, chunk_bytes: usize, small: usize) -> Cursor {
        let full_size = (u32::try_from(small).unwrap_or(u32::MAX), chunk_bytes);
        let chunk_bytes = if small == 0 { chunk_bytes } else { chunk_bytes.min(OFFER_CHUNK_BYTES) };
        Cursor {
            source,
            place: 0,
            start: None,
            cut: None,
            number: 0,
            crc: 0,
            chunk_bytes,
            full_size,
        }
    }

    /// Reads the next chunk, of about `chunk_bytes`, from the source's view.
    ///
    /// Begin with the rest of a `cut` value, if there is one. Then `put` the pairs of the source's
    /// ranges in order, resuming at `place` and `start`. Stop once the chunk is full, keeping the
    /// next key in `start`. A value that `put` cuts fills the chunk, and sets `start` too. Every
    /// pair must be sent exactly once.
    ///
    /// Chunks are numbered from 0. `crc` is the running CRC-32C of all data so far
    /// (`crc32c_append`), and `last` is set when no range and no cut value is left. `message` stays
    /// `None`.
    fn read(&mut self) -> engine::Result<SnapshotChunk> {
        // stage 2c
        let source = Arc::clone(&self.source);
        let mut data = BytesMut::new();
        if let Some((cf, key, value)) = self.cut.take() {
            self.put(&mut data, cf, key, value);
        }
        while self.cut.is_none()
            && let Some((cf, range)) = source.ranges.get(self.place)
        {
            let mut range = range.clone();
            if let Some(start) = self.start.take() {
                range.start = start;
            }
            for pair in source.view.iter(*cf, range, Direction::Forward) {
                let (key, value) = pair?;
                if data.len() >= self.chunk_bytes {
                    self.start = Some(key);
                    break;
                }
                self.put(&mut data, *cf, key, value);
            }
            if self.start.is_some() {
                break;
            }
            self.place += 1;
        }
        let last = self.place >= source.ranges.len() && self.cut.is_none();
        let data = data.freeze();
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let number = self.number;
        self.number += 1;
        let snapshot = source.meta.snapshot;
        Ok(SnapshotChunk { snapshot, number, last, crc: self.crc, message: None, data })
    }

    /// Adds a pair. A value that is larger than a chunk is cut: its first bytes end the chunk.
    fn put(&mut self, data: &mut BytesMut, cf: Cf, key: Bytes, mut value: Bytes) {
        if value.len() <= self.chunk_bytes {
            return put_pair(data, cf, &key, &value, false);
        }
        put_pair(data, cf, &key, &value.split_to(self.chunk_bytes), true);
        let mut next = BytesMut::with_capacity(key.len() + 1);
        next.put_slice(&key);
        next.put_u8(0);
        self.start = Some(next.freeze());
        self.cut = Some((cf, key, value));
    }
}
