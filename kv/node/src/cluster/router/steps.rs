//! The jobs of requests that take one step after another: [atomic chunks](super::atomic), their [groups](super::groups),
//! [pages](super::pages), and [tracked writes](super::tracked).

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::outcome::{Outcome, RequestError};
use proto::peer::{RegionError, RegionId};
use types::layout::ELEMENTS;

use super::Router;
use super::atomic::{AtomicChunk, Next};
use super::backlog::{Part, WINDOW};
use super::groups::{Member, first_of, regions_of, separate};
use super::outages::PATIENCE_TICKS;
use super::pages::PageRead;
use super::places::Places;
use super::tracked::{Sequel, TrackedWrite};
use super::wholes::{Caller, Whole};
use crate::cluster::job::{Job, Origin, Slot, Tracking, Via, Work};
use crate::cluster::shards::Regions;
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::format::encode_key;
use crate::raw::hold::{Hold, HoldAction, HoldId, HoldStep, Key};

/// Ticks for which this store tries to end the holds of a chunk without its client.
const SETTLE_TICKS: u32 = 100;

/// Returns the bytes of the elements of collections that a chunk writes.
fn element_bytes(chunk: &Chunk) -> u64 {
    let is_of_elements = |command: &&Command| matches!(command, Command::Write(Write::PutMany { cf, .. } | Write::Delete { cf, .. }) if *cf == ELEMENTS);
    chunk.commands.iter().filter(is_of_elements).map(|it| it.bytes() as u64).sum()
}

impl<R> Router<R> {
    /// Begins an atomic chunk whose keys are in several regions. It is what was `requested`, or the first command of that
    /// pipeline. That of a client becomes part of a group if it can.
    pub(super) fn begin_atomic(
        &mut self,
        regions: &Regions,
        job: Job<R>,
        chunk: Chunk,
        requested: &Chunk,
    ) {
        mark!("an atomic chunk has keys in several regions");
        let (bytes, limit) = (element_bytes(&chunk), self.entry_bytes_max as u64);
        if bytes > limit {
            // The commit entry would exceed the limit too. Refuse now, before the holds block these regions.
            let error = RegionError::RaftEntryTooLarge { bytes, limit };
            return self.finish(job.origin, Err(RequestError::Refused(error.to_string())));
        }
        let directory = self.topology.directory();
        let (commands, is_atomic) = (&requested.commands[..], requested.is_atomic);
        let commands = if is_atomic { commands } else { first_of(commands, directory) };
        if let Some(region) = self.outages.of(commands, &self.topology, regions) {
            return self.await_leader(region, job);
        }
        let Job { origin, via, deadline, arrival, .. } = job;
        match origin {
            Origin::Client(reply) if let Some(regions) = regions_of(commands, directory) => {
                let chunk = Chunk { commands: commands.to_vec(), is_atomic };
                let member = Member::new(reply, chunk, deadline, regions);
                if let Some(first) = self.groups.join(member, self.now.ticks) {
                    self.begin_group(vec![first]);
                }
            }
            origin => {
                let id = HoldId { store: self.topology.own(), job: arrival };
                let begun = AtomicChunk::begin(id, chunk, &self.topology, self.now);
                self.continue_atomic(
                    arrival,
                    Caller { origin, via: via.of_parts(), deadline },
                    begun,
                );
            }
        }
    }

    /// Parks an atomic chunk during an outage. The members of a group are routed singly, since not all may need the region.
    fn await_leader(&mut self, region: RegionId, job: Job<R>) {
        let Origin::Group(number) = job.origin else { return self.parking.park(region, job) };
        for (reply, chunk, deadline) in self.groups.disband(number) {
            self.enqueue(chunk.into(), Origin::Client(reply), Via::Direct, deadline);
        }
    }

    /// Restarts the atomic chunks that need a region with an [outage](super::outages), or that wait while they keep later keys.
    pub(super) fn restart_stalled(&mut self, regions: &Regions) {
        let Router { outages, topology, wholes, now, .. } = self;
        outages.forget_ended(topology, regions);
        for (chunk, since) in wholes.atomic_chunks() {
            if since < now.ticks && (now.ticks - since).is_multiple_of(PATIENCE_TICKS) {
                outages.detect(chunk.awaited_regions(topology.directory()), topology, regions);
            }
        }
        let stalled = wholes.abandon(topology.directory(), |chunk, outcomes| {
            outages.of(chunk.undecided_commands(), topology, regions).is_some()
                || outcomes.known().any(|(place, outcome)| chunk.failed_to_yield(place, outcome))
        });
        for (caller, mut chunk) in stalled {
            mark!("an atomic chunk frees its keys while a region has no leader");
            let (whole, next) = (self.numbers.next(), chunk.restart(self.topology.directory()));
            self.continue_atomic(whole, caller, (chunk, next));
        }
    }

    /// Routes the chunks of a group as one job, except those that must run alone.
    pub(super) fn begin_group(&mut self, members: Vec<Member<R>>) {
        for members in separate(members) {
            let number = self.numbers.next();
            let (chunk, deadline) = self.groups.begin(number, members);
            self.enqueue(chunk.into(), Origin::Group(number), Via::Direct, deadline);
        }
    }

