//! All regions of a store: [`Store`].

mod admin;
mod compact;
mod confirm;
mod consistency;
mod deliver;
mod feedback;
mod gone;
mod hibernate;
mod intake;
mod link;
mod log_reads;
mod merge;
mod output;
mod repair;
mod sending;
mod shards;
mod split;
mod tick;
mod vouch;
mod waking;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use mark::mark;
use proto::peer::{Epoch, LeaderHint, PeerMessage, Region, RegionError, RegionId, StoreId};
use raft::{Index, NodeId, RoleKind, Term};
use rand::rngs::SmallRng;
use wal::WalReader;

use crate::backlog::Backlog;
use crate::config::Config;
use crate::entry::LogEntry;
use crate::format::LocalState;
use crate::links::Links;
use crate::log_read::LogRead;
use crate::machine::StateMachine;
use crate::notices::Notices;
use crate::peer::Peer;
use crate::peers::{Peers, RegionSet};
use crate::proposals::{Failed, QueuedCommand, Tag};
use crate::quota::Quota;
use crate::reads::ReadRequest;
use crate::ready::{Alarm, Ready};
use crate::rounds::Rounds;
use crate::shard::{NextWrite, Portion, ShardState};
use crate::sharding::Sharding;
use crate::stall::Stall;
use crate::status::{Metrics, RegionStatus};
use crate::task::Task;
use crate::task_gate::TaskGate;
use sending::Turns;
use split::Early;
use waking::Waking;

/// A command to be replicated in a region.
#[derive(Clone, Debug)]
pub struct Proposal<L> {
    /// The caller's tag, unique among unanswered commands.
    pub tag: u64,
    /// The region.
    pub region: RegionId,
    /// The region's epoch as the caller knows it.
    pub epoch: Epoch,
    /// The keys that it touches.
    pub keys: KeySpan,
    /// The replicated command, which every replica's state machine executes.
    pub command: Bytes,
    /// Local part of the command, for this store's state machine.
    pub local: Option<L>,
    /// Ticks until it is given up, at least 1.
    pub deadline_ticks: u32,
}

/// Bounds of the keys that a command touches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpan {
    /// The smallest key.
    pub first: Bytes,
    /// Upper bound: the largest key, the key after it, or none.
    pub last: Bound<Bytes>,
}

impl KeySpan {
    /// Returns the span of one key.
    #[must_use]
    pub fn of(key: Bytes) -> KeySpan {
        KeySpan { first: key.clone(), last: Bound::Included(key) }
    }

    /// Returns an empty span in a region.
    #[must_use]
    pub fn none_in(region: &Region) -> KeySpan {
        KeySpan { first: region.start.clone(), last: Bound::Excluded(region.start.clone()) }
    }

    /// Returns a bound of the span that is outside of the region, if any.
    #[must_use]
    pub fn outside(&self, region: &Region) -> Option<Bytes> {
        if self.first < region.start {
            return Some(self.first.clone());
        }
        let last = match &self.last {
            Bound::Included(last) => (!region.contains(last)).then(|| last.clone()),
            Bound::Excluded(end) => {
                (!region.covers(&self.first, Some(end))).then(|| region.end.clone())
            }
            Bound::Unbounded => (!region.end.is_empty()).then(|| region.end.clone()),
        };
        let first = (!region.end.is_empty() && self.first > region.end).then(|| self.first.clone());
        first.or(last)
    }
}

