//! Reports of the driver: durable writes, finished tasks, snapshot chunks.

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::peer::{PeerBody, PeerMessage, RegionId};
use raft::{Index, Snapshot};

use super::Store;
use crate::format::{self, LocalState, SnapshotMeta};
use crate::machine::StateMachine;
use crate::peer::{Installing, Peer};
use crate::ready::{Answer, DataState};
use crate::repair::Damage;
use crate::shard::{Input, Portion};
use crate::snapshot::{ChunkRead, Source};
use crate::task::{Applied, ChangeKind, Changed, Done};

impl<M: StateMachine> Store<M> {
    /// Records that the log writes up to `number` are written, and synced where requested.
    ///
    /// Takes those writes from the front of `self.writes`, in order, and leaves later ones waiting.
    /// The `tasks` of each go to `self.out`, and its portions and promises to `release`.
    ///
    /// # Panics
    /// If `number` is above `self.number`: there was no such log write.
    pub fn persisted(&mut self, number: u64) {
        // stage 2b
        assert!(number <= self.number, "output {number} was never given out");
        while let Some(write) = self.writes.pop_front_if(|write| write.number <= number) {
            self.out.tasks.extend(write.tasks);
            self.release(write.portions, write.promises);
        }
    }

    /// Passes durable portions to their shards, as `Input::Durable` through `Store::input`, and
    /// adds the promises that waited for them to `self.out.messages`.
    pub(super) fn release(&mut self, portions: Vec<Portion>, promises: Vec<PeerMessage>) {
        // stage 2b
        portions.into_iter().for_each(|portion| self.input(Input::Durable(portion)));
        self.out.messages.extend(promises);
    }

    /// Handles results of the applier, in order.
    pub fn applied(&mut self, done: Vec<Done<M::Response>>) {
        for done in done {
            if !matches!(&done, Done::Applied(applied) if !applied.changes_region()) {
                self.take_inputs();
            }
            match done {
                Done::Applied(applied) if applied.changes_region() => self.changes_applied(applied),
                Done::Applied(applied) => self.input(Input::Applied(applied)),
                Done::Installed(meta) => {
                    self.quota.forget(meta.state.region.id);
                    self.installed(&meta);
                }
                Done::Damaged(region, reason) => {
                    self.begin_repair(region, Damage::Blocking, reason);
                }
                Done::Incomplete(region) => {
                    let reason = "the keys of a region that was merged into it are missing";
                    self.begin_repair(region, Damage::Incomplete, reason.to_owned());
                }
                Done::Destroyed(region) => {
                    self.destroying.remove(&region);
                }
                Done::Snapshot(region, source) => self.snapshot_viewed(region, source),
                Done::Checksum(region, source) => self.begin_checksum(region, source),
                Done::Flushed(applied) => {
                    let wanted = applied.into_iter().filter(|it| self.compacting.contains(&it.0));
                    self.flushed(&wanted.collect());
                }
            }
        }
    }

    /// Handles applied entries of which some change their region.
    fn changes_applied(&mut self, mut applied: Applied<M::Response>) {
        let (region, changes) = (applied.region, std::mem::take(&mut applied.changes));
        let Some((mut shard, peer)) = self.peer_in_shard(region) else {
            return changes.into_iter().for_each(|it| self.gone_changed(it, applied.time));
        };
        if !shard.answer_commands(peer, &mut applied) {
            return;
        }
        for change in changes {
            self.region_changed(region, change);
        }
        let Some((mut shard, peer)) = self.peer_in_shard(region) else { return };
        shard.advance(peer, &applied);
        if peer.node.is_leader() {
            // A merge may have brought a later time, which must run on from there.
            peer.clock.lead(shard.shared.now);
        }
        if peer.was_removed() {
            self.destroy(region);
        }
    }

    /// Handles a change of a region whose peer is gone, since it was removed or is being merged into another region. The
    /// regions that it has taken keys from, or given keys to, are still this store's.
    fn gone_changed(&mut self, Changed { kind, region, .. }: Changed, time: u64) {
        match kind {
            ChangeKind::Merged(source) => self.bury_merged(source, &region),
            ChangeKind::Split(new) => {
                let ids: Vec<RegionId> = new.iter().map(|it| it.id).collect();
                self.begin_parts(region.id, new);
                for id in ids {
                    mark!("a region splits after its peer is gone");
                    self.peers.get_mut(&id).into_iter().for_each(|it| it.clock.executed(time));
                }
            }
            ChangeKind::Members(_) | ChangeKind::Merging => {}
        }
    }

