//! One round of messages confirms the reads of all regions that a store leads.
//!
//! ```text
//!  leader's store                                         follower's store
//!    notes the commit index of each region with reads
//!    Confirm{round, claims: region, peer, term} ---------> is that peer in that term?
//!    a quorum of a region has not refused <-- Confirmed --
//!    its reads go on once the index is applied
//! ```
//!
//! It is raft's read index (thesis, section 6.4) with the heartbeats of many groups in one message, and relies on no
//! clock. A quorum was still in the leader's term after the read began, so no later leader had committed anything
//! by then. The follower's raft group is only looked at, and stays in hibernation.
//!
//! Whatever this cannot confirm goes to the region's own raft group: a refusal, a lost message, a leader whose term has
//! no committed entry yet, a quorum without links.

use std::collections::BTreeMap;

use mark::mark;
use proto::link::{Claim, Follower, LinkMessage};
use proto::peer::{RegionError, RegionId, StoreId};
use raft::ReadMode;

use super::Store;
use crate::machine::StateMachine;
use crate::reads::ReadRequest;
use crate::rounds::ClaimedRead;

impl<M: StateMachine> Store<M> {
    /// Whether reads try a round of the links first. A lease needs the heartbeats of the raft group.
    pub(super) fn confirms_by_links(&self) -> bool {
        self.links.is_on() && self.config.reads == ReadMode::Quorum
    }

    /// Begins a round for the gathered reads.
    pub(super) fn begin_round(&mut self) {
        let mut claims: BTreeMap<StoreId, Vec<Claim>> = BTreeMap::new();
        let mut reads: Vec<ClaimedRead> = Vec::new();
        for (region, request) in self.rounds.take_gathered() {
            let same = reads.last().filter(|it| it.region == region).copied();
            match same.or_else(|| self.claim(region, request, &mut claims)) {
                Some(read) => {
                    let request = ReadRequest { time: read.request.time, ..request };
                    reads.push(ClaimedRead { request, ..read });
                }
                None => self.read_in_group(region, request),
            }
        }
        let round = self.rounds.begin(reads, self.tick);
        for (store, claims) in claims {
            self.links.send(store, LinkMessage::Confirm { round, claims });
        }
    }

    /// Adds the claims of a region for the stores of its voters. Returns `None` if the links cannot confirm it.
    fn claim(
        &self,
        region: RegionId,
        request: ReadRequest,
        claims: &mut BTreeMap<StoreId, Vec<Claim>>,
    ) -> Option<ClaimedRead> {
        let peer = self.peers.get(&region)?;
        let needs_others = !peer.is_quorum(|_| false);
        if !needs_others || peer.is_merged_away() || !peer.has_linked_quorum(&self.links) {
            return None;
        }
        let (index, term) = (peer.node.leader_commit()?, peer.node.term());
        let time = peer.clock.read(self.now);
        // An answer counts for every voter on its store, so a store that is asked at all is asked about each of them.
        let voters = peer.region.peers.iter().filter(|it| peer.node.membership().is_voter(it.id));
        for other in voters.filter(|it| self.links.is_up(it.store)) {
            let claim = (Follower::new(region, other.id, term), time);
            claims.entry(other.store).or_default().push(claim);
        }
        let (conf_ver, request) = (peer.region.epoch.conf_ver, ReadRequest { time, ..request });
        Some(ClaimedRead { region, term, conf_ver, index, request })
    }

    /// Answers the claims of a leader's store.
    pub(super) fn answer_claims(&mut self, from: StoreId, round: u64, claims: &[Claim]) {
        let mut refused = Vec::new();
        for (follower, time) in claims {
            if !self.accept_claim(from, (*follower, *time)) {
                refused.push(follower.region);
            }
        }
        if self.links.is_on() {
            self.links.send(from, LinkMessage::Confirmed { round, refused });
        }
    }

    /// Whether a peer still follows a leader's store in a term. If so, it learns the region's time.
    pub fn accept_claim(&mut self, from: StoreId, (follower, time): Claim) -> bool {
        let peer = self.peers.get_mut(&follower.region);
        let peer = peer.filter(|peer| peer.follows(from, follower).is_some());
        // The next leader must not go back behind the time that the readers are told.
        peer.map(|peer| peer.clock.heard(time, self.now)).is_some()
    }

    /// Handles a store's answer to a round.
    pub(super) fn claims_answered(&mut self, from: StoreId, round: u64, refused: &[RegionId]) {
        let Some(mut round) = self.rounds.take(round) else { return };
        round.answers.push(from);
        for read in std::mem::take(&mut round.reads) {
            let ClaimedRead { region, term, conf_ver, .. } = read;
            let peer = self.peers.get(&region).filter(|peer| {
                let is_same = (peer.node.term(), peer.region.epoch.conf_ver) == (term, conf_ver);
                is_same && peer.node.is_leader() && !refused.contains(&region)
            });
            match peer.map(|peer| peer.is_quorum(|store| round.answers.contains(&store))) {
                Some(true) => self.read_confirmed(read),
                Some(false) => round.reads.push(read),
                None => {
                    mark!("a claim to lead is refused");
                    self.read_in_group(region, read.request);
                }
            }
        }
        self.rounds.put(round);
    }

    /// Permits a read, or queues it until its index is applied.
    fn read_confirmed(&mut self, ClaimedRead { region, index, request, .. }: ClaimedRead) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        if index <= peer.applied.index && !peer.is_installing() {
            return match peer.permit(request) {
                Ok(read) => {
                    self.metrics.reads += 1;
                    self.out.reads.push(read);
                }
                Err(error) => self.fail(vec![(request.tag.tag, error)]),
            };
        }
        peer.reads.await_index(index, request);
        self.wake(region);
    }

    /// Begins a round for the reads that wait for one, and takes reads out of rounds that are late.
    pub(super) fn tick_rounds(&mut self) {
        let (now, patience) = (self.tick, u64::from(self.config.election_ticks / 2));
        let is_late =
            |began, read: &ClaimedRead| began + patience < now || read.request.tag.deadline <= now;
        for ClaimedRead { region, request, .. } in self.rounds.give_up(is_late) {
            mark!("a round of reads is not answered");
            match request.tag.deadline <= now {
                true => self.fail(vec![(request.tag.tag, RegionError::DeadlineExceeded)]),
                false => self.read_in_group(region, request),
            }
        }
        self.begin_round();
    }

    /// Passes a read to its region's raft group for confirmation.
    pub(super) fn read_in_group(&mut self, region: RegionId, request: ReadRequest) {
        self.wake(region);
        match self.peers.get_mut(&region) {
            Some(peer) => {
                peer.reads.gather(request);
                self.dirty.insert(region);
            }
            None => self.fail(vec![(request.tag.tag, RegionError::RegionNotFound { region })]),
        }
    }
}
