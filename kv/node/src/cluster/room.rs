//! Policy of a store whose disk runs out of space.
//!
//! ```text
//!   free space  >= reserve    nothing
//!                < reserve    low: requests that need room are refused, removals and reads go on
//!                       none  full: nothing is written, reads go on
//! ```
//!
//! A store that is short of space transfers leadership, refuses requests that need space, and goes on
//! as a follower. Once the disk is full, the log and the applier keep the pending
//! writes in order, and retry them. Nothing that is pending was promised or answered. When space is
//! available again, the store resumes without intervention.
//!
//! A transaction removes a key by adding a version. Such transactions may therefore borrow from the reserve, down to
//! just above the margin that the engine keeps free. Their locks get half of that loan, so that the other half is left for
//! the steps that remove the locks.
//!
//! A cluster must not fill its own disks: a committed entry that finds no room holds up the removals behind it. So
//! a leader counts the writes that the last measurement has not seen, and lets further ones wait for the next
//! measurement if these may have used up the space above the reserve. A follower takes only the entries and snapshots that
//! the last measurement found room for. Below the reserve it takes a few entries at a time, as it applies them, and
//! halfway to the engine's margin it stops taking those that add data.

use std::collections::BTreeMap;

use proto::outcome::Shortage;
use proto::peer::RegionId;
use raftstore::Intake;

use crate::raw::command::Chunk;
use crate::raw::need::Need;
use crate::ready::RoomReport;

/// Ticks between two measurements.
pub(super) const MEASURE_TICKS: u64 = 10;

/// Ticks between the applier's attempts on a full disk.
pub(super) const RETRY_TICKS: u64 = 5;

/// Ticks between transfers of a region's leadership: the previous target may be short of space too.
pub(super) const TRANSFER_TICKS: u64 = 50;

/// Ticks within which the scheduler has heard of a shortage, and stopped handing leaders to the store.
const NEWS_TICKS: u64 = 50;

/// Default reserve: these bytes, or this fraction of a small disk. The engine leaves less free, so that what
/// was proposed before the shortage can be applied, even if the log grows by two segments meanwhile.
const RESERVE_BYTES: u64 = 512 << 20;
const RESERVED_PART: u64 = 10;

/// The engine's margin is taken to be at least this part of the reserve, as it is on a small disk.
const MARGIN_PART: u64 = 4;

/// This part of the reserve above the margin is not lent, since a write takes more space than its keys and values.
const UNLENT_PART: u64 = 8;

/// The space is measured again once this part of the reserve was logged, and at least these bytes.
const UNMEASURED_PART: u64 = 8;
const UNMEASURED_BYTES_MIN: u64 = 128 << 10;

/// Hysteresis: a shortage ends when an eighth of the reserve is free beyond the reserve.
const EASED_PART: u64 = 8;

/// Returns the space that a store of a cluster keeps free by default on a disk of `total` bytes.
#[must_use]
pub fn disk_reserve(total: u64) -> u64 {
    RESERVE_BYTES.min(total / RESERVED_PART)
}

/// Measured space, and the present shortage.
#[derive(Debug, Default)]
pub(super) struct Room {
    /// Bytes that are kept free; `None` means the default.
    reserve_bytes: Option<u64>,
    /// Ticks within which a new leader is elected.
    election_ticks: u64,
    /// Bytes logged since the last measurement began.
    unmeasured_bytes: u64,
    /// Bytes that may be logged between two measurements.
    unmeasured_bytes_max: u64,
    /// Size and free space of the disk in bytes; 0 if they are unknown.
    disk: (u64, u64),
    /// Free bytes above the reserve; `None` if they are unknown.
    spare_bytes: Option<u64>,
    /// Bytes that the engine keeps free of puts, even of committed ones.
    margin_bytes: u64,
    /// Free bytes that transactions may still borrow for their locks, and for the steps that end them.
    lock_loan_bytes: u64,
    loan_bytes: u64,
    /// Bytes of proposed writes that the last measurement may not have seen, and the same for one in flight.
    promised_bytes: u64,
    next_promised_bytes: Option<u64>,
    is_low: bool,
    log_is_full: bool,
    /// Tick at which the applier found the disk full.
    stalled_at: Option<u64>,
    short: Option<ShortagePeriod>,
}

/// A period of shortage.
#[derive(Debug)]
struct ShortagePeriod {
    of: Shortage,
    /// Tick since which it is `of`.
    since: u64,
    /// Transfers of leadership by region.
    transfers: BTreeMap<RegionId, LastTransfer>,
}

