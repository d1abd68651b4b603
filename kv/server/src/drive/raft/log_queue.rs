//! The way of a node's batches into the wal: [`LogQueue`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use node::{LogWrite, Report};
use raftstore::LogEntry;
use wal::{Durability, LogBatch, SharedWal};

use crate::drive::inbox::{Event, Inbox};
use crate::drive::metrics::ClusterMetrics;

/// Limit in bytes of unwritten batches, above which the node's output is not taken.
const BYTES_MAX: u64 = 32 << 20;

/// Limit in bytes of batches in the wal's own queue, which refuses more than twice as much. One output may be larger:
/// each shard adds up to the limit of a region.
const SUBMITTED_BYTES_MAX: u64 = 128 << 20;

/// Batches that are not written yet.
pub(super) struct LogQueue {
    wal: SharedWal<LogEntry>,
    /// Whether a write waits for the disk.
    durability: Durability,
    inbox: Arc<Inbox>,
    metrics: Arc<ClusterMetrics>,
    /// Batches that the wal does not have yet, each with the number that reports it, or 0.
    waiting: VecDeque<(LogBatch<LogEntry>, Durability, u64)>,
    submitted_bytes: u64,
}

impl LogQueue {
    pub(super) fn new(
        wal: SharedWal<LogEntry>,
        durability: Durability,
        inbox: Arc<Inbox>,
        metrics: Arc<ClusterMetrics>,
    ) -> LogQueue {
        LogQueue { wal, durability, inbox, metrics, waiting: VecDeque::new(), submitted_bytes: 0 }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.submitted_bytes + self.waiting.iter().map(|(batch, ..)| batch.bytes()).sum::<u64>()
    }

    pub(super) fn is_full(&self) -> bool {
        self.submitted_bytes >= BYTES_MAX
    }

    /// Queues batches, of which only the last is waited for. An error stops the store.
    pub(super) fn write(&mut self, write: LogWrite) -> Result<(), String> {
        let last = write.batches.len().saturating_sub(1);
        for (place, batch) in write.batches.into_iter().enumerate() {
            self.waiting.push_back(match place == last {
                true if write.must_sync => (batch, self.durability, write.number),
                true => (batch, Durability::Deferred, write.number),
                false => (batch, Durability::Deferred, 0),
            });
        }
        self.submit()
    }

    /// Records that a batch of this size is written. An error stops the store.
    pub(super) fn persisted(&mut self, bytes: u64) -> Result<(), String> {
        self.submitted_bytes -= bytes;
        self.submit()
    }

    fn submit(&mut self) -> Result<(), String> {
        while self.submitted_bytes < SUBMITTED_BYTES_MAX
            && let Some((batch, durability, number)) = self.waiting.pop_front()
        {
            let (bytes, started) = (batch.bytes(), Instant::now());
            let (inbox, metrics) = (Arc::clone(&self.inbox), Arc::clone(&self.metrics));
            let done = move |result: wal::Result<wal::Lsn>| match result {
                Ok(_) => {
                    let took = started.elapsed().as_micros();
                    metrics.log_write_us.observe(u64::try_from(took).unwrap_or(u64::MAX));
                    inbox.push(Event::Persisted { number, bytes });
                }
                Err(error) => {
                    let reason = format!("the log cannot be written: {error}");
                    inbox.push(Event::Report(Report::Failed(reason)));
                }
            };
            if let Err(error) = self.wal.submit(batch, durability, done) {
                // The report of a later batch would cover this one.
                self.waiting.clear();
                return Err(format!("the log takes no batch: {error}"));
            }
            self.submitted_bytes += bytes;
        }
        Ok(())
    }
}