/// All regions of a store. The crate's page describes how it is driven.
#[derive(Debug)]
pub struct Store<M: StateMachine> {
    pub(crate) config: Config,
    pub(crate) reader: WalReader<LogEntry>,
    pub(crate) rng: SmallRng,
    /// Ticks since it was opened.
    tick: u64,
    /// Time of the store's clock, in the unit of the state machine.
    now: u64,
    pub(crate) peers: Peers<M::Local>,
    /// Regions that do not hibernate: those that ticks visit.
    pub(crate) active: RegionSet,
    /// Regions that this store led at their last output.
    led: BTreeSet<RegionId>,
    /// Regions in which damaged data was found since the start, repaired or not.
    once_damaged: BTreeSet<RegionId>,
    /// The region from which on those that hibernate are asked next whether they are still members.
    check_from: RegionId,
    /// Regions with data on this store, by their first key.
    pub(crate) ranges: BTreeMap<Bytes, RegionId>,
    pub(crate) tombstones: BTreeMap<RegionId, LocalState>,
    /// Retired regions whose last entries are being applied, each with the region that takes its keys.
    finishing: BTreeMap<RegionId, RegionId>,
    /// Messages to regions that may split off.
    early: BTreeMap<RegionId, Early>,
    /// Tick at which a region last split off here.
    split_tick: u64,
    /// Removed regions whose data the applier is removing.
    pub(crate) destroying: BTreeSet<RegionId>,
    pub(crate) addresses: BTreeMap<StoreId, String>,
    links: Links,
    notices: Notices,
    rounds: Rounds,
    waking: Waking,
    turns: Turns,
    /// Regions that may be receiving or installing a snapshot.
    receivers: BTreeSet<RegionId>,
    /// Regions whose proposals wait for the end of the log write with this number.
    paced: (Vec<RegionId>, u64),

    /// Regions that may have output.
    pub(crate) dirty: RegionSet,
    /// Accumulating output.
    pub(crate) out: Ready<M>,
    /// Accumulating writes, after those in `out`.
    pub(crate) log: NextWrite,
    /// Tasks of the applier once `log` is durable.
    pub(crate) after_write: Vec<Task<M>>,
    /// Log writes in flight, oldest first.
    writes: VecDeque<Write<M>>,
    stall: Stall,
    quota: Quota,
    /// Number of the last log write.
    number: u64,
    /// Entries of followers that the applier gets later.
    backlog: Backlog<M>,
    /// Tasks that wait for the logs of new peers.
    task_gate: TaskGate<M>,
    /// Whether the driver reads old entries for lagging followers, and the reads that it has not taken.
    pub(crate) defers_log_reads: bool,
    log_reads: Vec<LogRead>,
    shards: Vec<ShardState<M>>,
    /// `None` with a single shard.
    sharding: Option<Sharding>,
    pub(crate) next_token: u64,
    /// Regions whose logs may be truncated after the next flush of the engine.
    compacting: BTreeSet<RegionId>,
    /// Whether a flush of the engine is in flight.
    is_flushing: bool,
    metrics: Metrics,
}

/// A log write in flight.
#[derive(Debug)]
struct Write<M: StateMachine> {
    number: u64,
    /// Bytes that were taken from leaders before those that it holds.
    received_before: u64,
    portions: Vec<Portion>,
    promises: Vec<PeerMessage>,
    tasks: Vec<Task<M>>,
}

impl<M: StateMachine> Store<M> {
    pub(crate) fn new(config: Config, reader: WalReader<LogEntry>, rng: SmallRng) -> Store<M> {
        Store {
            config,
            reader,
            rng,
            tick: 0,
            now: 0,
            peers: Peers::new(1),
            active: RegionSet::new(1),
            led: BTreeSet::new(),
            once_damaged: BTreeSet::new(),
            check_from: RegionId(0),
            ranges: BTreeMap::new(),
            tombstones: BTreeMap::new(),
            finishing: BTreeMap::new(),
            early: BTreeMap::new(),
            split_tick: 0,
            destroying: BTreeSet::new(),
            addresses: BTreeMap::new(),
            links: Links::default(),
            notices: Notices::default(),
            rounds: Rounds::default(),
            waking: Waking::default(),
            turns: Turns::default(),
            receivers: BTreeSet::new(),
            paced: (Vec::new(), 0),
            stall: Stall::default(),
            quota: Quota::default(),
            dirty: RegionSet::new(1),
            out: Ready::default(),
            log: NextWrite::default(),
            after_write: Vec::new(),
            writes: VecDeque::new(),
            number: 0,
            backlog: Backlog::default(),
            task_gate: TaskGate::default(),
            defers_log_reads: false,
            log_reads: Vec::new(),
            shards: vec![ShardState::new(0)],
            sharding: None,
            next_token: 0,
            compacting: BTreeSet::new(),
            is_flushing: false,
            metrics: Metrics::default(),
        }
    }

