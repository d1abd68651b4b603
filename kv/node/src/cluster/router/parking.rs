//! Jobs and readers that have nowhere to go yet: [`Parking`]. They are routed again on news, and at each tick.

use std::collections::BTreeMap;

use bytes::Bytes;
use mark::mark;
use proto::peer::RegionId;

use crate::cluster::job::{Job, Reader};

/// The jobs and readers that wait for a leader, or for the region of a key.
#[derive(Debug)]
pub(super) struct Parking<R> {
    by_region: BTreeMap<RegionId, Parked<R>>,
    /// Jobs with a key of the engine whose region is unknown.
    unlocated: Vec<(Bytes, Job<R>)>,
    len: usize,
}

type Parked<R> = (Vec<Job<R>>, Vec<Reader<R>>);

impl<R> Default for Parking<R> {
    fn default() -> Parking<R> {
        Parking { by_region: BTreeMap::new(), unlocated: Vec::new(), len: 0 }
    }
}

impl<R> Parking<R> {
    /// Parks a job until its region has a known leader.
    pub(super) fn park(&mut self, region: RegionId, job: Job<R>) {
        self.len += 1;
        self.by_region.entry(region).or_default().0.push(job);
    }

    pub(super) fn park_reader(&mut self, region: RegionId, reader: Reader<R>) {
        self.len += 1;
        self.by_region.entry(region).or_default().1.push(reader);
    }

    /// Parks a job until the region of `key`, one of its keys in the engine's form, is known.
    pub(super) fn park_unlocated(&mut self, key: Bytes, job: Job<R>) {
        mark!("a request waits since its region is unknown");
        self.len += 1;
        self.unlocated.push((key, job));
    }

    pub(super) fn take(&mut self, region: RegionId) -> Parked<R> {
        let (jobs, readers) = self.by_region.remove(&region).unwrap_or_default();
        self.len -= jobs.len() + readers.len();
        (jobs, readers)
    }

    /// Takes the jobs whose regions were unknown, except those that are to stay.
    pub(super) fn take_unlocated(
        &mut self,
        stays: impl Fn(&Job<R>) -> bool,
    ) -> impl Iterator<Item = Job<R>> {
        let taken = self.unlocated.extract_if(.., move |(_, job)| !stays(job));
        taken.inspect(|_| self.len -= 1).map(|(_, job)| job)
    }

    /// Returns the regions for which something is parked.
    pub(super) fn regions(&self) -> impl Iterator<Item = RegionId> {
        self.by_region.keys().copied()
    }

    /// Returns the keys whose regions are unknown.
    pub(super) fn unlocated_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.unlocated.iter().map(|(key, _)| key)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }
}
