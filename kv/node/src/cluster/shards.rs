//! The regions of a store, and the execution of requests in them: [`Shards`].
//!
//! ```text
//!                                                ┌──> trial: no entry ─────┐
//!  write ──> behind older waiters? ──> watches ──┴──> proposed ──> applied ┴─┬──> Event::Done
//!               ^                                                            │
//!               └────────── queue of a lock, or of a held key <──────────────┘
//!
//!  confirm ──> read index ──> prewrites that it must see ──┐
//!  await_index ──> applied ────────────────────────────────┴──> view ──> Event::Permitted
//! ```
//!
//! A step of a transaction needs no entry if it changes nothing ([`trials`]), and none at first if it takes pessimistic
//! locks ([`deferred_locks`]). Reads and locks of transactions share read indexes: see [`confirmed`] and [`proofs`].
//! A read of several regions relies on [`recent_writes`], and may delay writes by [`pins`]. Clients that keep copies of
//! keys send [`queries`], which are answered from a [`journal`].
//!
//! The shards do not route. Whatever they cannot execute comes back as an [`Event`], and each job comes back once. That
//! includes what a [`deposed`] leader cannot finish in time.

mod collected;
mod commit_ts;
mod confirmed;
mod contention;
mod deferred_locks;
mod deposed;
mod hold_queue;
mod journal;
mod key_index;
mod lock_queue;
mod pending_holds;
mod pending_steps;
mod pins;
mod proofs;
mod queries;
mod reads;
mod recent_writes;
mod trials;
mod view;
mod watching;
mod writes;

use std::sync::Arc;

use bytes::Bytes;
use engine::Engine;
use proto::link::Follower;
use proto::outcome::{Outcome, RequestError, Response, Time};
use proto::peer::{RegionError, RegionId, StoreId};
use proto::store::ReadIndex;
use proto::txn::{Timestamp, WaitFor};
use raft::Index;
use raftstore::{Answer, Done, KeySpan, PermittedRead, Proposal, Store};

use self::commit_ts::CommitTimestamps;
use self::deposed::Deposed;
use self::hold_queue::{HoldQueue, Waiter};
use self::journal::Journals;
use self::pins::Pins;
use self::proofs::Proofs;
use self::reads::{Reads, listed_keys};
use self::recent_writes::RecentWrites;
use self::view::RoundView;
use self::writes::Writes;
use super::job::{Job, Now, Numbers, Reader, RoutedWrite};
use super::trial::{TrialTask, Tried};
use crate::clock::conversion_ms;
use crate::raw::command::Chunk;
use crate::raw::hold::look::Pin;
use crate::raw::hold::{HoldAction, HoldStep};
use crate::raw::machine::RawMachine;
use crate::read_task::{ChangesTask, Grant, LookTask, TimedView};
use crate::removals::Listener;

pub(super) use self::commit_ts::{Leadership, latest_timestamp, read_ts};

/// The raft groups of a store.
pub(super) type Regions = Store<RawMachine>;

/// A way to take their output: all of it, or what asks for no work.
pub(super) type TakeOutput = fn(&mut Regions) -> raftstore::Ready<RawMachine>;

/// The end of a job's stay in the shards, or work that they need done.
#[derive(Debug)]
pub(super) enum Event<R> {
    /// The job has this outcome.
    Done(Job<R>, Outcome),
    /// The region has not executed the write, or does not know whether it will.
    Refused(Job<R>, RegionError),
    /// The job must be routed again.
    Reroute(Job<R>),
    /// The reader may read this view. Its index is applied in the view, and serves other stores as the read index.
    Permitted(Reader<R>, TimedView, ReadIndex, Option<Grant>),
    /// The job is a look, and this task reads its keys.
    Look(Job<R>, LookTask),
    /// The job has a query, and this task answers it.
    Changes(Job<R>, Box<ChangesTask>),
    /// The reader needs a new read index.
    Unconfirmed(RegionId, Reader<R>),
    /// The region does not confirm the reader.
    ReadRefused(RegionId, Reader<R>, RegionError),
    /// The reader's region has changed its range, or has left this store.
    Moved(Reader<R>),
    /// The reader has waited too long for this index to be applied here.
    Lagging(RegionId, Index, Reader<R>),
    /// The reader has failed.
    ReadFailed(Reader<R>, RequestError),
    /// A write stays in the shards, and waits for the result of this task in [`Shards::tried`].
    Try(TrialTask),
}

