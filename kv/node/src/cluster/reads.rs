//! Linearizable reads: each waits until its read index is confirmed and applied, and gets a view.
//!
//! ```text
//!  reads of a round, by region
//!    leader here    raft store confirms that it leads ──┐
//!    leader there   ReadIndex ──> index to be applied ──┴──> view of this round ──> ReadTask
//! ```
//!
//! The view is taken before the tasks of the same round reach the applier, so it contains everything
//! that these tasks remove. Read index: Raft thesis, section 6.4.
//!
//! The leader tells the time as well, by which the reader decides what has expired: no other clock has a
//! say in how long a key lives.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, View};
use mark::mark;
use proto::outcome::{RequestError, Time};
use proto::peer::{Epoch, RegionError, RegionId, StoreId};
use proto::store::{ReadIndex, StoreMessage};
use proto::txn::Timestamp;
use raftstore::KeySpan;

use super::Raft;
use super::commit_ts::read_ts;
use super::jobs::{Job, JobState, JobWork, Origin, PendingRead, Waiter, ticks_left};
use super::outbox::Outbox;
use crate::raw::command::{Chunk, Read};
use crate::raw::format::encode_range;
use crate::raw::hold::steps::count_held;
use crate::raw::scan::Scan;
use crate::read_task::{
    CommandsTask, ReadOp, ReadResult, ReadTask, ReadTo, Reported, ScanTask, Source, TimedView,
};

impl<R> Raft<R> {
    /// Begins a read of keys in one region.
    pub(super) fn begin_read(&mut self, number: u64, chunk: &Arc<Chunk>, at: (RegionId, Epoch)) {
        let read = PendingRead::Commands(Arc::clone(chunk));
        let (region, version) = (at.0, at.1.version);
        let is_confirmed =
            self.confirmed.permits(chunk, region, version, self.store.readable_index(region))
                && self.store.region(region).is_some_and(|it| it.epoch.version == version);
        if !is_confirmed {
            return self.await_views(number, read, vec![at]);
        }
        let Some(job) = self.jobs.get_mut(number) else { return };
        job.work = JobWork::Read { read, views: vec![None] };
        let waiter = Waiter { job: number, part: 0, version, read_ts: Timestamp::default() };
        self.permit(region, waiter, Time(self.store.executed_time(region)));
    }

    /// Begins a read of parts of a range, one per region.
    pub(super) fn begin_scan(
        &mut self,
        number: u64,
        parts: Vec<Scan>,
        regions: Vec<(RegionId, Epoch)>,
        rest: Option<Scan>,
    ) {
        let Some(job) = self.jobs.get_mut(number) else { return };
        match std::mem::replace(&mut job.work, JobWork::Index(Vec::new())) {
            JobWork::Scan { mut progress, regions_max, .. } => {
                progress.rest = rest;
                // A short scan reads few regions, a long one more at a time.
                let regions_max = regions_max.saturating_mul(4);
                self.await_views(
                    number,
                    PendingRead::Scan { parts, progress, regions_max },
                    regions,
                );
            }
            other => job.work = other,
        }
    }

    /// Routes a count of all keys. A store that has all regions knows it; otherwise each region counts its
    /// keys.
    pub(super) fn route_count(&mut self, number: u64, cf: Cf) {
        let all = encode_range(b"", None);
        let regions = self.directory.cover(&all, Direction::Forward, usize::MAX);
        let is_whole = regions.last().is_some_and(|last| {
            last.end.is_empty() || all.end.as_ref().is_some_and(|end| *end <= last.end)
        });
        let regions: Vec<_> = regions.into_iter().map(|region| (region.id, region.epoch)).collect();
        if is_whole && regions.iter().all(|(id, _)| self.serves_reads(*id)) {
            return self.await_views(number, PendingRead::Count(cf), regions);
        }
        mark!("each region counts its keys");
        let Some(job) = self.jobs.get_mut(number) else { return };
        let count = Read::CountRange { cf, start: Bytes::new(), end: None };
        let chunk = Arc::new(Chunk::from(vec![count.into()]));
        job.work = JobWork::Commands { chunk, encoded: None };
        self.queue.push_back(number);
    }

    fn await_views(&mut self, number: u64, read: PendingRead, regions: Vec<(RegionId, Epoch)>) {
        let Some(job) = self.jobs.get_mut(number) else { return };
        let read_ts = match &read {
            PendingRead::Commands(chunk) => read_ts(chunk),
            PendingRead::Scan { .. } | PendingRead::Count(_) => Timestamp::default(),
        };
        job.work = JobWork::Read { read, views: vec![None; regions.len()] };
        for (part, (region, epoch)) in regions.into_iter().enumerate() {
            let waiter = Waiter { job: number, part, version: epoch.version, read_ts };
            self.waiters.entry(region).or_default().push(waiter);
        }
    }

