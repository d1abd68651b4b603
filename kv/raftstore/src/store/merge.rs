//! Merges of regions, as the leaders of both advance them. The protocol stands in [`mod@crate::merge`].

use std::collections::BTreeSet;

use mark::mark;
use proto::peer::{Region, RegionError, RegionId};
use raft::{Entries, Entry, EntryId, Index, Payload};

use super::Store;
use crate::format::MergeState;
use crate::machine::StateMachine;
use crate::merge::{self, MergeEntry, merge_commits};
use crate::peer::{MergeStep, Peer};
use crate::proposals::Tag;
use crate::ready::Answer;
use crate::repair::Repair;
use crate::task::Task;

/// Maximum bytes of the entries that are replicated once more for peers that may lack them.
const TAIL_BYTES_MAX: u64 = 64 << 10;

impl<M: StateMachine> Store<M> {
    /// Begins to merge a neighbour into a region that this store leads. The answer comes in
    /// [`crate::Ready::changes`]; the merge ends later, or is cancelled if the neighbour changes meanwhile.
    pub fn merge(&mut self, tag: u64, region: RegionId, source: RegionId, deadline_ticks: u32) {
        let tag = Tag { tag, deadline: self.tick + u64::from(deadline_ticks) + 1 };
        let source =
            self.region(source).cloned().ok_or(RegionError::RegionNotFound { region: source });
        let begin = |region: &Region, source: Region| {
            merge::union(region, &source)?;
            Ok(MergeEntry::Begin { epoch: region.epoch, source }.encode())
        };
        let begun = source
            .and_then(|source| self.change_range(tag, region, |region| begin(region, source)));
        if let Err(error) = begun {
            self.out.changes.push(Answer { tag: tag.tag, result: Err(error) });
        }
    }

    /// Proposes the next entry of a merge, if this store leads the region whose turn it is. `source` is the
    /// source as of the beginning.
    pub(super) fn advance_merge(&mut self, target: RegionId, source: &Region) {
        let id = source.id;
        // A peer without data has the epoch of the message that created it, and no merge state to go with it.
        let peer = self.peers.get(&id).filter(|peer| peer.is_initialised());
        let entry = match (peer, self.tombstones.get(&id)) {
            (Some(peer), _) => match &peer.merge {
                MergeState::Source { into, prepare } if *into == target => {
                    MergeEntry::Commit { source: id, prepare: Entry::clone(prepare) }
                }
                // Its other neighbour takes it.
                MergeState::Source { .. } => MergeEntry::Cancel { source: id },
                MergeState::None | MergeState::Target(_) if source.epoch == peer.region.epoch => {
                    return self.prepare_merge(id, target);
                }
                _ if source.epoch.is_behind(peer.region.epoch) => MergeEntry::Cancel { source: id },
                // This peer has not got that far.
                _ => return,
            },
            // It was removed from this store, and so has changed.
            (None, Some(tombstone))
                if tombstone.tombstone
                    && tombstone.region.id == id
                    && source
                        .peer_on(self.config.store)
                        .is_some_and(|it| it.id <= tombstone.peer.id) =>
            {
                MergeEntry::Cancel { source: id }
            }
            // Its other neighbour has taken it.
            (None, Some(tombstone)) if ![id, target].contains(&tombstone.region.id) => {
                MergeEntry::Cancel { source: id }
            }
            (None, _) => return self.hand_over_merge(target),
        };
        if matches!(entry, MergeEntry::Cancel { .. }) {
            mark!("a merge is cancelled");
        }
        self.propose_merge_step(target, &entry);
    }

    /// Offers the leadership of a target to each voter in turn, since this store has no copy of the source from which
    /// to learn how the merge ends. Writes wait during a transfer, so attempts are spaced.
    fn hand_over_merge(&mut self, target: RegionId) {
        let interval = 2 * u64::from(self.config.election_ticks);
        let Some(peer) = self.peers.get(&target).filter(|peer| peer.node.is_leader()) else {
            return;
        };
        if self.tick.is_multiple_of(interval) {
            let voters = peer.node.membership().voters.incoming.ids();
            let next = voters[(self.tick / interval) as usize % voters.len()];
            // A refused transfer is followed by the next attempt.
            let _ = self.transfer_leader(target, next);
        }
    }

    /// Proposes the last entry of a source.
    fn prepare_merge(&mut self, source: RegionId, into: RegionId) {
        self.wake(source);
        let Some(peer) = self.peers.get_mut(&source).filter(|peer| peer.node.is_leader()) else {
            return;
        };
        if !peer.merge.may_become_source(source, into) || peer.repair.is_some() {
            return;
        }
        let (epoch, time) = (peer.region.epoch, peer.clock.read(self.now));
        // A follower takes no larger entry.
        let bytes_max = TAIL_BYTES_MAX.min(self.config.entry_bytes_max as u64);
        let (after, tail) = peer.tail_of_others(bytes_max);
        let entry = MergeEntry::Prepare { epoch, into, time, after, tail };
        self.propose_merge_step(source, &entry);
    }

