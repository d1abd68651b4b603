//! State of a region whose data in the engine is damaged: [`Repair`].

use raft::{Entries, EntryId, Index};

/// Requests for a snapshot in an attempt.
const ASKS: u32 = 10;

/// An attempt takes this part of the time until the next one.
const ATTEMPT_PART: u32 = 10;

/// Committed entries, with the local parts of their commands.
pub(crate) type Committed<L> = (Vec<Entries>, Vec<(EntryId, Vec<Option<L>>)>);

/// Kinds of damage to the data of a region, the worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    /// A value cannot be read.
    Unreadable,
    /// Entries need such a value: the applier skips them all until a snapshot is installed.
    Blocking,
    /// The applier skips entries, since a merge found no data of its source. The disk is not to blame.
    Incomplete,
}

/// The repair of a region on this store.
///
/// The snapshot must contain every entry that the applier was given, since an applied entry cannot be
/// undone. So a follower keeps back what is committed from the first request on. If no snapshot arrives,
/// such as where no store has an undamaged copy, the entries are released, and the next attempt begins
/// after a pause. There is no pause if the leader has sent a snapshot that was refused on arrival.
#[derive(Debug)]
pub(crate) struct Repair<L> {
    /// Ticks since the attempt began.
    ticks: u32,
    /// Entries kept back until the snapshot is installed.
    pub(crate) held: Vec<Committed<L>>,
    /// Whether the applier is installing the snapshot.
    pub(crate) is_installing: bool,
    pub(crate) damage: Damage,
    /// Whether a chunk was refused in this attempt, such as one that was corrupted on the way.
    pub(crate) has_refused: bool,
}

/// Next step of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepairStep {
    Wait,
    /// The leader must be asked for a snapshot.
    Ask,
    /// No snapshot came: entries must be released.
    Release,
}

impl<L> Repair<L> {
    /// Begins a repair, with a pause if the region was repaired a moment ago.
    pub(crate) fn new(damage: Damage, is_repeated: bool, attempt_ticks: u32) -> Repair<L> {
        let is_repeated = is_repeated && damage != Damage::Incomplete;
        let ticks = if is_repeated { attempt_ticks.saturating_add(1) } else { 0 };
        Repair { ticks, held: Vec::new(), is_installing: false, damage, has_refused: false }
    }

    /// Whether the applier skips the region's entries.
    pub(crate) fn is_blocking(&self) -> bool {
        self.damage >= Damage::Blocking
    }

    /// Whether committed entries are kept back.
    pub(crate) fn holds(&self, attempt_ticks: u32) -> bool {
        self.damage == Damage::Incomplete || self.ticks <= attempt_ticks
    }

    /// Returns the ticks until the next attempt; `None` during an attempt.
    pub(crate) fn pause(&self, attempt_ticks: u32) -> Option<u32> {
        let period = attempt_ticks.saturating_mul(ATTEMPT_PART);
        (!self.holds(attempt_ticks)).then(|| period.saturating_sub(self.ticks))
    }

    /// Advances the clock of a follower to which no snapshot is on its way.
    pub(crate) fn tick(&mut self, attempt_ticks: u32) -> RepairStep {
        let at = self.ticks;
        self.ticks = at.saturating_add(1);
        // Without the keys there is no use in entries that are released, nor in a pause.
        let attempts = if self.damage == Damage::Incomplete { 1 } else { ATTEMPT_PART };
        if self.ticks >= attempt_ticks.saturating_mul(attempts) {
            self.ticks = 0;
        }
        match at {
            at if at < attempt_ticks && at.is_multiple_of((attempt_ticks / ASKS).max(1)) => {
                RepairStep::Ask
            }
            at if at == attempt_ticks => {
                if std::mem::take(&mut self.has_refused) {
                    self.ticks = 0;
                }
                RepairStep::Release
            }
            _ => RepairStep::Wait,
        }
    }
}

/// Returns the index of the last entry of several runs.
pub(crate) fn last_of(entries: &[Entries]) -> Option<Index> {
    entries.last()?.last().map(|entry| entry.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ticks between the end of an attempt and the next request.
    fn pause(repair: &mut Repair<()>) -> usize {
        let mut steps = (0..10_000).map(|_| repair.tick(100));
        assert!(steps.any(|step| step == RepairStep::Release));
        steps.take_while(|step| *step != RepairStep::Ask).count()
    }

    #[test]
    fn only_an_attempt_without_an_answer_is_followed_by_a_pause() {
        let mut repair = Repair::new(Damage::Blocking, false, 100);
        repair.has_refused = true;
        assert_eq!([pause(&mut repair), pause(&mut repair)], [0, 899]);
    }

    #[test]
    fn a_repeated_repair_tells_how_long_it_pauses() {
        assert_eq!(Repair::<()>::new(Damage::Blocking, false, 100).pause(100), None);
        let mut repair = Repair::<()>::new(Damage::Blocking, true, 100);
        let told = repair.pause(100);
        let waited = (0..10_000).find(|_| repair.tick(100) == RepairStep::Ask);
        assert_eq!((told, waited), (Some(899), Some(899)));
    }
}