    // Inputs.

    /// Sets the time of this store's clock, in the unit of the state machine. It never goes back.
    pub fn set_time(&mut self, now: u64) {
        self.now = self.now.max(now);
    }

    /// Has the applier remove the stale ones of these derived keys; see [`StateMachine::collect`].
    pub fn collect_stale(&mut self, derived: Vec<Bytes>) {
        self.out.tasks.push(Task::Collect(derived));
    }

    /// Proposes a command. Its answer always comes in [`Ready::answers`].
    pub fn propose(&mut self, proposal: Proposal<M::Local>) {
        let Proposal { tag, region, epoch, keys, command, local, deadline_ticks } = proposal;
        let bytes = command.len();
        let deadline = self.tick + u64::from(deadline_ticks) + 1;
        self.wake(region);
        match self.check_proposal(region, epoch, &keys, bytes) {
            Err(error) => self.fail(vec![(tag, error)]),
            Ok(peer) => {
                let tag = Tag { tag, deadline };
                peer.proposals.gather(QueuedCommand { tag, epoch, command, local });
                self.metrics.commands += 1;
                self.pace(region);
            }
        }
    }

    /// Stops waiting for the proposed commands of a region whose tags pass a test. Unless they are applied first, the next
    /// tick answers them as [undetermined](RegionError::Undetermined).
    pub fn end_waits(&mut self, region: RegionId, is_over: impl Fn(u64) -> bool) {
        if let Some(peer) = self.peers.get_mut(&region) {
            peer.proposals.end_waits(is_over);
        }
    }

    /// Requests a linearizable read. Its tag comes in [`Ready::reads`] once the engine may be read, or
    /// in [`Ready::answers`] with an error.
    pub fn read(
        &mut self,
        tag: u64,
        region: RegionId,
        epoch: Epoch,
        keys: &KeySpan,
        deadline_ticks: u32,
    ) {
        let limit = self.config.reads_max;
        let fits_round = self.confirms_by_links() && self.rounds.len() < limit;
        let checked = self.check(region, epoch, keys).and_then(|peer| {
            let busy = || RegionError::ServerIsBusy { reason: "too many reads wait".to_owned() };
            (peer.reads.len() < limit).then_some(()).ok_or_else(busy)
        });
        let tag = Tag { tag, deadline: self.tick + u64::from(deadline_ticks) + 1 };
        let request = ReadRequest { tag, epoch, time: 0 };
        match checked {
            Ok(()) if fits_round => self.rounds.gather(region, request),
            Ok(()) => self.read_in_group(region, request),
            Err(error) => {
                self.wake(region);
                self.fail(vec![(tag.tag, error)]);
            }
        }
    }

    /// Sets the client address of a store, for leader hints. A peer that does not know whether it is
    /// still a member asks these stores.
    pub fn set_address(&mut self, store: StoreId, address: String) {
        self.addresses.insert(store, address);
    }

    // Views.

    /// Returns the id of this store.
    #[must_use]
    pub fn id(&self) -> StoreId {
        self.config.store
    }

    /// Returns a reader of the log of all regions.
    #[must_use]
    pub fn log_reader(&self) -> WalReader<LogEntry> {
        self.reader.clone()
    }

    /// Returns the maximum size of a replicated command in bytes.
    #[must_use]
    pub fn entry_bytes_max(&self) -> usize {
        self.config.entry_bytes_max
    }

    /// Returns the region of a key, if it is on this store.
    #[must_use]
    pub fn region_of(&self, key: &[u8]) -> Option<&Region> {
        let (_, id) =
            self.ranges.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        self.region(*id).filter(|region| region.contains(key))
    }

    /// Returns a region on this store.
    #[must_use]
    pub fn region(&self, id: RegionId) -> Option<&Region> {
        self.peers.get(&id).map(|peer| &peer.region)
    }

    /// Whether this store leads a region, as far as it knows.
    #[must_use]
    pub fn is_leader(&self, region: RegionId) -> bool {
        self.peers.get(&region).is_some_and(|peer| peer.node.is_leader())
    }