/// Regions, with the requests that are being executed in them.
#[derive(Debug)]
pub(super) struct Shards<R> {
    core: Core<R>,
    writes: Writes<R>,
    reads: Reads<R>,
    pins: Pins<R>,
    deposed: Deposed,
}

/// The state that writes and reads both need.
#[derive(Debug)]
struct Core<R> {
    regions: Regions,
    now: Now,
    /// Tags of the raft store.
    tags: Numbers,
    view: RoundView,
    commit_ts: CommitTimestamps,
    proofs: Proofs,
    holds: HoldQueue<R>,
    recent: RecentWrites,
    journals: Journals,
    events: Vec<Event<R>>,
    removals: Listener,
}

impl<R> Shards<R> {
    pub(super) fn new(regions: Regions, engine: Arc<dyn Engine>, life: u32) -> Shards<R> {
        let core = Core {
            recent: RecentWrites::new(regions.id(), life),
            journals: Journals::default(),
            regions,
            now: Now::default(),
            tags: Numbers::new(life),
            view: RoundView::new(engine),
            commit_ts: CommitTimestamps::default(),
            proofs: Proofs::default(),
            holds: HoldQueue::default(),
            events: Vec::new(),
            removals: Listener::default(),
        };
        let (pins, deposed) = (Pins::default(), Deposed::default());
        Shards { core, writes: Writes::default(), reads: Reads::default(), pins, deposed }
    }

    pub(super) fn report_removals(&mut self, listener: Listener) {
        self.core.removals = listener;
    }

    pub(super) fn skip_gaps(&mut self, gaps: Arc<txn::Gaps>) {
        self.core.view.skip_gaps(gaps);
    }

    /// Returns the raft groups.
    pub(super) fn regions(&self) -> &Regions {
        &self.core.regions
    }

    /// Returns the raft groups, for messages, reports and changes. Commands and reads go through the shards.
    pub(super) fn regions_mut(&mut self) -> &mut Regions {
        &mut self.core.regions
    }

    /// Returns a tag for a change of a region.
    pub(super) fn next_tag(&mut self) -> u64 {
        self.core.tags.next()
    }

    pub(super) fn set_now(&mut self, now: Now) {
        self.core.now = now;
        self.core.regions.set_time(now.time.0);
    }

    // Requests.

    /// Executes a write.
    pub(super) fn write(&mut self, write: Box<RoutedWrite<R>>) {
        if let Some(write) = self.pins.admit(write, self.core.now) {
            self.writes.submit(&mut self.core, write);
        }
    }

    /// Executes the writes that no longer wait for a pin.
    fn release_pinned(&mut self) {
        let core = &mut self.core;
        for write in self.pins.release(core.now) {
            match write.job.deadline <= core.now.ticks + 1 {
                true => core.emit(Event::Done(
                    write.job,
                    Err(RequestError::Busy("a key is being read with others".to_owned())),
                )),
                false => self.writes.submit(core, write),
            }
        }
    }

    /// Sets or clears the pins of a look. Returns its job if it goes on to read.
    pub(super) fn pin(&mut self, job: Job<R>, chunk: &Chunk) -> Option<Job<R>> {
        let Some(HoldStep { id, action: HoldAction::Look(look) }) = chunk.step() else {
            return Some(job);
        };
        match look.pin {
            None => {}
            Some(Pin::Set) => self.pins.set(*id, &look.keys, self.core.now),
            Some(Pin::Clear) => {
                self.pins.clear(*id, &look.keys);
                self.release_pinned();
                self.core.emit(Event::Done(job, Ok(vec![Response::Done])));
                return None;
            }
        }
        Some(job)
    }

