//! A store of a leaderless cluster: [`Store`].

mod admin;
mod exchange;
mod fill;
mod gossip;
mod handoff;
mod reads;
mod reap;
mod replica;
mod requests;
mod search;
mod writes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engine::{Engine, Range};
use proto::dynamo::{Message, State};
use proto::peer::StoreId;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::object::{Object, digest};
use crate::options::Options;
use crate::ready::{Ready, Write as EngineWrite};
use crate::ring::{Partitions, key_of, place_of};
use crate::storage::{Local, Storage, objects};
use crate::tree::HashTree;

pub use admin::{Plan, Refusal};

use fill::Fill;
use gossip::Detector;
use handoff::Handoff;
use reads::{Read, Repair};
use reap::Reap;
use requests::Forwarded;
use search::Search;
use writes::Write;

/// A store of a leaderless cluster. The crate's page describes how it is driven.
#[derive(Debug)]
pub struct Store {
    options: Options,
    rng: SmallRng,
    /// Time in milliseconds.
    now: u64,
    /// Ticks since it was opened.
    tick: u64,
    storage: Storage,
    local: Local,
    /// Hash trees of the partitions with data, also of those that belong to others.
    trees: BTreeMap<u16, HashTree>,
    /// The store with which the last exchange of hashes may have left differences.
    resume_with: Option<StoreId>,
    detector: Detector,

    /// Number of the last question to another store.
    last_id: u64,
    /// Number of requests that this store coordinates and has not answered.
    unanswered: usize,
    reads: BTreeMap<u64, Read>,
    searches: BTreeMap<u64, Search>,
    repairs: BTreeMap<u64, Repair>,
    writes: BTreeMap<u64, Write>,
    /// Requests that another store coordinates.
    forwarded: BTreeMap<u64, Forwarded>,
    /// Partitions of which data is missing.
    fills: BTreeMap<u16, Fill>,
    /// Pages of other stores' objects that are on their way to them.
    handoffs: BTreeMap<u64, Handoff>,
    reap: Option<Reap>,
    /// If the last page of old tombstones was full: the number of notes that had been forgotten before it.
    reaps_after: Option<u64>,

    /// Effects of batches that are not durable yet, by number.
    after_write: BTreeMap<u64, Vec<AfterWrite>>,
    /// Messages of this store to itself, which take part in quorums like those of others.
    to_self: VecDeque<Message>,
    out: Ready,
}

/// Effect of a batch once it is durable.
#[derive(Debug)]
enum AfterWrite {
    /// A message that promises it.
    Send(StoreId, Message),
    /// A write of this store goes to the other replicas.
    Replicate(u64),
}

/// Numbers of a store, for operators and tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Objects that it keeps for other stores.
    pub hints: usize,
    /// Partitions of which it still lacks data.
    pub incomplete: usize,
    /// Hashes of all objects by partition, without empty partitions.
    pub roots: BTreeMap<u16, u64>,
}

impl Store {
    /// Opens a store on the data of an engine. All hash trees are made anew, for which it reads every object.
    ///
    /// # Errors
    /// If the engine cannot be read.
    ///
    /// # Panics
    /// If the number of partitions is not a power of two.
    pub fn open(options: Options, engine: Arc<dyn Engine>) -> engine::Result<Store> {
        assert!(options.partitions.is_power_of_two(), "the number of partitions is a power of two");
        let storage = Storage::new(engine);
        let stored = storage.local()?;
        let is_new = stored.is_none();
        let mut rng = SmallRng::seed_from_u64(options.seed);
        let mut store = Store {
            now: 0,
            tick: 0,
            storage,
            local: stored.unwrap_or_default(),
            trees: BTreeMap::new(),
            resume_with: None,
            detector: Detector::default(),
            last_id: rng.random::<u64>() >> 1,
            unanswered: 0,
            reads: BTreeMap::new(),
            searches: BTreeMap::new(),
            repairs: BTreeMap::new(),
            writes: BTreeMap::new(),
            forwarded: BTreeMap::new(),
            fills: BTreeMap::new(),
            handoffs: BTreeMap::new(),
            reap: None,
            reaps_after: None,
            after_write: BTreeMap::new(),
            to_self: VecDeque::new(),
            out: Ready::default(),
            options,
            rng,
        };
        store.begin(is_new);
        let view = store.engine().view()?;
        for found in objects(&*view, Range::all()) {
            let (place, object) = found?;
            store.count(&place, None, Some(&object));
        }
        Ok(store)
    }