    /// Returns the term in which this store leads a region; `None` if it does not.
    #[must_use]
    pub fn leading_term(&self, region: RegionId) -> Option<Term> {
        let peer = self.peers.get(&region).filter(|peer| peer.node.is_leader());
        peer.map(|peer| peer.node.term())
    }

    /// Returns the known leader of a region. While there is none, it is the candidate that has this peer's
    /// vote: what is sent to it arrives with the vote, and need not wait for its first entry.
    #[must_use]
    pub fn leading_peer(&self, region: RegionId) -> Option<proto::peer::Peer> {
        let peer = self.peers.get(&region)?;
        peer.find(peer.node.leader().or_else(|| peer.node.awaited_leader())?)
    }

    /// Returns the number of ticks since this store's peer of a region heard a leader, without those in
    /// which the region hibernated; 0 if it leads, or is not here.
    #[must_use]
    pub fn silent_ticks(&self, region: RegionId) -> u32 {
        self.peers.get(&region).map_or(0, |peer| peer.silent_ticks)
    }

    /// Whether this store's peer of a region is a candidate that waits for votes.
    #[must_use]
    pub fn is_candidate(&self, region: RegionId) -> bool {
        self.peers.get(&region).is_some_and(|peer| peer.node.role() == RoleKind::Candidate)
    }

    /// Returns the known leader of a region with the client address of its store.
    #[must_use]
    pub fn leader(&self, region: RegionId) -> Option<LeaderHint> {
        let leader = self.leading_peer(region)?;
        Some(LeaderHint { peer: leader, address: self.addresses.get(&leader.store).cloned() })
    }

    /// Returns the index up to which a region can be read here; 0 if it is not on this store, or a
    /// snapshot is being installed.
    #[must_use]
    pub fn readable_index(&self, region: RegionId) -> raft::Index {
        let peer = self.peers.get(&region).filter(|peer| !peer.is_installing());
        peer.map_or(raft::Index(0), |peer| peer.applied.index)
    }

    /// Returns the time of a region: on its leader the one at which commands are executed now.
    #[must_use]
    pub fn time(&self, region: RegionId) -> u64 {
        self.peers.get(&region).map_or(self.now, |peer| peer.clock.read(self.now))
    }

    /// Returns the time of the last command of a region in the engine.
    #[must_use]
    pub fn executed_time(&self, region: RegionId) -> u64 {
        self.peers.get(&region).map_or(0, |peer| peer.clock.last_executed())
    }

    /// Returns the status of a region.
    #[must_use]
    pub fn status(&self, region: RegionId) -> Option<RegionStatus> {
        let peer = self.peers.get(&region)?;
        Some(RegionStatus {
            region: peer.region.clone(),
            peer: peer.me,
            role: peer.node.role(),
            leader: peer.node.leader().and_then(|id| peer.find(id)),
            term: peer.node.term(),
            committed: peer.node.committed(),
            applied: peer.applied,
            truncated: peer.node.storage().truncated,
            last: peer.node.last(),
            damaged: peer.node.storage().damaged().to_vec(),
            is_data_damaged: peer.repair.is_some(),
            proposals: peer.proposals.len(),
            reads: peer.reads.len(),
        })
    }

    /// Returns the match index of each peer of a region; empty if this store does not lead it.
    #[must_use]
    pub fn matched(&self, region: RegionId) -> Vec<(NodeId, Index)> {
        let progress = self.peers.get(&region).map(|peer| peer.node.status().progress);
        progress.unwrap_or_default().iter().map(|it| (it.id, it.matched)).collect()
    }

