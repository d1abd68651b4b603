//! Steps of transactions that the leader tries to answer without an entry: [`Trials`].
//!
//! ```text
//!  begin ──> read index ──> executed on the view ──┬── changes nothing ──> answered
//!                           (off-thread if that    ├── takes locks ──────> answered, and the locks are deferred
//!                            needs the disk)       └── anything else ────> proposed
//! ```
//!
//! A trial is a linearizable read, and raises `max_read_ts` like one. It needs keys that no pending step and no deferred
//! lock touches, since the view shows neither. Proposing is always right, so that is the answer to every obstacle: a
//! refused read index, a task that does not come back, another write of the same keys.
//!
//! A request for locks skips the read index if one was [proved](super::proofs) after its timestamp. A replaced leader then
//! answers from a state that is no older than that timestamp, and the locks that it grants are lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::NoWait;
use mark::mark;
use proto::txn::{PessimisticLock, Target, Write as Step};

use super::commit_ts::{Leadership, leadership, read_ts};
use super::contention::Contention;
use super::key_index::{KeyIndex, steps};
use super::proofs::Claim;
use super::view::RoundView;
use super::{Core, Event};
use crate::cluster::job::{Now, Origin, RoutedWrite};
use crate::cluster::trial::{TrialTask, Tried, only_step, try_step};
use crate::raw::command::Chunk;

type Boxed<R> = Box<RoutedWrite<R>>;

/// Maximum number of keys of a step that is tried, since the raft thread executes it.
const KEYS_MAX: usize = 64;

/// The same limit for a prewrite, whose trial is often in vain.
const PREWRITE_KEYS_MAX: usize = 16;

/// Maximum bytes of keys and values of a step that is tried.
const BYTES_MAX: usize = 64 << 10;

/// Ticks after which a trial on another thread is given up. A driver may drop the task.
const TASK_TICKS: u64 = 2;

/// The writes that wait for their read index, or for their task. The raft store limits their number, as that of reads.
#[derive(Debug)]
pub(super) struct Trials<R> {
    /// By the tag of the read.
    waiting: BTreeMap<u64, Trial<R>>,
    keys: KeyIndex,
    contention: Contention,
}

#[derive(Debug)]
struct Trial<R> {
    write: Boxed<R>,
    purpose: Purpose,
    leadership: Leadership,
    claim: Option<Claim>,
    /// Tick at which its task was handed out; `None` while it waits for the read index.
    running_since: Option<u64>,
}

/// Expected result of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The step changes nothing. Such trials may share keys.
    Answer,
    /// The step takes locks, which are deferred. No other trial has one of its keys.
    Lock,
}

/// The end of a trial.
#[derive(Debug)]
pub(super) struct Ended<R> {
    pub(super) write: Boxed<R>,
    /// `None` if it has no result.
    pub(super) tried: Option<Tried>,
    /// The leadership under which its locks may be deferred; `None` if they may not.
    pub(super) defers_in: Option<Leadership>,
}

impl<R> Default for Trials<R> {
    fn default() -> Trials<R> {
        Trials {
            waiting: BTreeMap::new(),
            keys: KeyIndex::default(),
            contention: Contention::default(),
        }
    }
}

impl<R> Trials<R> {
    /// Decides whether a write with these keys is worth a trial, and may have one beside the others.
    pub(super) fn purpose(
        &self,
        view: &mut RoundView,
        write: &RoutedWrite<R>,
        keys: &Target<'_>,
        may_defer: bool,
    ) -> Option<Purpose> {
        let others = self.keys.touching(keys);
        if may_defer && others.is_empty() {
            return Some(Purpose::Lock);
        }
        let may_share = others.iter().all(|tag| self.waiting[tag].purpose == Purpose::Answer);
        let is_plain =
            |step: &Step| matches!(step, Step::Prewrite(it) if !self.contention.may_stop(it));
        let is_worth = may_share && !steps(&write.chunk).any(is_plain);
        (is_worth && may_change_nothing(view, &write.chunk)).then_some(Purpose::Answer)
    }

    /// Records a proposal, which later prewrites of its keys may meet.
    pub(super) fn proposes(&mut self, chunk: &Chunk) {
        self.contention.proposes(chunk);
    }

    /// Requests the read index for a trial. Returns the tag of a trial that needs none, and can run at once.
    pub(super) fn begin(
        &mut self,
        core: &mut Core<R>,
        write: Boxed<R>,
        purpose: Purpose,
        leadership: Leadership,
    ) -> Option<u64> {
        let (tag, target, ts) = (core.tags.next(), &write.target, read_ts(&write.chunk));
        core.commit_ts.read_at(ts);
        let is_proved = purpose == Purpose::Lock
            && target.epoch.version == leadership.2
            && core.proofs.covers(leadership, ts);
        if is_proved {
            mark!("a request for locks relies on an earlier read index");
        } else {
            let ticks = core.now.ticks_until(write.job.deadline);
            core.regions.read(tag, target.region, target.epoch, &target.keys, ticks);
        }
        let claim = core.proofs.claim(leadership, ts).filter(|_| !is_proved);
        steps(&write.chunk).for_each(|step| self.keys.insert(tag, &step.target()));
        self.waiting.insert(tag, Trial { write, purpose, leadership, claim, running_since: None });
        is_proved.then_some(tag)
    }

