//! Local regions whose leader keeps refusing their requests: [`Refusals`].
//!
//! A peer that waits for a snapshot may have missed splits and merges, so this store does not know where its keys live. That can last
//! for minutes after an outage. Meanwhile the region is *outdated*: its requests are forwarded, and the leader routes them.

use std::collections::BTreeMap;

use proto::peer::RegionId;

/// Ticks of refusals after which a region is outdated. A peer that only has to apply a split does so sooner.
const OUTDATED_TICKS: u64 = 3;

/// Ticks without a refusal after which a region is tried as usual again.
const KEPT_TICKS: u64 = 200;

/// The ticks of the first and the latest refusal, by region.
#[derive(Debug, Default)]
pub(super) struct Refusals(BTreeMap<RegionId, (u64, u64)>);

impl Refusals {
    pub(super) fn add(&mut self, region: RegionId, now: u64) {
        self.0.entry(region).or_insert((now, now)).1 = now;
    }

    /// Forgets the refusals of a region that has changed, or has another leader.
    pub(super) fn forget(&mut self, region: RegionId) {
        self.0.remove(&region);
    }

    pub(super) fn expire(&mut self, now: u64) {
        self.0.retain(|_, (_, latest)| now - *latest < KEPT_TICKS);
    }

    pub(super) fn is_outdated(&self, region: RegionId) -> bool {
        self.0.get(&region).is_some_and(|(first, latest)| latest - first >= OUTDATED_TICKS)
    }
}
