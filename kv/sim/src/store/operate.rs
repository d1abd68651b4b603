//! Operator requests, log inspection, and corruption of snapshot chunks in transit.

use bytes::Bytes;
use engine::{Batch, Cf, Durability};
use node::{Node, Op, Outcome, Request};
use proto::admin;
use proto::peer::{Epoch, Peer, PeerBody, RegionId, StoreId};
use proto::store::StoreMessage;
use raftstore::{PeerChange, Split, format};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::Store;
use super::scheduler::CALLS_FROM;
use crate::process::{Admin, Held, Log};

/// The first number of an operator's request; those of clients are below.
const OPERATIONS_FROM: u64 = 1 << 40;

/// The first number of a request whose outcome is kept.
const PROBES_FROM: u64 = 1 << 41;

impl Store {
    /// Submits an operator's request. Non-leaders reject it.
    pub(super) fn operate(&mut self, admin: &Admin) {
        match *admin {
            Admin::Transfer { to, .. } if self.is_store(to) => {
                // As before a shutdown.
                self.node.hand_over();
            }
            Admin::Transfer { group, to } => {
                self.operation(admin::Request::TransferLeader { region: group, store: to });
                self.operation(admin::Request::Region { id: group });
                self.operation(admin::Request::RaftLog { region: group, limit: 5 });
            }
            Admin::Member { group, store, peer } => {
                if let Some(request) = self.change_of_member(group, store, peer) {
                    self.operation(request);
                }
                self.operation(admin::Request::Stores);
                self.operation(admin::Request::Regions);
            }
        }
    }

    fn is_store(&self, store: u64) -> bool {
        self.regions().is_some_and(|regions| regions.id() == StoreId(store))
    }

    fn operation(&mut self, request: admin::Request) {
        self.operations += 1;
        let call = OPERATIONS_FROM + self.operations;
        // The node has deadlines of its own for them.
        let deadline_ticks = 110;
        self.ask(call, Request::new(Op::Admin(request), deadline_ticks, call));
    }

    /// Submits a request whose outcome is kept for tests; returns its call id.
    pub fn probe(&mut self, op: Op, region: Option<(RegionId, Epoch)>) -> u64 {
        self.operations += 1;
        let call = PROBES_FROM + self.operations;
        let deadline_ticks = if matches!(op, Op::Admin(_)) { 110 } else { self.deadline_ticks };
        self.ask(call, Request { region, ..Request::new(op, deadline_ticks, call) });
        call
    }

    /// The outcome of a probe, once it is there.
    #[must_use]
    pub fn probed(&self, call: u64) -> Option<&Outcome> {
        self.probed.get(&call)
    }

    /// Lets the engine write all hints and do all merges that are due, as its threads do in a server.
    ///
    /// # Errors
    /// If that fails.
    pub fn merge_all(&self) -> engine::Result<()> {
        while (self.disk.merge_step)()? {}
        Ok(())
    }

    /// Checks all data of the engine at once, as the server does piece by piece.
    pub fn scrub(&mut self) {
        let found = engine::scrub(&*self.disk.engine, &engine::ScrubPosition::default(), u64::MAX);
        // After an error the server tries again later.
        if let Ok(found) = found
            && !found.unreadable.is_empty()
        {
            self.node.report(node::Report::Unreadable(found.unreadable));
        }
    }

    /// Runs the merges of lsm, as its threads do in an idle server. Like an operator, it stops a store that has lost keys
    /// which no snapshot brings back.
    pub(super) fn mend(&mut self) {
        if self.disk.engine.view().is_ok_and(|view| view.has_keys_in_memory()) {
            return;
        }
        // The threads try again after an error.
        let _ = self.merge_all();
        let is_beyond_repair = |(cf, range): &(Cf, engine::Range)| {
            matches!(cf, Cf::Raft | Cf::Expiry)
                || self.regions().is_none_or(|store| store.region_of(&range.start).is_none())
        };
        if self.disk.engine.lost_ranges().iter().any(is_beyond_repair) {
            let reason = "keys outside the store's regions are damaged";
            self.suspicions.fails(reason);
            self.node.report(node::Report::Failed(reason.to_owned()));
        }
    }

