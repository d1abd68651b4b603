//! Snapshots in transfer to a peer: [`Outgoing`].

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::Arc;

use mark::mark;
use proto::peer::{RegionId, SnapshotChunk};
use raft::{Message, NodeId};

use super::{ChunkTask, Cursor, Source};

/// A snapshot in transfer to a peer. At most `window` chunks are read and not acknowledged.
#[derive(Debug)]
pub(crate) struct Outgoing {
    region: RegionId,
    to: NodeId,
    pub(crate) snapshot: u64,
    /// Number of the transfer, which distinguishes its chunks from those of an earlier one.
    pub(crate) attempt: u64,
    /// Raft message, sent with the first chunk.
    message: Message,
    /// Position of the next chunk; `None` while a task reads, or after the last chunk.
    cursor: Option<Cursor>,
    /// Unacknowledged chunks in order.
    unacked: VecDeque<SnapshotChunk>,
    /// Number of the first unacknowledged chunk.
    next: u32,
    window: usize,
    /// Whether all chunks were read.
    is_read: bool,
    /// Ticks since the last acknowledgement.
    silent_ticks: u32,
    /// Ticks since the last repetition.
    resend_ticks: u32,
}

/// Result of a tick.
pub(crate) enum TickResult {
    /// Nothing to do.
    Wait,
    /// These chunks are to be repeated.
    Resend(Vec<SnapshotChunk>),
    /// The receiver was silent for too long.
    GiveUp,
}

impl Outgoing {
    pub(crate) fn new(
        (region, to, attempt): (RegionId, NodeId, u64),
        message: Message,
        source: &Arc<Source>,
        (chunk_bytes, window): (usize, usize),
    ) -> Outgoing {
        Outgoing {
            region,
            to,
            snapshot: source.meta.snapshot,
            attempt,
            message,
            cursor: Some(Cursor::with_offer(Arc::clone(source), chunk_bytes, window)),
            unacked: VecDeque::new(),
            next: 0,
            window,
            is_read: false,
            silent_ticks: 0,
            resend_ticks: 0,
        }
    }

    /// Returns the task that reads the next chunk, and moves the cursor into it.
    ///
    /// Returns `None` if all chunks are read, if `window` chunks are unacknowledged, or if another
    /// task has the cursor.
    pub(crate) fn next_task(&mut self) -> Option<ChunkTask> {
        // stage 2c
        if self.is_read || self.unacked.len() >= self.window {
            return None;
        }
        let cursor = self.cursor.take()?;
        Some(ChunkTask { region: self.region, to: Some(self.to), attempt: self.attempt, cursor })
    }

    /// Takes back the cursor with the chunk that it has read, and returns the chunk for sending; `None`
    /// if the receiver has it from an earlier transfer.
    pub(crate) fn read(&mut self, cursor: Cursor, chunk: SnapshotChunk) -> Option<SnapshotChunk> {
        self.cursor = Some(cursor);
        if chunk.number < self.next && !chunk.last {
            mark!("a transfer goes on where an earlier one ended");
            return None;
        }
        Some(self.send(chunk))
    }

    /// Completes a chunk for sending, and keeps a copy in `unacked`.
    ///
    /// Note in `is_read` whether it is the last. Chunk 0 carries the raft `message`.
    fn send(&mut self, mut chunk: SnapshotChunk) -> SnapshotChunk {
        // stage 2c
        self.is_read = chunk.last;
        if chunk.number == 0 {
            chunk.message = Some(self.message.clone());
        }
        self.unacked.push_back(chunk.clone());
        chunk
    }

    /// Handles the receiver's report that it has all chunks below `next`. Returns whether all are
    /// read and acknowledged.
    ///
    /// Drop those chunks from `unacked`, never lower `self.next`, and reset `silent_ticks`.
    /// Progress also resets `resend_ticks`. A repeated `next` means that a chunk arrived out of
    /// order, so make the next tick resend.
    pub(crate) fn acked(&mut self, next: u32) -> bool {
        // stage 2c
        self.silent_ticks = 0;
        self.resend_ticks = match next.cmp(&self.next) {
            Ordering::Greater => 0,
            // A chunk arrived out of order: resend the missing one on the next tick.
            Ordering::Equal => u32::MAX,
            Ordering::Less => self.resend_ticks,
        };
        while self.unacked.front().is_some_and(|chunk| chunk.number < next) {
            self.unacked.pop_front();
        }
        self.next = self.next.max(next);
        self.is_read && self.unacked.is_empty()
    }

    /// Advances both timers by one tick.
    ///
    /// Returns `GiveUp` after `give_up` ticks without an acknowledgement. Otherwise, once
    /// `resend_ticks` reaches `resend` and chunks are unacknowledged, restarts that timer and
    /// returns `Resend` with all of them. `acked` may have set the timer to its maximum, so
    /// saturate.
    pub(crate) fn tick(&mut self, resend: u32, give_up: u32) -> TickResult {
        // stage 2c
        self.silent_ticks += 1;
        self.resend_ticks = self.resend_ticks.saturating_add(1);
        if self.silent_ticks >= give_up {
            return TickResult::GiveUp;
        }
        if self.resend_ticks >= resend && !self.unacked.is_empty() {
            self.resend_ticks = 0;
            return TickResult::Resend(self.unacked.iter().cloned().collect());
        }
        TickResult::Wait
    }
}
