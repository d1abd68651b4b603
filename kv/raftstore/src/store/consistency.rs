//! Comparison of a region's peers. The protocol stands in [`mod@crate::consistency`].

use std::sync::Arc;

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionError, RegionId};
use raft::{Index, NodeId};

use super::Store;
use crate::consistency::{CompareEntry, Comparison, OwnChecksum, PIECE_BYTES};
use crate::format;
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::snapshot::{ChunkTask, Cursor, Source};

/// Election timeouts after which a silent peer is not awaited.
const SILENT_ELECTIONS: u32 = 3;

impl<M: StateMachine> Store<M> {
    /// Begins to compare the data of a region's peers, and returns the index of the comparison. Observe it by
    /// [`Store::comparison`]. Peers that differ from the majority are repaired.
    ///
    /// # Errors
    /// This store does not lead the region, or the region is being merged.
    pub fn compare_peers(&mut self, region: RegionId) -> Result<Index, RegionError> {
        self.wake(region);
        let peer = self.peers.get_mut(&region).ok_or(RegionError::RegionNotFound { region })?;
        if !peer.node.is_leader() {
            return Err(peer.not_leader());
        }
        peer.merge.check_none()?;
        if peer.is_merged_away() {
            return Err(RegionError::NotLeader { region, leader: None });
        }
        let entry = CompareEntry { epoch: peer.region.epoch };
        let id = peer.propose(entry.encode()).map_err(|error| peer.refusal(error))?;
        peer.comparison = Some(Box::new(Comparison::new(region, id.index, &peer.region.peers)));
        self.dirty.insert(region);
        Ok(id.index)
    }

    /// Returns the last comparison of a region's peers that began on this store. There is none after a change of the
    /// leader or of the region's range.
    #[must_use]
    pub fn comparison(&self, region: RegionId) -> Option<&Comparison> {
        self.peers.get(&region)?.comparison.as_deref()
    }

    /// Begins to read a view whose checksum is to be compared.
    pub(super) fn begin_checksum(&mut self, region: RegionId, source: Source) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        self.next_token += 1;
        let (index, attempt) = (source.meta.last.index, self.next_token);
        peer.checksum = Some(Box::new(OwnChecksum { index, attempt, checksum: None }));
        let cursor = Cursor::new(Arc::new(source), PIECE_BYTES);
        self.out.chunks.push(ChunkTask { region, to: None, attempt, cursor });
    }

    /// Continues after a piece of the view, or tells the leader the checksum of all of it.
    pub(super) fn continue_checksum(
        &mut self,
        region: RegionId,
        attempt: u64,
        cursor: Cursor,
        piece: engine::Result<proto::peer::SnapshotChunk>,
    ) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        let Some(own) = peer.checksum.as_mut().filter(|own| own.attempt == attempt) else { return };
        match piece {
            Ok(piece) if !piece.last => {
                self.out.chunks.push(ChunkTask { region, to: None, attempt, cursor });
            }
            Ok(piece) => {
                let meta = &cursor.source.meta;
                let state = format::pack(&(meta.last, meta.time, &meta.state));
                let (index, checksum) = (own.index, crc32c::crc32c_append(piece.crc, &state));
                own.checksum = Some(checksum);
                self.tell_checksum(region, index, checksum);
            }
            Err(error) if error.is_unreadable() => self.found_damaged(region, error.to_string()),
            Err(error) => self.alarm(region, format!("peers cannot be compared: {error}")),
        }
    }

    fn tell_checksum(&mut self, region: RegionId, index: Index, checksum: u32) {
        let Some(peer) = self.peers.get(&region) else { return };
        if peer.node.is_leader() {
            self.compare(region, peer.me.id, index, checksum);
        } else if let Some(leader) = peer.node.leader() {
            let body = PeerBody::Checksum { index, checksum };
            self.out.messages.extend(peer.message_to(leader, body));
        }
    }

    /// Compares the checksum of a peer with those of the others.
    pub(super) fn compare(
        &mut self,
        region: RegionId,
        from: NodeId,
        index: Index,
        checksum: u32,
    ) -> Option<()> {
        let peer = self.peers.get_mut(&region)?;
        let comparison = peer.comparison.as_mut().filter(|it| it.index == index && !it.is_over)?;
        let is_last = comparison.told(from, checksum);
        let diverged: Vec<NodeId> = comparison.diverged().map(|peer| peer.id).collect();
        let me = peer.me.id;
        let others = diverged.iter().filter(|id| **id != me);
        let tell = |id: &NodeId| peer.message_to(*id, PeerBody::Diverged { index });
        self.out.messages.extend(others.filter_map(tell));
        if is_last {
            self.end_comparison(region);
        }
        if diverged.contains(&me) {
            self.diverged(region, index);
        }
        Some(())
    }

    /// Advances the comparison of a region that this store leads.
    pub(super) fn tick_comparison(&mut self, region: RegionId) {
        let limits = (self.config.election_ticks * SILENT_ELECTIONS, self.config.comparison_ticks);
        let Some(peer) = self.peers.get_mut(&region) else { return };
        let Some(comparison) = &mut peer.comparison else { return };
        let mut progress = peer.node.progress().iter();
        let is_active = progress
            .any(|it| comparison.awaits(it.id) && (it.recent_active || it.id == peer.me.id));
        if comparison.tick(is_active, limits) {
            mark!("peers are compared without one of them");
            self.end_comparison(region);
        }
    }

    /// Ends a comparison, and raises an alarm if it found a difference.
    fn end_comparison(&mut self, region: RegionId) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        let Some(comparison) = peer.comparison.as_mut().filter(|it| !it.is_over) else { return };
        comparison.is_over = true;
        self.metrics.comparisons += 1;
        if comparison.has_difference() {
            self.metrics.differences += 1;
            let message = comparison.describe();
            self.alarm(region, message);
        }
    }

    /// Repairs this store's data of a region, if it still is what was compared after the entry `index`.
    pub(super) fn diverged(&mut self, region: RegionId, index: Index) -> Option<()> {
        let peer = self.peers.get_mut(&region)?;
        peer.checksum.take_if(|own| own.index == index)?;
        let reason = format!("after entry {index} it differs from that of most peers");
        self.found_damaged(region, reason);
        Some(())
    }
}

impl<L> Peer<L> {
    /// Returns a message to another peer; `None` if its store is unknown.
    fn message_to(&self, to: NodeId, body: PeerBody) -> Option<PeerMessage> {
        let (region, from, epoch) = (self.region.id, self.me, self.region.epoch);
        Some(PeerMessage { region, from, to: self.find(to)?, epoch, time: 0, body })
    }

    /// Forgets what was compared, since the data or its range is another one now.
    pub(super) fn void_comparison(&mut self) {
        self.comparison = None;
        self.checksum = None;
    }
}