    fn propose_merge_step(&mut self, region: RegionId, entry: &MergeEntry) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        if !peer.node.is_leader() || peer.pending_merge_step().is_some() {
            return;
        }
        // A refused proposal is repeated with the next tick.
        if let Ok(id) = peer.propose(entry.encode()) {
            let is_last = matches!(entry, MergeEntry::Prepare { .. });
            peer.merge_step = Some(Box::new(MergeStep { id, is_last }));
            self.dirty.insert(region);
        }
    }

    /// Brings the sources of merges that are in these committed entries of a target to their last entry on this
    /// store.
    pub(super) fn finish_sources(&mut self, target: &Peer<M::Local>, entries: &[Entries]) {
        for (index, source, prepare) in merge_commits(entries) {
            let is_blocked = target.repair.as_deref().is_some_and(Repair::is_blocking);
            match is_blocked || index <= target.applied.index {
                // The keys come, or have come, with a snapshot of the target.
                true => self.destroy(source),
                false => self.finish_source(source, target.region.id, prepare),
            }
        }
    }

    fn finish_source(&mut self, source: RegionId, into: RegionId, prepare: Entry) {
        let Some(peer) = self.peers.get_mut(&source) else { return };
        let mut entries = Vec::new();
        if peer.handed < prepare.index {
            let Some(missing) = peer.missing_up_to(prepare) else {
                // The target will find that its keys are missing, and ask for a snapshot.
                mark!("the source of a merge cannot be brought to its end");
                return self.destroy(source);
            };
            mark!("the source of a merge gets its last entries from the target");
            entries = missing;
            // Its raft group does not know that they are committed.
            self.retire(source);
            self.finishing.insert(source, into);
        }
        self.out.tasks.push(Task::Finish { region: source, entries });
    }

    /// Removes the retired sources of a target whose entries are skipped: its snapshot has their keys.
    pub(super) fn bury_sources(&mut self, target: RegionId) {
        let of_target = self.finishing.iter().filter(|(_, into)| **into == target);
        for source in of_target.map(|(source, _)| *source).collect::<Vec<_>>() {
            self.bury(source);
        }
    }

    /// Leaves a tombstone for a region whose keys belong to another one now.
    pub(super) fn bury_merged(&mut self, source: RegionId, into: &Region) {
        mark!("two regions are merged");
        self.retire(source);
        if let Some(tombstone) = self.tombstones.get_mut(&source) {
            tombstone.region = into.clone();
        }
        self.bury(source);
    }

    /// Has the regions on this store that a snapshot shows to be out of date ask whether they still exist.
    pub(super) fn doubt_older(&mut self, new: &Region) {
        let version = new.epoch.version;
        let older =
            self.overlapping(new).filter(|it| it.id != new.id && it.epoch.version < version);
        for region in older.map(|it| it.id).collect::<BTreeSet<_>>() {
            self.doubt_membership(region);
        }
        if let Some(peer) = self.peers.get_mut(&new.id) {
            peer.offered_version = version;
        }
    }
}

impl<L> Peer<L> {
    /// Returns the entries at the end of this leader's log that other peers may lack, as far back as there are not
    /// too many, and the one before them.
    fn tail_of_others(&mut self, bytes_max: u64) -> (EntryId, Vec<Entry>) {
        let truncated = self.node.storage().truncated.index;
        let progress = self.node.progress().iter();
        let mut matched: Vec<Index> = progress.map(|it| it.matched.max(truncated)).collect();
        matched.sort_unstable();
        let tail = |matched: Index| {
            let term = self.node.entry_term(matched)?;
            Some((EntryId { term, index: matched }, self.entries_after(matched, bytes_max)?))
        };
        matched.into_iter().find_map(tail).unwrap_or((self.node.last(), Vec::new()))
    }

    /// Returns the entries after an index up to the last; `None` if they are too many.
    fn entries_after(&mut self, index: Index, bytes_max: u64) -> Option<Vec<Entry>> {
        let last = self.node.last().index;
        let (mut found, mut bytes): (Vec<Entry>, u64) = (Vec::new(), 0);
        let mut next = index.next();
        while next <= last {
            let entries = self.node.entries(next, bytes_max).ok()?;
            bytes += entries.size_bytes();
            if bytes > bytes_max {
                return None;
            }
            next = entries.last()?.index.next();
            found.extend(entries.iter().cloned());
        }
        Some(found)
    }

    /// Returns the entries up to that with `Prepare` which were not handed to the applier; `None` if they cannot be
    /// had.
    fn missing_up_to(&mut self, prepare: Entry) -> Option<Vec<Entries>> {
        if self.is_installing() || self.repair.is_some() || !self.is_initialised() {
            return None;
        }
        let Payload::Normal(data) = &prepare.payload else { return None };
        let Some(MergeEntry::Prepare { after, tail, .. }) = MergeEntry::decode(data) else {
            return None;
        };
        if self.handed < after.index && self.node.entry_term(after.index) != Some(after.term) {
            // This log lacks entries, or has others that were never committed.
            return None;
        }
        let mut found = Vec::new();
        let mut next = self.handed.next();
        while next <= after.index {
            let run = self.node.entries(next, u64::MAX).ok().filter(|run| !run.is_empty())?;
            let run: Vec<Entry> =
                run.iter().take_while(|it| it.index <= after.index).cloned().collect();
            next = run.last()?.index.next();
            found.push(Entries::from(run));
        }
        let is_new = |entry: &Entry| entry.index >= next;
        let last: Vec<Entry> = tail.into_iter().chain([prepare]).filter(is_new).collect();
        found.push(Entries::from(last));
        Some(found)
    }
}
