//! Execution of committed entries: [`Applier`].
//!
//! It may run on another thread than the [`crate::Store`]; its tasks and its results are passed in
//! order. Each batch that it writes holds the data and the applied index of a region
//! together, so that after a crash both are old or both are new. Only a batch with a split, a merge or a
//! change of members is synced; for the others, the log has the entries until a [`Task::Flush`] has made them durable.
//!
//! A full disk interrupts its tasks without losing any: see [`Applier::run`].

mod bulk;
mod commands;
mod install;
mod merge;
mod shards;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Durability, Engine};
use mark::mark;
use proto::peer::{RegionError, RegionId};
use raft::confchange::{self, Change};
use raft::{Entries, Entry, Payload};

use crate::change::PeerChange;
use crate::collections::{ByRegion, RegionIds};
use crate::consistency::CompareEntry;
use crate::error::{Error, Result};
use crate::format::{self, AppliedState, FIRST, MergeState, RegionState, SnapshotMeta};
use crate::machine::{StateMachine, range_of};
use crate::sharding::Sharding;
use crate::snapshot::Source;
use crate::split::Split;
use crate::task::{Applied, ChangeKind, Changed, CommandResult, Done, Task, is_of_region};
use bulk::Bulk;
use commands::{CommandRun, Locals};

pub use bulk::{BulkJob, BulkResult};

/// Executes committed entries of all regions of a store on its engine.
#[derive(Debug)]
pub struct Applier<M: StateMachine> {
    engine: Arc<dyn Engine>,
    machine: M,
    regions: ByRegion<AppliedRegion>,
    /// Regions whose entries are skipped until a snapshot is installed.
    damaged: BTreeSet<RegionId>,
    /// Tasks that have not begun, oldest first.
    queue: VecDeque<Task<M>>,
    group: Group<M::Response>,
    bulk: Bulk<M>,
    sharding: Option<Sharding>,
    /// Durability of the batches that need no sync.
    lazy: Durability,
}

/// State of a region in the engine.
#[derive(Clone, Debug, Default)]
struct AppliedRegion {
    applied: AppliedState,
    state: Arc<RegionState>,
}

/// Writes of several regions that share an engine batch.
#[derive(Debug)]
struct Group<R> {
    batch: Batch,
    /// Results that are valid once the batch is written.
    done: Vec<Done<R>>,
    /// Regions with writes in the batch, which must be written before one of them executes again.
    regions: RegionIds,
    /// Those of them whose peers are compared in the state after the batch.
    compared: Vec<RegionId>,
    /// Bytes of keys and values in the batch.
    bytes: usize,
    durability: Durability,
    /// Whether a [`BulkJob`] has changed the engine since the machine last looked at it.
    resets_machine: bool,
}

/// Bytes of keys and values after which a batch takes no further region.
const BATCH_BYTES: usize = 16 << 20;

/// Entries of a region to apply.
struct EntriesToApply<L> {
    region: RegionId,
    entries: Vec<Entries>,
    locals: Locals<L>,
}

impl<M: StateMachine> Applier<M> {
    /// Opens the regions in the engine, and finishes installations of snapshots that a crash
    /// interrupted. Call it before [`crate::Store::open`].
    ///
    /// # Errors
    /// [`Error::Inconsistent`] if a region's state cannot be read, and errors of the engine.
    pub fn open(engine: Arc<dyn Engine>, machine: M) -> Result<Applier<M>> {
        let mut applier = Applier::new(engine, machine);
        applier.finish_installs()?;
        let view = applier.engine.view()?;
        for key in view.keys(Cf::Raft, format::all_region_keys(), Direction::Forward) {
            let Some((region, b'r')) = format::decode_region_key(&key?) else { continue };
            if let Some((applied, state)) = load(applier.engine.as_ref(), region)? {
                let state = Arc::new(state);
                applier.machine.skipped(applied.time);
                applier.regions.insert(region, AppliedRegion { applied, state });
            }
        }
        applier.machine.reset(applier.engine.as_ref())?;
        Ok(applier)
    }

