//! Splits of regions, and messages to new regions that come before the split.
//!
//! ```text
//!   leader of the region                        follower
//!     | applies the split                         |
//!     | new region: asks for votes -------------->| has no such region: keeps the message
//!     |                                           | applies the split
//!     |<------------------------------- votes ----| takes what it kept
//! ```
//!
//! A follower that created the peer at once would need a snapshot of keys that it has. But the split may
//! never reach this store, which may get a later snapshot of the region instead. So a message is
//! kept for [`EARLY_TICKS`] only, and creates the peer then, if it may. While regions keep splitting off here, a message to a
//! voter waits longer: its region may be at the end of a chain of splits, which the store applies one after the other.
//!
//! A peer that was created in this way has voted without the data. When the split is applied after all,
//! its successor keeps term and vote.
//!
//! A store with links skips the election: if it has proposed the split, it leads the first term of the new regions
//! ([`raft::Node::appoint`]), and sends heartbeats in place of the requests for votes. That term has no other leader.
//! Only one store has proposed the entry, it applies the entry once, and it forgets its proposals in a restart.

use bytes::Bytes;
use mark::mark;
use proto::peer::{Epoch, Peer, PeerBody, PeerMessage, Region, RegionError, RegionId};
use raft::HardState;

use super::Store;
use crate::format::FIRST;
use crate::machine::StateMachine;
use crate::proposals::Tag;
use crate::ready::{Alarm, Answer};
use crate::split::Split;

/// Ticks for which a message to a region that may split off here is kept.
const EARLY_TICKS: u64 = 5;

/// Ticks for which it is kept at most during a chain of splits.
const CHAIN_TICKS: u64 = 30;

/// Maximum number of such regions. Each further one needs a snapshot, and so does all that splits off it meanwhile.
const EARLY_MAX: usize = 1 << 15;

/// Maximum size of such a message. A larger one is dropped, and a heartbeat comes soon.
const EARLY_BYTES_MAX: usize = 1 << 10;

/// A message to a region that is not here yet.
#[derive(Debug)]
pub(crate) struct Early {
    /// Tick of the first message.
    since: u64,
    /// The last message.
    message: PeerMessage,
}

impl<M: StateMachine> Store<M> {
    /// Proposes a split. The answer comes in [`crate::Ready::changes`], with the region that keeps its id.
    pub fn split(&mut self, tag: u64, region: RegionId, split: &Split, deadline_ticks: u32) {
        let deadline = self.tick + u64::from(deadline_ticks) + 1;
        if let Err(error) = self.try_split(Tag { tag, deadline }, region, split) {
            self.out.changes.push(Answer { tag, result: Err(error) });
        }
    }

    /// Proposes a split with `change_range`, which checks leadership and records the tag.
    ///
    /// The entry is `Split::encode`. Try `Split::divide` on the current region first, so that an
    /// invalid split is refused without an entry.
    fn try_split(&mut self, tag: Tag, region: RegionId, split: &Split) -> Result<(), RegionError> {
        // stage 3b
        self.change_range(tag, region, |region| split.divide(region).map(|_| split.encode()))
    }

    /// Proposes an entry that changes the range of a region, or begins to.
    pub(super) fn change_range(
        &mut self,
        tag: Tag,
        region: RegionId,
        entry: impl FnOnce(&Region) -> Result<Bytes, RegionError>,
    ) -> Result<(), RegionError> {
        self.wake(region);
        let peer = self.peers.get_mut(&region).ok_or(RegionError::RegionNotFound { region })?;
        if !peer.node.is_leader() {
            return Err(peer.not_leader());
        }
        peer.merge.check_none()?;
        let entry = entry(&peer.region)?;
        let (bytes, limit) = (entry.len() as u64, self.config.entry_bytes_max as u64);
        if bytes > limit {
            return Err(RegionError::RaftEntryTooLarge { bytes, limit });
        }
        if peer.change.is_some() {
            let reason = "another change of the region is on its way".to_owned();
            return Err(RegionError::ServerIsBusy { reason });
        }
        let id = peer.propose(entry).map_err(|error| peer.refusal(error))?;
        peer.change = Some((id, tag));
        self.dirty.insert(region);
        Ok(())
    }

