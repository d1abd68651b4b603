//! The transfer of all leaderships to other stores, before this one stops: [`Handover`].
//!
//! A transfer is given up after the time of an election, and its region takes no writes until then. Tens of thousands at once
//! would outlast that time, so each that ends starts the next.

use std::collections::VecDeque;

use proto::peer::RegionId;

use super::members::{led_regions, transfer_away};
use super::shards::Regions;
use super::stores::Stores;
use crate::ready::Notice;

/// Number of transfers with which a handover begins.
pub(super) const FIRST: usize = 512;

/// Number of further transfers at each tick, which make up for those that fail.
pub(super) const EACH_TICK: usize = 32;

/// The regions whose transfer has not been started.
#[derive(Debug, Default)]
pub(super) struct Handover {
    waiting: VecDeque<(RegionId, usize)>,
    attempts: usize,
}

impl Handover {
    /// Lines up the led regions, which go to connected voters in turn. Each attempt begins with another voter.
    pub(super) fn begin(&mut self, regions: &Regions) {
        self.waiting = led_regions(regions).into_iter().zip(self.attempts..).collect();
        self.attempts += 1;
    }

    /// Starts up to `count` transfers. Returns how many.
    pub(super) fn start(
        &mut self,
        count: usize,
        (regions, stores): (&mut Regions, &Stores),
        notices: &mut Vec<Notice>,
    ) -> usize {
        let next = std::iter::from_fn(|| self.waiting.pop_front());
        let is_started = |turn: &(RegionId, usize)| {
            regions.is_leader(turn.0) && transfer_away(regions, stores, *turn, notices)
        };
        next.filter(is_started).take(count).count()
    }
}
