//! Messages from peers. No message, valid or not, causes a panic.

use mark::mark;
use proto::peer::{self, Epoch, PeerBody, PeerMessage, Region, RegionId, SnapshotChunk};
use raft::{Body, EntryId, Message, NodeId};

use super::Store;
use crate::format::LocalState;
use crate::machine::StateMachine;
use crate::open;
use crate::peer::Peer;
use crate::repair::Repair;
use crate::shard::{Input, is_routine};
use crate::snapshot::{ChunkVerdict, Incoming};
use crate::storage::Start;
use crate::task::Task;

/// Reaction to the first chunk of a snapshot.
enum Receiving {
    Begun,
    Refused,
    /// The peer has all that is in it.
    Needless,
}

impl<M: StateMachine> Store<M> {
    /// Handles a message from a peer. A stale, misdirected or invalid message changes nothing.
    pub fn step(&mut self, message: PeerMessage) {
        if !self.admits_append(&message) {
            return;
        }
        if is_routine(&message) {
            return self.input(Input::Message(message));
        }
        self.take_inputs_of(message.region);
        self.step_in_store(message);
    }

    /// Handles a message that no shard can handle alone.
    pub(super) fn step_in_store(&mut self, message: PeerMessage) {
        let region = message.region;
        let is_known = self.peers.contains_key(&region) || self.tombstones.contains_key(&region);
        let taken = match is_known {
            true => self.deliver(message),
            false => self.keep_early(message).map_or(Some(()), |message| self.deliver(message)),
        };
        if taken.is_none() {
            self.metrics.messages_refused += 1;
        }
    }

    /// Handles a message; returns `None` if it is refused.
    pub(super) fn deliver(&mut self, message: PeerMessage) -> Option<()> {
        let region = message.region;
        if message.to.store != self.config.store || region == RegionId(0) {
            return None;
        }
        if matches!(message.body, PeerBody::Gone { .. }) && !self.peers.contains_key(&region) {
            // Notices are repeated, so this is no sign of trouble.
            return Some(());
        }
        if let Some(tombstone) = self.tombstones.get(&region)
            && message.to.id <= tombstone.peer.id
            && !self.peers.contains_key(&region)
        {
            mark!("a removed peer is spoken to");
            self.tell_if_gone(&message);
            self.tell_committed(&message);
            return None;
        }
        let peer = match self.peers.get(&region) {
            None => self.create(&message)?,
            Some(peer) => peer,
        };
        if peer.me.id != message.to.id {
            return self.for_another(&message);
        }
        if message.from.id == peer.me.id {
            return None;
        }
        if let PeerBody::Gone { question, into } = message.body {
            return self.told_gone(&message, (question, into));
        }
        let is_stranger = peer.is_initialised() && peer.region.peer(message.from.id).is_none();
        if is_stranger && message.epoch.conf_ver < peer.region.epoch.conf_ver {
            // The sender is a former member that may not know of its removal.
            self.tell_if_gone(&message);
            return None;
        }
        self.handle(message)
    }

    /// Handles a message that is for a peer of this store, from a sender that may be a member.
    fn handle(&mut self, message: PeerMessage) -> Option<()> {
        let region = message.region;
        let peer = self.peers.get_mut(&region)?;
        if peer.region.peer(message.from.id).is_none() {
            peer.met(message.from);
        }
        let from = message.from.id;
        let (mut shard, peer) = self.peer_in_shard(region)?;
        let is_woken = shard.wake_for(peer, &message.body);
        let is_asleep = peer.hibernation.since.is_some();
        if misses_leader(&message.body) {
            self.leader_missed(region);
        }
        let (mut shard, peer) = self.peer_in_shard(region)?;
        match message.body {
            PeerBody::Raft(_) if is_asleep => Some(()),
            PeerBody::Raft(raft) => shard.step_raft(peer, (from, message.time), raft),
            PeerBody::Chunk(chunk) => self.take_chunk(region, message.from, &chunk),
            PeerBody::ChunkAck { snapshot, next } => self.chunk_acked(region, from, snapshot, next),
            PeerBody::SnapshotRefused { snapshot } => self.snapshot_refused(region, from, snapshot),
            PeerBody::SnapshotWanted { index } => self.snapshot_wanted(region, from, index),
            PeerBody::Hibernate { term, offer } => {
                peer.hibernation.offered = Some(Box::new((from, term, offer)));
                self.dirty.insert(region);
                Some(())
            }
            PeerBody::Hibernating { term, offer } => {
                shard.offer_accepted(peer, from, (term, offer));
                Some(())
            }
            PeerBody::WakeUp => {
                peer.hibernation.idle_ticks = 0;
                if is_woken {
                    self.pass_wake_up(region, from);
                }
                Some(())
            }
            PeerBody::Checksum { index, checksum } => self.compare(region, from, index, checksum),
            PeerBody::Diverged { index } => self.diverged(region, index),
            // It is.
            PeerBody::StillMember { .. } => Some(()),
            PeerBody::Gone { .. } => None,
        }
    }