    /// Requests the read index of a region for its readers, here or from the leader.
    pub(super) fn route_waiters(
        &mut self,
        region: RegionId,
        waiters: Vec<Waiter>,
        outbox: &mut Outbox,
    ) {
        if self.leads(region) {
            return self.confirm(region, waiters);
        }
        self.store.wake(region);
        let (asked, waiters): (Vec<_>, Vec<_>) =
            waiters.into_iter().partition(|it| self.is_question(it.job));
        asked.into_iter().for_each(|it| self.set_read_index(it, None));
        let mut waiters = self.refuse_named(waiters, &self.not_leader(region));
        // The leader would refuse what was meant for the region as it was before a split. And where the log
        // does not come, or the region no longer is, another store reads.
        let is_here = self.serves_reads(region);
        let version = self.directory.region(region).map(|known| known.epoch.version);
        let is_gone = |it: &mut Waiter| !is_here || Some(it.version) != version;
        let gone: Vec<Waiter> = waiters.extract_if(.., is_gone).collect();
        for waiter in gone {
            mark!("a read is routed again since its region has changed");
            self.read_again(waiter);
        }
        if waiters.is_empty() {
            return;
        }
        match self.directory.leading_store(region) {
            Some(leader) if leader != self.store.id() => {
                outbox.read_index(leader, region, waiters);
            }
            _ => self.parked.entry(region).or_default().waiters.extend(waiters),
        }
    }

    /// Whether a job is a request of another store for read indexes.
    fn is_question(&self, number: u64) -> bool {
        self.jobs.get(number).is_some_and(|job| matches!(job.work, JobWork::Index(_)))
    }

    /// Requests a read index from the raft store, which confirms that this store leads.
    fn confirm(&mut self, region: RegionId, mut waiters: Vec<Waiter>) {
        let known = self.store.region(region).map(|it| (it.epoch, KeySpan::none_in(it)));
        let Some((epoch, keys)) = known else {
            return waiters.into_iter().for_each(|it| self.read_again(it));
        };
        let moved: Vec<Waiter> = waiters.extract_if(.., |it| it.version != epoch.version).collect();
        moved.into_iter().for_each(|waiter| self.read_again(waiter));
        let deadlines = waiters.iter().filter_map(|it| self.jobs.get(it.job));
        let Some(deadline) = deadlines.map(|job| job.deadline).max() else { return };
        waiters.iter().for_each(|it| self.commit_ts.read_at(it.read_ts));
        let (tag, deadline_ticks) = (self.jobs.next_number(), ticks_left(deadline, self.ticks));
        self.confirming.insert(tag, (region, waiters));
        self.store.read(tag, region, epoch, &keys, deadline_ticks);
    }

    /// Handles readers whose read index is confirmed and applied here, at this time of the region.
    pub(super) fn read_confirmed(&mut self, region: RegionId, time: Time, waiters: Vec<Waiter>) {
        let read = ReadIndex { index: self.store.readable_index(region), time };
        for waiter in waiters {
            match self.is_question(waiter.job) {
                _ if self.holds_read(region, time, waiter) => {}
                true => self.set_read_index(waiter, Some(read)),
                false => self.permit(region, waiter, time),
            }
        }
    }

    /// Handles readers that the raft store refused.
    pub(super) fn read_refused(
        &mut self,
        region: RegionId,
        waiters: Vec<Waiter>,
        error: &RegionError,
    ) {
        let (asked, waiters): (Vec<_>, Vec<_>) =
            waiters.into_iter().partition(|it| self.is_question(it.job));
        asked.into_iter().for_each(|it| self.set_read_index(it, None));
        let waiters = self.refuse_named(waiters, error);
        match super::output::refusal(error.clone()) {
            None => self.parked.entry(region).or_default().waiters.extend(waiters),
            Some(error) => {
                for waiter in waiters {
                    self.finish(waiter.job, Err(error.clone()));
                }
            }
        }
    }

    /// Completes readers whose clients name the region with a region error. Returns the others.
    fn refuse_named(&mut self, mut waiters: Vec<Waiter>, error: &RegionError) -> Vec<Waiter> {
        let names = |it: &mut Waiter| self.jobs.get(it.job).is_some_and(Job::names_region);
        let named: Vec<Waiter> = waiters.extract_if(.., names).collect();
        for waiter in named {
            mark!("a read is refused to a client that names its region");
            self.finish(waiter.job, Err(RequestError::Region(error.clone())));
        }
        waiters
    }

