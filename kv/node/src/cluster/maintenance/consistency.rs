//! Periodic comparison of the peers of the led regions, one region at a time.
//!
//! The raft store compares, repairs peers that differ from the majority, and raises an alarm. Here is decided
//! which region is next, and when: a store spends a small part of its time on comparisons, however large its
//! regions are.

use proto::peer::RegionId;

use crate::cluster::members::led_regions;
use crate::cluster::shards::Regions;

/// Pause after a comparison, as a multiple of its duration.
const PAUSE_FACTOR: u64 = 20;

/// Turns of the led regions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turns {
    /// Ticks between the beginnings of two comparisons; 0 switches them off.
    every: u64,
    /// Tick before which there is nothing to do.
    due: u64,
    /// The region that was compared last.
    last: RegionId,
    /// Tick at which its comparison began, while it is under way.
    since: Option<u64>,
}

impl Turns {
    pub(super) fn new(every: u64) -> Turns {
        Turns { every, due: every, last: RegionId(0), since: None }
    }

    /// Begins to compare the peers of the next led region if that is due at tick `now`.
    pub(super) fn tick(&mut self, regions: &mut Regions, now: u64, has_room: bool) {
        let Turns { every, due, last, since } = *self;
        if every == 0 || now < due {
            return;
        }
        if let Some(since) = since {
            if regions.comparison(last).is_none_or(|comparison| comparison.is_over) {
                let pause = every.max((now - since).saturating_mul(PAUSE_FACTOR));
                *self = Turns { due: since + pause, since: None, ..*self };
            }
            return;
        }
        self.due = now + every;
        let has_others =
            |id: &RegionId| regions.region(*id).is_some_and(|region| region.peers.len() > 1);
        let led: Vec<RegionId> = led_regions(regions).into_iter().filter(has_others).collect();
        let next = led.iter().find(|id| **id > last).or(led.first()).copied();
        let Some(next) = next.filter(|_| has_room) else { return };
        self.last = next;
        // One that is refused, such as during a merge, is compared in the next round.
        if regions.compare_peers(next).is_ok() {
            *self = Turns { due: now, since: Some(now), ..*self };
        }
    }
}