/// Last transfer of a region's leadership in a period of shortage.
#[derive(Debug)]
struct LastTransfer {
    turn: usize,
    at: u64,
    /// Whether there was a store to transfer it to, so that writes wait.
    is_started: bool,
}

/// Reaction to a change of the free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    /// Report the shortage.
    EnterShortage(Shortage),
    /// Complete the proposed writes as undetermined: they cannot be applied here in time.
    GiveUpWrites,
    /// Report that the shortage is over.
    LeaveShortage,
}

impl Room {
    pub(super) fn new(reserve_bytes: Option<u64>, election_ticks: u32) -> Room {
        Room { reserve_bytes, election_ticks: u64::from(election_ticks), ..Room::default() }
    }

    pub(super) fn set_margin(&mut self, bytes: u64) {
        self.margin_bytes = bytes;
    }

    /// Records a measurement.
    pub(super) fn measured(&mut self, report: RoomReport) {
        self.log_is_full = report.log_is_full;
        let Some((total, free)) = report.disk else { return };
        self.disk = (total, free);
        let reserve = self.reserve_on(total);
        self.unmeasured_bytes_max = (reserve / UNMEASURED_PART).max(UNMEASURED_BYTES_MIN);
        let wanted = match self.is_low {
            true => reserve.saturating_add(reserve / EASED_PART),
            false => reserve,
        };
        let free = free.saturating_sub(report.unapplied_bytes);
        self.is_low = free < wanted;
        self.spare_bytes = Some(free.saturating_sub(reserve));
        let usable = reserve.saturating_sub(self.margin_bytes.max(reserve / MARGIN_PART));
        let lent = usable - usable / UNLENT_PART;
        self.lock_loan_bytes = free.saturating_sub(reserve - lent / 2);
        self.loan_bytes = free.saturating_sub(reserve - lent);
        self.promised_bytes = self.next_promised_bytes.take().unwrap_or(self.promised_bytes);
    }

    /// Returns what the store may take from leaders after a measurement, at whose beginning it had received `before` bytes.
    pub(super) fn intake(&self, report: RoomReport, before: u64) -> Intake {
        let mut intake = Intake::default();
        let Some(spare) = self.spare_bytes else { return intake };
        // An entry is in the log and in the engine for a while. Without spare room, the next measurement begins halfway
        // through the trickle, so a follower that keeps up never waits for it.
        let trickle = (2 * self.unmeasured_bytes_max).saturating_sub(report.unapplied_bytes);
        let entries = if report.log_is_full { 0 } else { trickle.max(spare / 2) };
        intake.entries_until = before.saturating_add(entries);
        // Other leaders may fill the reserve as far as locks may. Chunks go again, like the steps that remove locks.
        intake.growth_until = before.saturating_add(self.lock_loan_bytes);
        intake.staging_until = before.saturating_add(self.loan_bytes);
        intake
    }

    /// Returns size and free space of the disk in bytes as measured last; 0 if they are unknown.
    pub(super) fn disk(&self) -> (u64, u64) {
        self.disk
    }

    /// Records that a measurement begins while writes of `proposed_bytes` are not applied yet.
    pub(super) fn measures(&mut self, proposed_bytes: u64) {
        self.unmeasured_bytes = 0;
        self.next_promised_bytes.get_or_insert(proposed_bytes);
    }

    /// Records a proposed write.
    pub(super) fn proposed(&mut self, bytes: u64) {
        self.promised_bytes += bytes;
        self.next_promised_bytes = self.next_promised_bytes.map(|it| it + bytes);
    }

    /// Returns the reserve on a disk of `total` bytes.
    pub(super) fn reserve_on(&self, total: u64) -> u64 {
        self.reserve_bytes.unwrap_or_else(|| disk_reserve(total))
    }

    /// Whether proposed writes may have used up the space above the reserve.
    pub(super) fn is_overbooked(&self) -> bool {
        self.spare_bytes.is_some_and(|spare| self.promised_bytes > spare)
    }

    /// Records a write to the log. Returns whether the space must be measured before the next period: a fast
    /// client fills a small disk within one. Followers measure as often as the leader, since each of them
    /// may lead next, and must know by then whether it is short of space.
    pub(super) fn logged(&mut self, bytes: u64) -> bool {
        self.unmeasured_bytes += bytes;
        self.unmeasured_bytes_max > 0 && self.unmeasured_bytes >= self.unmeasured_bytes_max
    }

    /// Records that the applier found the disk full.
    pub(super) fn stalled(&mut self, now: u64) {
        self.stalled_at = Some(now);
    }

    /// Records that the applier made progress.
    pub(super) fn progressed(&mut self) {
        self.stalled_at = None;
    }

