//! Derives facts for the invariants from a store's actions, and summarizes its messages.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use engine::{Cf, Direction, Engine, View};
use node::RawMachine;
use node::format::{RAW_CFS, index_entry};
use proto::link::LinkMessage;
use proto::packet::Packet;
use proto::peer::{PeerBody, PeerMessage, Region, RegionId};
use proto::store::StoreMessage;
use proto::txn::keys::decode_key;
use raft::{Body, Entry, Payload, RoleKind};
use raftstore::format::{AppliedState, RegionState, region_key};
use raftstore::{StateMachine, Store, range_of};

use super::fact;

type Task = raftstore::Task<RawMachine>;
type Done = raftstore::Done<<RawMachine as StateMachine>::Response>;
use crate::process::{Deed, Fact, State};
use crate::random::{mix, mix_bytes};

/// The facts already reported for each region.
#[derive(Debug, Default)]
pub(super) struct Watch {
    regions: BTreeMap<RegionId, Told>,
    /// Last applied entry of each region with data. The applier may go on after the peer is gone: with the
    /// last entries of a region that is merged into another one.
    applied: BTreeMap<RegionId, u64>,
    /// Terms and digests of entries that the applier has and did not report.
    committed: BTreeMap<(RegionId, u64), (u64, u64)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Told {
    led: u64,
    committed: u64,
    truncated: u64,
}

impl Watch {
    /// A region of a store that starts is applied up to here.
    pub(super) fn starts_at(&mut self, region: u64, applied: u64) {
        self.applied.insert(RegionId(region), applied);
    }

    /// Tells what changed in the regions of a store.
    pub(super) fn looks(&mut self, store: &Store<RawMachine>, facts: &mut Vec<Fact>) {
        for region in store.regions() {
            let Some(status) = store.status(region) else { continue };
            let told = self.regions.entry(region).or_default();
            let term = status.term.0;
            if status.role == RoleKind::Leader && told.led != term {
                told.led = term;
                facts.push(fact(region, Deed::Leads { term }));
            }
            let (committed, truncated) = (status.committed.0, status.truncated.index.0);
            if committed != told.committed {
                told.committed = committed;
                facts.push(fact(region, Deed::Committed { index: committed }));
            }
            if truncated > told.truncated {
                // The truncation point seen at startup is not a new compaction.
                if told.truncated > 0 {
                    facts.push(fact(region, Deed::Compacted { index: truncated }));
                }
                told.truncated = truncated;
            }
        }
        if self.regions.len() > store.regions().len() {
            self.regions.retain(|region, _| {
                let stays = store.region(*region).is_some();
                if !stays {
                    facts.push(fact(*region, Deed::Gone));
                }
                stays
            });
        }
    }

    /// Tells which entries a leader says are in its log.
    pub(super) fn sends(&self, message: &StoreMessage, facts: &mut Vec<Fact>) {
        let StoreMessage::Peer(message) = message else { return };
        let PeerBody::Raft(raft::Message { body: Body::Append { prev, entries, .. }, .. }) =
            &message.body
        else {
            return;
        };
        let mut before = prev.term.0;
        for entry in entries {
            let (index, term) = (entry.index.0, entry.term.0);
            let digest = digest_of(entry);
            let deed = Deed::Appended { index, term, before: Some(before), digest };
            facts.push(fact(message.region, deed));
            before = term;
        }
    }

    /// Takes note of the entries in tasks.
    pub(super) fn begins(&mut self, tasks: &[Task]) {
        for task in tasks {
            let (Task::Apply { region, entries, .. } | Task::Finish { region, entries }) = task
            else {
                continue;
            };
            for entry in entries.iter().flatten() {
                self.committed.insert((*region, entry.index.0), (entry.term.0, digest_of(entry)));
            }
        }
    }