    /// Creates an applier without regions.
    fn new(engine: Arc<dyn Engine>, machine: M) -> Applier<M> {
        let group = Group {
            batch: Batch::new(),
            done: Vec::new(),
            regions: RegionIds::default(),
            compared: Vec::new(),
            bytes: 0,
            durability: Durability::Never,
            resets_machine: false,
        };
        let (regions, queue) = (ByRegion::default(), VecDeque::new());
        let damaged = BTreeSet::new();
        Applier {
            engine,
            machine,
            regions,
            damaged,
            queue,
            group,
            bulk: Bulk::new(),
            sharding: None,
            lazy: Durability::Never,
        }
    }

    /// Returns an applier without regions for another thread, if the machine forks.
    fn empty_fork(&self) -> Option<Applier<M>> {
        let fork = Applier::new(Arc::clone(&self.engine), self.machine.fork()?);
        Some(Applier { lazy: self.lazy, ..fork })
    }

    /// Lets the engine sync what is applied in the background. A split or a [`Task::Flush`], during which nothing is
    /// applied, then finds little left to sync.
    pub fn sync_in_background(&mut self) {
        self.lazy = Durability::Interval;
    }

    /// Returns the engine.
    #[must_use]
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.engine
    }

    /// Executes tasks in order, after those left from the last call. Only a [`BulkJob`] changes that order.
    ///
    /// # Errors
    /// If [`Error::is_disk_full`], the remaining tasks are kept, and the next call, even without a task,
    /// retries them. After any other error the store must stop.
    pub fn run(&mut self, tasks: Vec<Task<M>>) -> Result<Vec<Done<M::Response>>> {
        self.bulk.admit(coalesce(tasks), &mut self.queue);
        if self.group.resets_machine {
            // The machine must also find the batch that a full disk has left.
            self.write()?;
            self.machine.reset(self.engine.as_ref())?;
            self.group.resets_machine = false;
        }
        self.read_ahead();
        self.run_shards()?;
        // Most tasks have a put, an applied index and a result.
        self.group.batch.reserve(2 * self.queue.len());
        self.group.done.reserve(self.queue.len());
        self.group.regions.reserve(self.queue.len());
        self.run_queue()?;
        self.bulk.progressed();
        Ok(std::mem::take(&mut self.group.done))
    }

    /// Executes the queued tasks one after the other.
    fn run_queue(&mut self) -> Result<()> {
        loop {
            let may_join = match self.queue.front() {
                Some(Task::Apply { region, .. }) => {
                    self.group.bytes < BATCH_BYTES && !self.group.regions.contains(region)
                }
                _ => false,
            };
            if !may_join {
                self.write()?;
                self.begin_bulk_job()?;
            }
            match self.queue.pop_front() {
                None => return Ok(()),
                Some(Task::Apply { region, entries, locals }) => {
                    let rest = match self.apply(EntriesToApply { region, entries, locals }) {
                        Err(Error::Engine(error)) if error.is_unreadable() => {
                            mark!("entries cannot be applied on damaged data");
                            self.damaged.insert(region);
                            self.group.done.push(Done::Damaged(region, error.to_string()));
                            None
                        }
                        done => done?,
                    };
                    let rest = rest.map(|EntriesToApply { region, entries, locals }| Task::Apply {
                        region,
                        entries,
                        locals,
                    });
                    if let Some(rest) = rest {
                        self.queue.push_front(rest);
                    }
                }
                Some(Task::Finish { region, entries }) => {
                    self.queue.push_front(Task::Apply { region, entries, locals: Vec::new() });
                }
                Some(other) => match self.run_other(&other) {
                    Ok(done) => self.group.done.extend(done),
                    Err(error) => {
                        self.queue.push_front(other);
                        return Err(error);
                    }
                },
            }
        }
    }

    /// Writes the group's batch at its durability, and takes the views of the regions that are
    /// compared. An error leaves the group untouched, so that a full disk can be retried.
    fn write(&mut self) -> Result<()> {
        let group = &mut self.group;
        if !group.batch.is_empty() {
            let is_synced = group.durability == Durability::Always;
            let durability = if is_synced { Durability::Always } else { self.lazy };
            self.engine.write_borrowed(&group.batch, durability)?;
        }
        group.durability = Durability::Never;
        group.batch = Batch::new();
        group.bytes = 0;
        group.regions = RegionIds::default();
        for region in std::mem::take(&mut group.compared) {
            let source = self.take_snapshot(region, 0)?;
            self.group.done.extend(source.map(|source| Done::Checksum(region, source)));
        }
        Ok(())
    }

    /// Executes a task other than `Apply`. It may be retried if the disk is full.
    fn run_other(&mut self, task: &Task<M>) -> Result<Option<Done<M::Response>>> {
        match task {
            Task::Apply { .. } | Task::Finish { .. } => unreachable!("the caller applies"),
            Task::Create { state, applied } => {
                let region = state.region.id;
                let mut batch = Batch::new();
                put_region(&mut batch, state);
                put_applied(&mut batch, region, *applied);
                self.engine.write(batch, Durability::Never)?;
                let state = Arc::new(state.clone());
                self.regions.insert(region, AppliedRegion { applied: *applied, state });
                Ok(None)
            }
            Task::Stage { region, snapshot, number, data } => {
                let mut batch = Batch::new();
                let key = format::staged_key(*region, *snapshot, *number);
                batch.put(Cf::Raft, key, data.clone());
                self.engine.write(batch, self.lazy)?;
                Ok(None)
            }
            Task::Unstage { region, snapshot } => {
                let mut batch = Batch::new();
                batch.delete_range(Cf::Raft, format::staged_keys(*region, *snapshot));
                self.engine.write(batch, Durability::Never)?;
                Ok(None)
            }
            Task::Install { meta } if !self.may_install(&meta.state.region)? => Ok(None),
            Task::Install { meta } => {
                self.install(meta)?;
                // The engine now stops failing at the damage that was replaced. Otherwise the next entry could meet it.
                self.engine.locate_damage();
                self.machine.skipped(meta.time);
                self.damaged.remove(&meta.state.region.id);
                Ok(Some(Done::Installed(meta.clone())))
            }
            Task::Destroy { region } => {
                self.destroy(*region)?;
                Ok(Some(Done::Destroyed(*region)))
            }
            Task::Snapshot { region, snapshot } => {
                let source = self.take_snapshot(*region, *snapshot)?;
                Ok(Some(Done::Snapshot(*region, source.map(Arc::new))))
            }
            Task::Collect(derived) => {
                let batch = self.machine.collect(self.engine.as_ref(), derived)?;
                if !batch.is_empty() {
                    self.engine.write(batch, Durability::Never)?;
                }
                Ok(None)
            }
            Task::Flush => {
                self.engine.flush()?;
                let applied = |(id, it): (&RegionId, &AppliedRegion)| (*id, it.applied.id.index);
                let mut applied: Vec<_> = self.regions.iter().map(applied).collect();
                applied.sort_unstable();
                Ok(Some(Done::Flushed(applied)))
            }
        }
    }

    /// Applies committed entries of a region into `self.group`, up to and including the first one that
    /// concerns the whole region. Returns them again if some are left.
    fn apply(
        &mut self,
        mut entered: EntriesToApply<M::Local>,
    ) -> Result<Option<EntriesToApply<M::Local>>> {
        let region = entered.region;
        if self.damaged.contains(&region) {
            return Ok(None);
        }
        // The region was removed meanwhile, and its entries with it.
        let Some(mut loaded) = self.regions.get(&region).cloned() else { return Ok(None) };
        let last = loaded.applied.id;
        let mut done = Applied::nothing(region, last);
        let is_cut = self.apply_commands(&mut entered, &mut loaded, &mut done)?;
        let after = |index| entered.entries.iter().flatten().find(move |entry| entry.index > index);
        let goes_on = after(loaded.applied.id.index).is_some_and(|entry| {
            is_cut || self.execute_alone(entry, &mut loaded, &mut done.changes)
        });
        let has_rest = goes_on && after(loaded.applied.id.index).is_some();
        if loaded.applied.id != last {
            self.record(loaded, &mut done);
        }
        self.group.done.push(Done::Applied(done));
        Ok(has_rest.then_some(entered))
    }

    /// Executes the leading entries that hold commands, or are no-ops: each `Payload::Normal` that is
    /// not `is_of_region`. Stops before any other entry, which the caller handles.
    ///
    /// Skip entries at or below the applied index of `loaded`, so that each is applied once. For each
    /// of the others, advance the applied id, and give its data to `CommandRun::add`, with its local
    /// parts taken out of `entered.locals`.
    ///
    /// Then `execute` the run. If that hands entries back, return their local parts to
    /// `entered.locals`, and return `true`: they come again after the batch is written.
    fn apply_commands(
        &mut self,
        entered: &mut EntriesToApply<M::Local>,
        loaded: &mut AppliedRegion,
        done: &mut Applied<M::Response>,
    ) -> Result<bool> {
        // stage 2b
        let EntriesToApply { entries, locals, .. } = entered;
        let mut pending = CommandRun::default();
        for entry in entries.iter().flatten() {
            if entry.index <= loaded.applied.id.index {
                continue;
            }
            let data = match &entry.payload {
                Payload::Normal(data) if !is_of_region(data) => data,
                _ => break,
            };
            loaded.applied.id = entry.id();
            let kept = locals.iter_mut().find(|(id, _)| *id == entry.id());
            let kept = kept.map(|(_, kept)| std::mem::take(kept)).unwrap_or_default();
            pending.add((data, kept), loaded);
        }
        let unexecuted = self.execute(&mut pending, loaded, done)?;
        let is_cut = !unexecuted.is_empty();
        for (id, kept) in unexecuted {
            if let Some(taken) = locals.iter_mut().find(|(at, _)| *at == id) {
                taken.1 = kept;
            }
        }
        Ok(is_cut)
    }

    /// Records that a region has applied entries.
    ///
    /// `put_applied` into the group's batch, which has their data: a crash must keep both or neither.
    /// Add the region to `group.regions`, store `loaded` in `self.regions`, and give `done` the last
    /// applied id and the region's time.
    fn record(&mut self, loaded: AppliedRegion, done: &mut Applied<M::Response>) {
        // stage 2b
        done.last = loaded.applied.id;
        done.time = loaded.applied.time;
        put_applied(&mut self.group.batch, done.region, loaded.applied);
        self.group.regions.insert(done.region);
        self.regions.insert(done.region, loaded);
    }

    /// Executes an entry that concerns its whole region. Returns whether the entries after it can be applied.
    fn execute_alone(
        &mut self,
        entry: &Entry,
        loaded: &mut AppliedRegion,
        changes: &mut Vec<Changed>,
    ) -> bool {
        if let Payload::Normal(data) = &entry.payload
            && CompareEntry::is_in(data)
        {
            loaded.applied.id = entry.id();
            let version = CompareEntry::decode(data).map(|it| it.epoch.version);
            if version == Some(loaded.state.region.epoch.version) {
                self.group.compared.push(loaded.state.region.id);
            }
            return true;
        }
        let Some(changed) = self.change_region(entry, loaded) else { return false };
        changes.push(changed);
        true
    }

    /// Executes an entry that changes the members or the range of its region. Returns `None` if this store lacks
    /// data for that.
    fn change_region(&mut self, entry: &Entry, loaded: &mut AppliedRegion) -> Option<Changed> {
        let changed = match &entry.payload {
            Payload::Change(change) => {
                // A removed peer deletes itself on this store's word. Were the change lost here, the group might
                // need that peer's vote again.
                self.group.durability = Durability::Always;
                change_members(entry, change, Arc::make_mut(&mut loaded.state))
            }
            Payload::Normal(data) if Split::is_in(data) => self.split(entry, data, loaded),
            Payload::Normal(data) => self.merge(entry, data, loaded)?,
        };
        loaded.applied.id = entry.id();
        put_region(&mut self.group.batch, &loaded.state);
        Some(changed)
    }

    /// Applies a split entry, and returns its result as `changed` with `ChangeKind::Split`.
    ///
    /// It is refused, with no new regions, during a merge (`MergeState::check_none`), if
    /// `Split::decode` fails (`ServerIsBusy`), or if `Split::divide` does. Every replica must
    /// decide alike, so look only at the entry and `loaded`.
    ///
    /// Otherwise shrink the region in `loaded`; the caller stores it. Each new region starts at
    /// `FIRST`, with its parent's time and `horizon`: `put_region` and `put_applied` it into the
    /// group's batch, and add it to `self.regions`.
    ///
    /// That batch must be `Durability::Always`. If it were lost, the parent's earlier entries would
    /// be applied again, on top of what the new regions have written.
    fn split(&mut self, entry: &Entry, data: &[u8], loaded: &mut AppliedRegion) -> Changed {
        // stage 3b
        let invalid =
            || RegionError::ServerIsBusy { reason: "the split cannot be read".to_owned() };
        let divided = loaded.state.merge.check_none();
        let divided = divided.and_then(|()| Split::decode(data).ok_or_else(invalid));
        let (new, refused) = match divided.and_then(|split| split.divide(&loaded.state.region)) {
            Ok((region, new)) => {
                Arc::make_mut(&mut loaded.state).region = region;
                (new, None)
            }
            Err(error) => (Vec::new(), Some(error)),
        };
        for region in &new {
            let horizon = loaded.state.horizon;
            let state = RegionState { horizon, ..RegionState::new(region.clone()) };
            let applied = AppliedState { id: FIRST, time: loaded.applied.time };
            put_region(&mut self.group.batch, &state);
            put_applied(&mut self.group.batch, region.id, applied);
            let state = Arc::new(state);
            self.regions.insert(region.id, AppliedRegion { applied, state });
            // Were it lost after the new regions have written to their logs, the entries before this one
            // would be applied again, on top of what the new regions have written.
            self.group.durability = Durability::Always;
        }
        changed(entry, ChangeKind::Split(new), refused, &loaded.state)
    }

    /// Takes a view of the engine as the source of the snapshot with id `snapshot`; `None` for an
    /// unknown region.
    ///
    /// The caller has written the group's batch, so the view and `self.regions` show the same
    /// moment. The `SnapshotMeta` has the region's applied id, time and state. The ranges are
    /// `range_of` the region in each of `M::FAMILIES`.
    fn take_snapshot(&self, region: RegionId, snapshot: u64) -> Result<Option<Source>> {
        // stage 2c
        let view = self.engine.view()?;
        let Some(AppliedRegion { applied, state }) = self.regions.get(&region).cloned() else {
            return Ok(None);
        };
        let range = range_of(&state.region);
        let ranges = M::FAMILIES.iter().map(|cf| (*cf, range.clone())).collect();
        let state = Arc::unwrap_or_clone(state);
        let meta = SnapshotMeta { snapshot, last: applied.id, time: applied.time, state };
        Ok(Some(Source { meta, view, ranges }))
    }
}

