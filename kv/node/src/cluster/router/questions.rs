//! Jobs and readers that wait for the answer of another store: [`Questions`].
//!
//! Each forwarded job has a message of its own, so that its answer does not wait for a slower one. The messages of a
//! round still share a frame. One message asks a store for the read indexes of all regions that are read in a round.

use std::collections::{BTreeMap, BTreeSet};

use proto::link::Follower;
use proto::peer::{RegionId, StoreId};
use proto::store::{Operation, StoreMessage};

use crate::cluster::job::{Job, Now, Numbers, Reader};
use crate::cluster::shards::Regions;
use crate::cluster::{Asks, Counts};
use crate::raw::scan::Scan;

/// The unanswered questions, by the number in their message.
#[derive(Debug)]
pub(super) struct Questions<R> {
    numbers: Numbers,
    forwards: BTreeMap<u64, Forwarded<R>>,
    indexes: BTreeMap<u64, (StoreId, IndexRequest<R>)>,
    /// The regions of each question, with its number. When a store fails, the leaders of all its regions change.
    by_region: BTreeSet<(RegionId, u64)>,
    counts: Counts,
    asks: Asks,
}

/// Readers, by region.
pub(super) type ByRegion<R> = Vec<(RegionId, Vec<Reader<R>>)>;

/// Readers whose read indexes another store is asked for.
#[derive(Debug)]
pub(super) struct IndexRequest<R> {
    pub(super) reads: ByRegion<R>,
    /// This store's peer of each region, if they have [vouched](Regions::vouch); otherwise empty.
    pub(super) followers: Vec<Follower>,
}

/// A job that another store is asked to execute.
#[derive(Debug)]
pub(super) struct Forwarded<R> {
    pub(super) job: Job<R>,
    pub(super) region: RegionId,
    /// Version of the region when the job left.
    pub(super) version: u64,
    pub(super) to: StoreId,
    /// Whether that store is a relay, which looks for the leader itself.
    pub(super) is_relayed: bool,
    /// Of a scan, the range that remains after the forwarded part.
    pub(super) behind: Option<Scan>,
}

impl<R> Questions<R> {
    pub(super) fn new(life: u32) -> Questions<R> {
        Questions {
            numbers: Numbers::new(life),
            forwards: BTreeMap::new(),
            indexes: BTreeMap::new(),
            by_region: BTreeSet::new(),
            counts: Counts::default(),
            asks: Asks::default(),
        }
    }

    /// Adds a job, and returns its message.
    pub(super) fn forward(
        &mut self,
        forwarded: Forwarded<R>,
        operation: Operation,
        now: Now,
    ) -> StoreMessage {
        let relay = forwarded.is_relayed;
        let (id, ticks) = (self.numbers.next(), now.ticks_until(forwarded.job.deadline));
        self.counts.forwarded_writes += 1;
        self.asks.total += 1;
        self.by_region.insert((forwarded.region, id));
        self.forwards.insert(id, forwarded);
        StoreMessage::Forward { id, ticks, operations: vec![operation], relay }
    }

    /// Adds readers, and returns the message that asks for their read indexes.
    pub(super) fn ask_indexes(
        &mut self,
        peers: &mut Regions,
        to: StoreId,
        reads: ByRegion<R>,
        now: Now,
    ) -> StoreMessage {
        let version = |readers: &[Reader<R>]| readers.first().map_or(0, |it| it.version);
        let read_ts = |readers: &[Reader<R>]| readers.iter().map(|it| it.read_ts).max();
        let regions =
            reads.iter().map(|(id, it)| (*id, version(it), read_ts(it).unwrap_or_default()));
        let regions: Vec<_> = regions.collect();
        let deadline = reads.iter().flat_map(|(_, readers)| readers).map(|it| it.deadline).max();
        let (id, ticks) = (self.numbers.next(), now.ticks_until(deadline.unwrap_or_default()));
        self.counts.forwarded_reads += regions.len() as u64;
        self.asks.total += 1;
        let followers = peers.vouch(to, id, reads.iter().map(|it| it.0)).unwrap_or_default();
        self.by_region.extend(reads.iter().map(|it| (it.0, id)));
        self.indexes.insert(id, (to, IndexRequest { reads, followers }));
        StoreMessage::ReadIndex { id, ticks, regions }
    }