    /// Sets the time in milliseconds, which decides what was written last and when tombstones may go. It never
    /// goes back.
    pub fn set_time(&mut self, now: u64) {
        self.now = self.now.max(now);
    }

    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) {
        self.tick += 1;
        // since 5b: requests have deadlines
        self.tick_requests();
        self.tick_detector();
        // since 5c: missing data is fetched, that of others is handed over, replicas are compared
        if self.partitions().is_some() {
            self.tick_fills();
            self.tick_handoffs();
            self.tick_exchange();
            self.tick_reap();
            self.tick_leaving();
        }
    }

    /// Handles a message from another store.
    pub fn step(&mut self, from: StoreId, message: Message) {
        if !self.is_of_this_cluster(from, &message) {
            return;
        }
        if self.step_gossip(from, &message) || self.partitions().is_none() || self.is_removed() {
            return;
        }
        match message {
            Message::Forward { id, ticks, request } => self.forward(from, id, ticks, &request),
            Message::Forwarded { id, outcome } => self.forwarded(id, &outcome),
            Message::Read { id, key } => self.serve_read(from, id, &key),
            Message::Found { id, object, .. } if self.searches.contains_key(&id) => {
                self.searched(from, id, &object);
            }
            Message::Found { id, object, is_complete } => self.found(from, id, object, is_complete),
            Message::Push { id, early, objects } => self.receive(from, id, early, &objects),
            Message::Pushed { id, receipt } => self.pushed(from, id, receipt),
            Message::Fetch { partition, after } => self.serve_page(from, partition, after),
            Message::Page { partition, after, objects, next } => {
                self.receive_page(from, partition, &after, &objects, next);
            }
            Message::Hashes { nodes } => self.compare(from, &nodes),
            Message::Digests { partition, leaf, digests } => {
                self.compare_leaf(from, partition, leaf, &digests);
            }
            Message::Want { keys } => self.serve_wanted(from, &keys),
            Message::Reap { id, tombstones } => self.serve_reap(from, id, &tombstones),
            Message::Reapable { id, keys } => self.reapable(from, id, &keys),
            Message::Forget { tombstones } => self.forget(&tombstones),
            Message::Ping { .. }
            | Message::PingRequest { .. }
            | Message::Ack { .. }
            | Message::State { .. } => {}
        }
    }

    /// Records that the batches up to this number are durable.
    pub fn written(&mut self, number: u64) {
        self.storage.written(number);
        let later = self.after_write.split_off(&(number + 1));
        for effect in std::mem::replace(&mut self.after_write, later).into_values().flatten() {
            match effect {
                AfterWrite::Send(to, message) => self.send(to, message),
                AfterWrite::Replicate(write) => self.replicate(write),
            }
        }
    }

    /// Whether [`Store::ready`] would return work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        self.storage.has_batch() || !self.to_self.is_empty() || !self.out.is_empty()
    }

    /// Returns the accumulated work.
    pub fn ready(&mut self) -> Ready {
        while let Some(message) = self.to_self.pop_front() {
            self.step(self.id(), message);
        }
        if self.storage.has_batch() {
            let (number, batch) = self.storage.take_batch();
            self.out.write = Some(EngineWrite { number, batch });
        }
        std::mem::take(&mut self.out)
    }

    /// Whether a request has no outcome yet.
    #[must_use]
    pub fn has_requests(&self) -> bool {
        self.forwarded.len() + self.reads.len() + self.searches.len() + self.writes.len() > 0
    }

    /// Returns what it knows of the cluster.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.local.state
    }

    /// Returns its numbers.
    #[must_use]
    pub fn status(&self) -> Status {
        let owned = (0..self.partitions().map_or(0, |it| it.count)).filter(|it| self.owns(*it));
        let roots = self.trees.iter().filter(|(_, tree)| tree.objects > 0);
        Status {
            hints: self.hints(),
            incomplete: owned.filter(|it| !self.local.complete.contains(it)).count(),
            roots: roots.filter_map(|(it, tree)| Some((*it, tree.hash(0)?))).collect(),
        }
    }

    /// Returns this store's own replica of an object, durable or not.
    pub fn replica(&mut self, key: &[u8]) -> Object {
        self.record(&place_of(key)).object
    }

    /// Returns the number of objects that it keeps for other stores: the `objects` of the hash
    /// trees of all partitions that it does not own (`owns`).
    fn hints(&self) -> usize {
        // stage 5c
        let foreign = self.trees.iter().filter(|(partition, _)| !self.owns(**partition));
        foreign.map(|(_, tree)| tree.objects).sum()
    }

    /// Returns whether it accepts writes of a partition: always for its own, and for others while
    /// it has fewer than `hints_max` hints.
    fn takes(&self, partition: u16) -> bool {
        // before 5c: true
        self.owns(partition) || self.hints() < self.options.hints_max
    }

    /// Returns the id of this store.
    #[must_use]
    pub fn id(&self) -> StoreId {
        self.options.store
    }

    /// Returns its engine, which has the durable objects.
    #[must_use]
    pub fn engine(&self) -> &dyn Engine {
        self.storage.engine()
    }

    fn send(&mut self, to: StoreId, message: Message) {
        match to == self.id() {
            true => self.to_self.push_back(message),
            false => self.out.messages.push((to, message)),
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the division of the ring; `None` before it is known.
    fn partitions(&self) -> Option<Partitions> {
        let count = u16::try_from(self.local.state.ring.replicas.len()).ok()?;
        (count > 0).then_some(Partitions { count })
    }

    fn partition_of(&self, place: &[u8]) -> u16 {
        self.partitions().map_or(0, |partitions| partitions.locate(place).0)
    }

    /// Returns the stores of a partition.
    fn replicas(&self, partition: u16) -> &[StoreId] {
        self.local.state.ring.replicas.get(usize::from(partition)).map_or(&[], Vec::as_slice)
    }

    /// Whether a partition belongs to this store.
    fn owns(&self, partition: u16) -> bool {
        self.replicas(partition).contains(&self.id())
    }

    /// Records the change of an object in the hash tree of its partition, creating the tree if
    /// needed.
    ///
    /// `Partitions::locate` gives the partition and the leaf; do nothing while the ring is unknown.
    /// Pass the `digest` of the user's key (`key_of`) and the encoded object, before and after, to
    /// `HashTree::replace`. An absent object, or one that encodes as empty, has no digest.
    fn count(&mut self, place: &Bytes, old: Option<&Object>, new: Option<&Object>) {
        // before 5c: let _ = (place, old, new);
        let Some(partitions) = self.partitions() else { return };
        let (partition, leaf) = partitions.locate(place);
        let key = key_of(place);
        let digest = |object: Option<&Object>| {
            let bytes = object.map(Object::encode).filter(|bytes| !bytes.is_empty())?;
            Some(digest(&key, &bytes))
        };
        let (old, new) = (digest(old), digest(new));
        self.trees.entry(partition).or_insert_with(HashTree::new).replace(leaf, old, new);
    }

    /// Stops the store, since its engine failed.
    fn fail(&mut self, error: &engine::Error) {
        self.out.stop.get_or_insert_with(|| format!("the engine failed: {error}"));
    }
}
