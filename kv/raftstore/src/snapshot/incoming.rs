//! Snapshots in reception: [`Incoming`].

use proto::peer::{RegionId, SnapshotChunk};
use raft::{Body, Message, NodeId};

use super::pairs::{CutPair, is_chunk};
use crate::format::{self, SnapshotMeta};

/// A snapshot that is being received, chunk by chunk.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub(crate) from: NodeId,
    pub(crate) snapshot: u64,
    pub(crate) meta: SnapshotMeta,
    message: Message,
    /// Number of the first missing chunk.
    pub(crate) next: u32,
    crc: u32,
    /// Pair whose value goes on in the next chunk.
    cut: Option<CutPair>,
    /// Ticks since the last new chunk.
    pub(crate) silent_ticks: u32,
    /// Bytes of the chunks that have found room.
    pub(crate) bytes: u64,
    /// Whether the next one has found none.
    pub(crate) lacks_room: bool,
}

/// Result of receiving a chunk.
#[derive(Debug)]
pub(crate) enum ChunkVerdict {
    /// The chunk is to be stored.
    Keep,
    /// The chunk is to be stored and was the last; raft may receive this message.
    Complete(Box<Message>),
    /// The chunk is a duplicate or out of order.
    Ignore,
    /// The chunk is damaged, or contradicts the first one.
    Refuse,
}

impl Incoming {
    /// Starts receiving a snapshot; `None` if `chunk` is not a valid first chunk. The caller then
    /// passes the chunk to `take`.
    ///
    /// It must have number 0, and a `Body::Snapshot` message from `from` whose data unpacks to a
    /// `SnapshotMeta`. That must agree with the chunk's snapshot id, with the message's last entry
    /// and membership, and with `region`, and its region must have peers. Nothing from the network
    /// may cause a panic.
    pub(crate) fn begin(from: NodeId, region: RegionId, chunk: &SnapshotChunk) -> Option<Incoming> {
        // stage 2c
        let message = chunk.message.clone()?;
        let Body::Snapshot(snapshot) = &message.body else { return None };
        let meta: SnapshotMeta = format::unpack(&snapshot.data)?;
        let sound = chunk.number == 0
            && message.from == from
            && meta.snapshot == chunk.snapshot
            && meta.last == snapshot.last
            && meta.state.membership == snapshot.membership
            && meta.state.region.id == region
            && !meta.state.region.peers.is_empty();
        sound.then_some(Incoming {
            from,
            snapshot: chunk.snapshot,
            meta,
            message,
            next: 0,
            crc: 0,
            cut: None,
            silent_ticks: 0,
            bytes: 0,
            lacks_room: false,
        })
    }

    /// Handles a chunk of this snapshot.
    pub(crate) fn take(&mut self, chunk: &SnapshotChunk) -> ChunkVerdict {
        if let Some(message) = &chunk.message {
            // Sent again by a leader of a later term.
            self.message.term = self.message.term.max(message.term);
        }
        self.verify(chunk)
    }

    /// Verifies a chunk of this snapshot, and says what to do with it.
    ///
    /// `Ignore` any chunk but number `next`. `Refuse` one whose running CRC-32C is wrong, whose
    /// data fails `is_chunk`, or that is the last but leaves a value `cut`. Otherwise advance `crc`
    /// and `next`, reset `silent_ticks`, and return `Keep`, or `Complete` with the raft message for
    /// the last chunk.
    fn verify(&mut self, chunk: &SnapshotChunk) -> ChunkVerdict {
        // stage 2c
        if chunk.number != self.next {
            return ChunkVerdict::Ignore;
        }
        let crc = crc32c::crc32c_append(self.crc, &chunk.data);
        let good = crc == chunk.crc && is_chunk(chunk.data.clone(), &mut self.cut);
        if !good || chunk.last && self.cut.is_some() {
            return ChunkVerdict::Refuse;
        }
        self.crc = crc;
        self.next += 1;
        self.silent_ticks = 0;
        match chunk.last {
            true => ChunkVerdict::Complete(Box::new(self.message.clone())),
            false => ChunkVerdict::Keep,
        }
    }
}
