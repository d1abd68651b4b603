//! Recovery of a store from its wal and its engine.
//!
//! After a crash the two may differ in these ways:
//!
//! - The engine is behind the log: the entries in between are applied again. It is never behind the
//!   truncated index, since it is flushed before.
//! - A snapshot is installed and the log is the old one: the log is restarted after the snapshot.
//! - A peer is a tombstone and its data is still there: the data is removed.
//! - A peer has applied its own removal and is no tombstone yet: it becomes one.
//! - A region was bootstrapped and is missing in the engine: it is created there.
//! - The log has only some of the first regions: [`Store::found`] adds the others.
//! - A region was merged into another one and has a log: it becomes a tombstone.
//! - A region was split, and the new ones are missing in the log: they begin there, or are removed if they
//!   have no peer on this store.
//! - The engine has data of a removed peer, and the log belongs to a peer added since: the data is
//!   removed.
//!
//! Damage to the last synced batches of an engine looks like a torn write, and they are cut off. If the log has already
//! relied on them, by a truncation or for a new region, the store refuses to start.

use engine::{Cf, Direction, Engine};
use mark::mark;
use proto::peer::{Region, RegionId};
use raft::{EntryId, HardState, Index, Node, Term};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use wal::{GroupId, LogBatch, RecoveryReport, WalReader};

use crate::applier::load;
use crate::config::Config;
use crate::entry::LogEntry;
use crate::error::{Error, Result};
use crate::format::{self, AppliedState, FIRST, Ident, LocalState, RegionState};
use crate::machine::StateMachine;
use crate::peer::Peer;
use crate::storage::{PeerStorage, Start};
use crate::store::Store;
use crate::task::Task;

/// The state of a first region until its first election.
const FOUNDED: HardState = HardState { term: FIRST.term, vote: None, commit: FIRST.index };

impl<M: StateMachine> Store<M> {
    /// Opens a store from its wal and its engine, on which the applier must be open. `write` writes a
    /// batch to the wal and syncs it.
    ///
    /// # Errors
    /// [`Error::Option`], [`Error::WrongStore`], [`Error::Inconsistent`], and errors of `write` and of
    /// the engine.
    pub fn open(
        config: Config,
        reader: WalReader<LogEntry>,
        report: &RecoveryReport,
        engine: &dyn Engine,
        mut write: impl FnMut(LogBatch<LogEntry>) -> wal::Result<()>,
    ) -> Result<Store<M>> {
        config.validate()?;
        check_ident(&config, &reader, &mut write)?;
        let rng = SmallRng::seed_from_u64(config.seed);
        let groups = reader.groups();
        let mut store = Store::new(config, reader, rng);
        for group in groups.into_iter().filter(|group| *group != format::STORE_GROUP) {
            store.open_region(group, report, engine, &mut write)?;
        }
        store.check_unknown_regions(engine)?;
        Ok(store)
    }