    /// Handles an entry that changed the members or the range of a region.
    fn region_changed(&mut self, region: RegionId, changed: Changed) {
        let Changed { id, kind, refused, region: now, merge } = changed;
        let Some(peer) = self.peers.get_mut(&region) else { return };
        if refused.is_none()
            && let ChangeKind::Members(change) = &kind
            && let Err(error) = peer.node.apply_change(change)
        {
            // The applier found it possible on the same membership.
            self.alarm(region, format!("a membership change did not take effect: {error}"));
        }
        let Some(peer) = self.peers.get_mut(&region) else { return };
        peer.hand_over_if_demoted(0);
        peer.owns_last_change = peer.change.is_some_and(|it| it.0 == id);
        let has_handed_over = !peer.node.is_leader() && peer.owns_last_change;
        if let Some((proposed, tag)) = peer.change.take_if(|(it, _)| it.index <= id.index) {
            let result = match (proposed == id, refused) {
                (true, None) => Ok(now.clone()),
                (true, Some(error)) => Err(error),
                (false, _) => {
                    mark!("a change of a region is overtaken");
                    Err(proto::peer::RegionError::StaleCommand)
                }
            };
            self.out.changes.push(Answer { tag: tag.tag, result });
        }
        peer.strangers.retain(|id, _| now.peer(*id).is_none());
        // A new member refuses a snapshot that does not contain it.
        peer.drop_source();
        peer.merge = merge;
        if let ChangeKind::Merged(source) = kind {
            self.bury_merged(source, &now);
        }
        self.tell_removed(&now);
        self.set_region(now);
        if let ChangeKind::Split(new) = kind {
            // The next leader may have applied the split as a follower, and then nobody else campaigns.
            let orphans: Vec<RegionId> =
                new.iter().filter(|_| has_handed_over).map(|it| it.id).collect();
            self.begin_parts(region, new);
            orphans.into_iter().for_each(|part| self.campaign(part));
        }
    }

    /// Handles a snapshot that the applier has installed in the engine.
    fn installed(&mut self, meta: &SnapshotMeta) {
        if self.repaired(meta) {
            return;
        }
        let region = meta.state.region.id;
        let Some(mut peer) = self.peers.remove(&region) else { return };
        let Some(installing) = peer.installing.take() else {
            self.peers.insert(region, peer);
            return;
        };
        mark!("a snapshot is in the engine and not in the log");
        self.metrics.snapshots_installed += 1;
        (peer.log_bytes, peer.compact) = (0, None);
        self.roll_log();
        self.restart_log(&mut peer, meta, *installing);
        peer.handed = peer.applied.index;
        peer.void_comparison();
        // Entries kept back for a repair are a part of the snapshot.
        if peer.repair.take().is_some() {
            self.out.damage.push((region, DataState::Repaired));
        }
        peer.strangers.retain(|id, _| meta.state.region.peer(*id).is_none());
        peer.merge = meta.state.merge.clone();
        self.peers.insert(region, peer);
        self.set_region(meta.state.region.clone());
        self.dirty.insert(region);
    }

    /// Restarts a region's log after the snapshot that the engine has now.
    ///
    /// 1. In `self.log.batch`, `clean` the region's group, and put `format::LOCAL_KEY` (a packed
    ///    `LocalState::alive`) and `format::TRUNCATED_KEY` (the snapshot's last id). Set `must_sync`.
    /// 2. Do what `handle_ready` put off, through `Store::shard`: `Shard::write` the `Installing`, add
    ///    a `Portion` with `restored`, and `promise` its messages. The acknowledgement leaves only
    ///    once that is durable.
    /// 3. Move the peer to the snapshot: `applied`, and its clock (`executed`). `fail` the proposals
    ///    that are `covered`.
    fn restart_log(
        &mut self,
        peer: &mut Peer<M::Local>,
        meta: &SnapshotMeta,
        installing: Installing,
    ) {
        // stage 2c
        let (region, last) = (meta.state.region.id, installing.last);
        let local = LocalState::alive(peer.me, meta.state.region.clone());
        let group = format::group(region);
        self.log.batch.clean(group);
        self.log.batch.put(group, format::LOCAL_KEY, format::pack(&local));
        self.log.batch.put(group, format::TRUNCATED_KEY, format::encode_id(last));
        self.out.must_sync = true;
        self.shard(region).0.write(
            peer,
            installing.hard_state,
            &installing.entries,
            &installing.repaired,
        );
        let (token, number) = (peer.token, installing.number);
        self.log.portions.push(Portion { region, peer: token, number, restored: Some(last) });
        self.shard(region).0.promise(peer, installing.promises);
        let mut failed = Vec::new();
        peer.proposals.covered(last.index, &mut failed);
        self.fail(failed);
        peer.applied = last;
        peer.clock.executed(meta.time);
    }