    /// Creates a peer on its first message, where that is safe.
    ///
    /// Only a message of a leader or a candidate creates a peer, and only under an id that this store
    /// never had: a peer that forgot its promises could contradict them. It has no members, so it
    /// cannot campaign, until the leader has sent a snapshot or the first entries.
    fn create(&mut self, message: &PeerMessage) -> Option<&Peer<M::Local>> {
        let region = message.region;
        // An initial member was created with the region. If it is missing here, this store has lost its
        // disk.
        let is_added = message.epoch.conf_ver > Epoch::FIRST.conf_ver;
        let has_data = self.destroying.contains(&region) || self.is_retired(region);
        let may_be = is_added && message.to.id != NodeId(0) && !has_data;
        if !message.body.begins_peer() || !may_be {
            return None;
        }
        mark!("a peer is made by its first message");
        // The sender counts it as a member, so a later epoch without it is one after its removal.
        let unknown = Region { id: region, epoch: message.epoch, ..Region::default() };
        let local = LocalState::alive(message.to, unknown);
        let peer = open::peer(self, local.clone(), Start::default(), EntryId::default()).ok()?;
        self.begin_log(region, &local);
        self.tombstones.remove(&region);
        self.peers.insert(region, Box::new(peer));
        self.active.insert(region);
        self.peers.get(&region)
    }

    /// Whether a region's snapshot is complete before it can be installed. Its peer must first apply what may split the
    /// region. And removals must have ended: one may erase more than its tombstone names, such as a snapshot that was
    /// being installed, or a merge before it may give those keys to another region.
    fn is_early(&self, region: RegionId) -> Option<bool> {
        let peer = self.peers.get(&region)?;
        let is_skipped = peer.repair.as_deref().is_some_and(Repair::is_blocking);
        let may_split = peer.handed > peer.applied.index && !is_skipped;
        if may_split && peer.incoming.as_ref()?.meta.state.region.epoch != peer.region.epoch {
            mark!("a snapshot waits for entries that may split its region");
            return Some(true);
        }
        let has_tasks =
            !self.after_write.is_empty() || self.writes.iter().any(|it| !it.tasks.is_empty());
        Some(has_tasks || !self.destroying.is_empty())
    }

    /// Handles a message for another peer than the one on this store.
    fn for_another(&mut self, message: &PeerMessage) -> Option<()> {
        let peer = self.peers.get(&message.region)?;
        // If a newer peer of this store was added, this one was removed. It asks before it believes that.
        let is_newer = message.to.id > peer.me.id;
        if is_newer && peer.region.epoch.conf_ver < message.epoch.conf_ver {
            mark!("a newer peer waits for the place of a removed one");
            self.doubt_membership(message.region);
        } else {
            self.tell_if_gone(message);
        }
        None
    }

