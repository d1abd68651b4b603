//! Repair of regions whose data in the engine is damaged, by a snapshot of the leader.
//!
//! ```text
//!   follower with damage                               leader
//!     | keeps committed entries back
//!     |------- SnapshotWanted, the last entry ----------->| takes a view that contains it
//!     |<------ chunks, as of any snapshot ----------------|
//!     | installs the snapshot, keeps its log
//!     | applies what it kept back
//! ```
//!
//! The log of the region is undamaged and may contain acknowledged entries after the snapshot, so it
//! stays. A leader is not repaired: whoever reports the damage transfers its leadership
//! ([`Store::is_data_damaged`]). Until then, and where no other store has a copy, it goes on with what can be
//! read.

use std::collections::BTreeSet;

use mark::mark;
use proto::peer::RegionId;
use raft::{Body, Index, Message, NodeId, ProgressState};

use super::Store;
use crate::format::SnapshotMeta;
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::ready::DataState;
use crate::repair::{Damage, Repair, RepairStep};
use crate::task::Task;

impl<M: StateMachine> Store<M> {
    /// Records that data of a region in the engine cannot be read. It is fetched from the leader, unless
    /// this is the region's only peer.
    pub fn found_damaged(&mut self, region: RegionId, reason: String) {
        self.begin_repair(region, Damage::Unreadable, reason);
    }

    /// Begins to repair a region, unless it is being repaired.
    pub(super) fn begin_repair(&mut self, region: RegionId, damage: Damage, reason: String) {
        if damage >= Damage::Blocking {
            self.bury_sources(region);
        }
        let Some(peer) = self.peers.get_mut(&region) else {
            if self.is_retired(region) {
                // The target of its merge will get a snapshot.
                self.bury(region);
            }
            return;
        };
        if let Some(repair) = &mut peer.repair {
            repair.damage = repair.damage.max(damage);
            return;
        }
        if !peer.is_initialised() {
            return;
        }
        mark!("data of a region is damaged");
        let attempt = self.config.snapshot_ticks;
        let is_repeated =
            peer.repaired_at.is_some_and(|at| self.tick < at + u64::from(attempt) * 10);
        peer.repair = Some(Box::new(Repair::new(damage, is_repeated, attempt)));
        self.once_damaged.insert(region);
        self.metrics.regions_damaged += 1;
        self.out.damage.push((region, DataState::Damaged(reason)));
        self.wake(region);
        self.dirty.insert(region);
    }

    /// Records that all data in the engine can be read. A region without other peers has no repair that
    /// could say so.
    pub fn found_sound(&mut self) {
        for peer in self.peers.values_mut().filter(|peer| peer.region.peers.len() == 1) {
            peer.repair = None;
        }
    }

    /// Whether data of a region in this store's engine is known to be damaged.
    #[must_use]
    pub fn is_data_damaged(&self, region: RegionId) -> bool {
        self.peers.get(&region).is_some_and(|peer| peer.repair.is_some())
    }

    /// Returns the ticks until the next attempt to repair a region, if its repair is pausing.
    #[must_use]
    pub fn repair_pause(&self, region: RegionId) -> Option<u32> {
        self.peers.get(&region)?.repair.as_ref()?.pause(self.config.snapshot_ticks)
    }

    /// Whether a peer of a led region is known to lack entries that the log no longer has. One that has not answered yet may
    /// have them all.
    #[must_use]
    pub fn needs_snapshot(&self, region: RegionId, of: NodeId) -> bool {
        let Some(peer) = self.peers.get(&region) else { return false };
        let truncated = peer.node.storage().truncated.index;
        peer.node
            .progress()
            .iter()
            .filter(|it| it.id == of)
            .any(|it| it.next <= truncated || matches!(it.state, ProgressState::Snapshot(_)))
    }