/// Carries out a membership change.
fn change_members(entry: &Entry, change: &Arc<Change>, state: &mut RegionState) -> Changed {
    let new = if change.leaves_joint() {
        leave_joint(state)
    } else {
        state.merge.check_none().and_then(|()| try_change(change, state))
    };
    let refused = match new {
        Ok(new) => {
            *state = new;
            None
        }
        Err(error) => Some(error),
    };
    changed(entry, ChangeKind::Members(Arc::clone(change)), refused, state)
}

/// Describes a region after an entry that changes regions.
fn changed(
    entry: &Entry,
    kind: ChangeKind,
    refused: Option<RegionError>,
    state: &RegionState,
) -> Changed {
    let (region, merge) = (state.region.clone(), state.merge.clone());
    Changed { id: entry.id(), kind, refused, region, merge }
}

/// Returns a region's state after a membership change, or the reason to refuse it on every replica.
///
/// `change.context` is a packed `PeerChange`. Refuse with `EpochNotMatch` if its `conf_ver` is not
/// the region's. A context that does not unpack, or an error of `Change::apply`, is `ServerIsBusy`.
///
/// Otherwise take the new membership, and remove, add or replace the peer in `region.peers`, which
/// stays sorted by id. Raise `conf_ver` by one, and keep the `horizon`.
fn try_change(change: &Change, state: &RegionState) -> CommandResult<RegionState> {
    // stage 3b
    let refuse = |reason: String| RegionError::ServerIsBusy { reason };
    let wanted: PeerChange = format::unpack(&change.context)
        .ok_or_else(|| refuse("the membership change cannot be read".to_owned()))?;
    if wanted.epoch.conf_ver != state.region.epoch.conf_ver {
        return Err(RegionError::EpochNotMatch { current: vec![state.region.clone()] });
    }
    let (membership, _) =
        change.apply(&state.membership).map_err(|error| refuse(error.to_string()))?;
    let mut region = state.region.clone();
    region.peers.retain(|peer| peer.id != wanted.peer.id);
    if !wanted.remove {
        region.peers.push(wanted.peer);
        region.peers.sort_unstable_by_key(|peer| peer.id);
    }
    region.epoch.conf_ver += 1;
    Ok(RegionState { region, membership, merge: MergeState::None, horizon: state.horizon })
}

