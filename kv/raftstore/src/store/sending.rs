//! The sending of snapshots, for which regions take turns: [`Turns`].
//!
//! A store that returns after a long outage may need a snapshot of every region. Only `snapshots_max` regions have a view
//! at a time. The others wait in order and hibernate, unless a request needs that store for a majority. A store whose link
//! is down gets no turns: its regions wake and queue again when it returns.

use std::collections::{BTreeSet, VecDeque};
use std::mem::{replace, take};

use mark::mark;
use proto::peer::{RegionId, StoreId};
use raft::{Message, NodeId};

use super::Store;
use crate::links::{LinkState, Links};
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::snapshot::Outgoing;
use crate::task::Task;

/// The regions that send snapshots, and those that wait to.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// Those that have a turn. All transfers are theirs.
    holders: BTreeSet<RegionId>,
    waiting: VecDeque<RegionId>,
    /// Waiting ones that go first.
    urgent: BTreeSet<RegionId>,
}

impl Turns {
    pub(super) fn is_awaited(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl<M: StateMachine> Store<M> {
    /// Begins to send a snapshot in place of raft's message.
    pub(super) fn begin_sending(&mut self, peer: &mut Peer<M::Local>, message: Message) {
        let to = message.to;
        let others = self.turns.holders.iter().filter_map(|id| self.peers.get(id));
        let sending: usize = others.map(|peer| peer.outgoing.len()).sum();
        let is_free = sending + peer.outgoing.len() < self.config.snapshots_max
            && !peer.region.peer(to).is_some_and(|it| is_down(&self.links, it.store));
        let Some((source, _)) = peer.source.as_ref().filter(|_| is_free) else {
            return peer.node.report_snapshot(to, false);
        };
        let sizes = (self.config.chunk_bytes, self.config.chunk_window);
        self.next_token += 1;
        let name = (peer.region.id, to, self.next_token);
        let mut outgoing = Outgoing::new(name, message, source, sizes);
        self.out.chunks.extend(outgoing.next_task());
        peer.outgoing.insert(to, outgoing);
        self.turns.holders.insert(peer.region.id);
    }

    /// Asks the applier for a view from which the region's snapshots are read, unless it has been asked already. A region
    /// that gets no turn joins the queue instead.
    pub(super) fn take_view(&mut self, peer: &mut Peer<M::Local>) {
        if peer.lacks_receiver(&self.links) {
            return;
        }
        let (region, turns) = (peer.region.id, &mut self.turns);
        let is_taken = turns.holders.len() >= self.config.snapshots_max || turns.is_awaited();
        if is_taken && !turns.holders.contains(&region) {
            mark!("a region waits for its turn to send a snapshot");
            turns.waiting.extend((!replace(&mut peer.awaits_turn, true)).then_some(region));
            turns.urgent.extend(peer.is_snapshot_urgent(&self.links).then_some(region));
            return;
        }
        turns.holders.insert(region);
        peer.awaits_turn = false;
        if !replace(&mut peer.is_viewing, true) {
            let snapshot = rand::Rng::next_u64(&mut self.rng);
            self.out.tasks.push(Task::Snapshot { region, snapshot });
        }
    }

    /// Passes the turns that have ended to regions that wait.
    pub(super) fn pass_turns(&mut self) {
        let (peers, patience) = (&self.peers, 2 * self.config.heartbeat_ticks);
        self.turns.holders.retain(|id| {
            peers.get(id).is_some_and(|peer| {
                let is_fresh = peer.source.as_ref().is_some_and(|(_, idle)| *idle <= patience);
                peer.is_viewing || is_fresh || !peer.outgoing.is_empty()
            })
        });
        while self.turns.holders.len() < self.config.snapshots_max
            && let Some(id) =
                self.turns.urgent.pop_first().or_else(|| self.turns.waiting.pop_front())
        {
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            if take(&mut peer.awaits_turn)
                && peer.node.is_leader()
                && !peer.lacks_receiver(&self.links)
            {
                self.turns.holders.insert(id);
                self.wake(id);
                self.with_peer(id, Store::take_view);
            }
        }
    }
}

impl<L> Peer<L> {
    /// Whether this leader has nothing to do for a follower until it is its turn to send snapshots.
    pub(super) fn defers_snapshot(&self, follower: NodeId, links: &Links) -> bool {
        self.awaits_turn && self.needs_snapshot(follower) && !self.is_snapshot_urgent(links)
    }

    /// Whether requests wait that no majority can serve before a snapshot has arrived.
    fn is_snapshot_urgent(&self, links: &Links) -> bool {
        let helps = |store| {
            let follower = self.region.peer_on(store);
            links.is_up(store) && follower.is_some_and(|it| !self.needs_snapshot(it.id))
        };
        self.proposals.len() + self.reads.len() > 0 && !self.is_quorum(helps)
    }

    /// Whether only followers whose link is down could be waiting for a snapshot.
    fn lacks_receiver(&self, links: &Links) -> bool {
        let mut followers = self.region.peers.iter().filter(|it| it.id != self.me.id);
        self.repairing.is_empty()
            && self.node.storage().damaged().is_empty()
            && followers.clone().any(|it| is_down(links, it.store))
            && followers.all(|it| is_down(links, it.store) || !self.needs_snapshot(it.id))
    }

    fn needs_snapshot(&self, follower: NodeId) -> bool {
        let truncated = self.node.storage().truncated.index;
        self.node.progress().iter().any(|it| it.id == follower && it.next <= truncated)
    }
}

fn is_down(links: &Links, store: StoreId) -> bool {
    links.state(store) == LinkState::Down
}