    /// Tells which of the entries were applied.
    pub(super) fn applied(&mut self, done: &[Done], facts: &mut Vec<Fact>) {
        for done in done {
            match done {
                Done::Applied(applied) => {
                    let (region, last) = (applied.region, applied.last.index.0);
                    let told = self.applied.get(&region).copied().unwrap_or(0);
                    for (index, (term, digest)) in self.take_committed(region, last) {
                        // Skip entries covered by a snapshot.
                        if index > told {
                            facts.push(fact(region, Deed::Applied { index, term, digest }));
                        }
                    }
                    self.applied.insert(region, last.max(told));
                }
                Done::Installed(meta) => {
                    let (region, index) = (meta.state.region.id, meta.last.index.0);
                    self.take_committed(region, index);
                    self.applied.insert(region, index);
                    facts.push(fact(region, Deed::Restored { index }));
                }
                Done::Destroyed(region) => {
                    self.take_committed(*region, u64::MAX);
                    self.applied.remove(region);
                    facts.push(fact(*region, Deed::Destroyed));
                }
                Done::Damaged(..)
                | Done::Incomplete(_)
                | Done::Snapshot(..)
                | Done::Checksum(..)
                | Done::Flushed(_) => {}
            }
        }
    }

    /// Takes out the entries of a region that the applier has, up to an index.
    fn take_committed(&mut self, region: RegionId, last: u64) -> Vec<(u64, (u64, u64))> {
        let taken = self.committed.extract_if((region, 0)..=(region, last), |_, _| true);
        taken.map(|((_, index), entry)| (index, entry)).collect()
    }
}

fn digest_of(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Normal(command) => mix_bytes(1, command),
        Payload::Change(change) => mix_bytes(2, format!("{change:?}").as_bytes()),
    }
}

/// Returns the applied index and data digest of each undamaged region.
pub(super) fn states(engine: &dyn Engine, regions: &[&Region]) -> engine::Result<Vec<State>> {
    let view = engine.view()?;
    let states = regions.iter().map(|region| state_of(&*view, region));
    states.filter(|state| !matches!(state, Err(engine::Error::Corrupt { .. }))).collect()
}

fn state_of(view: &dyn View, region: &Region) -> engine::Result<State> {
    let applied = view.get(Cf::Raft, &region_key(region.id, b'a'))?;
    let applied = applied.and_then(|bytes: Bytes| AppliedState::decode(&bytes));
    let state = view.get(Cf::Raft, &region_key(region.id, b'r'))?.unwrap_or_default();
    // The peer may not have heard of a split or a merge yet: an applier on a full disk reports nothing.
    let stored = RegionState::decode(&state);
    let range = range_of(stored.as_ref().map_or(region, |it| &it.region));
    let (mut digest, mut flaw) = (mix_bytes(0, &state), None);
    for cf in RAW_CFS {
        digest = mix(digest, cf.index() as u64);
        for pair in view.iter(cf, range.clone(), Direction::Forward) {
            let (key, value) = pair?;
            digest = mix_bytes(mix_bytes(digest, &key), &value);
            // Entries of keys that have others by now may stay: they are each replica's own.
            if decode_key(&key).is_none()
                && let Some(entry) = index_entry(cf, &key, &value)
                && view.get(Cf::Expiry, &entry)?.is_none()
            {
                flaw = Some(format!("{key:?} expires or is held, and has no entry for that"));
            }
        }
    }
    let (applied, time) = applied.map_or((0, 0), |it| (it.id.index.0, it.time));
    let digest = mix(digest, time);
    let members = region.peers.iter().map(|peer| peer.store.0).collect();
    Ok(State { group: region.id.0, applied, digest, members, flaw })
}

/// A message in few words.
pub(super) fn describe(message: &StoreMessage) -> String {
    let message = match message {
        StoreMessage::Peer(message) => message,
        StoreMessage::Forward { id, operations, .. } => {
            return format!("forward {id}: {} operations", operations.len());
        }
        StoreMessage::Forwarded { id, outcomes } => {
            return format!("forwarded {id}: {outcomes:?}").chars().take(80).collect();
        }
        StoreMessage::ReadIndex { id, regions, .. } => {
            return format!("read index {id}: {regions:?}");
        }
        StoreMessage::ReadIndexes { id, indexes } => {
            return format!("read index {id}: {indexes:?}");
        }
        StoreMessage::Locate { keys } => return format!("locate {keys:?}"),
        StoreMessage::Located { regions } => return format!("located {} regions", regions.len()),
        StoreMessage::Dynamo(_) => return "of a leaderless cluster".to_owned(),
    };
    match message.region.0 {
        // Omit the id of the first region, which is often the only one.
        1 => describe_peer(message),
        region => format!("r{region} {}", describe_peer(message)),
    }
}