/// The region after its joint configuration, in which the outgoing voters are learners.
fn leave_joint(state: &RegionState) -> CommandResult<RegionState> {
    mark!("a region leaves a joint configuration");
    let (membership, _) = confchange::leave_joint(&state.membership)
        .map_err(|error| RegionError::ServerIsBusy { reason: error.to_string() })?;
    let mut new = RegionState { membership, ..state.clone() };
    for peer in &mut new.region.peers {
        peer.learner = !new.membership.is_voter(peer.id);
    }
    new.region.epoch.conf_ver += 1;
    Ok(new)
}

/// Puts entries of a region that follow each other into one task.
fn coalesce<M: StateMachine>(tasks: Vec<Task<M>>) -> Vec<Task<M>> {
    let mut out: Vec<Task<M>> = Vec::with_capacity(tasks.len());
    // Where the task of each region stands, since the last task that is no application.
    let mut open = ByRegion::<usize>::default();
    open.reserve(tasks.len());
    for task in tasks {
        match task {
            Task::Apply { region, mut entries, mut locals } => match open.get(&region) {
                Some(&place) => {
                    if let Task::Apply { entries: earlier, locals: kept, .. } = &mut out[place] {
                        earlier.append(&mut entries);
                        kept.append(&mut locals);
                    }
                }
                None => {
                    open.insert(region, out.len());
                    out.push(Task::Apply { region, entries, locals });
                }
            },
            other => {
                open = ByRegion::default();
                out.push(other);
            }
        }
    }
    out
}

