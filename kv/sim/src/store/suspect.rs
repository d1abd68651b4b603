//! Checks for store misbehavior that no client would notice: [`Suspicions`].

use std::collections::BTreeSet;

use engine::Cf;
use node::{Command, Node, Op, RawMachine, Write, decode_chunk, encode_chunk};
use proto::admin;
use proto::outcome::Shortage;
use proto::peer::{RegionId, StoreId};
use proto::store::{Operation, StoreMessage};
use raftstore::format::region_key;
use raftstore::{Applier, Task};

use crate::network::Place;
use crate::random::mix_bytes;

/// A store's expected state, derived from its inputs.
#[derive(Debug)]
pub(super) struct Suspicions {
    /// The largest request that a leader takes.
    entry_bytes_max: usize,
    connected: BTreeSet<Place>,
    /// Writes forwarded by other stores, which must not be forwarded again.
    forwarded: BTreeSet<u64>,
    /// The number of proposals when a client asked a store that has no room at all.
    full_at: Option<u64>,
    /// Why the driver told the store to stop.
    failed: Option<String>,
}

impl Suspicions {
    pub(super) fn new(entry_bytes_max: usize) -> Suspicions {
        let (connected, forwarded) = (BTreeSet::new(), BTreeSet::new());
        Suspicions { entry_bytes_max, connected, forwarded, full_at: None, failed: None }
    }

    pub(super) fn connected(&mut self, store: Place) {
        self.connected.insert(store);
    }

    pub(super) fn disconnected(&mut self, store: Place) {
        self.connected.remove(&store);
    }

    /// A message came.
    pub(super) fn received(&mut self, message: &StoreMessage) {
        let StoreMessage::Forward { operations, relay, .. } = message else { return };
        for write in operations.iter().filter_map(unique) {
            // A relayable write may be a retry of a write sent earlier to a presumed leader.
            match relay {
                true => self.forwarded.remove(&write),
                false => self.forwarded.insert(write),
            };
        }
    }

    /// A client asks this store itself for something.
    pub(super) fn asked(&mut self, op: &Op) {
        if let Op::Commands(chunk) = op {
            self.forwarded.remove(&mix_bytes(0, &encode_chunk(chunk)));
        }
    }

    /// A client's request is about to be executed.
    pub(super) fn proposes(&mut self, node: &Node<u64>) {
        self.full_at = match node {
            Node::Raft(raft) if raft.shortage() == Some(Shortage::Full) => {
                Some(raft.store().metrics().commands)
            }
            _ => None,
        };
    }

    /// Complains if a write was proposed meanwhile, though there is no room.
    pub(super) fn proposed(&mut self, node: &Node<u64>) -> Option<String> {
        let (before, Node::Raft(raft)) = (self.full_at.take()?, node) else { return None };
        let is_taken = raft.store().metrics().commands > before;
        (is_taken && raft.shortage() == Some(Shortage::Full))
            .then(|| "a write is proposed for which there is no room".to_owned())
    }

    /// Complains about a message.
    pub(super) fn sends(&self, message: &StoreMessage) -> Option<String> {
        let StoreMessage::Forward { operations, .. } = message else { return None };
        if operations.iter().any(|it| it.bytes() > self.entry_bytes_max) {
            return Some("a request that no leader takes is forwarded".to_owned());
        }
        let mut writes = operations.iter().filter_map(unique);
        writes
            .any(|write| self.forwarded.contains(&write))
            .then(|| "a request that was forwarded is forwarded again".to_owned())
    }

    /// Whether an operator's request must be refused: the rest of a region, as far as it is
    /// connected, would be no majority.
    pub(super) fn must_refuse(&self, node: &Node<u64>, request: &admin::Request) -> bool {
        let (admin::Request::RemovePeer { region, store }, Node::Raft(raft)) = (request, node)
        else {
            return false;
        };
        let (me, id) = (raft.store().id(), RegionId(*region));
        let Some(region) = raft.store().region(id) else { return false };
        let leaves = region.peer_on(StoreId(*store));
        if !raft.store().is_leader(id) || leaves.is_none_or(|peer| peer.learner) {
            return false;
        }
        let stay = || region.peers.iter().filter(|it| !it.learner && it.store.0 != *store);
        let is_up = |store: StoreId| store == me || self.connected.contains(&store.0);
        2 * stay().filter(|peer| is_up(peer.store)).count() <= stay().count()
    }

    /// The driver tells the store to stop.
    pub(super) fn fails(&mut self, reason: &str) {
        self.failed = Some(reason.to_owned());
    }

    /// Complains if a store of a cluster stops without a reason.
    pub(super) fn stops(&self, node: &Node<u64>, reason: &str) -> Option<String> {
        let is_told = self.failed.as_deref() == Some(reason);
        // It was forgotten, or has forgotten what it promised.
        let is_replaced = reason.contains("To replace a store");
        (matches!(node, Node::Raft(_)) && !is_told && !is_replaced)
            .then(|| format!("the store stops by itself: {reason}"))
    }
}

/// Returns a hash that identifies a write, if its content is unique. Atomic chunks are left out: a store that has begun one
/// over several regions cannot send it back, so it forwards it if it restarts after they have merged.
fn unique(operation: &Operation) -> Option<u64> {
    let Operation::Commands(bytes) = operation else { return None };
    let chunk = decode_chunk(bytes)?;
    let is_unique = |command: &Command| {
        matches!(command, Command::Write(Write::Put { .. } | Write::Append { .. }))
    };
    (!chunk.is_atomic && chunk.commands.iter().any(is_unique)).then(|| mix_bytes(0, bytes))
}

/// Complains about a snapshot for a peer without data whose region is in the engine. Other snapshots may have been
/// installed in that region's range, which this one would erase.
pub(super) fn installs_over_unknown(
    node: &Node<u64>,
    applier: &Applier<RawMachine>,
    tasks: &[Task<RawMachine>],
) -> Option<String> {
    let Node::Raft(raft) = node else { return None };
    let mut destroyed = BTreeSet::new();
    tasks.iter().find_map(|task| {
        if let Task::Destroy { region } = task {
            destroyed.insert(*region);
        }
        let Task::Install { meta } = task else { return None };
        let id = meta.state.region.id;
        let is_unknown = raft.store().region(id)?.peers.is_empty() && !destroyed.contains(&id);
        let stored = applier.engine().get(Cf::Raft, &region_key(id, b'r')).ok()?;
        (is_unknown && stored.is_some())
            .then(|| format!("region {id} is in the engine, and its peer does not know"))
    })
}