    /// Whether the store never had a region.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.peers.ids().is_empty() && self.tombstones.is_empty()
    }

    /// Whether its regions are the unchanged first regions of its cluster.
    #[must_use]
    pub fn is_as_founded(&self) -> bool {
        let is_first = |peer: &Peer<M::Local>| peer.region.epoch == proto::peer::Epoch::FIRST;
        !self.is_new() && self.tombstones.is_empty() && self.peers.values().all(is_first)
    }

    /// [Bootstraps](Store::bootstrap) this store's first regions, unless it has been in use, or was founded with others. Call it
    /// right after [`Store::open`]. Many regions take several batches of the wal, so a crash can leave just some of them.
    ///
    /// # Errors
    /// As [`Store::bootstrap`].
    pub fn found(&mut self, first: Vec<Region>) -> Result<()> {
        let (present, missing): (Vec<_>, Vec<_>) =
            first.into_iter().partition(|it| self.peers.contains_key(&it.id));
        // The wal takes the last of the regions before any vote or entry. So a store without those has promised nothing.
        let is_unused = |region: &Region| {
            let logged = self.reader.get(format::group(region.id), format::HARD_STATE_KEY);
            self.region(region.id) == Some(region)
                && logged.and_then(|it| format::decode_hard_state(&it)) == Some(FOUNDED)
        };
        let has_others = present.len() < self.peers.ids().len() || !self.tombstones.is_empty();
        if has_others || !present.iter().all(is_unused) {
            return Ok(());
        }
        missing.into_iter().try_for_each(|region| self.bootstrap(region))
    }

    /// Creates the peer of a new region on this store, as all stores in [`Region::peers`] must. Only for
    /// the first regions of a cluster whose stores are all new: a store that lost its disk would break
    /// its promises. After a crash, [`Store::open`] finishes this only for the first version of an epoch.
    ///
    /// # Errors
    /// [`Error::Inconsistent`] if this store has no peer in it, or has the region or a part of its
    /// keys already.
    pub fn bootstrap(&mut self, region: Region) -> Result<()> {
        let id = region.id;
        let refuse = |reason: &str| Err(Error::inconsistent(id, reason));
        let Some(me) = region.peer_on(self.config.store) else {
            return refuse("it has no peer on this store");
        };
        if id == RegionId(0) || self.peers.contains_key(&id) || self.tombstones.contains_key(&id) {
            return refuse("it exists already");
        }
        if self.overlaps(&region) {
            return refuse("another region on this store has some of its keys");
        }
        self.begin(region.clone(), me, FOUNDED)?;
        // The engine follows once the log is durable: a store with a region in the engine and none in
        // the log does not start.
        let task = create_task(region);
        self.after_write.push(task);
        Ok(())
    }

    /// Creates this store's peer of a new region, with an empty log.
    pub(crate) fn begin(
        &mut self,
        region: Region,
        me: proto::peer::Peer,
        hard_state: HardState,
    ) -> Result<()> {
        let local = LocalState::alive(me, region.clone());
        let group = format::group(region.id);
        self.begin_log(region.id, &local);
        self.log.batch.put(group, format::TRUNCATED_KEY, format::encode_id(FIRST));
        self.log.batch.put(group, format::HARD_STATE_KEY, format::encode_hard_state(hard_state));
        let RegionState { membership, .. } = RegionState::new(region);
        let start = Start { truncated: FIRST, hard_state, membership, ..Start::default() };
        let peer = peer(self, local, start, FIRST)?;
        self.insert(peer);
        Ok(())
    }

    fn insert(&mut self, peer: Peer<M::Local>) {
        let region = peer.region.clone();
        self.dirty.insert(region.id);
        self.active.insert(region.id);
        self.peers.insert(region.id, Box::new(peer));
        self.set_region(region);
    }

    fn create_in_engine(&mut self, region: Region) {
        self.out.tasks.push(create_task(region));
    }

    /// Opens the peer or tombstone of a group of the wal.
    fn open_region(
        &mut self,
        group: GroupId,
        report: &RecoveryReport,
        engine: &dyn Engine,
        write: &mut impl FnMut(LogBatch<LogEntry>) -> wal::Result<()>,
    ) -> Result<()> {
        let id = RegionId(group.0);
        let broken = |reason: &str| Error::inconsistent(id, reason);
        let local = self.reader.get(group, format::LOCAL_KEY);
        let local = local.ok_or_else(|| broken("the log does not say who its peer is"))?;
        let local: LocalState =
            format::unpack(&local).ok_or_else(|| broken("its local state cannot be read"))?;
        if self.open_gone(id, &local, engine)? {
            return Ok(());
        }
        let state = |key: &[u8]| self.reader.get(group, key);
        let hard_state = match state(format::HARD_STATE_KEY) {
            None => HardState::default(),
            Some(bytes) => format::decode_hard_state(&bytes)
                .ok_or_else(|| broken("its hard state cannot be read"))?,
        };
        let truncated = match state(format::TRUNCATED_KEY) {
            None => EntryId::default(),
            Some(bytes) => format::decode_id(&bytes)
                .ok_or_else(|| broken("the beginning of its log cannot be read"))?,
        };
        let mut loaded = load(engine, id)?;
        let is_older = |state: &RegionState| {
            local.region.peers.is_empty()
                && state.region.peer(local.peer.id).is_none()
                && state.region.epoch.conf_ver < local.region.epoch.conf_ver
        };
        if loaded.take_if(|(_, state)| is_older(state)).is_some() {
            self.out.tasks.push(Task::Destroy { region: id });
        }
        if loaded.is_none() && truncated == FIRST && !local.region.peers.is_empty() {
            // The engine has lost a split or a snapshot. The region would begin without some of its keys.
            if local.region.epoch.version > proto::peer::Epoch::FIRST.version {
                return Err(broken("the engine has lost the split or snapshot that created it"));
            }
            mark!("the engine is told of a first region");
            self.create_in_engine(local.region.clone());
        }
        let (applied, RegionState { region, membership, merge, .. }) =
            loaded.unwrap_or_else(|| {
                let applied = AppliedState { id: truncated.min(FIRST), time: 0 };
                (applied, RegionState::new(local.region.clone()))
            });
        let AppliedState { id: applied, time } = applied;
        if applied.index < truncated.index {
            return Err(broken("the engine lacks entries that are cut off the log"));
        }
        let named = report.faulty.iter().filter(|it| it.group == group).map(|it| Index(it.index));
        let faulty =
            named.filter(|it| *it > truncated.index && self.is_damaged(group, *it)).collect();
        let knows_terms = report.given_up.is_empty();
        let mut start = Start { truncated, hard_state, membership, faulty, knows_terms };
        let me = region.peer(local.peer.id).unwrap_or(local.peer);
        let local = LocalState::alive(me, region);
        if !self.log_reaches(group, truncated, applied) {
            mark!("a log is begun anew after its snapshot");
            write(restart_log(group, &mut start, &local, applied))?;
        }
        let mut peer = peer(self, local, start, applied)?;
        peer.clock.executed(time);
        peer.merge = merge;
        let was_removed = peer.was_removed();
        self.insert(peer);
        if was_removed {
            mark!("a removal is finished at the start");
            self.destroy(id);
        }
        Ok(())
    }

    /// Opens a region that was removed from this store, or merged into another one. Returns `false` if it was not.
    fn open_gone(&mut self, id: RegionId, local: &LocalState, engine: &dyn Engine) -> Result<bool> {
        let merged_into = engine.get(Cf::Raft, &format::region_key(id, b'm'))?;
        if local.tombstone {
            if merged_into.is_some() || load(engine, id)?.is_some() {
                mark!("a removed region's data goes at the start");
                self.discard(id);
            }
            self.tombstones.insert(id, local.clone());
            return Ok(true);
        }
        let Some(into) = merged_into else { return Ok(false) };
        mark!("a merge is finished at the start");
        let into = format::unpack(&into)
            .ok_or_else(|| Error::inconsistent(id, "its target cannot be read"))?;
        self.tombstones.insert(id, LocalState { region: into, ..local.clone() });
        self.bury(id);
        Ok(true)
    }

    /// Whether an entry that recovery reports as damaged still is: it may have been overwritten since.
    fn is_damaged(&self, group: GroupId, index: Index) -> bool {
        let read = self.reader.fetch(group, index.0..index.next().0, u64::MAX);
        matches!(read, Err(wal::Error::Faulty { .. } | wal::Error::Entry { .. }))
    }

    /// Whether a region's log continues from the engine's applied entry.
    fn log_reaches(&self, group: GroupId, truncated: EntryId, applied: EntryId) -> bool {
        applied == truncated
            || self.reader.term(group, applied.index.0).map(Term) == Some(applied.term)
    }

    /// Begins the logs of regions that a split has created in the engine, and refuses others that are
    /// missing in the log.
    fn check_unknown_regions(&mut self, engine: &dyn Engine) -> Result<()> {
        let view = engine.view()?;
        for key in view.keys(Cf::Raft, format::all_region_keys(), Direction::Forward) {
            let Some((region, _)) = format::decode_region_key(&key?) else { continue };
            if self.peers.contains_key(&region) || self.tombstones.contains_key(&region) {
                continue;
            }
            let split = load(engine, region)?.filter(|(applied, state)| {
                applied.id == FIRST
                    && state.region.epoch.version > proto::peer::Epoch::FIRST.version
                    && !self.overlaps(&state.region)
            });
            let Some((applied, state)) = split else {
                return Err(Error::inconsistent(region, "the engine has it and the log has not"));
            };
            let Some(me) = state.region.peer_on(self.config.store) else {
                self.discard(region);
                continue;
            };
            mark!("a region begins at the start, since a crash followed the split");
            self.begin(
                state.region,
                me,
                HardState { term: FIRST.term, vote: None, commit: FIRST.index },
            )?;
            if let Some(peer) = self.peers.get_mut(&region) {
                peer.clock.executed(applied.time);
            }
        }
        Ok(())
    }
}