    /// Handles the applier's view for a snapshot. The peer or the source may be gone.
    fn snapshot_viewed(&mut self, region: RegionId, source: Option<Arc<Source>>) {
        let Some(peer) = self.peers.get_mut(&region) else { return };
        peer.is_viewing = false;
        if let Some(source) = source {
            offer_snapshot(peer, source);
            peer.node.resume_sending();
            self.dirty.insert(region);
            self.send_repairs(region);
        }
    }

    /// Truncates logs after a flush of the engine, and clears `is_flushing`.
    ///
    /// `applied` has the durable applied indexes; a missing region has none. Take the regions out of
    /// `self.compacting`, and each peer's `compact`. `cut_log` up to it, but never past that durable
    /// index or `peer.applied`. Skip a peer that `is_installing`, or is already truncated that far.
    /// Call `roll_log` before each `cut_log`, since the regions may be too many for one batch.
    fn flushed(&mut self, applied: &BTreeMap<RegionId, Index>) {
        // stage 2c
        self.is_flushing = false;
        for region in std::mem::take(&mut self.compacting) {
            let Some(peer) = self.peers.get_mut(&region) else { continue };
            let Some(wanted) = peer.compact.take() else { continue };
            let durable = applied.get(&region).copied().unwrap_or(Index(0));
            let to = wanted.min(durable).min(peer.applied.index);
            if !peer.is_installing() && to > peer.node.storage().truncated.index {
                self.roll_log();
                self.cut_log(region, to);
            }
        }
    }

    /// Handles a part of a region that was read: sends it as a chunk of a snapshot, or compares it.
    pub fn chunk_read(&mut self, read: ChunkRead) {
        let ChunkRead { region, to, attempt, cursor, chunk } = read;
        let Some(to) = to else { return self.continue_checksum(region, attempt, cursor, chunk) };
        let Some(peer) = self.peers.get_mut(&region) else { return };
        let receiver = peer.find(to);
        let outgoing = peer.outgoing.get_mut(&to).filter(|it| it.attempt == attempt);
        let Some(outgoing) = outgoing else { return };
        let (chunk, receiver) = match (chunk, receiver) {
            (Ok(chunk), Some(receiver)) => (chunk, receiver),
            (chunk, _) => {
                peer.outgoing.remove(&to);
                peer.drop_source();
                peer.node.report_snapshot(to, false);
                self.metrics.snapshots_given_up += 1;
                match chunk {
                    Err(error) if error.is_unreadable() => {
                        self.found_damaged(region, error.to_string());
                    }
                    Err(error) => {
                        self.alarm(region, format!("a snapshot cannot be read: {error}"));
                    }
                    Ok(_) => {}
                }
                return;
            }
        };
        let chunk = outgoing.read(cursor, chunk);
        self.out.chunks.extend(outgoing.next_task());
        let Some(chunk) = chunk else { return };
        let (from, epoch) = (peer.me, peer.region.epoch);
        let body = PeerBody::Chunk(chunk);
        self.out.messages.push(PeerMessage { region, from, to: receiver, epoch, time: 0, body });
    }
}

/// Stores a raft `Snapshot`, with the source's last entry and membership, in the peer's storage.
///
/// Its `data` is only the packed `meta`; the pairs travel in chunks. Keep the source in
/// `peer.source`, at age 0.
fn offer_snapshot<L>(peer: &mut Peer<L>, source: Arc<Source>) {
    // stage 2c
    peer.node.storage_mut().snapshot = Some(Box::new(Snapshot {
        last: source.meta.last,
        membership: source.meta.state.membership.clone(),
        data: format::pack(&source.meta).into(),
    }));
    peer.source = Some((source, 0));
}
