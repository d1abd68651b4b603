//! The policies of a store that run on timers: [`Maintenance`].
//!
//! | part | keeps |
//! |---|---|
//! | [`space`] | the disk from filling up, and the log short |
//! | [`slow_disk`] | leaders away from a disk that is slow |
//! | [`sweeps`] | expired keys and abandoned holds from piling up |
//! | [`growth`] | the sizes of the led regions known, and within their limit |
//! | [`scheduling`] | the scheduler informed, and takes its steps |
//! | [`transfers`] | those steps from handing a region to a store that lags |
//! | [`consistency`] | the peers of each region compared |
//! | [`damage`] | regions with unreadable data led by other stores |
//!
//! They act through the interfaces of the router, the shards and their raft groups, and hold no request of a client.

mod consistency;
pub(super) mod damage;
mod growth;
mod scheduling;
mod slow_disk;
mod space;
mod sweeps;
mod transfers;

use std::sync::Arc;

use engine::Engine;
use proto::outcome::Shortage;
use proto::peer::RegionId;
use proto::scheduler::Response;
use raftstore::Done;
use wal::GroupId;

use self::consistency::Turns;
use self::growth::Growth;
use self::scheduling::Scheduling;
use self::slow_disk::SlowDisk;
use self::space::Space;
use self::sweeps::Sweeps;
use super::ClusterOptions;
use super::job::Now;
use super::room::Room;
use super::router::Router;
use super::shards::{Regions, Shards};
use crate::raw::measure::Measured;
use crate::raw::sweep::Due;
use crate::ready::{Ready, RoomReport};

/// The parts of a store on which maintenance acts.
#[derive(Debug)]
pub(super) struct Parts<'a, R> {
    pub(super) router: &'a mut Router<R>,
    pub(super) shards: &'a mut Shards<R>,
    pub(super) out: &'a mut Ready<R>,
    pub(super) now: Now,
}

/// The state of the policies.
#[derive(Debug)]
pub(super) struct Maintenance {
    engine: Arc<dyn Engine>,
    space: Space,
    slow_disk: SlowDisk,
    sweeps: Sweeps,
    growth: Growth,
    /// `None` without a scheduler.
    scheduling: Option<Scheduling>,
    turns: Turns,
}

impl Maintenance {
    pub(super) fn new(engine: &Arc<dyn Engine>, options: &ClusterOptions) -> Maintenance {
        Maintenance {
            space: Space::new(Room::new(options.reserve_bytes, options.election_ticks)),
            slow_disk: SlowDisk::default(),
            engine: Arc::clone(engine),
            sweeps: Sweeps::new(Arc::clone(engine)),
            growth: Growth::new(Arc::clone(engine), options.scheduled),
            scheduling: options.scheduled.map(Scheduling::new),
            turns: Turns::new(options.comparison_ticks),
        }
    }

    pub(super) fn room(&self) -> &Room {
        self.space.room()
    }

    pub(super) fn room_mut(&mut self) -> &mut Room {
        self.space.room_mut()
    }

    /// Whether the disk is slow here, but not on all other stores.
    pub(super) fn has_slow_disk<R>(&self, router: &Router<R>, regions: &Regions) -> bool {
        self.slow_disk.is_slow() && router.stores().connected().any(|it| regions.is_prompt(it))
    }

    /// Begins the work that is due at this tick.
    pub(super) fn tick<R>(&mut self, parts: &mut Parts<'_, R>) {
        self.space.tick(parts);
        damage::tick(parts, &*self.engine);
        let shortage = self.room().shortage();
        self.slow_disk.tick(parts, self.space.room());
        if shortage != Some(Shortage::Full) {
            self.sweeps.tick(parts);
        }
        self.growth.tick(parts);
        self.turns.tick(parts.shards.regions_mut(), parts.now.ticks, shortage.is_none());
        let hot = parts.router.heat().tick(parts.now.ticks);
        let changed = parts.router.heat().take_changed();
        if let Some(scheduling) = &mut self.scheduling {
            changed.into_iter().for_each(|region| scheduling.changed(region));
            scheduling.found_hot(hot);
            scheduling.start_transfers(parts);
            scheduling.send_next(parts, &mut self.growth, self.space.room());
        }
    }

    /// Whether [`Maintenance::ask_scheduler`] would send a request for a timestamp.
    pub(super) fn has_ready<R>(&self, router: &Router<R>) -> bool {
        router.wants_timestamp() && self.scheduling.as_ref().is_some_and(Scheduling::is_idle)
    }

    /// Sends a request for which clients wait, if none is in flight.
    pub(super) fn ask_scheduler<R>(&mut self, parts: &mut Parts<'_, R>) {
        if let Some(scheduling) = &mut self.scheduling {
            scheduling.send_urgent(parts);
        }
    }

    /// Records that a region has come, has changed or has left.
    pub(super) fn region_changed(&mut self, regions: &Regions, region: RegionId) {
        self.growth.changed(region, regions.region(region).map(|it| it.epoch.version));
        self.report(region);
    }

    /// Records that the known leader of a region has changed.
    pub(super) fn leader_changed(&mut self, regions: &Regions, region: RegionId) {
        self.growth.leads(region, regions.is_leader(region));
        if regions.leading_peer(region).is_some_and(|it| it.store != regions.id()) {
            self.growth.follows(region);
        }
        self.report(region);
    }

    fn report(&mut self, region: RegionId) {
        self.sweeps.forget_ranges();
        if let Some(scheduling) = &mut self.scheduling {
            scheduling.changed(region);
        }
    }

    // Reports of the driver.

    /// Records a write to the log.
    pub(super) fn logged<R>(&mut self, parts: &mut Parts<'_, R>, bytes: u64) {
        self.space.logged(parts, bytes);
    }

    /// Records that the applier is given tasks.
    pub(super) fn applies(&mut self) {
        self.slow_disk.applies();
    }

    /// Records a report of the applier, with the writes of its entries.
    pub(super) fn applied<T>(&mut self, done: &[Done<T>]) {
        self.room_mut().progressed();
        self.slow_disk.applied();
        for done in done {
            if let Done::Applied(applied) = done {
                self.growth.wrote(applied.region, applied.written());
            }
        }
    }

    pub(super) fn room_measured<R>(&mut self, parts: &mut Parts<'_, R>, report: RoomReport) {
        self.space.measured(parts, report, &*self.engine);
    }

    pub(super) fn purged(&mut self, regions: &mut Regions, blocking: &[(GroupId, u32)]) {
        self.space.purged(regions, blocking);
    }

    /// Handles the result of a search for expired keys. While writes are paused, the next search finds them again.
    pub(super) fn swept<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        due: engine::Result<Due>,
        is_paused: bool,
    ) {
        self.sweeps.swept(parts, due, is_paused);
    }

    pub(super) fn measured<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        measured: Option<engine::Result<Measured>>,
    ) {
        if let (Some(region), Some(scheduling)) =
            (self.growth.measured(parts, measured), &mut self.scheduling)
        {
            scheduling.changed(region);
        }
    }

    /// Handles the answer of the scheduler; `None` if there was none.
    pub(super) fn scheduler_answered<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        response: Option<Response>,
    ) {
        let Some(scheduling) = &mut self.scheduling else { return };
        // The next request follows at once. After a failure it waits for a tick.
        let is_reached = response.is_some();
        scheduling.answered(parts, &mut self.growth, response);
        if is_reached {
            scheduling.send_next(parts, &mut self.growth, self.space.room());
        }
    }
}