/// Restarts a region's log after the snapshot in the engine. Returns the writes.
fn restart_log(
    group: GroupId,
    start: &mut Start,
    local: &LocalState,
    applied: EntryId,
) -> LogBatch<LogEntry> {
    start.truncated = applied;
    start.faulty.clear();
    // The snapshot came from a leader of that term or a later one.
    start.hard_state = match start.hard_state {
        HardState { term, .. } if term < applied.term => {
            HardState { term: applied.term, vote: None, commit: applied.index }
        }
        state => HardState { commit: applied.index, ..state },
    };
    let mut batch = LogBatch::new();
    batch.clean(group);
    batch.put(group, format::LOCAL_KEY, format::pack(local));
    batch.put(group, format::TRUNCATED_KEY, format::encode_id(applied));
    batch.put(group, format::HARD_STATE_KEY, format::encode_hard_state(start.hard_state));
    batch
}

/// Whether a log has an owner, and so was a store's before.
#[must_use]
pub fn is_begun(reader: &WalReader<LogEntry>) -> bool {
    reader.get(format::STORE_GROUP, format::IDENT_KEY).is_some()
}

/// Creates a peer.
pub(crate) fn peer<M: StateMachine>(
    store: &mut Store<M>,
    local: LocalState,
    start: Start,
    applied: EntryId,
) -> Result<Peer<M::Local>> {
    let region = local.region.id;
    let rng = SmallRng::seed_from_u64(store.rng.next_u64());
    let mut storage = PeerStorage::new(store.reader.clone(), region, start);
    storage.may_wait = !store.defers_log_reads;
    let config = store.config.raft(local.peer.id, applied.index);
    let node = Node::new(config, storage, rng);
    let mut node = node.map_err(|source| Error::Raft { region, source })?;
    node.storage_mut().started();
    store.next_token += 1;
    Ok(Peer::new(local.region, (local.peer, store.next_token), node, applied))
}

