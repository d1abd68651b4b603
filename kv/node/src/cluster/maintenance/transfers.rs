//! Transfers of leadership that the scheduler asks for: [`Transfers`].
//!
//! A region takes no writes from the start of a transfer until the target has all its entries, or until an election's time has
//! passed. So a transfer starts only once its target has a prompt disk and keeps up. The lag is measured in ticks, since the
//! number of entries says nothing about their size or the distance.

use std::collections::BTreeMap;

use proto::peer::{Peer, RegionId};
use raft::Index;

use crate::cluster::members::{matched, may_vote};
use crate::cluster::shards::Regions;
use crate::cluster::stores::Stores;

/// Maximum number of ticks by which a target may be behind the quorum.
const LAG_TICKS: u64 = 2;

/// Ticks after which a target will do that follows at any pace: all disks may be slow, or the store far away.
const PATIENCE_TICKS: u64 = 200;

/// The transfers that have not started.
#[derive(Debug, Default)]
pub(super) struct Transfers(BTreeMap<RegionId, Wanted>);

#[derive(Debug)]
struct Wanted {
    to: Peer,
    /// Tick at which it was first asked for.
    since: u64,
    /// A commit index that the target has to reach, and the tick at which it was noted.
    goal: Option<(Index, u64)>,
}

impl Transfers {
    /// Replaces the wanted transfers by those of the scheduler's last answer, and starts those that are due.
    pub(super) fn set(
        &mut self,
        asked: Vec<(RegionId, Peer)>,
        parts: (&mut Regions, &Stores),
        now: u64,
    ) {
        let mut before = std::mem::take(&mut self.0);
        for (id, to) in asked {
            let known = before.remove(&id).filter(|it| it.to.id == to.id);
            self.0.insert(id, known.unwrap_or(Wanted { to, since: now, goal: None }));
        }
        self.start_due(parts, now);
    }

    /// Starts the transfers whose targets are ready at tick `now`.
    pub(super) fn start_due(&mut self, (regions, stores): (&mut Regions, &Stores), now: u64) {
        self.0.retain(|id, wanted| {
            if !regions.is_leader(*id) {
                return false;
            }
            // The scheduler notices a dead store only after many seconds.
            let is_due = stores.is_connected(wanted.to.store) && wanted.is_due(regions, *id, now);
            if is_due {
                // On refusal, the scheduler repeats the step or cancels it.
                drop(regions.transfer_leader(*id, wanted.to.id));
            }
            !is_due
        });
    }
}

impl Wanted {
    /// Whether the target has reached its goal in time. Once it has reached it, the next check sets a new one.
    fn is_due(&mut self, regions: &Regions, id: RegionId, now: u64) -> bool {
        let commit = || regions.status(id).map(|it| it.committed).unwrap_or_default();
        let (index, noted) = *self.goal.get_or_insert_with(|| (commit(), now));
        if matched(regions, id, self.to.id) < index.0 || !may_vote(regions, id, self.to.id) {
            return false;
        }
        self.goal = None;
        let keeps_up = now <= noted + LAG_TICKS && regions.is_prompt(self.to.store);
        keeps_up || self.since + PATIENCE_TICKS <= now
    }
}
