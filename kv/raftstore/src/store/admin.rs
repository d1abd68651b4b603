//! Changes of members and leaders on request.

use proto::peer::{RegionError, RegionId};
use raft::{NodeId, TransferError};

use super::Store;
use crate::change::PeerChange;
use crate::machine::StateMachine;
use crate::proposals::Tag;
use crate::ready::Answer;

impl<M: StateMachine> Store<M> {
    /// Proposes a change of members. The answer comes in [`crate::Ready::changes`].
    ///
    /// A leader does not remove itself: in a group of two, the other could not learn that the change is
    /// committed. Transfer leadership first.
    pub fn change_peer(
        &mut self,
        tag: u64,
        region: RegionId,
        change: PeerChange,
        deadline_ticks: u32,
    ) {
        let deadline = self.tick + u64::from(deadline_ticks) + 1;
        if let Err(error) = self.try_change_peer(Tag { tag, deadline }, region, change) {
            self.out.changes.push(Answer { tag, result: Err(error) });
        }
    }

    /// Validates a membership change, and proposes `PeerChange::to_raft` with
    /// `Node::propose_change`.
    ///
    /// `wake` the region first. It fails with `RegionNotFound`, with `Peer::not_leader`, with
    /// `EpochNotMatch` unless the whole epoch is the region's, or with raft's `refusal`. It is
    /// `ServerIsBusy` if `peer.change` is pending, if the leader would remove itself, or if the
    /// store already has another peer of the region.
    ///
    /// On success, keep the entry's id and the tag in `peer.change`, which is answered when the
    /// entry is applied, and mark the region `dirty`.
    fn try_change_peer(
        &mut self,
        tag: Tag,
        region: RegionId,
        change: PeerChange,
    ) -> Result<(), RegionError> {
        // stage 3b
        let not_found = RegionError::RegionNotFound { region };
        self.wake(region);
        let peer = self.peers.get_mut(&region).ok_or(not_found)?;
        let busy = |reason: &str| Err(RegionError::ServerIsBusy { reason: reason.to_owned() });
        if !peer.node.is_leader() {
            return Err(peer.not_leader());
        }
        if change.epoch != peer.region.epoch {
            return Err(RegionError::EpochNotMatch { current: vec![peer.region.clone()] });
        }
        if peer.change.is_some() {
            return busy("another membership change is on its way");
        }
        if change.remove && change.peer.id == peer.me.id {
            return busy("a leader does not remove itself: transfer leadership first");
        }
        let taken = peer.region.peer_on(change.peer.store);
        if !change.remove && taken.is_some_and(|it| it.id != change.peer.id) {
            return busy("the store has a peer of the region already");
        }
        let id = peer.node.propose_change(change.to_raft()).map_err(|error| peer.refusal(error))?;
        peer.change = Some((id, tag));
        self.dirty.insert(region);
        Ok(())
    }

    /// Starts a transfer of leadership to another peer, on this store or through the leader.
    ///
    /// Wakes the region, calls `Node::transfer_leader`, and marks the region dirty. A transfer to
    /// the same peer that is already in progress counts as success. After `Ok` the transfer may
    /// still fail: observe the leader.
    ///
    /// # Errors
    /// `RegionNotFound` without a peer of the region, [`RegionError::NotLeader`] while no leader is
    /// known, and `ServerIsBusy` with raft's reason if the peer cannot lead.
    pub fn transfer_leader(&mut self, region: RegionId, to: NodeId) -> Result<(), RegionError> {
        // before 3b: Err(RegionError::NotLeader { region, leader: None })
        let not_found = RegionError::RegionNotFound { region };
        self.wake(region);
        let peer = self.peers.get_mut(&region).ok_or(not_found)?;
        self.dirty.insert(region);
        match peer.node.transfer_leader(to) {
            Ok(()) | Err(TransferError::InProgress { .. }) => Ok(()),
            Err(TransferError::NoLeader) => Err(RegionError::NotLeader { region, leader: None }),
            Err(error) => Err(RegionError::ServerIsBusy { reason: error.to_string() }),
        }
    }

    /// Starts an election at once instead of after a timeout, such as in a region of one peer.
    pub fn campaign(&mut self, region: RegionId) {
        self.wake(region);
        if let Some(peer) = self.peers.get_mut(&region) {
            // A refused campaign waits for the timeout.
            let _ = peer.node.campaign();
            self.dirty.insert(region);
        }
    }
}
