//! The way of reads: to the read index of their region, and with its view to a read task.
//!
//! ```text
//!  readers of a round, by region
//!    leader here    the shards confirm that it leads ─────────┐
//!    leader there   ReadIndex ──> the shards await the index ──┴──> view ──> ReadTask
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::link::Follower;
use proto::outcome::RequestError;
use proto::peer::{Region, RegionError, RegionId, StoreId};
use proto::store::{ReadIndex, StoreMessage};
use proto::txn::Timestamp;

use super::backlog::{Part, WINDOW};
use super::gathers::{Gather, Gathered};
use super::questions::ByRegion;
use super::route::{is_behind, not_leader, serves_reads};
use super::{Admission, Router, refusal};
use crate::cluster::job::{Job, Origin, Reader, ReaderOf, Slot, Via, Work};
use crate::cluster::shards::{Regions, Shards, read_ts};
use crate::raw::command::Chunk;
use crate::raw::error::engine_failure;
use crate::raw::span::span_of;
use crate::read_task::{
    CommandsTask, Grant, ReadOp, ReadResult, ReadTask, ReadTo, Reported, ScanProgress, ScanTask,
    Source, TimedView, UnreadableRead,
};

impl<R> Router<R> {
    /// Begins a read of keys in one region, with the version of its epoch.
    pub(super) fn begin_read(
        &mut self,
        shards: &mut Shards<R>,
        job: Job<R>,
        chunk: Arc<Chunk>,
        (region, version): (RegionId, u64),
    ) {
        let (read_ts, deadline) = (read_ts(&chunk), job.deadline);
        let reader =
            Reader { of: ReaderOf::Commands(Box::new(job), chunk), version, read_ts, deadline };
        if let Some(reader) = shards.read_if_confirmed(region, reader) {
            self.readers.entry(region).or_default().push(reader);
        }
    }

    /// Begins a read that needs a view of each of these regions, with the versions of their epochs.
    pub(super) fn begin_gather(&mut self, gather: Gather<R>, regions: Vec<(RegionId, u64)>) {
        let (whole, deadline) = (self.numbers.next(), gather.job.deadline);
        self.gathers.await_views(whole, gather, regions.len());
        let is_wide = regions.len() > WINDOW;
        for (place, (region, version)) in regions.into_iter().enumerate() {
            let (slot, read_ts) = (Slot { whole, place }, Timestamp::default());
            let reader = Reader { of: ReaderOf::Part(slot), version, read_ts, deadline };
            match is_wide {
                true => self.backlog.push(slot, Part::Reader(region, reader)),
                false => self.readers.entry(region).or_default().push(reader),
            }
        }
    }

    /// Records the followers that vouch for a store's next request for read indexes.
    pub(in crate::cluster) fn vouched(
        &mut self,
        from: StoreId,
        request: u64,
        followers: Vec<Follower>,
    ) {
        self.vouches.insert(from, (request, followers));
    }

    /// Returns the answer to a request for read indexes, if its followers have vouched and no region has to wait.
    fn vouched_indexes(
        &mut self,
        shards: &mut Shards<R>,
        (from, id): (StoreId, u64),
        regions: &[(RegionId, u64, Timestamp)],
    ) -> Option<StoreMessage> {
        let (request, followers) = self.vouches.remove(&from)?;
        let is_same = followers.iter().map(|it| it.region).eq(regions.iter().map(|it| it.0));
        if request != id || !is_same || self.is_stopped {
            return None;
        }
        let indexes =
            followers.into_iter().zip(regions).map(|(follower, (_, version, read_ts))| {
                shards.vouched_index(from, follower, *version, *read_ts).map(Some)
            });
        Some(StoreMessage::ReadIndexes { id, indexes: indexes.collect::<Option<_>>()? })
    }

    /// Handles a request of another store for read indexes.
    pub(super) fn indexes_requested(
        &mut self,
        shards: &mut Shards<R>,
        asker: (StoreId, u64),
        ticks: u32,
        regions: Vec<(RegionId, u64, Timestamp)>,
    ) {
        if regions.is_empty() {
            return;
        }
        if let Some(answer) = self.vouched_indexes(shards, asker, &regions) {
            mark!("a follower that vouches gets its read index without a round");
            return self.out.messages.push((asker.0, answer));
        }
        let (whole, deadline) = (self.numbers.next(), self.now.after(ticks));
        self.gathers.await_indexes(whole, asker, regions.len());
        for (place, (region, version, read_ts)) in regions.into_iter().enumerate() {
            let of = ReaderOf::Index(Slot { whole, place });
            self.readers.entry(region).or_default().push(Reader { of, version, read_ts, deadline });
        }
    }

