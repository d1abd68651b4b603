//! Reads of all regions that wait for the same confirmation: [`Rounds`].

use std::collections::VecDeque;

use proto::peer::{RegionId, StoreId};
use raft::{Index, Term};

use crate::reads::ReadRequest;

/// The reads that links confirm; `store/confirm.rs` describes the protocol.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    /// Reads for the next round.
    gathered: Vec<(RegionId, ReadRequest)>,
    /// Rounds in flight, oldest first.
    rounds: VecDeque<Round>,
    /// Number of reads in `rounds`.
    in_flight: usize,
    /// Number of the last round.
    number: u64,
}

/// A round in flight.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) number: u64,
    /// Tick at which it began.
    pub(crate) began: u64,
    /// Reads that are not confirmed yet.
    pub(crate) reads: Vec<ClaimedRead>,
    /// Stores that have answered. They have confirmed all of `reads`, as far as they have voters of their regions.
    pub(crate) answers: Vec<StoreId>,
}

/// A read, and the state of its region when the round began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClaimedRead {
    pub(crate) region: RegionId,
    pub(crate) term: Term,
    /// Epoch's `conf_ver`, which names the peers that were asked.
    pub(crate) conf_ver: u64,
    pub(crate) index: Index,
    pub(crate) request: ReadRequest,
}

impl Rounds {
    /// Numbers the rounds so that an answer to an earlier life of the store matches none.
    pub(crate) fn begin_life(&mut self, life: u32) {
        self.number = u64::from(life) << 32;
    }

    pub(crate) fn len(&self) -> usize {
        self.gathered.len() + self.in_flight
    }

    pub(crate) fn gather(&mut self, region: RegionId, request: ReadRequest) {
        self.gathered.push((region, request));
    }

    /// Whether a round begins now: if it has at least as many reads as are in flight. So about two are in flight, as
    /// large as the load allows, and a read that comes alone never waits.
    pub(crate) fn is_due(&self) -> bool {
        !self.gathered.is_empty() && self.gathered.len() >= self.in_flight
    }

    /// Takes the reads of the next round, ordered by region.
    pub(crate) fn take_gathered(&mut self) -> Vec<(RegionId, ReadRequest)> {
        self.gathered.sort_by_key(|(region, _)| *region);
        std::mem::take(&mut self.gathered)
    }

    /// Begins a round at tick `now`, and returns its number.
    pub(crate) fn begin(&mut self, reads: Vec<ClaimedRead>, now: u64) -> u64 {
        self.number += 1;
        self.put(Round { number: self.number, began: now, reads, answers: Vec::new() });
        self.number
    }

    /// Removes a round.
    pub(crate) fn take(&mut self, number: u64) -> Option<Round> {
        let place = self.rounds.iter().position(|round| round.number == number)?;
        self.rounds.remove(place).inspect(|round| self.in_flight -= round.reads.len())
    }

    /// Adds a round, unless all its reads are finished.
    pub(crate) fn put(&mut self, round: Round) {
        self.in_flight += round.reads.len();
        if !round.reads.is_empty() {
            self.rounds.push_back(round);
        }
    }

    /// Removes the reads in flight for which `is_over` holds, given the tick at which their round began.
    pub(crate) fn give_up(
        &mut self,
        is_over: impl Fn(u64, &ClaimedRead) -> bool,
    ) -> Vec<ClaimedRead> {
        let mut over = Vec::new();
        for Round { began, reads, .. } in &mut self.rounds {
            over.extend(reads.extract_if(.., |read| is_over(*began, read)));
        }
        self.rounds.retain(|round| !round.reads.is_empty());
        self.in_flight -= over.len();
        over
    }
}