    /// Proposes a command of this store itself, which touches no key outside of the region.
    pub(super) fn write_own(&mut self, region: RegionId, command: Bytes, deadline_ticks: u32) {
        let Some(known) = self.core.regions.region(region) else { return };
        let (epoch, keys, tag) = (known.epoch, KeySpan::none_in(known), self.core.tags.next());
        self.writes.note_own(tag);
        let local = None;
        let proposal = Proposal { tag, region, epoch, keys, command, local, deadline_ticks };
        self.core.regions.propose(proposal);
    }

    /// Whether a command of [`Shards::write_own`] is in flight.
    pub(super) fn has_own_writes(&self) -> bool {
        self.writes.has_own()
    }

    /// Confirms that this store leads a region, and then permits its readers.
    pub(super) fn confirm(&mut self, region: RegionId, mut readers: Vec<Reader<R>>) {
        for reader in readers.extract_if(.., |it| listed_keys(it).next().is_some()) {
            let tags = self.writes.propose_listed_locks(&mut self.core, listed_keys(&reader));
            self.reads.confirm_after(&mut self.core, region, reader, tags);
        }
        self.reads.confirm(&mut self.core, region, readers);
    }

    /// Returns the read index for a follower that has [vouched](Regions::vouch), and records its read. `None` if it has to
    /// wait for a round, or for a prewrite.
    pub(super) fn vouched_index(
        &mut self,
        store: StoreId,
        follower: Follower,
        version: u64,
        read_ts: Timestamp,
    ) -> Option<ReadIndex> {
        if self.core.commit_ts.may_commit_before(follower.region, read_ts) {
            return None;
        }
        let (index, time) = self.core.regions.vouched_index(store, follower, version)?;
        self.core.commit_ts.read_at(read_ts);
        Some(ReadIndex { index, time: Time(time) })
    }

    /// Permits readers once a read index from the leader is applied here.
    pub(super) fn await_index(
        &mut self,
        region: RegionId,
        index: ReadIndex,
        readers: Vec<Reader<R>>,
    ) {
        self.reads.await_index(&mut self.core, region, index, readers);
    }

    /// Permits a reader that needs no read index; returns any other.
    pub(super) fn read_if_confirmed(
        &mut self,
        region: RegionId,
        reader: Reader<R>,
    ) -> Option<Reader<R>> {
        self.reads.permit_if_confirmed(&mut self.core, region, reader)
    }

    /// Whether a chunk has a prewrite whose commit timestamp the region cannot choose yet.
    pub(super) fn lacks_timestamp(&mut self, chunk: &Chunk, region: RegionId) -> bool {
        self.core.commit_ts.lacks_timestamp(&self.core.regions, chunk, region)
    }

    // The scheduler's part.

    /// Takes the leaderships that need a timestamp.
    pub(super) fn take_timestamp_wishes(&mut self) -> Vec<Leadership> {
        self.core.commit_ts.take_wanted()
    }

    /// Takes a timestamp that was requested during these leaderships.
    pub(super) fn timestamp_issued(&mut self, ts: Timestamp, mut during: Vec<Leadership>) {
        during.retain(|(region, ..)| self.core.regions.region(*region).is_some());
        self.core.commit_ts.learn(ts, during);
    }

    /// Sets the latest timestamp that the scheduler is known to have issued.
    pub(super) fn set_issued(&mut self, issued: Timestamp) {
        self.core.proofs.set_issued(issued);
    }

    /// Takes back leaderships that have got no timestamp.
    pub(super) fn wish_timestamps(&mut self, during: impl Iterator<Item = Leadership>) {
        self.core.commit_ts.want_again(during);
    }

