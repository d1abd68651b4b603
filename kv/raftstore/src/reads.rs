//! Pending linearizable reads of a region: [`Reads`].
//!
//! Reads share read index requests: while one is in flight, which costs a message to each follower and
//! back, those that arrive gather for the next. Once it is confirmed, they wait until the index is
//! applied.

use std::collections::BTreeMap;

use mark::mark;
use proto::peer::{Epoch, RegionError};
use raft::Index;

use crate::proposals::{Failed, Tag};

/// A pending read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadRequest {
    pub(crate) tag: Tag,
    /// Epoch of the region that it was checked against.
    pub(crate) epoch: Epoch,
    /// Time of the region when its read index was requested.
    pub(crate) time: u64,
}

/// Pending reads of a region.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// Reads without a read index request.
    gathered: Vec<ReadRequest>,
    /// Reads with a read index request in flight, by its token.
    asked: BTreeMap<u64, Vec<ReadRequest>>,
    /// Reads with a confirmed read index.
    confirmed: Vec<(Index, Vec<ReadRequest>)>,
    len: usize,
}

impl Reads {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Frees the unused memory of its lists.
    pub(crate) fn shrink(&mut self) {
        self.gathered.shrink_to_fit();
        self.confirmed.shrink_to_fit();
    }

    pub(crate) fn gather(&mut self, read: ReadRequest) {
        self.len += 1;
        self.gathered.push(read);
    }

    /// Whether reads need a read index request.
    pub(crate) fn has_gathered(&self) -> bool {
        !self.gathered.is_empty()
    }

    /// Whether reads wait for the raft group to confirm them.
    pub(crate) fn is_asking(&self) -> bool {
        self.has_gathered() || !self.asked.is_empty()
    }

    /// Adds a read whose read index is confirmed already.
    pub(crate) fn await_index(&mut self, index: Index, read: ReadRequest) {
        self.len += 1;
        self.confirmed.push((index, vec![read]));
    }

    /// Whether the gathered reads ask for a read index now: if they are at least as many as those whose
    /// request is in flight, as with [`crate::proposals::Proposals::is_batch`]. One that comes alone
    /// never waits.
    pub(crate) fn is_batch(&self) -> bool {
        let asked: usize = self.asked.values().map(Vec::len).sum();
        self.gathered.len() >= asked
    }

    /// Records a read index request for all queued reads, made at this time of the region.
    pub(crate) fn asked(&mut self, token: u64, time: u64) {
        let mut gathered = std::mem::take(&mut self.gathered);
        gathered.iter_mut().for_each(|read| read.time = time);
        self.asked.insert(token, gathered);
    }

    /// Records a confirmed read index.
    pub(crate) fn confirmed(&mut self, token: u64, index: Index) {
        if let Some(reads) = self.asked.remove(&token) {
            self.confirmed.push((index, reads));
        }
    }

    /// Fails the reads of a request.
    pub(crate) fn refused(&mut self, token: u64, error: &RegionError, failed: &mut Vec<Failed>) {
        let reads = self.asked.remove(&token).unwrap_or_default();
        self.len -= reads.len();
        failed.extend(reads.iter().map(|read| (read.tag.tag, error.clone())));
    }

    /// Fails the queued reads.
    pub(crate) fn refuse_gathered(&mut self, error: &RegionError, failed: &mut Vec<Failed>) {
        self.len -= self.gathered.len();
        failed.extend(self.gathered.drain(..).map(|read| (read.tag.tag, error.clone())));
    }

    /// Removes and returns the `confirmed` reads whose read index is at most `applied`, and
    /// decreases `len`.
    ///
    /// The others keep waiting: the engine may still lack a write that was acknowledged before
    /// them.
    pub(crate) fn due(&mut self, applied: Index) -> Vec<ReadRequest> {
        // stage 2b
        let mut due = Vec::new();
        self.confirmed.retain_mut(|(index, reads)| {
            let is_due = *index <= applied;
            match is_due {
                true => due.append(reads),
                false => mark!("a read waits until more is applied"),
            }
            !is_due
        });
        self.len -= due.len();
        due
    }

    /// Fails reads whose deadline has passed at tick `now`.
    pub(crate) fn expire(&mut self, now: u64, failed: &mut Vec<Failed>) {
        let before = failed.len();
        let mut keep = |read: &ReadRequest| {
            let late = read.tag.deadline <= now;
            if late {
                failed.push((read.tag.tag, RegionError::DeadlineExceeded));
            }
            !late
        };
        self.gathered.retain(&mut keep);
        for reads in self.asked.values_mut() {
            reads.retain(&mut keep);
        }
        self.asked.retain(|_, reads| !reads.is_empty());
        for (_, reads) in &mut self.confirmed {
            reads.retain(&mut keep);
        }
        self.confirmed.retain(|(_, reads)| !reads.is_empty());
        self.len -= failed.len() - before;
    }

    /// Fails all reads.
    pub(crate) fn give_up(&mut self, error: &RegionError, failed: &mut Vec<Failed>) {
        let asked = std::mem::take(&mut self.asked).into_values();
        let confirmed = std::mem::take(&mut self.confirmed).into_iter().map(|(_, reads)| reads);
        let all = std::mem::take(&mut self.gathered).into_iter();
        let all = all.chain(asked.flatten()).chain(confirmed.flatten());
        failed.extend(all.map(|read| (read.tag.tag, error.clone())));
        self.len = 0;
    }
}