    /// Puts a pair into the engine behind the back of the region: it can be read, and is wrong.
    ///
    /// # Errors
    /// If the engine cannot be written.
    pub fn alter(
        &self,
        cf: Cf,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> engine::Result<()> {
        let mut batch = Batch::new();
        batch.put(cf, key, value);
        self.disk.engine.write(batch, Durability::Always)
    }

    /// Has the peer of a region here try to become the leader.
    pub fn campaign(&mut self, region: RegionId) {
        if let Node::Raft(raft) = &mut self.node {
            raft.store_mut().campaign(region);
        }
    }

    /// Begins to split a region, if this store leads it.
    pub fn split_region(&mut self, region: RegionId, split: &Split) {
        if let Node::Raft(raft) = &mut self.node {
            raft.store_mut().split(u64::MAX, region, split, self.deadline_ticks);
        }
    }

    /// Begins to merge a region into its neighbour, if this store leads that one.
    pub fn merge_region(&mut self, target: RegionId, source: RegionId) {
        if let Node::Raft(raft) = &mut self.node {
            raft.store_mut().merge(u64::MAX, target, source, self.deadline_ticks);
        }
    }

    /// Begins to give the vote of a region's peer on one store to the learner on another, if this store leads it.
    pub fn replace_voter(&mut self, id: RegionId, from: u64, to: u64) {
        let Node::Raft(raft) = &mut self.node else { return };
        let Some(region) = raft.store().region(id) else { return };
        let Some(learner) = region.peer_on(StoreId(to)) else { return };
        let change = PeerChange {
            epoch: region.epoch,
            peer: Peer { learner: false, ..learner },
            remove: false,
            demote: region.peer_on(StoreId(from)).map(|peer| peer.id),
        };
        raft.store_mut().change_peer(u64::MAX, id, change, self.deadline_ticks);
    }

    /// Takes the answer to an operator.
    pub(super) fn operated(&mut self, call: u64, outcome: Outcome) {
        if call > CALLS_FROM {
            return self.worked(call, &outcome);
        }
        if call > PROBES_FROM {
            self.probed.insert(call, outcome);
            return;
        }
        self.output.notes.push(match outcome {
            Ok(responses) => format!("operator: {responses:?}"),
            Err(error) => format!("operator: {error}"),
        });
    }

    fn change_of_member(&self, group: u64, store: u64, number: u64) -> Option<admin::Request> {
        let now = self.regions()?.region(RegionId(group))?;
        let voters = now.peers.iter().filter(|peer| !peer.learner).count();
        let remove = admin::Request::RemovePeer { region: group, store };
        let add = |learner| admin::Request::AddPeer { region: group, store, learner };
        Some(match now.peer_on(StoreId(store)) {
            None => add(!number.is_multiple_of(3)),
            Some(old) if old.learner && number.is_multiple_of(2) => add(false),
            Some(old) if old.learner || voters > self.voters_min => remove,
            Some(_) => return None,
        })
    }

    /// Returns the local log of a region.
    pub(super) fn log(&self, region: RegionId) -> Option<Log> {
        let status = self.regions()?.status(region)?;
        let (reader, group) = (self.disk.wal.as_ref()?.reader(), format::group(region));
        let mut entries = vec![Held {
            index: status.truncated.index.0,
            term: status.truncated.term.0,
            sound: true,
        }];
        for index in status.truncated.index.0 + 1..=reader.last_index(group).unwrap_or(0) {
            let sound = !status.damaged.iter().any(|damaged| damaged.0 == index);
            entries.push(Held { index, term: reader.term(group, index)?, sound });
        }
        if let Some(last) = entries.last_mut().filter(|last| !last.sound)
            && !self.disk.knows_terms
        {
            // It may be of any term that the store has seen.
            last.term = last.term.max(status.term.0);
        }
        let voters = status.region.peers.iter().filter(|peer| !peer.learner);
        Some(Log {
            group: region.0,
            voters: voters.map(|peer| peer.store.0).collect(),
            applied: status.applied.index.0,
            entries,
        })
    }
}

/// Flips a bit of a chunk of a snapshot: the only message that its receiver verifies itself, since it was
/// read from a disk.
pub(super) fn damage(message: &mut StoreMessage, rng: &mut SmallRng) -> bool {
    let StoreMessage::Peer(message) = message else { return false };
    let PeerBody::Chunk(chunk) = &mut message.body else { return false };
    let mut data = chunk.data.to_vec();
    if data.is_empty() {
        return false;
    }
    let at = rng.random_range(0..data.len());
    data[at] ^= 1 << rng.random_range(0..8);
    chunk.data = data.into();
    true
}