    /// Requests the read indexes for the readers of this round, here or from the leaders.
    pub(super) fn route_readers(&mut self, shards: &mut Shards<R>, admission: &Admission<'_>) {
        let mut questions: BTreeMap<StoreId, ByRegion<R>> = BTreeMap::new();
        for (region, mut readers) in std::mem::take(&mut self.readers) {
            let now = self.now.ticks;
            for reader in readers.extract_if(.., |reader| reader.deadline <= now) {
                self.fail_reader(reader, RequestError::NoLeader);
            }
            for reader in readers.extract_if(.., |it| is_early(shards.regions(), region, it)) {
                self.parking.park_reader(region, reader);
            }
            if shards.regions().is_leader(region) {
                shards.confirm(region, readers);
                continue;
            }
            shards.regions_mut().wake(region);
            let is_here = serves_reads(&self.topology, shards.regions(), admission, region);
            let readers = self.at_follower(shards.regions(), region, is_here, readers);
            match self.topology.other_leader(region) {
                _ if readers.is_empty() => {}
                Some(leader) => questions.entry(leader).or_default().push((region, readers)),
                None => readers.into_iter().for_each(|it| self.parking.park_reader(region, it)),
            }
        }
        for (to, reads) in questions {
            let request = self.questions.ask_indexes(shards.regions_mut(), to, reads, self.now);
            self.out.messages.push((to, request));
        }
    }

    /// Returns the readers that this store can serve as a follower, and refuses or reroutes the others.
    fn at_follower(
        &mut self,
        regions: &Regions,
        region: RegionId,
        is_here: bool,
        readers: Vec<Reader<R>>,
    ) -> Vec<Reader<R>> {
        let version = self.topology.version(region);
        let mut served = Vec::with_capacity(readers.len());
        for reader in readers {
            if self.needs_leader(&reader) {
                self.read_refused(region, reader, not_leader(regions, region));
            } else if !is_here || Some(reader.version) != version {
                // The leader would refuse what was meant for the region as it was before a split. And where the log
                // does not come, or the region no longer is, another store reads.
                mark!("a read is routed again since its region has changed");
                self.read_again(reader);
            } else {
                served.push(reader);
            }
        }
        served
    }

    /// Whether another store has asked for a reader's index, or its client names the region. Both handle region errors
    /// themselves.
    fn needs_leader(&self, reader: &Reader<R>) -> bool {
        match &reader.of {
            ReaderOf::Commands(job, _) => job.named.is_some(),
            ReaderOf::Part(slot) => self.gathers.job(*slot).is_some_and(|job| job.named.is_some()),
            ReaderOf::Index(_) => true,
        }
    }

    /// Handles a reader that its region does not confirm.
    pub(super) fn read_refused(&mut self, region: RegionId, reader: Reader<R>, error: RegionError) {
        if self.needs_leader(&reader) {
            mark!("a read is refused to a client that names its region");
            return self.fail_reader(reader, RequestError::Region(error));
        }
        match refusal(error) {
            None => self.retry_reader(region, reader, self.topology.own()),
            Some(error) => self.fail_reader(reader, error),
        }
    }

    /// Routes a reader that a store has refused: at once if there is another way, and otherwise on news.
    pub(super) fn retry_reader(&mut self, region: RegionId, reader: Reader<R>, store: StoreId) {
        match self.topology.has_new_way((region, reader.version), store) {
            true => self.readers.entry(region).or_default().push(reader),
            false => self.parking.park_reader(region, reader),
        }
    }

    /// Answers the request of a reader with an error.
    pub(super) fn fail_reader(&mut self, reader: Reader<R>, error: RequestError) {
        if let Some(job) = self.end_reader(reader) {
            self.finish(job.origin, Err(error));
        }
    }

    /// Routes a read again after its region changed.
    pub(super) fn read_again(&mut self, reader: Reader<R>) {
        let job = self.end_reader(reader);
        self.queue.extend(job);
    }

    /// Ends a reader that is not permitted. Returns its job, if that is still to be handled.
    fn end_reader(&mut self, reader: Reader<R>) -> Option<Job<R>> {
        match reader.of {
            ReaderOf::Commands(job, _) => Some(*job),
            ReaderOf::Part(slot) => {
                self.backlog.ended(slot);
                self.gathers.take(slot)
            }
            ReaderOf::Index(slot) => {
                self.out.messages.extend(self.gathers.set_index(slot, None));
                None
            }
        }
    }

    /// Handles a reader whose read index is confirmed and applied.
    pub(super) fn permitted(
        &mut self,
        reader: Reader<R>,
        view: TimedView,
        index: ReadIndex,
        grant: Option<Grant>,
    ) {
        match reader.of {
            ReaderOf::Commands(job, chunk) => {
                let (source, deadline) = (Source::View(view), Some(job.deadline));
                self.hand_out(
                    *job,
                    ReadOp::Commands(CommandsTask { chunk, source, deadline, grant }),
                );
            }
            ReaderOf::Part(slot) => {
                self.backlog.ended(slot);
                if let Some((gather, views)) = self.gathers.set_view(slot, view) {
                    self.hand_out_gathered(gather, views);
                }
            }
            ReaderOf::Index(slot) => {
                self.out.messages.extend(self.gathers.set_index(slot, Some(index)))
            }
        }
    }

