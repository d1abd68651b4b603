//! Acts on the policy of [`Room`], and purges the log: [`Space`].

use engine::Engine;
use mark::mark;
use proto::outcome::RequestError;
use wal::GroupId;

use super::Parts;
use crate::cluster::members::{led_regions, transfer_away};
use crate::cluster::room::{MEASURE_TICKS, Reaction, Room};
use crate::cluster::shards::Regions;
use crate::ready::{Notice, RoomReport, Work};

/// Maximum number of ticks between two purges of the log.
const PURGE_TICKS: u64 = 200;

/// The disk of a store.
#[derive(Debug)]
pub(super) struct Space {
    room: Room,
    /// Truncations of raft logs before the last purge.
    compactions: u64,
    /// Bytes written to the log since then.
    unpurged_bytes: u64,
    is_purging: bool,
    /// Bytes received from leaders when the oldest measurement in flight began.
    received_bytes: Option<u64>,
}

impl Space {
    pub(super) fn new(room: Room) -> Space {
        Space { room, compactions: 0, unpurged_bytes: 0, is_purging: false, received_bytes: None }
    }

    pub(super) fn room(&self) -> &Room {
        &self.room
    }

    pub(super) fn room_mut(&mut self) -> &mut Room {
        &mut self.room
    }

    /// Measures the disk periodically, reacts to a shortage, and purges the log when that is due.
    pub(super) fn tick<R>(&mut self, parts: &mut Parts<'_, R>) {
        let now = parts.now.ticks;
        let is_awaited = self.room.is_overbooked() || parts.shards.regions().refuses_entries();
        if now.is_multiple_of(MEASURE_TICKS) || is_awaited {
            self.measure(parts);
        }
        parts.out.retry_tasks |= self.room.is_retry_due(now);
        self.react(parts);
        if self.room.shortage().is_some() {
            self.lead_elsewhere(parts);
        }
        // On a short disk, a purge also gives back the files that the log keeps for reuse.
        let period = if self.room.shortage().is_some() { MEASURE_TICKS } else { PURGE_TICKS };
        if now.is_multiple_of(period)
            || parts.shards.regions().compactions() != self.compactions
            || self.unpurged_bytes >= self.purge_bytes()
        {
            self.purge(parts);
        }
    }

    /// Records a write to the log. On a small disk, a fast client writes several segments within one tick.
    pub(super) fn logged<R>(&mut self, parts: &mut Parts<'_, R>, bytes: u64) {
        self.unpurged_bytes += bytes;
        if self.unpurged_bytes >= self.purge_bytes() {
            self.purge(parts);
        }
        if self.room.logged(bytes) {
            self.measure(parts);
        }
    }

    /// Records a measurement, and limits what the store takes from leaders until the next one.
    pub(super) fn measured<R>(
        &mut self,
        parts: &mut Parts<'_, R>,
        report: RoomReport,
        engine: &dyn Engine,
    ) {
        self.room.measured(report);
        let regions = parts.shards.regions_mut();
        let before = self.received_bytes.take().unwrap_or(regions.received_bytes());
        let mut intake = self.room.intake(report, before);
        let (total, free) = self.room.disk();
        // The engine may have to count, and on a disk with plenty of room any upper bound will do.
        intake.data_bytes = if free < total / 4 * 3 {
            let stats = engine.stats();
            stats.disk_bytes.saturating_sub(stats.dead_bytes)
        } else {
            total.saturating_sub(free)
        };
        regions.limit_intake(intake);
        self.react(parts);
    }

    pub(super) fn purged(&mut self, regions: &mut Regions, blocking: &[(GroupId, u32)]) {
        self.is_purging = false;
        match self.room.shortage() {
            Some(_) => regions.free_log(blocking),
            None => regions.free_old_log(blocking),
        }
    }

    /// Returns the bytes of the log after which it is purged early: one segment. Many regions with short logs truncate none of
    /// them until a purge asks for that.
    fn purge_bytes(&self) -> u64 {
        match self.room.disk() {
            (0, _) => wal::Options::default().segment_bytes,
            (disk_bytes, _) => wal::Options::default().for_disk(disk_bytes).segment_bytes,
        }
    }

    /// Begins a purge, unless one is under way.
    fn purge<R>(&mut self, parts: &mut Parts<'_, R>) {
        if !self.is_purging {
            let compactions = parts.shards.regions().compactions();
            (self.compactions, self.unpurged_bytes, self.is_purging) = (compactions, 0, true);
            parts.out.work.push(Work::Purge);
        }
    }

    fn measure<R>(&mut self, parts: &mut Parts<'_, R>) {
        self.room.measures(parts.shards.proposed_bytes());
        self.received_bytes.get_or_insert(parts.shards.regions().received_bytes());
        parts.out.work.push(Work::MeasureRoom);
    }

    /// Begins or ends a period of shortage as the last measurement demands.
    fn react<R>(&mut self, parts: &mut Parts<'_, R>) {
        match self.room.decide(parts.now.ticks) {
            Some(Reaction::EnterShortage(shortage)) => {
                mark!("the disk lacks room");
                parts.out.notices.push(Notice::RoomShort(shortage));
            }
            // They may be executed on other stores, but this one does not learn their outcome in time.
            Some(Reaction::GiveUpWrites) => {
                let reason = "the disk of the leader became full".to_owned();
                parts.shards.give_up_writes(&RequestError::Undetermined(reason));
            }
            Some(Reaction::LeaveShortage) => {
                mark!("there is room on the disk again");
                parts.out.notices.push(Notice::RoomAgain);
            }
            None => {}
        }
    }

    /// Transfers leadership of the led regions whose transfer is due.
    fn lead_elsewhere<R>(&mut self, Parts { router, shards, out, now }: &mut Parts<'_, R>) {
        for (place, region) in led_regions(shards.regions()).into_iter().enumerate() {
            let Some(turn) = self.room.next_turn(region, now.ticks) else { continue };
            if turn > 0 {
                mark!("a store without room asks another one to lead");
            }
            let (regions, stores) = (shards.regions_mut(), router.stores());
            let is_started =
                transfer_away(regions, stores, (region, place + turn), &mut out.notices);
            self.room.transferred(region, turn, is_started, now.ticks);
        }
    }
}
