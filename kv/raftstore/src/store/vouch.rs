//! Read indexes for a follower that forms a quorum with its leader, as each one does among three voters.
//!
//! ```text
//!  follower's store                                     leader's store
//!    vouch: "my peer follows you in term 7" ──────────> vouched_index: does it still lead in term 7?
//!    accept_claim: still in term 7? <── index, time ───
//! ```
//!
//! Both were in that term after the read began, which is all that a [round](super::confirm) would show. The second
//! check is for the region's [time](crate::clock): a follower that has voted meanwhile has not passed it on.

use proto::link::{Follower, LinkMessage};
use proto::peer::{RegionId, StoreId};
use raft::Index;

use super::Store;
use crate::machine::StateMachine;

impl<M: StateMachine> Store<M> {
    /// Tells a store that this one follows it in all regions of a request for read indexes. Returns the peers that
    /// vouch; `None` if one of them cannot.
    pub fn vouch(
        &mut self,
        leader: StoreId,
        request: u64,
        regions: impl Iterator<Item = RegionId>,
    ) -> Option<Vec<Follower>> {
        if !self.confirms_by_links() || !self.links.is_up(leader) {
            return None;
        }
        let follower_of = |region| {
            let peer =
                self.peers.get(&region).filter(|it| it.is_quorum(|store| store == leader))?;
            let follower = Follower::new(region, peer.me.id, peer.node.term());
            peer.follows(leader, follower).map(|_| follower)
        };
        let followers: Vec<Follower> = regions.map(follower_of).collect::<Option<_>>()?;
        self.links.send(leader, LinkMessage::Vouch { request, followers: followers.clone() });
        Some(followers)
    }

    /// Returns the read index and the time of a region, at a version of its epoch, for a follower on another store that has
    /// vouched. `None` means that this does not confirm the leadership.
    pub fn vouched_index(
        &mut self,
        store: StoreId,
        follower: Follower,
        version: u64,
    ) -> Option<(Index, u64)> {
        let peer = self.peers.get(&follower.region)?;
        let index = peer.node.leader_commit()?;
        let is_confirmed = peer.node.term() == follower.term
            && peer.region.peer_on(store).is_some_and(|it| it.id == follower.peer)
            && peer.is_quorum(|it| it == store);
        if !is_confirmed || peer.region.epoch.version != version || peer.is_merged_away() {
            return None;
        }
        self.metrics.reads += 1;
        Some((index, peer.clock.read(self.now)))
    }
}