    /// Returns all regions on this store, by id.
    pub fn regions(&self) -> impl ExactSizeIterator<Item = RegionId> + '_ {
        self.peers.ids().iter().copied()
    }

    /// Returns the regions that this store leads, by id, as of the last [`Store::ready`].
    pub fn led_regions(&self) -> impl ExactSizeIterator<Item = RegionId> + '_ {
        self.led.iter().copied()
    }

    /// Whether a region with data on this store has some of the keys of `other`.
    #[must_use]
    pub fn overlaps(&self, other: &Region) -> bool {
        self.overlapping(other).next().is_some()
    }

    /// Returns those regions, the last one first.
    fn overlapping<'a>(&'a self, other: &'a Region) -> impl Iterator<Item = &'a Region> {
        let end =
            if other.end.is_empty() { Bound::Unbounded } else { Bound::Excluded(&*other.end) };
        let before = self.ranges.range::<[u8], _>((Bound::Unbounded, end)).rev();
        before.map_while(|(_, id)| self.region(*id).filter(|region| region.overlaps(other)))
    }

    /// Returns counters and sizes. It visits every region.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let leaders = self.led.len() as u64;
        let regions = self.peers.ids().len() as u64;
        let hibernating = regions - self.active.len() as u64;
        let damaged =
            self.once_damaged.iter().filter(|it| self.is_data_damaged(**it)).count() as u64;
        Metrics { regions, leaders, hibernating, damaged, ..self.metrics }
    }

    /// Returns the number of truncations of logs since it was opened.
    #[must_use]
    pub fn compactions(&self) -> u64 {
        self.metrics.compactions
    }

    /// Asserts the invariants that hold after every input.
    ///
    /// # Panics
    /// If one does not hold: a bug of this crate.
    pub fn assert_invariants(&self) {
        for peer in self.peers.unordered() {
            let id = &peer.region.id;
            peer.node.assert_invariants();
            let truncated = peer.node.storage().truncated.index;
            assert!(truncated <= peer.applied.index, "region {id}: cut off beyond what is applied");
            assert!(peer.applied.index <= peer.node.committed(), "region {id}: applied too much");
            let is_active = peer.hibernation.since.is_none();
            assert!(is_active == self.active.contains(id), "region {id}: half asleep");
        }
    }

    // Checks.

    /// Validates a request, and returns its peer.
    fn check(
        &mut self,
        region: RegionId,
        epoch: Epoch,
        keys: &KeySpan,
    ) -> Result<&mut Peer<M::Local>, RegionError> {
        let not_found = RegionError::RegionNotFound { region };
        let peer = self.peers.get_mut(&region).ok_or(not_found)?;
        if !peer.node.is_leader() {
            return Err(peer.not_leader());
        }
        if peer.is_merged_away() {
            mark!("a region that is merged into another one serves nobody");
            return Err(RegionError::NotLeader { region, leader: None });
        }
        peer.check_epoch(epoch)?;
        match keys.outside(&peer.region) {
            Some(key) => {
                mark!("a key of another region is refused");
                Err(RegionError::KeyNotInRegion { key, region: Box::new(peer.region.clone()) })
            }
            None => Ok(peer),
        }
    }

    fn check_proposal(
        &mut self,
        region: RegionId,
        epoch: Epoch,
        keys: &KeySpan,
        bytes: usize,
    ) -> Result<&mut Peer<M::Local>, RegionError> {
        let limit = self.config.entry_bytes_max;
        if bytes > limit {
            let (bytes, limit) = (bytes as u64, limit as u64);
            return Err(RegionError::RaftEntryTooLarge { bytes, limit });
        }
        let proposals_max = self.config.proposals_max;
        let peer = self.check(region, epoch, keys)?;
        if peer.proposals.len() >= proposals_max {
            return Err(RegionError::ServerIsBusy { reason: "too many commands wait".to_owned() });
        }
        Ok(peer)
    }

    /// Answers requests with their errors.
    fn fail(&mut self, failed: Vec<Failed>) {
        // Any shard can, since no peer is involved.
        self.shard(RegionId(0)).0.fail(failed);
    }

    /// Sets the state of a region.
    pub(crate) fn set_region(&mut self, region: Region) {
        let id = region.id;
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.is_initialised() {
            self.ranges.remove(&peer.region.start);
        }
        if peer.region.epoch.version != region.epoch.version {
            peer.void_comparison();
        }
        peer.region = region;
        // It may have become a voter.
        peer.me = peer.region.peer(peer.me.id).unwrap_or(peer.me);
        if peer.is_initialised() {
            self.ranges.insert(peer.region.start.clone(), id);
        }
        self.out.region_changes.push(id);
    }

    fn alarm(&mut self, region: RegionId, message: impl Into<String>) {
        self.out.alarms.push(Alarm { region, message: message.into(), must_stop: false });
    }
}
