//! Requests of backups: the pause of writes, and the positions of the logs.
//!
//! The pause only makes it likely that no log grows while the stores take their views. The client proves it by
//! the positions, so a pause may end at any time.

use std::sync::Arc;

use engine::Engine;
use proto::backup::{Mode, Position, Request, Status};

use super::job::Now;
use super::shards::{Regions, region_ahead_ms};
use super::stores::Stores;
use crate::pins::{BackupTask, Pins};
use crate::raw::format::VERSION;

/// The backups that read from a store.
#[derive(Debug)]
pub(super) struct Backups {
    engine: Arc<dyn Engine>,
    pins: Pins,
    /// Maximum length of a pause, in ticks.
    pause_ticks: u32,
    /// Tick until which writes wait.
    paused_until: u64,
}

impl Backups {
    pub(super) fn new(engine: Arc<dyn Engine>, pause_ticks: u32) -> Backups {
        Backups { engine, pins: Pins::default(), pause_ticks, paused_until: 0 }
    }

    /// Executes a request of a backup.
    pub(super) fn execute(
        &mut self,
        request: Request,
        regions: &Regions,
        stores: &Stores,
        now: Now,
    ) -> BackupTask {
        match request {
            Request::Pause => self.paused_until = now.ticks + u64::from(self.pause_ticks),
            Request::Resume => self.paused_until = 0,
            _ => {}
        }
        self.pins.execute(request, (&*self.engine, now.time), || status(regions, stores, now))
    }

    /// Whether writes wait for a backup.
    pub(super) fn is_paused(&self, now: Now) -> bool {
        now.ticks < self.paused_until
    }

    /// Drops the views of backups that have fallen silent.
    pub(super) fn tick(&mut self, now: Now) {
        self.pins.expire(now.time);
    }
}

fn status(regions: &Regions, stores: &Stores, now: Now) -> Status {
    let all = regions.regions().filter_map(|id| regions.status(id));
    let positions = all.map(|status| Position {
        region: status.region.id,
        peer: status.peer,
        applied: status.applied.index.0,
        last: status.last.index.0,
        ahead_ms: region_ahead_ms(regions, status.region.id, now),
    });
    let others = stores.describe().into_iter().filter_map(|store| store.native_address);
    Status {
        format: VERSION,
        store: regions.id(),
        others: others.collect(),
        mode: Mode::Raft(positions.collect()),
    }
}
