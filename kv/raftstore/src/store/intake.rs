//! Decides which appends and chunks of leaders are taken: see [`crate::quota`] and [`crate::stall`].

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionId, SnapshotChunk};
use raft::{Body, Entry, Message, Payload};

use super::Store;
use crate::envelope::Envelope;
use crate::machine::StateMachine;
use crate::quota::{Intake, Offer};

impl<M: StateMachine> Store<M> {
    /// Returns the bytes of entries and snapshots that were taken from leaders since the start, without those that are still on
    /// their way to the log. A measurement of the disk and of the applier's queue sees all of them.
    #[must_use]
    pub fn received_bytes(&self) -> u64 {
        self.writes.front().map_or(self.quota.given_out(), |write| write.received_before)
    }

    /// Limits what is taken from leaders, until the next call.
    pub fn limit_intake(&mut self, limits: Intake) {
        self.quota.set_limits(limits);
    }

    /// Whether [`Intake::entries_until`] is reached.
    #[must_use]
    pub fn refuses_entries(&self) -> bool {
        self.quota.is_spent()
    }

    /// Whether a region lags because of [`Intake::growth_until`].
    #[must_use]
    pub fn is_starved(&self, region: RegionId) -> bool {
        self.quota.is_starved(region)
    }

    /// Whether any region [is starved](Store::is_starved).
    #[must_use]
    pub fn has_starved_regions(&self) -> bool {
        self.quota.has_starved()
    }

    /// Returns `false` for an append that is to be dropped.
    pub(super) fn admits_append(&mut self, message: &PeerMessage) -> bool {
        let PeerBody::Raft(Message { body: Body::Append { entries, commit, .. }, .. }) =
            &message.body
        else {
            return true;
        };
        if !self.stall.admits(self.oldest_write(), || message.size_bytes()) {
            return false;
        }
        let (region, peers) = (message.region, &self.peers);
        let offer =
            Offer { region, bytes: entries.iter().map(Entry::size_bytes).sum(), tick: self.tick };
        let adds_data = || entries.iter().any(adds_data::<M>);
        let is_behind = || peers.get(&region).is_some_and(|it| it.node.last().index < *commit);
        let is_taken = self.quota.admits_entries(offer, adds_data, is_behind);
        if !is_taken {
            mark!("a follower has no room for more entries");
            if self.quota.asks_for_snapshot(region, self.tick) {
                let ask = peers.get(&region).and_then(|it| it.ask_for_snapshot(*commit));
                self.out.messages.extend(ask);
            }
        }
        is_taken
    }

    /// Whether there is room for a chunk of the snapshot that a region is receiving. Only the next one takes any.
    pub(super) fn has_room_for(&mut self, region: RegionId, chunk: &SnapshotChunk) -> Option<bool> {
        let regions = self.regions().len().max(1);
        let peer = self.peers.get_mut(&region)?;
        let one_of = peer.is_initialised().then_some(regions);
        let incoming = peer.incoming.as_mut()?;
        if chunk.number != incoming.next {
            // An answer to a later one would make the sender repeat them at every tick, and never give up.
            return Some(chunk.number < incoming.next || !incoming.lacks_room);
        }
        let bytes = chunk.data.len() as u64;
        let fits = self.quota.admits_chunk(incoming.bytes, bytes, one_of);
        incoming.lacks_room = !fits;
        incoming.bytes += if fits { bytes } else { 0 };
        Some(fits)
    }
}

fn adds_data<M: StateMachine>(entry: &Entry) -> bool {
    let Payload::Normal(data) = &entry.payload else { return false };
    Envelope::decode(data).is_some_and(|it| it.commands.iter().any(M::adds_data))
}
