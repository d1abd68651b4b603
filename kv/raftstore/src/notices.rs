//! Repeated notices to removed peers: [`Notices`].
//!
//! A removed peer that a link covers never misses its leader, so it depends on a `Gone`. The first one may be lost, reach a
//! paused store, or overtake the message that creates the peer. Nothing acknowledges a notice, so each is repeated a few
//! times, after pauses that double. Only the ticks count in which the link to the peer's store is up.

use std::collections::BTreeMap;

use proto::peer::{PeerMessage, RegionId, StoreId};

use crate::config::Config;
use crate::links::Links;

/// Number of repetitions. The first pause is an election timeout, so the last notice leaves after 31 of them.
const REPEATS: u32 = 5;

/// Maximum number of notices for one store. Further peers find out by their periodic question.
const WAITING_MAX: usize = 1 << 13;

/// Maximum number of notices to one store in a tick, since each may wake a region there.
const PER_TICK_MAX: usize = 128;

/// The notices that are still to be repeated, by the store of the removed peer.
#[derive(Debug, Default)]
pub(crate) struct Notices(BTreeMap<StoreId, Queue>);

/// The notices for one store.
#[derive(Debug, Default)]
struct Queue {
    /// Ticks in which the link was up.
    now: u64,
    /// Ticks since the link was last up.
    away_ticks: u32,
    /// Each notice with the number of its repetitions so far, by the value of `now` at which it is due.
    due: BTreeMap<(u64, RegionId), (PeerMessage, u32)>,
}

impl Notices {
    /// Plans the repetitions of a notice that has just been sent.
    pub(crate) fn sent(&mut self, notice: PeerMessage, config: &Config) {
        let queue = self.0.entry(notice.to.store).or_default();
        if queue.due.len() < WAITING_MAX {
            queue.plan(notice, 0, config);
        }
    }

    /// Advances by a tick, and adds the notices that are due to `out`. Those for a store that stays away are dropped.
    pub(crate) fn tick(&mut self, links: &Links, config: &Config, out: &mut Vec<PeerMessage>) {
        self.0.retain(|store, queue| {
            match links.is_up(*store) {
                true => queue.tick(config, out),
                false => queue.away_ticks += 1,
            }
            !queue.due.is_empty() && queue.away_ticks < config.hibernation_check_ticks
        });
    }
}

impl Queue {
    fn plan(&mut self, notice: PeerMessage, repeats: u32, config: &Config) {
        if repeats < REPEATS {
            let at = self.now + (u64::from(config.election_ticks) << repeats);
            self.due.insert((at, notice.region), (notice, repeats));
        }
    }

    fn tick(&mut self, config: &Config, out: &mut Vec<PeerMessage>) {
        (self.now, self.away_ticks) = (self.now + 1, 0);
        for _ in 0..PER_TICK_MAX {
            let Some(first) = self.due.first_entry().filter(|it| it.key().0 <= self.now) else {
                return;
            };
            let (notice, repeats) = first.remove();
            out.push(notice.clone());
            self.plan(notice, repeats + 1, config);
        }
    }
}