    /// Takes the next steps of an atomic chunk, or answers it.
    pub(super) fn continue_atomic(
        &mut self,
        whole: u64,
        caller: Caller<R>,
        (mut chunk, next): (Box<AtomicChunk>, Next),
    ) {
        let id = chunk.id();
        self.release(id, chunk.take_unpins());
        match next {
            Next::Steps(actions) => {
                let parts =
                    self.enqueue_parts(whole, &caller, actions.into_iter().map(|it| step(id, it)));
                self.wholes
                    .add(whole, Whole::Atomic { caller, chunk, parts, since: self.now.ticks });
            }
            Next::End { outcome, release } => {
                self.finish(caller.origin, outcome);
                self.release(id, release);
            }
            Next::Restart { commands, release } => {
                self.release(id, release);
                self.enqueue(commands.into(), caller.origin, caller.via, caller.deadline);
            }
            Next::Leave { first, error } => {
                self.finish(caller.origin, Err(error));
                self.resolve(id, first, Vec::new());
            }
        }
    }

    /// Makes a job of each part of a request. Returns the places for their outcomes.
    fn enqueue_parts(
        &mut self,
        whole: u64,
        caller: &Caller<R>,
        parts: impl ExactSizeIterator<Item = Work>,
    ) -> Places<Outcome> {
        let places = Places::new(parts.len());
        for (place, work) in parts.enumerate() {
            self.enqueue(work, Origin::Part { whole, place }, caller.via, caller.deadline);
        }
        places
    }

    /// Does the same for a request that holds no keys meanwhile, so that many parts can wait in the backlog.
    pub(super) fn enqueue_in_turn(
        &mut self,
        whole: u64,
        caller: &Caller<R>,
        parts: impl ExactSizeIterator<Item = Work>,
    ) -> Places<Outcome> {
        if parts.len() <= WINDOW {
            return self.enqueue_parts(whole, caller, parts);
        }
        let places = Places::new(parts.len());
        for (place, work) in parts.enumerate() {
            let job = self.job(work, Origin::Part { whole, place }, caller.via, caller.deadline);
            self.backlog.push(Slot { whole, place }, Part::Job(Box::new(job)));
        }
        places
    }

    /// Begins the next round of a page's reads.
    pub(super) fn read_page(&mut self, whole: u64, caller: Caller<R>, page: Box<PageRead>) {
        let parts = self.enqueue_in_turn(whole, &caller, page.reads().into_iter().map(Work::from));
        self.wholes.add(whole, Whole::Page { caller, page, parts });
    }

    pub(super) fn release(&mut self, id: HoldId, steps: Vec<HoldAction>) {
        for action in steps {
            self.enqueue(step(id, action), Origin::Own, Via::Direct, self.now.after(SETTLE_TICKS));
        }
    }

    /// Finds out what became of chunks whose stores are lost, and ends their holds, unless that is under way.
    pub(in crate::cluster) fn resolve_abandoned(&mut self, abandoned: Vec<(Key, Hold)>) {
        let mut chunks: BTreeMap<HoldId, (Key, Vec<Key>)> = BTreeMap::new();
        for (key, Hold { id, first, .. }) in abandoned {
            chunks.entry(id).or_insert((first, Vec::new())).1.push(key);
        }
        self.wholes.resolving().for_each(|id| drop(chunks.remove(&id)));
        for (id, (first, keys)) in chunks {
            mark!("the holds of a lost store are ended");
            self.resolve(id, first, keys);
        }
    }

    /// Finds out what became of a chunk, and settles its keys, or at least those that are named.
    fn resolve(&mut self, id: HoldId, first: Key, keys: Vec<Key>) {
        if !self.is_stopped {
            let (whole, deadline) = (self.numbers.next(), self.now.after(SETTLE_TICKS));
            let caller = Caller { origin: Origin::Own, via: Via::Direct, deadline };
            self.continue_atomic(whole, caller, AtomicChunk::resolve(id, first, keys));
        }
    }

    /// Returns the job to forward for these commands: with a ticket, if they are to be tracked.
    pub(super) fn track(&mut self, job: Job<R>, chunk: &Arc<Chunk>, region: RegionId) -> Job<R> {
        let Tracking::Allowed = job.tracking else { return job };
        let id = HoldId { store: self.topology.own(), job: job.arrival };
        let Some(write) = self.tickets.issue(id, chunk, region, self.now.time) else { return job };
        let Job { origin, via, deadline, arrival, .. } = job;
        self.ask(arrival, Caller { origin, via, deadline }, write)
    }

    /// Handles the outcome of a tracked write, or of an inquiry about it.
    pub(super) fn continue_tracked(
        &mut self,
        whole: u64,
        caller: Caller<R>,
        mut write: TrackedWrite,
        outcome: Outcome,
    ) {
        let tracking = match write.answered(outcome, &mut self.tickets, self.now.time) {
            Sequel::Answer(outcome) => return self.finish(caller.origin, outcome),
            Sequel::Ask(parked_for) => {
                let job = self.ask(whole, caller, write);
                return match parked_for {
                    Some(region) => self.parking.park(region, job),
                    None => self.queue.push_back(job),
                };
            }
            Sequel::Repeat(tracking) => tracking,
            Sequel::Divided((_, key)) => {
                self.topology.forget_if_remote(&encode_key(&key));
                Tracking::Off
            }
        };
        let job = self.job(write.work(), caller.origin, caller.via, caller.deadline);
        self.queue.push_back(Job { tracking, ..job });
    }

    /// Returns the job of a tracked write's next request, for which the write then waits.
    fn ask(&mut self, whole: u64, caller: Caller<R>, write: TrackedWrite) -> Job<R> {
        let (work, tracking) = write.request();
        let job = self.job(work, Origin::Part { whole, place: 0 }, caller.via, caller.deadline);
        self.wholes.add(whole, Whole::Tracked(caller, write));
        Job { tracking, ..job }
    }
}

fn step(id: HoldId, action: HoldAction) -> Work {
    Work::from(Chunk::from(vec![HoldStep { id, action }.into()]))
}
