//! A store whose log or engine is written slowly, or not at all, lets others lead: [`SlowDisk`].
//!
//! A leader applies an entry only once it has written it, so its disk bounds all requests of its regions, while a quorum does
//! without a slow follower. The store's heartbeats go on, so no election would replace it.
//!
//! | the score, which rises while one write of the log or one run of the applier lasts from a sample to the next | effect |
//! |---|---|
//! | from [`SUSPECT`] | the link heartbeats say so, and other stores prefer other successors |
//! | from [`SLOW`] until it is 0 again | the store takes no leaders. While the delays go on, it transfers its regions to voters whose heartbeats do not say so, if those are a quorum |
//!
//! Disks that are all slow reach the first level long before one reaches the second, so their leaders stay.

use std::collections::VecDeque;

use mark::mark;
use proto::outcome::{Shortage, Time};
use proto::peer::{Peer, RegionId};

use super::Parts;
use crate::cluster::members::{led_regions, may_vote, successors};
use crate::cluster::room::Room;
use crate::cluster::shards::Regions;
use crate::cluster::stores::Stores;

/// Minimum milliseconds between two samples: a little less than the default tick, at which they are taken.
const SAMPLE_MS: u64 = 90;

/// A slow sample adds this to the score, and any other subtracts 1. So it rises if writes take over 150 ms.
const PENALTY: u32 = 2;

/// The scores after a stall of 0.2 s and of one second, and the highest one, from which recovery takes 10 s.
const SUSPECT: u32 = 4;
const SLOW: u32 = 20;
const SCORE_MAX: u32 = 100;

/// Number of prompt samples in a row after which the delays are over. Stores that were slow together recover one by one.
const PROMPT_SAMPLES: u32 = 3;

/// Maximum number of transfers that begin at a tick.
const TRANSFERS_MAX: usize = 128;

/// Ticks between two passes over the led regions.
const PASS_TICKS: u64 = 20;

/// The speed of the disk, and the transfers that it causes.
#[derive(Debug, Default)]
pub(super) struct SlowDisk {
    sampled_at: Time,
    /// The oldest write of the log in flight at the last sample.
    oldest: Option<u64>,
    /// The number of samples since the applier was given tasks; `None` if it has reported since.
    applying: Option<u32>,
    score: u32,
    /// The number of samples since the last slow one.
    prompt: u32,
    is_slow: bool,
    /// The regions of the present pass that are still to be transferred.
    waiting: VecDeque<RegionId>,
    /// Tick from which another pass may begin.
    next_pass: u64,
}

impl SlowDisk {
    pub(super) fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Records that the applier is given tasks.
    pub(super) fn applies(&mut self) {
        self.applying.get_or_insert(0);
    }

    /// Records a report of the applier.
    pub(super) fn applied(&mut self) {
        self.applying = None;
    }

    /// Takes a sample if one is due, and transfers regions. A write that waits for space is not the disk's delay, but a
    /// store without room is no successor either.
    pub(super) fn tick<R>(&mut self, parts: &mut Parts<'_, R>, room: &Room) {
        if parts.now.time.0 >= self.sampled_at.0.saturating_add(SAMPLE_MS) {
            self.sampled_at = parts.now.time;
            let is_delayed = self.sample(parts.shards.regions().oldest_write());
            self.rate(is_delayed && room.shortage() != Some(Shortage::Full));
            let regions = parts.shards.regions_mut();
            let lacks_room =
                room.declines_leaders(parts.now.ticks) || regions.has_starved_regions();
            regions.announce_slow(lacks_room || self.is_slow || self.score >= SUSPECT);
        }
        match self.is_slow && self.prompt < PROMPT_SAMPLES {
            true => self.lead_elsewhere(parts),
            false => self.waiting.clear(),
        }
    }

    /// Returns whether the log or the applier is still at the work of the last sample.
    fn sample(&mut self, oldest: Option<u64>) -> bool {
        let before = std::mem::replace(&mut self.oldest, oldest);
        self.applying = self.applying.map(|samples| samples.saturating_add(1));
        (before.is_some() && before == oldest) || self.applying > Some(1)
    }

    fn rate(&mut self, is_delayed: bool) {
        (self.score, self.prompt) = match is_delayed {
            true => (SCORE_MAX.min(self.score + PENALTY), 0),
            false => (self.score.saturating_sub(1), self.prompt.saturating_add(1)),
        };
        self.is_slow = self.score >= if self.is_slow { 1 } else { SLOW };
    }

    fn lead_elsewhere<R>(&mut self, Parts { router, shards, now, .. }: &mut Parts<'_, R>) {
        let regions = shards.regions_mut();
        if self.waiting.is_empty() && now.ticks >= self.next_pass {
            (self.waiting, self.next_pass) = (led_regions(regions).into(), now.ticks + PASS_TICKS);
        }
        let pass = self.next_pass / PASS_TICKS;
        for _ in 0..TRANSFERS_MAX {
            let Some(id) = self.waiting.pop_front() else { return };
            let targets = prompt_quorum(regions, router.stores(), id);
            // Regions go to the targets in turn, and each to another one in the next pass.
            let turn = (pass as usize + self.waiting.len()) % targets.len().max(1);
            if let Some(target) = targets.get(turn).filter(|_| regions.is_leader(id)) {
                mark!("a store with a slow disk asks another one to lead");
                // The next pass repeats one that is refused.
                drop(regions.transfer_leader(id, target.id));
            }
        }
    }
}

/// Returns the other voters of a region that write promptly, if they are a quorum. Otherwise each commit waits for a slow
/// disk whoever leads, and so would the election.
fn prompt_quorum(regions: &Regions, stores: &Stores, id: RegionId) -> Vec<Peer> {
    let mut prompt = successors(regions, stores, id);
    prompt.retain(|it| regions.is_prompt(it.store) && may_vote(regions, id, it.id));
    let voters = regions.region(id).into_iter().flat_map(|it| &it.peers).filter(|it| !it.learner);
    if prompt.len() > voters.count() / 2 { prompt } else { Vec::new() }
}
