//! Status and metrics of a store.

use proto::peer::{Peer, Region};
use raft::{EntryId, Index, RoleKind, Term};

/// A region as its peer on this store sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionStatus {
    /// The region.
    pub region: Region,
    /// The peer on this store.
    pub peer: Peer,
    /// Its role.
    pub role: RoleKind,
    /// The leader, if known.
    pub leader: Option<Peer>,
    /// The current term.
    pub term: Term,
    /// The commit index.
    pub committed: Index,
    /// The last applied entry.
    pub applied: EntryId,
    /// The last entry truncated from the log.
    pub truncated: EntryId,
    /// The last entry of the log.
    pub last: EntryId,
    /// Damaged entries of the log that have not been repaired, ascending.
    pub damaged: Vec<Index>,
    /// Whether a part of the region's data in the engine cannot be read and has not been repaired.
    pub is_data_damaged: bool,
    /// Unanswered commands.
    pub proposals: usize,
    /// Pending reads.
    pub reads: usize,
}

/// Counters since the store was opened, and present sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Regions on this store.
    pub regions: u64,
    /// Regions that this store leads.
    pub leaders: u64,
    /// Regions that hibernate on this store.
    pub hibernating: u64,
    /// Regions with data in the engine that cannot be read.
    pub damaged: u64,
    /// Times that such damage was found in a region.
    pub regions_damaged: u64,
    /// Regions whose data was replaced by a snapshot of the leader, since some was damaged.
    pub regions_repaired: u64,
    /// Comparisons of the peers of regions that this store led.
    pub comparisons: u64,
    /// Comparisons that found different data.
    pub differences: u64,
    /// Terms in which a peer of this store became leader.
    pub elections_won: u64,
    /// Accepted commands.
    pub commands: u64,
    /// Entries proposed with these commands.
    pub entries_proposed: u64,
    /// Commands and reads that were refused or failed.
    pub failed: u64,
    /// Applied entries.
    pub entries_applied: u64,
    /// Permitted reads.
    pub reads: u64,
    /// Batches given to the wal.
    pub log_batches: u64,
    /// Messages from peers that were refused.
    pub messages_refused: u64,
    /// Snapshots sent completely.
    pub snapshots_sent: u64,
    /// Snapshots given up in transfer.
    pub snapshots_given_up: u64,
    /// Installed snapshots.
    pub snapshots_installed: u64,
    /// Truncations of logs.
    pub compactions: u64,
    /// Removed peers.
    pub peers_destroyed: u64,
}

impl Metrics {
    /// Adds the counters that shards raise.
    pub(crate) fn add_counters(&mut self, shard: &Metrics) {
        self.elections_won += shard.elections_won;
        self.entries_proposed += shard.entries_proposed;
        self.failed += shard.failed;
        self.entries_applied += shard.entries_applied;
        self.reads += shard.reads;
        self.messages_refused += shard.messages_refused;
    }
}