    /// Creates this store's peers (`Region::peer_on`) of the regions that have split off `from`,
    /// even if the peer of `from` is gone by now.
    ///
    /// If the region has no peer on this store, a tombstone has the peer's id or a later one, or the
    /// store has a later peer of that region, the peer was removed before the split got here. Do not
    /// create it: `discard` the region's data.
    ///
    /// Otherwise call `begin_part` with the term and commit index of `FIRST`. If a message has
    /// already created the peer and it is in a later term, keep its term and vote, or it could vote
    /// twice.
    ///
    /// The new peer calls `campaign` if the parent leads here. Finally `step` the message that
    /// `self.early` holds for it, if any.
    pub(super) fn begin_parts(&mut self, from: RegionId, new: Vec<Region>) {
        // stage 3b
        let leads = self.is_leader(from);
        for region in new {
            mark!("a split is in the engine and not in the log");
            let id = region.id;
            let Some(me) = region.peer_on(self.config.store) else {
                self.discard(id);
                continue;
            };
            let is_removed = self.tombstones.get(&id).is_some_and(|it| it.peer.id >= me.id);
            let present = self.peers.get(&id).map(|it| (it.me.id, it.node.hard_state()));
            if is_removed || present.is_some_and(|(other, _)| other > me.id) {
                mark!("a peer was removed before the split that creates it");
                self.discard(id);
                continue;
            }
            let first = HardState { term: FIRST.term, vote: None, commit: FIRST.index };
            let hard_state = match present {
                Some((_, HardState { term, vote, .. })) if term > FIRST.term => {
                    mark!("a peer has voted before the split that creates it");
                    HardState { term, vote, ..first }
                }
                _ => first,
            };
            self.begin_part(from, region, me, hard_state);
            if leads {
                self.campaign(id);
            }
            if let Some(Early { message, .. }) = self.early.remove(&id) {
                mark!("a message came before the split that creates its region");
                self.step(message);
            }
        }
    }

    /// Creates the peer of a region that has split off `from`, whose clock it inherits. It leads at once if this store
    /// has proposed the split, and has links. A failure stops the store.
    fn begin_part(&mut self, from: RegionId, region: Region, me: Peer, hard_state: HardState) {
        self.split_tick = self.tick;
        let (id, parent) = (region.id, self.peers.get(&from));
        let clock = parent.map(|parent| parent.clock);
        let is_appointed = self.links.is_on() && parent.is_some_and(|it| it.owns_last_change);
        if let Err(error) = self.begin(region, me, hard_state) {
            self.out.alarms.push(Alarm { region: id, message: error.to_string(), must_stop: true });
        } else if let Some((peer, clock)) = self.peers.get_mut(&id).zip(clock) {
            peer.clock = clock;
            if is_appointed && peer.node.appoint() {
                mark!("the proposer of a split leads a new region without an election");
            }
        }
    }

    /// Buffers a message to an unknown region that may split off from a local one. Otherwise returns the message.
    pub(super) fn keep_early(&mut self, message: PeerMessage) -> Option<PeerMessage> {
        let region = message.region;
        let is_part = message.epoch.version > Epoch::FIRST.version && !self.ranges.is_empty();
        let begins = matches!(message.body, PeerBody::Raft(_)) && message.body.begins_peer();
        let is_known = self.early.contains_key(&region);
        if !is_part || !begins || !is_known && self.early.len() >= EARLY_MAX {
            return Some(message);
        }
        if message.size_bytes() <= EARLY_BYTES_MAX {
            let since = self.early.get(&region).map_or(self.tick, |early| early.since);
            self.early.insert(region, Early { since, message });
        }
        None
    }

    /// Takes messages whose regions have not split off in time.
    pub(super) fn expire_early(&mut self) {
        let (now, is_splitting) = (self.tick, self.tick < self.split_tick + EARLY_TICKS);
        let late = self.early.extract_if(.., |_, early| {
            let is_chained = is_splitting && !early.message.to.learner;
            early.since + if is_chained { CHAIN_TICKS } else { EARLY_TICKS } <= now
        });
        let late: Vec<Early> = late.map(|(_, early)| early).collect();
        for Early { message, .. } in late {
            self.deliver(message);
        }
    }
}