    /// Returns the regions with damaged data that wait for a repair, by id. They do not hibernate, so few are visited.
    pub fn repairing_regions(&self) -> impl Iterator<Item = RegionId> + '_ {
        let damaged = self.active.iter().filter(|region| self.is_data_damaged(*region));
        damaged.collect::<BTreeSet<RegionId>>().into_iter()
    }

    /// Advances the repair of a region.
    pub(super) fn tick_repair(&mut self, region: RegionId) {
        let Some(mut peer) = self.peers.remove(&region) else { return };
        let waits = peer.incoming.is_some() || peer.is_installing() || peer.node.is_leader();
        let attempt = self.config.snapshot_ticks;
        let step = peer.repair.as_mut().filter(|_| !waits).map(|repair| repair.tick(attempt));
        match step {
            Some(RepairStep::Ask) => {
                // The leader may send the snapshot again that the last attempt could not use.
                peer.received = None;
                self.out.messages.extend(peer.ask_for_snapshot(peer.handed));
            }
            Some(RepairStep::Release) => {
                mark!("no snapshot comes for a damaged region");
                self.shard(region).0.release_held(&mut peer);
            }
            Some(RepairStep::Wait) | None => {}
        }
        self.peers.insert(region, peer);
        self.handle_referrals();
    }

    /// Handles a request for a snapshot that contains the entries up to `index`.
    pub(super) fn snapshot_wanted(
        &mut self,
        region: RegionId,
        from: NodeId,
        index: Index,
    ) -> Option<()> {
        let peer = self.peers.get_mut(&region)?;
        if peer.node.is_leader() && !peer.outgoing.contains_key(&from) {
            peer.repairing.insert(from, index);
            self.send_repairs(region);
            let mut peer = self.peers.remove(&region)?;
            if peer.repairing.contains_key(&from) {
                peer.drop_source();
                self.take_view(&mut peer);
            }
            self.peers.insert(region, peer);
        }
        Some(())
    }

    /// Sends the present snapshot to those peers that can repair their data with it. The others repeat their
    /// requests.
    pub(super) fn send_repairs(&mut self, region: RegionId) {
        let Some(mut peer) = self.peers.remove(&region) else { return };
        if let Some(snapshot) = peer.node.storage().snapshot.clone() {
            let (me, term, last) = (peer.me.id, peer.node.term(), snapshot.last.index);
            let served = peer.repairing.extract_if(.., |_, index| *index <= last);
            for (to, _) in served.collect::<Vec<_>>() {
                mark!("a snapshot is sent to repair a region");
                let body = Body::Snapshot(snapshot.clone());
                self.begin_sending(&mut peer, Message { from: me, to, term, body });
            }
        }
        self.peers.insert(region, peer);
    }

    /// Installs a completely received snapshot that raft does not need, if it repairs the region.
    /// Returns whether it does.
    pub(super) fn repair_with(&mut self, region: RegionId, meta: &SnapshotMeta) -> bool {
        let Some(peer) = self.peers.get_mut(&region) else { return false };
        let last = meta.last.index;
        let is_enough = last >= peer.handed && last <= peer.node.committed();
        let may_begin = is_enough && !peer.is_installing() && !peer.node.is_leader();
        let Some(repair) = peer.repair.as_mut().filter(|_| may_begin) else { return false };
        mark!("a snapshot repairs a region");
        repair.is_installing = true;
        peer.staged = Some(Box::new(meta.clone()));
        self.out.tasks.push(Task::Install { meta: meta.clone() });
        true
    }

    /// Completes a repair, after which the region continues with its log. Returns whether the installed
    /// snapshot was one.
    pub(super) fn repaired(&mut self, meta: &SnapshotMeta) -> bool {
        let region = meta.state.region.id;
        let is_repair = |peer: &Peer<M::Local>| {
            peer.installing.is_none() && peer.repair.as_ref().is_some_and(|it| it.is_installing)
        };
        if !self.peers.get(&region).is_some_and(is_repair) {
            return false;
        }
        let Some(mut peer) = self.peers.remove(&region) else { return false };
        self.metrics.snapshots_installed += 1;
        self.metrics.regions_repaired += 1;
        let mut failed = Vec::new();
        peer.proposals.covered(meta.last.index, &mut failed);
        (peer.applied, peer.staged) = (meta.last, None);
        peer.handed = peer.handed.max(meta.last.index);
        peer.node.state_replaced(meta.last.index, meta.state.membership.clone());
        // The applier executes what was kept back.
        let held = peer.repair.take().map(|repair| repair.held);
        for committed in held.unwrap_or_default() {
            self.shard(region).0.hand_to_applier(&mut peer, committed);
        }
        peer.repaired_at = Some(self.tick);
        peer.void_comparison();
        peer.merge = meta.state.merge.clone();
        self.out.damage.push((region, DataState::Repaired));
        self.peers.insert(region, peer);
        self.fail(failed);
        self.set_region(meta.state.region.clone());
        self.dirty.insert(region);
        self.handle_referrals();
        true
    }
}