/// Returns the task that creates a new region in the engine.
fn create_task<M: StateMachine>(region: Region) -> Task<M> {
    Task::Create { state: RegionState::new(region), applied: AppliedState { id: FIRST, time: 0 } }
}

/// Checks the owner of the log, or takes ownership of a new one.
fn check_ident(
    config: &Config,
    reader: &WalReader<LogEntry>,
    write: &mut impl FnMut(LogBatch<LogEntry>) -> wal::Result<()>,
) -> Result<()> {
    let wanted = Ident { cluster_id: config.cluster_id, store: config.store };
    let name = |it: Ident| format!("store {} of cluster {}", it.store, it.cluster_id);
    match reader.get(format::STORE_GROUP, format::IDENT_KEY) {
        Some(bytes) => match format::unpack(&bytes) {
            Some(found) if found == wanted => Ok(()),
            Some(found) => Err(Error::WrongStore { found: name(found), wanted: name(wanted) }),
            None => Err(Error::WrongStore {
                found: "a store that cannot be told".to_owned(),
                wanted: name(wanted),
            }),
        },
        None => {
            let mut batch = LogBatch::new();
            batch.put(format::STORE_GROUP, format::IDENT_KEY, format::pack(&wanted));
            Ok(write(batch)?)
        }
    }
}