    /// Returns the commands of a trial.
    pub(super) fn chunk(&self, tag: u64) -> Option<&Chunk> {
        self.waiting.get(&tag).map(|trial| &*trial.write.chunk)
    }

    /// Runs a trial whose read index is confirmed and applied. Returns `None` if it goes on as a task.
    pub(super) fn run(&mut self, core: &mut Core<R>, tag: u64) -> Option<Ended<R>> {
        let trial = self.waiting.get_mut(&tag)?;
        trial.claim.into_iter().for_each(|claim| core.proofs.prove(claim));
        let RoutedWrite { chunk, target, .. } = &*trial.write;
        let stamped = core.commit_ts.stamped(&core.regions, chunk, target.region);
        let chunk = stamped.unwrap_or_else(|| Arc::clone(chunk));
        let Ok(view) = core.view.get() else { return self.end(core, tag, None) };
        if let Some(tried) = NoWait::run(view, |view| try_step(view, &chunk)) {
            return self.end(core, tag, tried);
        }
        trial.running_since = Some(core.now.ticks);
        let task = TrialTask::new(tag, Arc::clone(view), chunk);
        core.emit(Event::Try(task));
        None
    }

    /// Ends a trial with this result, unless its write has been proposed meanwhile.
    pub(super) fn end(
        &mut self,
        core: &Core<R>,
        tag: u64,
        tried: Option<Tried>,
    ) -> Option<Ended<R>> {
        let Trial { write, purpose, leadership: began_in, .. } = self.remove(tag)?;
        let defers_in = leadership(&core.regions, write.target.region)
            .filter(|it| *it == began_in && purpose == Purpose::Lock);
        Some(Ended { write, tried, defers_in })
    }

    /// Takes the writes that have a key of a chunk.
    pub(super) fn take_touched(&mut self, chunk: &Chunk) -> Vec<Boxed<R>> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let touched = steps(chunk).flat_map(|step| self.keys.touching(&step.target())).collect();
        self.take(touched)
    }

    /// Takes the writes whose task is overdue.
    pub(super) fn take_overdue(&mut self, now: Now) -> Vec<Boxed<R>> {
        let is_overdue =
            |it: &Trial<R>| it.running_since.is_some_and(|since| since + TASK_TICKS <= now.ticks);
        self.take(self.waiting.iter().filter(|(_, it)| is_overdue(it)).map(|it| *it.0).collect())
    }

    pub(super) fn drain(&mut self) -> Vec<Boxed<R>> {
        self.take(self.waiting.keys().copied().collect())
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    fn take(&mut self, tags: Vec<u64>) -> Vec<Boxed<R>> {
        tags.into_iter().filter_map(|tag| Some(self.remove(tag)?.write)).collect()
    }

    fn remove(&mut self, tag: u64) -> Option<Trial<R>> {
        let trial = self.waiting.remove(&tag)?;
        self.keys.remove(tag);
        Some(trial)
    }
}

/// Returns the keys of a write that may be tried: one small step, whose outcome somebody waits for. A step on a range is
/// never tried: its work is not bounded by its size, and it may move the safe point with an empty batch.
pub(super) fn tried_keys<R>(write: &RoutedWrite<R>) -> Option<Target<'_>> {
    let step = &only_step(&write.chunk)?.write;
    let keys_max = if matches!(step, Step::Prewrite(_)) { PREWRITE_KEYS_MAX } else { KEYS_MAX };
    let target = step.target();
    let is_small = matches!(&target, Target::Keys(keys) if (1..=keys_max).contains(&keys.len()))
        && step.bytes() <= BYTES_MAX;
    (is_small && !matches!(write.job.origin, Origin::Own)).then_some(target)
}

/// Returns the request of a write whose locks may be deferred. Clients of TiKV, which name the region, get durable ones.
pub(super) fn deferrable<R>(write: &RoutedWrite<R>) -> Option<&PessimisticLock> {
    match &only_step(&write.chunk)?.write {
        Step::PessimisticLock(it) if !it.takes_newest && write.job.named.is_none() => Some(it),
        _ => None,
    }
}

/// Predicts from an unconfirmed view, without the disk, whether the step of a chunk changes nothing.
fn may_change_nothing(view: &mut RoundView, chunk: &Chunk) -> bool {
    let Some(step) = steps(chunk).next() else { return false };
    if let Step::Commit { keys, start_ts, .. }
    | Step::Rollback { keys, start_ts }
    | Step::PessimisticRollback { keys, start_ts, .. } = step
        && keys.first().and_then(|key| view.lock(key)).is_some_and(|it| it.start_ts == *start_ts)
    {
        return false;
    }
    let Ok(view) = view.get() else { return false };
    match NoWait::run(view, |view| try_step(view, chunk)) {
        Some(tried) => tried.is_some_and(|it| it.changes_nothing),
        // Other steps usually write, and would only be delayed.
        None => matches!(step, Step::CheckTxnStatus(_) | Step::CheckSecondaryLocks { .. }),
    }
}