    /// Passes the view of this round to a reader, with the time that decides what has expired.
    fn permit(&mut self, region: RegionId, waiter: Waiter, time: Time) {
        if waiter.read_ts != Timestamp::default() {
            let applied = self.store.readable_index(region);
            self.confirmed.insert((waiter.read_ts, region, waiter.version), applied);
        }
        let view = match self.view() {
            Ok(view) => TimedView { view, time },
            Err(error) => {
                let failure = crate::engine_failure(&error);
                return self.finish(waiter.job, Err(RequestError::Engine(failure)));
            }
        };
        let Some(job) = self.jobs.get_mut(waiter.job) else { return };
        let JobWork::Read { views, .. } = &mut job.work else { return };
        let Some(place) = views.get_mut(waiter.part) else { return };
        *place = Some(view);
        if views.iter().all(Option::is_some) {
            self.hand_out(waiter.job);
        }
    }

    /// Returns the view of this round.
    pub(super) fn view(&mut self) -> engine::Result<Arc<dyn View>> {
        if let Some(view) = &self.view {
            return Ok(Arc::clone(view));
        }
        let view = self.engine.view()?;
        self.may_hold = count_held(&*view)? > 0;
        self.view = Some(Arc::clone(&view));
        Ok(view)
    }

    /// Hands out a read that has the views of all its parts.
    fn hand_out(&mut self, number: u64) {
        let Some(mut job) = self.jobs.remove(number) else { return };
        let JobWork::Read { read, views } =
            std::mem::replace(&mut job.work, JobWork::Index(Vec::new()))
        else {
            return;
        };
        let mut views = views.into_iter().flatten();
        let deadline = job.deadline;
        let op = match read {
            PendingRead::Commands(chunk) => match views.next() {
                Some(_) if self.may_hold && self.held(&chunk).is_some() => {
                    job.work = JobWork::Commands { chunk: Arc::clone(&chunk), encoded: None };
                    self.jobs.put_back(number, job);
                    return self.wait_for_hold(number, &chunk);
                }
                Some(view) => {
                    let (source, deadline) = (Source::View(view), Some(deadline));
                    ReadOp::Commands(CommandsTask { chunk, source, deadline })
                }
                None => return,
            },
            PendingRead::Scan { parts, progress, regions_max } => {
                let parts = parts.into_iter().zip(views).collect();
                ReadOp::Scan(ScanTask { parts, progress, deadline, regions_max })
            }
            PendingRead::Count(cf) => ReadOp::Count(cf, Arc::clone(&self.engine)),
        };
        self.hand_out_op(number, job, op);
    }

    /// Hands out a read of a job. The result comes back to the node unless it is for a client of
    /// this store.
    pub(super) fn hand_out_op(&mut self, number: u64, job: Job<R>, op: ReadOp) {
        let to = match job.origin {
            Origin::Client(reply) => ReadTo::Client(reply),
            _ => {
                self.jobs.put_back(number, job);
                ReadTo::Node(number)
            }
        };
        self.out.reads.push(ReadTask { to, op });
    }

    /// Routes a read again after its region changed.
    fn read_again(&mut self, waiter: Waiter) {
        if self.is_question(waiter.job) {
            return self.set_read_index(waiter, None);
        }
        let Some(job) = self.jobs.get_mut(waiter.job) else { return };
        let JobWork::Read { read, .. } =
            std::mem::replace(&mut job.work, JobWork::Index(Vec::new()))
        else {
            return;
        };
        job.work = match read {
            PendingRead::Commands(chunk) => JobWork::Commands { chunk, encoded: None },
            PendingRead::Scan { parts, mut progress, regions_max } => {
                // From the first part to the end of the last, or of the remaining range.
                let rest = progress.rest.take().or_else(|| parts.last().cloned());
                progress.rest = parts.into_iter().next().map(|first| first.joined(rest));
                JobWork::Scan { progress, regions_max, behind: None }
            }
            PendingRead::Count(cf) => JobWork::Count(cf),
        };
        job.state = JobState::Waiting;
        // Pending confirmations of other parts refer to the old number, and are ignored.
        if let Some(number) = self.jobs.renumber(waiter.job) {
            self.queue.push_back(number);
        }
    }

    /// Handles the result of a read that comes back to the node.
    pub(super) fn reported(&mut self, result: ReadResult<R>) {
        match result.0 {
            Reported::Outcome(number, outcome) => self.finish(number, outcome),
            Reported::Scanned { to, progress, deadline, regions_max } => {
                mark!("a scan goes on in other regions");
                let work = JobWork::Scan { progress, regions_max, behind: None };
                match to {
                    ReadTo::Client(reply) => {
                        self.enqueue(work, Origin::Client(reply), deadline);
                    }
                    ReadTo::Node(number) => {
                        let Some(job) = self.jobs.get_mut(number) else { return };
                        job.work = work;
                        self.queue.push_back(number);
                    }
                }
            }
            Reported::Unreadable { to, read, deadline, error } => {
                self.read_elsewhere(to, read, deadline, &error);
            }
        }
    }