    /// Takes the oldest wait for a lock that is to be reported, with the number of its job.
    pub(super) fn take_unreported_wait(&mut self) -> Option<(u64, WaitFor)> {
        self.writes.take_unreported_wait(self.core.now)
    }

    /// Refuses a job whose wait for `key` would close a cycle, unless that wait has ended meanwhile.
    pub(super) fn deadlocked(&mut self, job: u64, key: Bytes, cycle: Vec<WaitFor>) {
        self.writes.deadlocked(&mut self.core, job, key, cycle);
    }

    // Driving.

    /// Handles results of the applier.
    pub(super) fn applied(&mut self, done: Vec<Done<Vec<Response>>>) {
        if !done.is_empty() {
            self.core.view.release();
            self.core.recent.record(&done);
            self.core.holds.applied();
        }
        self.core.regions.applied(done);
    }

    /// Handles the result of an [`Event::Try`].
    pub(super) fn tried(&mut self, tag: u64, tried: Option<Tried>) {
        self.writes.tried(&mut self.core, tag, tried);
    }

    /// Ends the waits that are over, after a tick of the raft groups. Deferred locks stay while writes are paused.
    pub(super) fn tick(&mut self, is_paused: bool) {
        self.pins.expire(self.core.now);
        self.release_pinned();
        let core = &mut self.core;
        core.proofs.expire(core.now.ticks);
        self.writes.tick(core);
        if !is_paused {
            self.writes.propose_old_locks(core);
        }
        for waiter in core.holds.expire(core.now) {
            let busy = RequestError::Busy("a key is being changed with others".to_owned());
            core.fail(waiter, busy);
        }
        for (region, is_permitted) in core.commit_ts.check(&core.regions) {
            self.reads.release(core, region, is_permitted);
        }
        self.reads.tick(core);
        let overdue = self.deposed.take_overdue(core.now.ticks);
        if !overdue.is_empty() {
            self.reads.hand_back(core, &overdue);
            self.writes.end_waits(core, &overdue);
        }
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.core.events.is_empty()
            || self.core.regions.has_ready()
            || self.core.holds.is_due()
            || self.writes.is_due()
            || self.reads.is_due(&self.core.regions)
    }

    /// Continues the requests that waited for entries to be applied.
    pub(super) fn resume(&mut self) {
        let core = &mut self.core;
        self.reads.wake(core);
        self.writes.check_locks(core);
        for waiter in core.holds.release(&mut core.view) {
            match waiter {
                Waiter::Write(write) => self.writes.submit(core, write),
                Waiter::Read(region, reader) => self.reads.confirm(core, region, vec![reader]),
            }
        }
    }

    /// Returns the output that `take` gets of the raft groups, whose answers and permitted reads have become events.
    pub(super) fn ready(&mut self, take: TakeOutput) -> raftstore::Ready<RawMachine> {
        let core = &mut self.core;
        if self.reads.waiting_groups() > 0 {
            core.regions.hurry_applier();
        }
        let mut ready = take(&mut core.regions);
        for region in ready.region_changes.iter().chain(&ready.leader_changes) {
            core.commit_ts.leadership_changed(&core.regions, *region);
        }
        let mut askers = Vec::new();
        for PermittedRead { tag, time } in std::mem::take(&mut ready.reads) {
            self.reads.confirmed(core, tag, time, &mut askers);
            self.writes.confirmed(core, tag);
        }
        for Answer { tag, result } in std::mem::take(&mut ready.answers) {
            if let Err(error) = &result
                && self.reads.refused(core, tag, error)
            {
                continue;
            }
            let is_known = !matches!(result, Err(RegionError::Undetermined { .. }));
            if let Some(region) = core.commit_ts.ended(&core.regions, tag, is_known) {
                self.reads.release(core, region, is_known);
            }
            self.writes.answered(core, tag, result);
            self.reads.proposal_ended(core, tag);
        }
        // Queries are answered after this round's proposals, so that the keys of those no longer count as pending.
        for (leadership, job) in askers {
            let event = queries::answer(core, self.writes.pending_steps(), leadership, job);
            core.emit(event);
        }
        for region in &ready.leader_changes {
            core.journals.end(*region);
            self.reads.release(core, *region, false);
            self.writes.leader_changed(&core.regions, *region);
            self.deposed.leader_changed(&core.regions, *region, core.now.ticks);
        }
        if !ready.leader_changes.is_empty() {
            for write in core.holds.take_unled(|region| core.regions.is_leader(region)) {
                core.emit(Event::Reroute(write.job));
            }
        }
        for gone in ready.region_changes.iter().filter(|it| core.regions.region(**it).is_none()) {
            core.commit_ts.forget(*gone);
            core.journals.end(*gone);
            self.writes.leader_changed(&core.regions, *gone);
        }
        if !ready.region_changes.is_empty() || !ready.leader_changes.is_empty() {
            self.writes.propose_moved_locks(core);
        }
        self.writes.unblock(core);
        core.view.release();
        ready
    }