    fn hand_out_gathered(&mut self, Gather { mut job, read }: Gather<R>, views: Vec<TimedView>) {
        let op = match (read, std::mem::replace(&mut job.work, Work::from(Chunk::default()))) {
            (Gathered::Scan { parts, rest }, Work::Scan { mut progress, regions_max }) => {
                progress.rest = rest;
                // A short scan reads few regions, a long one more at a time.
                let (regions_max, deadline) = (regions_max.saturating_mul(4), job.deadline);
                let parts = parts.into_iter().zip(views).collect();
                ReadOp::Scan(ScanTask { parts, progress: *progress, deadline, regions_max })
            }
            (Gathered::Count(cf), _) => ReadOp::Count(cf, Arc::clone(&self.engine)),
            (Gathered::Scan { .. }, _) => unreachable!("only a scan has parts of a range"),
        };
        self.hand_out(job, op);
    }

    /// Hands out a read. The result comes back here unless it is for a client of this store.
    pub(super) fn hand_out(&mut self, job: Job<R>, op: ReadOp) {
        let to = match job.origin {
            Origin::Client(reply) => ReadTo::Client(reply),
            _ => {
                let arrival = job.arrival;
                self.reading.insert(arrival, job);
                ReadTo::Node(arrival)
            }
        };
        self.out.reads.push(ReadTask { to, op });
    }

    /// Handles the result of a read that comes back to the node.
    pub(in crate::cluster) fn reported(&mut self, shards: &mut Shards<R>, result: ReadResult<R>) {
        match result.0 {
            Reported::Tried(tag, tried) => shards.tried(tag, tried),
            Reported::Outcome(arrival, outcome) => {
                if let Some(job) = self.reading.remove(&arrival) {
                    self.finish(job.origin, outcome);
                }
            }
            Reported::Scanned { to, progress, deadline, regions_max } => {
                mark!("a scan goes on in other regions");
                let work = Work::Scan { progress: Box::new(progress), regions_max };
                let job = self.take_back(to, work, deadline);
                self.queue.extend(job);
            }
            Reported::Returned { reply, chunk, deadline_ticks } => {
                let work = Work::Commands { chunk, encoded: None };
                self.request(work, reply, |job| job, deadline_ticks);
            }
            Reported::Sample { region, keys, reads } => {
                if shards.regions().is_leader(region) {
                    self.heat.record(region, &keys, reads);
                }
            }
            Reported::Unreadable { to, read, deadline, error } => {
                mark!("a read meets damaged data");
                let regions = shards.regions_mut();
                let (region, work) = self.damaged_region(regions, read);
                region.inspect(|region| regions.found_damaged(*region, error.to_string()));
                let Some(job) = self.take_back(to, work, deadline) else { return };
                match region.and_then(|region| regions.region(region)) {
                    Some(region) if region.peers.len() == 1 => {
                        self.finish(job.origin, Err(RequestError::Engine(engine_failure(&error))));
                    }
                    // It waits until another store leads.
                    _ => self.queue.push_back(Job { met_damage: true, ..job }),
                }
            }
        }
    }

    /// Returns the job of a read task that has more work; `None` if it was given up.
    fn take_back(&mut self, to: ReadTo<R>, work: Work, deadline: u64) -> Option<Job<R>> {
        match to {
            ReadTo::Client(reply) | ReadTo::Tentative { reply, .. } => {
                Some(self.job(work, Origin::Client(reply), Via::Direct, deadline))
            }
            ReadTo::Node(arrival) => Some(Job { work, ..self.reading.remove(&arrival)? }),
        }
    }

    /// Returns the region in which a read met damaged data, and the work that is left.
    fn damaged_region(&self, regions: &Regions, read: UnreadableRead) -> (Option<RegionId>, Work) {
        let first_of = |progress: &ScanProgress| {
            let rest = progress.rest.as_ref()?;
            Some(self.topology.directory().cover(&rest.range(), rest.direction, 1).first()?.id)
        };
        match read {
            UnreadableRead::Commands(chunk) => {
                let first = span_of(chunk.commands.iter(), &Region::default()).first;
                (regions.region_of(&first).map(|it| it.id), Work::Commands { chunk, encoded: None })
            }
            UnreadableRead::Scan(progress) => (first_of(&progress), Work::scan(progress)),
        }
    }
}

/// Whether a reader needs a read index that this store is about to have: it leads and has still to apply a split or a
/// merge, or is taking the region over. Another store that asks has had that news already, so it would ask again only at its
/// next tick.
fn is_early<R>(regions: &Regions, region: RegionId, reader: &Reader<R>) -> bool {
    match regions.is_leader(region) {
        true => is_behind(regions, region, reader.version),
        false => {
            matches!(reader.of, ReaderOf::Index(_))
                && regions.is_candidate(region)
                && regions.silent_ticks(region) <= 1
        }
    }
}