/// Adds what a region is to a batch.
fn put_region(batch: &mut Batch, state: &RegionState) {
    batch.put(Cf::Raft, format::region_key(state.region.id, b'r'), format::pack(state));
    format::put_horizon(batch, state.horizon);
}

/// Adds how far a region is applied to a batch.
fn put_applied(batch: &mut Batch, region: RegionId, applied: AppliedState) {
    batch.put(Cf::Raft, format::region_key(region, b'a'), applied.encode());
}

/// Where a region's state is read.
pub(crate) trait Get {
    fn get(&self, key: &[u8]) -> engine::Result<Option<Bytes>>;
}

impl Get for dyn Engine {
    fn get(&self, key: &[u8]) -> engine::Result<Option<Bytes>> {
        Engine::get(self, Cf::Raft, key)
    }
}

impl Get for dyn engine::View {
    fn get(&self, key: &[u8]) -> engine::Result<Option<Bytes>> {
        engine::View::get(self, Cf::Raft, key)
    }
}

/// Reads what the engine holds of a region.
pub(crate) fn load<G: Get + ?Sized>(
    from: &G,
    region: RegionId,
) -> Result<Option<(AppliedState, RegionState)>> {
    let state = from.get(&format::region_key(region, b'r'))?;
    let applied = from.get(&format::region_key(region, b'a'))?;
    let damaged = || Error::inconsistent(region, "its state in the engine cannot be read");
    match (state, applied) {
        (None, None) => Ok(None),
        (Some(state), Some(applied)) => {
            let applied = AppliedState::decode(&applied).ok_or_else(damaged)?;
            Ok(Some((applied, format::unpack(&state).ok_or_else(damaged)?)))
        }
        _ => Err(damaged()),
    }
}

#[cfg(test)]
mod tests;