    /// Takes the jobs that have left the shards.
    pub(super) fn take_events(&mut self) -> Vec<Event<R>> {
        std::mem::take(&mut self.core.events)
    }

    /// Answers the proposed writes with an error whose effect is unknown, and hands back those that would be proposed later.
    pub(super) fn give_up_writes(&mut self, error: &RequestError) {
        self.writes.give_up(&mut self.core, error);
        self.pins.drain().into_iter().for_each(|write| self.core.emit(Event::Reroute(write.job)));
    }

    /// Answers all jobs, since the store stops.
    pub(super) fn stop(&mut self) {
        let core = &mut self.core;
        self.writes.stop(core);
        self.reads.stop(core);
        for waiter in
            core.holds.drain().into_iter().chain(self.pins.drain().into_iter().map(Waiter::Write))
        {
            core.fail(waiter, RequestError::Stopped);
        }
    }

    /// Returns the number of writes, deferred locks and readers in it.
    pub(super) fn len(&self) -> usize {
        let waiting = self.core.holds.len() + self.pins.len();
        self.writes.len() + self.reads.len() + waiting + self.core.events.len()
    }

    /// Returns the number of groups of readers that wait for their read index to be applied.
    pub(super) fn waiting_readers(&self) -> usize {
        self.reads.waiting_groups()
    }

    /// Returns the bytes of the proposed writes.
    pub(super) fn proposed_bytes(&self) -> u64 {
        self.writes.proposed_bytes()
    }
}

impl<R> Core<R> {
    /// Hands a job back, and ends its turn in the queue of held keys.
    fn emit(&mut self, event: Event<R>) {
        match &event {
            Event::Done(job, _)
            | Event::Refused(job, _)
            | Event::Reroute(job)
            | Event::Look(job, _)
            | Event::Changes(job, _) => {
                self.holds.leave(job.arrival);
            }
            Event::Permitted(reader, ..)
            | Event::Unconfirmed(_, reader)
            | Event::ReadRefused(_, reader, _)
            | Event::Moved(reader)
            | Event::Lagging(_, _, reader)
            | Event::ReadFailed(reader, _) => self.holds.leave_reader(reader),
            Event::Try(_) => {}
        }
        self.events.push(event);
    }

    fn fail(&mut self, waiter: Waiter<R>, error: RequestError) {
        self.emit(match waiter {
            Waiter::Write(write) => Event::Done(write.job, Err(error)),
            Waiter::Read(_, reader) => Event::ReadFailed(reader, error),
        });
    }
}

/// Returns the milliseconds that convert a time of this store's wall clock to the time of a region.
pub(super) fn region_ahead_ms(regions: &Regions, region: RegionId, now: Now) -> i64 {
    let time = regions.time(region);
    conversion_ms(time.checked_signed_diff(now.time.0).unwrap_or(0) + now.ahead_ms)
}