fn describe_peer(message: &PeerMessage) -> String {
    let raft = match &message.body {
        PeerBody::Raft(raft) => raft,
        PeerBody::Chunk(chunk) => {
            let last = if chunk.last { ", the last" } else { "" };
            return format!("chunk {}{last}", chunk.number);
        }
        PeerBody::ChunkAck { next, .. } => return format!("has chunks below {next}"),
        PeerBody::SnapshotRefused { .. } => return "refuses the snapshot".to_owned(),
        PeerBody::SnapshotWanted { index } => return format!("wants a snapshot up to {index}"),
        PeerBody::StillMember { .. } => return "am I still a member?".to_owned(),
        PeerBody::Gone { .. } => return "you were removed".to_owned(),
        PeerBody::Hibernate { offer, .. } => return format!("hibernate? offer {offer}"),
        PeerBody::Hibernating { offer, .. } => return format!("hibernates by offer {offer}"),
        PeerBody::WakeUp => return "wake up".to_owned(),
        PeerBody::Checksum { index, checksum } => {
            return format!("has checksum {checksum:08x} after entry {index}");
        }
        PeerBody::Diverged { index } => return format!("differs after entry {index}"),
    };
    format!("t{} {}", raft.term, raft.body)
}

/// A number that tells messages apart. Most are of few kinds, and there are many of them.
pub(super) fn digest(message: &StoreMessage) -> u64 {
    let StoreMessage::Peer(message) = message else {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes);
        return mix_bytes(9, &bytes);
    };
    let PeerMessage { region, epoch, body, .. } = message;
    let hash = mix(mix(mix(1, region.0), epoch.conf_ver), epoch.version);
    let PeerBody::Raft(raft) = body else { return digest_whole(message) };
    let hash = mix(hash, raft.term.0);
    match &raft.body {
        Body::Append { prev, commit, entries } => {
            let hash = mix(mix(mix(hash, prev.index.0), prev.term.0), commit.0);
            let entries = entries.iter();
            entries.fold(hash, |hash, it| mix(mix(hash, it.term.0), digest_of(it)))
        }
        Body::AppendAccepted { index } => mix(mix(hash, 2), index.0),
        Body::Heartbeat { commit, round } => mix(mix(mix(hash, 3), commit.0), *round),
        Body::HeartbeatResponse { round } => mix(mix(hash, 4), *round),
        Body::Commit { index } => mix(mix(hash, 5), index.0),
        _ => digest_whole(message),
    }
}

fn digest_whole(message: &PeerMessage) -> u64 {
    let mut bytes = BytesMut::new();
    StoreMessage::Peer(message.clone()).encode(&mut bytes);
    mix_bytes(0, &bytes)
}

/// A link message in few words.
pub(super) fn describe_link(message: &LinkMessage) -> String {
    match message {
        LinkMessage::Heartbeat { hears, commits, is_slow } => {
            let commits =
                commits.iter().map(|(it, index)| format!(", r{} commit {index}", it.region));
            let deaf = if *hears { "" } else { ", does not hear" };
            let slow = if *is_slow { ", slow disk" } else { "" };
            format!("link heartbeat{deaf}{slow}{}", commits.collect::<String>())
        }
        LinkMessage::Confirm { round, claims } => {
            format!("confirm round {}: {} regions", *round as u32, claims.len())
        }
        LinkMessage::Confirmed { round, refused } => {
            format!("round {} confirmed, but for {refused:?}", *round as u32)
        }
        other => format!("{other:?}"),
    }
}

/// A number that tells link messages apart.
pub(super) fn digest_link(message: &LinkMessage) -> u64 {
    let mut bytes = BytesMut::new();
    Packet::Link(message.clone()).encode(&mut bytes);
    mix_bytes(10, &bytes)
}
