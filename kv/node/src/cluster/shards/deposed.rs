//! Regions whose leader has changed lately: [`Deposed`].
//!
//! A former leader answers its last requests once it has applied their entries. If its disk hangs, that takes until their
//! deadline, although the new leader would serve them. So after a short time it hands back its reads, and gives up the writes
//! that their senders repeat or inquire about. Other writes go on waiting, since an unknown outcome would be their final one.

use std::collections::{BTreeMap, BTreeSet};

use proto::peer::RegionId;

use super::Regions;
use super::key_index::steps;
use crate::cluster::job::RoutedWrite;

/// Ticks for which a former leader waits for its entries.
const WAIT_TICKS: u64 = 5;

/// The regions that this store does not lead, each with the tick of the change.
#[derive(Debug, Default)]
pub(super) struct Deposed(BTreeMap<RegionId, u64>);

impl Deposed {
    pub(super) fn leader_changed(&mut self, regions: &Regions, region: RegionId, now: u64) {
        match regions.is_leader(region) {
            true => _ = self.0.remove(&region),
            false => _ = self.0.entry(region).or_insert(now),
        }
    }

    /// Takes the regions whose requests have waited long enough at tick `now`.
    pub(super) fn take_overdue(&mut self, now: u64) -> BTreeSet<RegionId> {
        self.0.extract_if(.., |_, since| *since + WAIT_TICKS <= now).map(|it| it.0).collect()
    }
}

/// Whether the sender of a write gets over an unknown outcome: it is a step of a transaction or of an atomic chunk, or
/// has a ticket.
pub(super) fn is_followed_up<R>(RoutedWrite { job, chunk, .. }: &RoutedWrite<R>) -> bool {
    job.tracking.is_on() || chunk.step().is_some() || steps(chunk).count() == chunk.commands.len()
}