    /// Handles a request of another store for read indexes.
    pub(super) fn read_index_requested(
        &mut self,
        (store, id): (StoreId, u64),
        ticks: u32,
        regions: Vec<(RegionId, u64, Timestamp)>,
    ) {
        if regions.is_empty() {
            return;
        }
        let work = JobWork::Index(vec![None; regions.len()]);
        let origin = Origin::Store { store, id, relay: false };
        let (named, may_redirect, state) = (None, false, JobState::Waiting);
        let deadline = self.ticks + u64::from(ticks.max(1));
        let number = self.jobs.add(Job { work, origin, named, may_redirect, deadline, state });
        for (part, (region, version, read_ts)) in regions.into_iter().enumerate() {
            let waiter = Waiter { job: number, part, version, read_ts };
            self.waiters.entry(region).or_default().push(waiter);
        }
    }

    /// Sets the read index of one region of such a request; `None` if it was refused. Answers the
    /// request once all are known.
    fn set_read_index(&mut self, waiter: Waiter, index: Option<ReadIndex>) {
        let Some(job) = self.jobs.get_mut(waiter.job) else { return };
        let JobWork::Index(indexes) = &mut job.work else { return };
        if let Some(place) = indexes.get_mut(waiter.part) {
            *place = Some(index);
        }
        let Some(indexes) = indexes.iter().copied().collect::<Option<Vec<_>>>() else { return };
        let Some(Job { origin: Origin::Store { store, id, .. }, .. }) =
            self.jobs.remove(waiter.job)
        else {
            return;
        };
        self.out.messages.push((store, StoreMessage::ReadIndexes { id, indexes }));
    }

    /// Handles read indexes from the leader of regions.
    pub(super) fn read_indexes_received(
        &mut self,
        from: StoreId,
        reads: Vec<(RegionId, Vec<Waiter>)>,
        indexes: Vec<Option<ReadIndex>>,
    ) {
        let indexes = indexes.into_iter().chain(std::iter::repeat(None));
        for ((region, waiters), index) in reads.into_iter().zip(indexes) {
            match index {
                Some(read) => {
                    if read.index > self.store.readable_index(region) {
                        mark!("a read waits until a read index of another store is applied");
                    }
                    self.waiting.entry(region).or_default().push((read, waiters));
                }
                None => {
                    self.leads_no_more(region, from);
                    self.parked.entry(region).or_default().waiters.extend(waiters);
                }
            }
        }
    }

    /// Permits readers whose read index is applied here. Those of a region that has changed since they asked
    /// are routed again: a region that has left never reaches the index, and a snapshot from after a split
    /// lacks the keys of the new regions, which may not be here yet.
    pub(super) fn wake_readers(&mut self) {
        let (mut due, mut moved) = (Vec::new(), Vec::new());
        for (region, waiting) in &mut self.waiting {
            let version = self.store.region(*region).map(|it| it.epoch.version);
            let applied = self.store.readable_index(*region);
            let executed = Time(self.store.executed_time(*region));
            let is_due =
                |it: &mut (ReadIndex, Vec<Waiter>)| version.is_none() || it.0.index <= applied;
            for (read, waiters) in waiting.extract_if(.., is_due) {
                // Writes in the view were executed by then.
                let time = read.time.max(executed);
                for waiter in waiters {
                    match version {
                        Some(version) if version == waiter.version => {
                            due.push((*region, waiter, time))
                        }
                        Some(_) => {
                            mark!("a read waits for a region that has split meanwhile");
                            moved.push(waiter);
                        }
                        None => {
                            mark!("a read goes elsewhere with its region");
                            moved.push(waiter);
                        }
                    }
                }
            }
        }
        self.waiting.retain(|_, waiting| !waiting.is_empty());
        moved.into_iter().for_each(|waiter| self.read_again(waiter));
        due.into_iter().for_each(|(region, waiter, time)| self.permit(region, waiter, time));
    }

    /// Removes readers whose jobs are finished.
    pub(super) fn forget_readers(&mut self) {
        let jobs = &self.jobs;
        for waiting in self.waiting.values_mut() {
            for (_, waiters) in waiting.iter_mut() {
                waiters.retain(|it| jobs.get(it.job).is_some());
            }
            waiting.retain(|(_, waiters)| !waiters.is_empty());
        }
        self.waiting.retain(|_, waiting| !waiting.is_empty());
    }
}