    /// Whether the applier waits for space.
    pub(super) fn is_stalled(&self) -> bool {
        self.stalled_at.is_some()
    }

    /// Whether the applier must retry now.
    pub(super) fn is_retry_due(&mut self, now: u64) -> bool {
        let is_due = self.stalled_at.is_some_and(|at| now >= at + RETRY_TICKS);
        if is_due {
            self.stalled_at = Some(now);
        }
        is_due
    }

    fn lacks(&self) -> Option<Shortage> {
        match self.log_is_full || self.is_stalled() {
            true => Some(Shortage::Full),
            false => self.is_low.then_some(Shortage::Low),
        }
    }

    /// Returns the reaction that is due, if one is.
    pub(super) fn decide(&mut self, now: u64) -> Option<Reaction> {
        let Some(of) = self.lacks() else {
            return self.short.take().map(|_| Reaction::LeaveShortage);
        };
        let Some(short) = &mut self.short else {
            self.short = Some(ShortagePeriod { of, since: now, transfers: BTreeMap::new() });
            return Some(Reaction::EnterShortage(of));
        };
        if short.of != of {
            (short.of, short.since) = (of, now);
            // Any store that still takes removals is a better leader now, even one that was tried.
            if of == Shortage::Full {
                short.transfers.clear();
            }
        }
        let gives_up = of == Shortage::Full && now >= short.since + 2 * self.election_ticks;
        gives_up.then_some(Reaction::GiveUpWrites)
    }

    /// Returns the turn of the next transfer of a led region's leadership, if one is due.
    pub(super) fn next_turn(&self, region: RegionId, now: u64) -> Option<usize> {
        match self.short.as_ref()?.transfers.get(&region) {
            None => Some(0),
            Some(last) => (now >= last.at + TRANSFER_TICKS).then_some(last.turn + 1),
        }
    }

    /// Records a transfer of a region's leadership.
    pub(super) fn transferred(&mut self, region: RegionId, turn: usize, is_started: bool, at: u64) {
        if let Some(short) = &mut self.short {
            short.transfers.insert(region, LastTransfer { turn, at, is_started });
        }
    }

    /// Whether other stores should not make this one a leader. A store that is merely low says so only at first: if all are,
    /// they must still be told apart from a full one, which refuses even removals.
    pub(super) fn declines_leaders(&self, now: u64) -> bool {
        self.short.as_ref().is_some_and(|it| it.of == Shortage::Full || now < it.since + NEWS_TICKS)
    }

    /// Returns the present shortage.
    pub(super) fn shortage(&self) -> Option<Shortage> {
        self.short.as_ref().map(|short| short.of)
    }

    /// Decides whether a write to a led region may be proposed now, waits, or is refused.
    pub(super) fn admits(&self, region: RegionId, chunk: &Chunk, now: u64) -> WriteDecision {
        let Some(short) = &self.short else {
            let waits = self.is_overbooked() && Need::of(chunk) > Need::Nothing;
            return if waits { WriteDecision::Wait } else { WriteDecision::Admit };
        };
        let need = Need::of(chunk);
        let loan = if need == Need::Ending { self.loan_bytes } else { self.lock_loan_bytes };
        match (short.of, need) {
            (Shortage::Low, Need::Nothing) => return WriteDecision::Admit,
            (Shortage::Low, Need::Ending | Need::Passing) if loan > 0 => {
                let waits = self.promised_bytes > loan;
                return if waits { WriteDecision::Wait } else { WriteDecision::Admit };
            }
            // A merge or a purge of the log may be about to give space back.
            (Shortage::Full, Need::Nothing) if now < short.since + 2 * self.election_ticks => {
                return WriteDecision::Wait;
            }
            _ => {}
        }
        // A region that this store has begun to lead is transferred at the next tick. Writes wait for
        // the first transfer only: if leadership comes back, no store may have space.
        let waits = short.transfers.get(&region).is_none_or(|last| {
            last.turn == 0 && last.is_started && now < last.at + 2 * self.election_ticks
        });
        if waits { WriteDecision::Wait } else { WriteDecision::Refuse(short.of) }
    }
}

