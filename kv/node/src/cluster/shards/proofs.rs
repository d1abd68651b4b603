//! The timestamps after which this store has proved that it leads a region: [`Proofs`].
//!
//! A read index that is requested after the scheduler has issued a timestamp serves all earlier timestamps too, whichever
//! transaction asked for it. Until its leadership ends, the leader also knows all later steps in flight. So it serves such reads,
//! and tries such requests for locks, without another round.
//!
//! The leader may have been replaced meanwhile without knowing it. A read is right all the same: the next leader commits
//! after a newer timestamp. A lock is then [lost](super::deferred_locks), and its transaction cannot commit.

use std::collections::BTreeMap;

use proto::peer::RegionId;
use proto::txn::Timestamp;

use super::commit_ts::Leadership;

/// All is forgotten at this interval in ticks, which limits how long a replaced leader grants locks.
const KEPT_TICKS: u64 = 10;

/// The latest such timestamp of each region.
#[derive(Debug, Default)]
pub(super) struct Proofs {
    /// A timestamp that the scheduler is known to have issued; zero if timestamps are not checked.
    issued: Timestamp,
    regions: BTreeMap<RegionId, (Leadership, Timestamp)>,
}

/// A timestamp that was issued, and counted as a read, before a leader requested a read index.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim(Leadership, Timestamp);

impl Proofs {
    pub(super) fn set_issued(&mut self, issued: Timestamp) {
        self.issued = issued;
    }

    /// Returns the claim of a read index that is about to be requested for a read at `read_ts`. A timestamp in the future
    /// would make the reads of all other clients stale, so it has none.
    pub(super) fn claim(&self, leadership: Leadership, read_ts: Timestamp) -> Option<Claim> {
        (Timestamp::default() < read_ts && read_ts <= self.issued)
            .then_some(Claim(leadership, read_ts))
    }

    /// Records a claim whose read index is confirmed and applied.
    pub(super) fn prove(&mut self, Claim(leadership, ts): Claim) {
        let known = self.regions.entry(leadership.0).or_insert((leadership, ts));
        *known = (*known).max((leadership, ts));
    }

    /// Whether the present leadership of a region was proved after a timestamp.
    pub(super) fn covers(&self, leadership: Leadership, ts: Timestamp) -> bool {
        self.regions.get(&leadership.0).is_some_and(|it| it.0 == leadership && ts <= it.1)
    }

    pub(super) fn expire(&mut self, now: u64) {
        if now.is_multiple_of(KEPT_TICKS) {
            self.regions.clear();
        }
    }
}
