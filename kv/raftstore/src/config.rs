//! Options of a store: [`Config`].

use proto::peer::StoreId;
use raft::ReadMode;

use crate::error::{Error, Result};

/// Options of a store. Time is counted in ticks, whose length the driver chooses.
#[derive(Clone, Debug)]
pub struct Config {
    /// Id of the cluster, any value; stores of different clusters do not communicate.
    pub cluster_id: u64,
    /// Id of this store, above 0.
    pub store: StoreId,
    /// Seed of the election timeouts. The same seed and inputs result in the same run.
    pub seed: u64,
    /// Silence of a leader after which an election may begin, in ticks; see `raft::Config`.
    pub election_ticks: u32,
    /// Time between two heartbeats, in ticks. At least 1, below `election_ticks`.
    pub heartbeat_ticks: u32,
    /// How the leader confirms its leadership for reads.
    pub reads: ReadMode,
    /// Maximum size of a command, and approximately of an entry, in bytes. With `batch_bytes_max` below
    /// a quarter of the wal's segment size.
    pub entry_bytes_max: usize,
    /// Maximum number of unanswered commands of a region; more are refused as busy.
    pub proposals_max: usize,
    /// Maximum bytes of commands of a region that are proposed and not applied.
    pub proposals_bytes_max: u64,
    /// Maximum number of pending reads of a region; more are refused as busy.
    pub reads_max: usize,
    /// Maximum bytes of entries in one append message; a multiple of it may be in flight to a peer.
    pub message_bytes_max: u64,
    /// Maximum bytes of entries in one batch of the wal, which a single entry may exceed.
    pub batch_bytes_max: u64,
    /// Applied entries kept in a region's log before it is truncated.
    pub log_entries_max: u64,
    /// Bytes of entries kept in a region's log before it is truncated.
    pub log_bytes_max: u64,
    /// Ticks between two checks whether logs must be truncated. At least 1.
    pub compact_ticks: u32,
    /// Approximate bytes of pairs in a snapshot chunk; a larger value is cut over several.
    pub chunk_bytes: usize,
    /// Maximum number of chunks in flight to one peer. At least 1.
    pub chunk_window: usize,
    /// Maximum number of snapshots that are sent, and that are received, concurrently.
    pub snapshots_max: usize,
    /// Ticks without progress after which a snapshot is given up.
    pub snapshot_ticks: u32,
    /// Ticks without an acknowledgement after which chunks are sent again. At least 1.
    pub resend_ticks: u32,
    /// Ticks without a leader after which a peer asks whether it is still a member, periodically. At
    /// least 1; more than an election takes.
    pub stale_ticks: u32,
    /// Ticks after which a region hibernates if nothing is asked of it. At least 1.
    pub hibernate_ticks: u32,
    /// Ticks after which a comparison of a region's peers ends without the checksums that are missing.
    pub comparison_ticks: u32,
    /// Ticks after which peers that hibernate or have links ask whether they are still members, periodically. At
    /// least 1.
    pub hibernation_check_ticks: u32,
}

/// Bytes of a batch beside its entries.
const BATCH_SLACK_BYTES: u64 = 4 << 10;

impl Config {
    /// Returns the options for production.
    #[must_use]
    pub fn new(store: StoreId) -> Config {
        Config {
            cluster_id: 0,
            store,
            seed: store.0,
            election_ticks: 10,
            heartbeat_ticks: 2,
            reads: ReadMode::Quorum,
            entry_bytes_max: (8 << 20) + (128 << 10),
            proposals_max: 1 << 16,
            proposals_bytes_max: 64 << 20,
            reads_max: 1 << 16,
            message_bytes_max: 1 << 20,
            batch_bytes_max: 8 << 20,
            log_entries_max: 100_000,
            log_bytes_max: 128 << 20,
            compact_ticks: 10,
            chunk_bytes: 1 << 20,
            chunk_window: 4,
            snapshots_max: 8,
            snapshot_ticks: 100,
            resend_ticks: 5,
            stale_ticks: 100,
            hibernate_ticks: 50,
            hibernation_check_ticks: 3000,
            comparison_ticks: 12_000,
        }
    }