    /// Handles a chunk of a snapshot.
    fn take_chunk(
        &mut self,
        region: RegionId,
        from: peer::Peer,
        chunk: &SnapshotChunk,
    ) -> Option<()> {
        let snapshot = chunk.snapshot;
        let is_known = |incoming: &Incoming| {
            let news = chunk.number == 0 && chunk.message.is_some();
            incoming.from == from.id
                && incoming.snapshot == snapshot
                && !(news
                    && Incoming::begin(from.id, region, chunk)
                        .is_some_and(|it| it.meta != incoming.meta))
        };
        let peer = self.peers.get(&region)?;
        if !peer.incoming.as_deref().is_some_and(is_known) {
            if peer.received == Some(snapshot) {
                mark!("a chunk comes again after the last one");
                // The last acknowledgement was lost.
                self.reply(region, from, PeerBody::ChunkAck { snapshot, next: u32::MAX });
                return Some(());
            }
            if chunk.number > 0 {
                mark!("a chunk comes whose beginning is not known");
                // Earlier chunks were lost in a restart of this store.
                self.reply(region, from, PeerBody::SnapshotRefused { snapshot });
                return None;
            }
            match self.begin_receiving(region, from, chunk)? {
                Receiving::Begun => {}
                Receiving::Refused => {
                    self.reply(region, from, PeerBody::SnapshotRefused { snapshot });
                    return Some(());
                }
                Receiving::Needless => {
                    self.reply(region, from, PeerBody::ChunkAck { snapshot, next: u32::MAX });
                    return Some(());
                }
            }
        }
        if chunk.last && self.is_early(region)? || !self.has_room_for(region, chunk)? {
            // It comes again.
            return Some(());
        }
        let peer = self.peers.get_mut(&region)?;
        let incoming = peer.incoming.as_mut()?;
        let mut taken = incoming.take(chunk);
        let (number, next) = (chunk.number, incoming.next);
        let range = incoming.meta.state.region.clone();
        if matches!(taken, ChunkVerdict::Complete(_)) && self.is_taken(&range) {
            mark!("the keys of a snapshot have got another region meanwhile");
            taken = ChunkVerdict::Refuse;
        }
        let peer = self.peers.get_mut(&region)?;
        match taken {
            ChunkVerdict::Ignore => {}
            ChunkVerdict::Refuse => {
                mark!("a chunk is refused");
                peer.repair.iter_mut().for_each(|repair| repair.has_refused = true);
                peer.incoming = None;
                self.out.tasks.push(Task::Unstage { region, snapshot });
                self.reply(region, from, PeerBody::SnapshotRefused { snapshot });
                return None;
            }
            ChunkVerdict::Keep | ChunkVerdict::Complete(_) => {
                let data = chunk.data.clone();
                self.out.tasks.push(Task::Stage { region, snapshot, number, data });
            }
        }
        self.reply(region, from, PeerBody::ChunkAck { snapshot, next });
        if let ChunkVerdict::Complete(message) = taken {
            self.snapshot_arrived(region, *message);
        }
        Some(())
    }

    /// Begins to receive a snapshot. Returns `None` if the chunk is invalid.
    fn begin_receiving(
        &mut self,
        region: RegionId,
        from: peer::Peer,
        chunk: &SnapshotChunk,
    ) -> Option<Receiving> {
        let incoming = Incoming::begin(from.id, region, chunk)?;
        let peers = &self.peers;
        self.receivers.retain(|id| {
            peers.get(id).is_some_and(|it| {
                it.incoming.is_some() || it.staged.is_some() || it.installing.is_some()
            })
        });
        let receiving = self.receivers().filter(|peer| peer.incoming.is_some()).count();
        let new = &incoming.meta.state.region;
        let overlaps = self.is_taken(new);
        if overlaps {
            self.doubt_older(new);
        }
        let peer = self.peers.get_mut(&region)?;
        let last = incoming.meta.last.index;
        let mends_log = !peer.node.storage().damaged().is_empty() && last >= peer.node.last().index;
        let repairs = peer.repair.is_some() && last >= peer.handed || mends_log;
        if last <= peer.applied.index && !repairs && peer.is_initialised() {
            // The leader does not know what this peer has, as after a split: raft tells it.
            mark!("a snapshot is not needed");
            let _ = peer.node.step(chunk.message.clone()?);
            peer.received = Some(chunk.snapshot);
            self.dirty.insert(region);
            return Some(Receiving::Needless);
        }
        let is_news = (last > peer.applied.index || repairs)
            && !peer.is_installing()
            && new.peer(peer.me.id).is_some();
        let is_full = peer.incoming.is_none() && receiving >= self.config.snapshots_max;
        if !is_news || is_full || overlaps || peer.staged.is_some() {
            return Some(Receiving::Refused);
        }
        self.receivers.insert(region);
        if let Some(old) = peer.incoming.replace(Box::new(incoming)) {
            mark!("a snapshot takes the place of one on its way");
            self.out.tasks.push(Task::Unstage { region, snapshot: old.snapshot });
        }
        Some(Receiving::Begun)
    }

