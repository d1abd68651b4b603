//! Removal of expired keys and abandoned holds from the led regions: [`Sweeps`].

use std::sync::Arc;

use engine::Engine;
use mark::mark;
use proto::outcome::Time;

use super::Parts;
use crate::cluster::job::Now;
use crate::cluster::members::led_regions;
use crate::cluster::shards::Regions;
use crate::raw::codec::encode_sweep;
use crate::raw::sweep::{Due, LedRange, Resume, SweepTask};
use crate::ready::{Notice, Work};

/// Ticks between two searches for expired keys.
const SWEEP_TICKS: u64 = 10;

/// Ticks for which the times of the led regions are taken to run as the store's clock does.
const LAG_TICKS: u64 = 200;

/// Ticks until a proposed removal of expired keys is given up.
const DEADLINE_TICKS: u32 = 100;

/// The searches of a store.
#[derive(Debug)]
pub(super) struct Sweeps {
    engine: Arc<dyn Engine>,
    /// When this store first ticked.
    started: Option<Time>,
    is_running: bool,
    /// Whether the last search left some expired keys.
    has_more: bool,
    resume: Resume,
    /// Ranges of the regions that this store leads; `None` after a change of regions or leaders.
    led: Option<Arc<[LedRange]>>,
    times: Option<RegionTimes>,
}

/// The times of the led regions, relative to the store's.
#[derive(Debug)]
struct RegionTimes {
    /// Milliseconds by which the earliest of them is ahead of the store's.
    earliest_ms: i64,
    /// Milliseconds by which each is ahead of the earliest.
    ahead_ms: Arc<[u64]>,
    /// Tick until which they are used.
    until: u64,
}

impl Sweeps {
    pub(super) fn new(engine: Arc<dyn Engine>) -> Sweeps {
        let (is_running, has_more, resume) = (false, false, Resume::new());
        Sweeps { engine, started: None, is_running, has_more, resume, led: None, times: None }
    }

    pub(super) fn forget_ranges(&mut self) {
        (self.led, self.times) = (None, None);
    }

    /// Starts a search: periodically, and at once if the last one left some keys. While its removals are not applied,
    /// a search would find the same keys again.
    pub(super) fn tick<R>(&mut self, Parts { router, shards, out, now }: &mut Parts<'_, R>) {
        let started = *self.started.get_or_insert(now.time);
        let is_due = self.has_more || now.ticks.is_multiple_of(SWEEP_TICKS);
        if !is_due || self.is_running || shards.has_own_writes() {
            return;
        }
        let regions = shards.regions();
        let led = Arc::clone(self.led.get_or_insert_with(|| led_ranges(regions)));
        // Half of an entry leaves room for the last one found, and for the envelope.
        let bytes_max = regions.entry_bytes_max() / 2;
        match self.engine.view() {
            Ok(view) => {
                (self.is_running, self.has_more) = (true, false);
                let contacts = router.contacts().chain([(regions.id(), started)]);
                let contact_ms = contacts
                    .map(|(store, since)| (store, now.time.0.saturating_sub(since.0)))
                    .collect();
                let (now, ahead_ms) = self.times(regions, &led, *now);
                let resume = std::mem::take(&mut self.resume);
                let task = SweepTask { view, now, led, ahead_ms, bytes_max, contact_ms, resume };
                out.work.push(Work::Sweep(task));
            }
            Err(error) => out.notices.push(Notice::SweepFailed(error.to_string())),
        }
    }

    /// Returns about the earliest time of the led regions, at which the keys found have expired in all of them, and how
    /// far each is ahead of that.
    fn times(&mut self, regions: &Regions, led: &[LedRange], now: Now) -> (Time, Arc<[u64]>) {
        self.times.take_if(|it| it.until <= now.ticks);
        let times = self.times.get_or_insert_with(|| {
            let times = || led.iter().map(|(_, _, region)| regions.time(*region));
            let earliest = times().min().unwrap_or(now.time.0);
            RegionTimes {
                earliest_ms: earliest.checked_signed_diff(now.time.0).unwrap_or(0),
                ahead_ms: times().map(|time| time - earliest).collect(),
                until: now.ticks + LAG_TICKS,
            }
        });
        (Time(now.time.0.saturating_add_signed(times.earliest_ms)), Arc::clone(&times.ahead_ms))
    }

    /// Proposes the removal of expired keys, and removes stale entries of the expiry index.
    pub(super) fn swept<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        due: engine::Result<Due>,
        is_paused: bool,
    ) {
        self.is_running = false;
        let due = match due {
            Ok(due) => due,
            Err(error) => return parts.out.notices.push(Notice::SweepFailed(error.to_string())),
        };
        parts.router.resolve_abandoned(due.abandoned);
        if !due.stale.is_empty() {
            mark!("stale entries of expired keys are removed");
            parts.shards.regions_mut().collect_stale(due.stale);
        }
        for (region, entries) in due.expired.into_iter().filter(|_| !is_paused) {
            mark!("expired keys are removed");
            parts.shards.write_own(region, encode_sweep(&entries), DEADLINE_TICKS);
        }
        self.has_more = due.has_more;
        self.resume = due.resume;
    }
}

fn led_ranges(regions: &Regions) -> Arc<[LedRange]> {
    let led = led_regions(regions).into_iter().filter_map(|region| regions.region(region));
    let mut led: Vec<_> = led.map(|it| (it.start.clone(), it.end.clone(), it.id)).collect();
    led.sort_unstable();
    led.into()
}