    /// Fits the sizes to a wal that takes batches of at most `batch_bytes_max`, and to a disk of
    /// `disk_bytes` in all.
    #[must_use]
    pub fn for_disk(self, batch_bytes_max: u64, disk_bytes: u64) -> Config {
        // A batch is closed once it is large: it may hold twice its size and an entry.
        let entry = batch_bytes_max / 8 * 5;
        let batch = (batch_bytes_max - entry) / 2 - BATCH_SLACK_BYTES;
        Config {
            entry_bytes_max: self.entry_bytes_max.min(usize::try_from(entry).unwrap_or(usize::MAX)),
            batch_bytes_max: self.batch_bytes_max.min(batch),
            proposals_bytes_max: self.proposals_bytes_max.min(disk_bytes / 64),
            log_bytes_max: self.log_bytes_max.min(disk_bytes / 32),
            ..self
        }
    }

    /// Validates the options.
    ///
    /// # Errors
    /// [`Error::Option`] names the first invalid one.
    pub fn validate(&self) -> Result<()> {
        let rule = |holds: bool, option, rule| match holds {
            true => Ok(()),
            false => Err(Error::Option { option, rule }),
        };
        rule(self.store != StoreId(0), "store", "above 0")?;
        rule(self.entry_bytes_max >= 1, "entry_bytes_max", "at least 1")?;
        rule(self.proposals_max >= 1, "proposals_max", "at least 1")?;
        rule(self.compact_ticks >= 1, "compact_ticks", "at least 1")?;
        rule(self.chunk_bytes >= 1, "chunk_bytes", "at least 1")?;
        rule(self.chunk_window >= 1, "chunk_window", "at least 1")?;
        rule(self.resend_ticks >= 1, "resend_ticks", "at least 1")?;
        rule(self.stale_ticks >= 1, "stale_ticks", "at least 1")?;
        rule(self.hibernate_ticks >= 1, "hibernate_ticks", "at least 1")?;
        rule(self.hibernation_check_ticks >= 1, "hibernation_check_ticks", "at least 1")?;
        rule(self.batch_bytes_max >= 1, "batch_bytes_max", "at least 1")?;
        rule(self.log_entries_max >= 2, "log_entries_max", "at least 2")
    }

    /// Returns the options of a peer's raft group.
    pub(crate) fn raft(&self, id: raft::NodeId, applied: raft::Index) -> raft::Config {
        raft::Config {
            election_ticks: self.election_ticks,
            heartbeat_ticks: self.heartbeat_ticks,
            slow_disks: true,
            applied,
            reads: self.reads,
            forward_proposals: false,
            message_bytes_max: self.message_bytes_max,
            inflight_bytes_max: self.message_bytes_max.saturating_mul(64),
            uncommitted_bytes_max: self.proposals_bytes_max,
            // The store reports the end of each transfer, however long it takes.
            snapshot_ticks: u32::MAX,
            ..raft::Config::new(id)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wal_of_any_disk_takes_the_largest_batch() {
        for disk_mib in [8, 30, 100, 300, 1000, 3000, 1 << 20] {
            let disk_bytes = disk_mib << 20;
            let wal = wal::Options::default().for_disk(disk_bytes);
            wal.validate().unwrap();
            let config = Config::new(StoreId(1)).for_disk(wal.batch_bytes_max(), disk_bytes);
            config.validate().unwrap();
            let largest = 2 * config.batch_bytes_max + config.entry_bytes_max as u64;
            assert!(largest < wal.batch_bytes_max(), "{disk_mib} MiB: {config:?}");
            assert!(config.entry_bytes_max as u64 > disk_bytes.min(1 << 30) / 256, "{config:?}");
        }
    }
}