    /// Whether another region on this store has keys of this one, or is about to. One of the two is as of
    /// before a split, and must change first. The data of a removed region goes later than its peer, and would
    /// take that of a snapshot with it.
    fn is_taken(&self, region: &Region) -> bool {
        let with_data = self.destroying.iter().chain(self.finishing.keys());
        let removed = with_data.filter_map(|id| self.tombstones.get(id));
        let mut removed = removed.map(|it| &it.region).filter(|it| !it.peers.is_empty());
        if removed.any(|other| other.id != region.id && other.overlaps(region)) {
            mark!("a snapshot waits until the data of a removed region is gone");
            return true;
        }
        let mut arriving = self.receivers().flat_map(|peer| {
            let staged = peer.staged.as_ref().map(|meta| &meta.state.region);
            staged.into_iter().chain(peer.installing.as_ref().map(|it| &it.region))
        });
        let is_other = |it: &Region| it.id != region.id;
        self.overlapping(region).any(is_other)
            || arriving.any(|it| is_other(it) && it.overlaps(region))
    }

    fn receivers(&self) -> impl Iterator<Item = &Peer<M::Local>> {
        self.receivers.iter().filter_map(|id| self.peers.get(id))
    }

    /// Passes a completely received snapshot to raft, which accepts or ignores it.
    fn snapshot_arrived(&mut self, region: RegionId, message: Message) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        let Some(incoming) = peer.incoming.take() else { return };
        let (snapshot, last) = (incoming.snapshot, incoming.meta.last);
        peer.received = Some(snapshot);
        peer.staged = Some(Box::new(incoming.meta));
        // An installed snapshot stays pending until the log is durable, and raft ignores a second copy of it.
        let is_repeated = peer.node.pending_snapshot() == Some(last);
        let _ = peer.node.step(message);
        self.dirty.insert(region);
        let takes = !is_repeated && peer.node.pending_snapshot() == Some(last);
        if !takes {
            // Its log already has the entries, or there is a newer leader.
            let staged = peer.staged.take();
            if staged.is_some_and(|meta| self.repair_with(region, &meta)) {
                return;
            }
            mark!("a snapshot came that is no news");
            self.out.tasks.push(Task::Unstage { region, snapshot });
            // Its sender may lead again, and offer the same one.
            self.peers.get_mut(&region).into_iter().for_each(|peer| peer.received = None);
        }
    }

    fn snapshot_refused(&mut self, region: RegionId, from: NodeId, snapshot: u64) -> Option<()> {
        let peer = self.peers.get_mut(&region)?;
        let is_ours = peer.outgoing.get(&from).is_some_and(|it| it.snapshot == snapshot);
        if is_ours {
            peer.outgoing.remove(&from);
            peer.drop_source();
            peer.node.report_snapshot(from, false);
            self.metrics.snapshots_given_up += 1;
            self.dirty.insert(region);
        }
        Some(())
    }

    fn chunk_acked(
        &mut self,
        region: RegionId,
        from: NodeId,
        snapshot: u64,
        next: u32,
    ) -> Option<()> {
        let peer = self.peers.get_mut(&region)?;
        let outgoing = peer.outgoing.get_mut(&from).filter(|it| it.snapshot == snapshot)?;
        if outgoing.acked(next) {
            peer.outgoing.remove(&from);
            if self.turns.is_awaited() {
                Peer::drop_source(peer);
            }
            peer.node.report_snapshot(from, true);
            self.metrics.snapshots_sent += 1;
            self.dirty.insert(region);
        } else {
            self.out.chunks.extend(outgoing.next_task());
        }
        Some(())
    }

    /// Sends a reply to a peer.
    fn reply(&mut self, region: RegionId, to: peer::Peer, body: PeerBody) {
        let Some(peer) = self.peers.get(&region) else { return };
        let (from, epoch) = (peer.me, peer.region.epoch);
        self.out.messages.push(PeerMessage { region, from, to, epoch, time: 0, body });
    }
}

/// Whether the sender of a message does not hear a leader.
fn misses_leader(body: &PeerBody) -> bool {
    match body {
        PeerBody::Raft(raft) => {
            matches!(
                raft.body,
                Body::RequestPreVote { .. } | Body::RequestVote { transfer: false, .. }
            )
        }
        body => matches!(body, PeerBody::WakeUp),
    }
}