/// Decision about a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteDecision {
    Admit,
    Wait,
    Refuse(Shortage),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raw::command::Write;

    fn report(free: u64) -> RoomReport {
        RoomReport { disk: Some((500 << 20, free << 20)), unapplied_bytes: 0, log_is_full: false }
    }

    const REGION: RegionId = RegionId(1);

    fn put() -> Chunk {
        Chunk::from(vec![
            Write::Append { cf: engine::Cf::Default, key: "a".into(), tail: "b".into() }.into(),
        ])
    }

    #[test]
    fn the_reserve_is_a_part_of_a_small_disk_and_is_left_late() {
        let mut room = Room::new(None, 10);
        room.measured(report(51));
        assert_eq!(room.decide(0), None);
        room.measured(report(49));
        assert_eq!(room.decide(0), Some(Reaction::EnterShortage(Shortage::Low)));
        room.measured(report(55));
        assert_eq!(room.decide(1), None, "within an eighth it is short still");
        room.measured(report(57));
        assert_eq!(room.decide(2), Some(Reaction::LeaveShortage));
    }

    #[test]
    fn what_is_not_applied_yet_takes_space_too() {
        let mut room = Room::new(None, 10);
        room.measured(RoomReport { unapplied_bytes: 10 << 20, ..report(61) });
        assert_eq!(room.decide(0), None);
        room.measured(RoomReport { unapplied_bytes: 12 << 20, ..report(61) });
        assert_eq!(room.decide(0), Some(Reaction::EnterShortage(Shortage::Low)));
    }

    #[test]
    fn many_logged_bytes_ask_for_a_measurement() {
        let mut room = Room::new(None, 10);
        assert!(!room.logged(1 << 30), "the first measurement is periodic");
        room.measures(0);
        room.measured(report(100));
        // The reserve is 50 MiB.
        assert!(!room.logged(6 << 20));
        assert!(room.logged(1 << 20));
        room.measures(0);
        assert!(!room.logged(1 << 20));
    }

    #[test]
    fn writes_wait_for_another_leader_and_are_refused_then() {
        let mut room = Room::new(Some(100 << 20), 10);
        room.measured(report(99));
        assert_eq!(room.decide(5), Some(Reaction::EnterShortage(Shortage::Low)));
        room.transferred(REGION, 0, true, 5);
        let delete = Chunk::from(vec![
            Write::DeleteRange { cf: engine::Cf::Default, start: "a".into(), end: None }.into(),
        ]);
        assert_eq!(room.admits(REGION, &delete, 6), WriteDecision::Admit);
        assert_eq!(room.admits(REGION, &put(), 6), WriteDecision::Wait);
        assert_eq!(room.admits(REGION, &put(), 25), WriteDecision::Refuse(Shortage::Low));
        room.stalled(26);
        assert_eq!(room.decide(26), None);
        room.transferred(REGION, 0, true, 26);
        assert_eq!(room.admits(REGION, &delete, 26), WriteDecision::Wait);
        assert_eq!(room.admits(REGION, &delete, 46), WriteDecision::Refuse(Shortage::Full));
        assert_eq!(room.decide(46), Some(Reaction::GiveUpWrites));
        assert!(!room.is_retry_due(27) && room.is_retry_due(31) && !room.is_retry_due(32));
    }

    #[test]
    fn a_region_that_is_led_later_is_transferred_at_once_and_seldom_after() {
        let mut room = Room::new(Some(100 << 20), 10);
        room.measured(report(99));
        assert_eq!(room.next_turn(REGION, 0), None);
        assert_eq!(room.decide(0), Some(Reaction::EnterShortage(Shortage::Low)));
        assert_eq!(room.admits(REGION, &put(), 7), WriteDecision::Wait);
        assert_eq!(room.next_turn(REGION, 7), Some(0));
        room.transferred(REGION, 0, true, 7);
        assert_eq!(room.next_turn(REGION, 56), None);
        assert_eq!(room.next_turn(REGION, 57), Some(1));
        room.transferred(REGION, 1, true, 57);
        assert_eq!(room.admits(REGION, &put(), 57), WriteDecision::Refuse(Shortage::Low));
    }

    #[test]
    fn a_store_that_becomes_full_transfers_again_at_once() {
        let mut room = Room::new(Some(100 << 20), 10);
        room.measured(report(99));
        assert_eq!(room.decide(0), Some(Reaction::EnterShortage(Shortage::Low)));
        room.transferred(REGION, 0, true, 0);
        room.stalled(1);
        assert_eq!((room.decide(1), room.next_turn(REGION, 1)), (None, Some(0)));
    }

    #[test]
    fn a_write_is_refused_where_no_other_store_can_lead() {
        let mut room = Room::new(Some(100 << 20), 10);
        room.measured(report(99));
        assert_eq!(room.decide(0), Some(Reaction::EnterShortage(Shortage::Low)));
        room.transferred(REGION, 0, false, 0);
        assert_eq!(room.admits(REGION, &put(), 0), WriteDecision::Refuse(Shortage::Low));
    }
}