    /// Takes the job of a message to a store.
    pub(super) fn take_forward(&mut self, store: StoreId, id: u64) -> Option<Forwarded<R>> {
        self.forwards.get(&id).filter(|it| it.to == store)?;
        self.forwards.remove(&id).inspect(|it| _ = self.by_region.remove(&(it.region, id)))
    }

    /// Takes the readers of a message to a store.
    pub(super) fn take_indexes(&mut self, store: StoreId, id: u64) -> Option<IndexRequest<R>> {
        self.indexes.get(&id).filter(|(to, _)| *to == store)?;
        let (_, request) = self.indexes.remove(&id)?;
        request.reads.iter().for_each(|it| _ = self.by_region.remove(&(it.0, id)));
        Some(request)
    }

    /// Takes the jobs of a region that satisfy a predicate, and counts their questions as failed.
    pub(super) fn recall_forwards(
        &mut self,
        region: RegionId,
        test: impl Fn(&Forwarded<R>) -> bool,
    ) -> Vec<Forwarded<R>> {
        let mut taken = Vec::new();
        for id in self.numbers_of(region) {
            if let Some(to) = self.forwards.get(&id).filter(|it| test(it)).map(|it| it.to) {
                taken.extend(self.take_forward(to, id));
                self.asks.failed += 1;
            }
        }
        taken
    }

    /// Takes the readers of a region for which another store than its leader is asked. A question that has no reader left
    /// counts as failed.
    pub(super) fn recall_readers(&mut self, region: RegionId, leader: StoreId) -> Vec<Reader<R>> {
        let mut taken = Vec::new();
        for id in self.numbers_of(region) {
            let asked = self.indexes.get_mut(&id).filter(|(to, _)| *to != leader);
            let Some(&mut (to, IndexRequest { ref mut reads, .. })) = asked else { continue };
            reads.iter_mut().filter(|it| it.0 == region).for_each(|it| taken.append(&mut it.1));
            if reads.iter().all(|(_, readers)| readers.is_empty()) {
                self.take_indexes(to, id);
                self.asks.failed += 1;
            }
        }
        taken
    }

    fn numbers_of(&self, region: RegionId) -> Vec<u64> {
        self.by_region.range((region, 0)..=(region, u64::MAX)).map(|it| it.1).collect()
    }

    /// Takes the jobs that satisfy a predicate, and counts their questions as failed.
    pub(super) fn abandon_forwards(
        &mut self,
        test: impl Fn(&Forwarded<R>) -> bool,
    ) -> Vec<Forwarded<R>> {
        let taken = self.forwards.extract_if(.., |_, it| test(it));
        let taken = taken.inspect(|(id, it)| _ = self.by_region.remove(&(it.region, *id)));
        let taken: Vec<_> = taken.map(|it| it.1).collect();
        self.asks.failed += taken.len() as u64;
        taken
    }

    /// Takes the readers that satisfy a predicate, given the asked store. A question that has no reader
    /// left counts as failed.
    pub(super) fn abandon_readers(
        &mut self,
        test: impl Fn(StoreId, &Reader<R>) -> bool,
    ) -> Vec<(RegionId, Reader<R>)> {
        let mut taken = Vec::new();
        self.indexes.retain(|id, (to, IndexRequest { reads, .. })| {
            for (region, readers) in reads.iter_mut() {
                let chosen = readers.extract_if(.., |reader| test(*to, reader));
                taken.extend(chosen.map(|reader| (*region, reader)));
            }
            let is_awaited = reads.iter().any(|(_, readers)| !readers.is_empty());
            if !is_awaited {
                self.asks.failed += 1;
                reads.iter().for_each(|it| _ = self.by_region.remove(&(it.0, *id)));
            }
            is_awaited
        });
        taken
    }

    /// Counts a question whose message could not be sent.
    pub(super) fn count_unsent(&mut self) {
        self.asks.failed += 1;
    }

    pub(super) fn counts(&self) -> (Counts, Asks) {
        (self.counts, self.asks)
    }

    pub(super) fn len(&self) -> usize {
        self.forwards.len() + self.indexes.len()
    }
}
