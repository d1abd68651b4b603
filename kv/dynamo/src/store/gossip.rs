//! Knowledge of the cluster: gossip, and the failure detector.
//!
//! Every few ticks a store probes another one, in random order, each once a round (SWIM, section 4.3):
//!
//! ```text
//!   Ping ──> silence ──> PingRequest to 3 others ──> silence ──> suspect ──> silence ──> dead
//!                                                                  │
//!                      the store hears of it, raises its incarnation, and is alive again
//! ```
//!
//! A probe carries a hash of all that its sender knows. Where hashes differ, the two stores exchange their
//! states, so news reaches everybody in a logarithmic number of rounds, and stores that agree exchange nothing.
//! Dead stores are probed like others: after a long partition both sides find each other again.
//!
//! The detector is written here and not taken from a library: members, incarnations and the ring are one
//! state, merged by one rule, and a library would keep a second list of members beside it.

use std::collections::BTreeMap;

use proto::dynamo::{Health, Member, Message, Ring, Role, State};
use proto::peer::StoreId;
use rand::seq::{IteratorRandom, SliceRandom};

use super::Store;
use crate::claim::claim;
use crate::members::{digest, merge, wanted};
use crate::options::Start;

/// Number of stores that probe a silent one for another store.
const HELPERS: usize = 3;

/// Failure detector of a store.
#[derive(Debug, Default)]
pub(super) struct Detector {
    /// Stores that remain to be probed in this round.
    round: Vec<StoreId>,
    /// Store that has not answered yet, and the tick of the probe.
    probe: Option<(StoreId, u64)>,
    /// Suspected stores, with the tick since when.
    suspects: BTreeMap<StoreId, u64>,
}

impl Store {
    /// Begins with what was on the disk.
    pub(super) fn begin(&mut self, is_new: bool) {
        let id = self.id();
        if is_new && let Start::Found(founders) = &self.options.start {
            for (store, rack) in founders {
                let mut member = self.member(Role::Member);
                // It says the rest itself.
                (member.rack, member.address, member.incarnation) =
                    (rack.clone(), String::new(), 0);
                self.local.state.members.insert(*store, member);
            }
            let claims = wanted(&self.local.state, self.options.copies, self.options.partitions);
            self.local.state.ring = claim(&self.local.state.ring, &claims);
            let partitions = 0..self.partitions().map_or(0, |it| it.count);
            // Nothing was written yet, so nothing is missing.
            self.local.complete = partitions.filter(|it| self.owns(*it)).collect();
        }
        let mut member = self.member(Role::Joining);
        if let Some(known) = self.local.state.members.get(&id) {
            (member.role, member.role_version) = (known.role, known.role_version);
            member.incarnation = known.incarnation + 1;
        }
        self.local.state.members.insert(id, member);
        self.storage.set_local(&self.local);
    }

    /// Returns what this store says of itself at first.
    fn member(&self, role: Role) -> Member {
        Member {
            rack: self.options.rack.clone(),
            address: self.options.address.clone(),
            role,
            role_version: 1,
            incarnation: 1,
            health: Health::Alive,
        }
    }

    /// Whether this store was removed from the cluster.
    pub(super) fn is_removed(&self) -> bool {
        self.role() == Some(Role::Removed)
    }

    pub(super) fn role(&self) -> Option<Role> {
        self.local.state.members.get(&self.id()).map(|member| member.role)
    }

    /// Whether a message may be handled: it is not the state of another cluster.
    ///
    /// A store that has a ring and knows nobody else may have founded a cluster in the place of a lost disk. Its ring gives
    /// way to that of any store that knows more, and it fetches its partitions like any store without a disk.
    pub(super) fn is_of_this_cluster(&mut self, from: StoreId, message: &Message) -> bool {
        let Message::State { state, .. } = message else { return true };
        let (ours, theirs) = (self.local.state.ring.replicas.len(), state.ring.replicas.len());
        if ours == 0 || theirs == 0 || state.ring == self.local.state.ring {
            return true;
        }
        match (self.local.state.members.len() == 1, state.members.len() == 1) {
            (true, false) if ours == theirs => {
                self.local.complete.clear();
                self.local.state.ring = Ring::default();
                true
            }
            (true, false) => {
                self.out.stop.get_or_insert(format!(
                    "this store has founded a cluster of {ours} partitions, but belongs to one of {theirs}: \
                     start it with an empty folder and --join"
                ));
                false
            }
            (false, true) => {
                self.send_state(from, false);
                false
            }
            _ => ours == theirs,
        }
    }

    /// Sends the state to all living stores, so that an operator's change does not wait for probes.
    pub(super) fn announce(&mut self) {
        self.living_others().into_iter().for_each(|store| self.send_state(store, false));
    }

    /// Handles a message of gossip or of the failure detector. Returns `false` for any other
    /// message.
    ///
    /// - `Ping`: send the sender an `Ack` of this store, with the same `origin`. If its digest
    ///   differs from ours (`digest`), also `send_state` and ask for an answer.
    /// - `PingRequest`: `ping` the target, with the sender as the origin.
    /// - `Ack`: if this store is the origin, end `detector.probe` if it is for that store.
    ///   Otherwise relay the message to its origin.
    /// - `State`: `learn` it. If it wants an answer and our state still differs, `send_state`
    ///   without asking for one, so that the exchange ends.
    pub(super) fn step_gossip(&mut self, from: StoreId, message: &Message) -> bool {
        // stage 5a
        match message {
            Message::Ping { origin, digest: theirs } => {
                self.send(from, Message::Ack { of: self.id(), origin: *origin });
                if *theirs != digest(&self.local.state) {
                    self.send_state(from, true);
                }
            }
            Message::PingRequest { target } => self.ping(*target, from),
            Message::Ack { of, origin } if *origin == self.id() => {
                self.detector.probe.take_if(|(target, _)| target == of);
            }
            Message::Ack { of, origin } => {
                self.send(*origin, Message::Ack { of: *of, origin: *origin });
            }
            Message::State { state, wants_answer } => {
                self.learn(state);
                if *wants_answer && self.local.state != *state {
                    self.send_state(from, false);
                }
            }
            _ => return false,
        }
        true
    }

    fn ping(&mut self, target: StoreId, origin: StoreId) {
        let digest = digest(&self.local.state);
        self.send(target, Message::Ping { origin, digest });
    }

    fn send_state(&mut self, to: StoreId, wants_answer: bool) {
        self.send(to, Message::State { state: self.local.state.clone(), wants_answer });
    }

    /// Merges another store's state into ours with `merge`, and refutes what is wrong about this
    /// store.
    ///
    /// If the result says that this store is not alive, or has another rack or address than
    /// `self.options`, correct that and raise the incarnation by one. Never raise another store's.
    ///
    /// Finish with `changed`, given the state from before, which persists a new ring or new roles.
    fn learn(&mut self, theirs: &State) {
        // stage 5a
        let old = self.local.state.clone();
        merge(&mut self.local.state, theirs);
        let (rack, address) = (&self.options.rack, &self.options.address);
        if let Some(me) = self.local.state.members.get_mut(&self.options.store)
            && (me.health != Health::Alive || me.rack != *rack || me.address != *address)
        {
            me.incarnation += 1;
            me.health = Health::Alive;
            (me.rack, me.address) = (rack.clone(), address.clone());
        }
        self.changed(&old);
    }

    /// Records a change of the state, on disk if it is one of the ring or of roles.
    pub(super) fn changed(&mut self, old: &State) {
        let has_new_ring = self.local.state.ring != old.ring;
        if has_new_ring {
            let id = self.options.store;
            let replicas = &self.local.state.ring.replicas;
            let owns = |it: &u16| replicas[usize::from(*it)].contains(&id);
            // Data that this store hands off may be old by the time it gets the partition back.
            self.local.complete.retain(owns);
            self.restart_fills(&old.ring);
        }
        let roles = |state: &State| -> Vec<(StoreId, u64, Role)> {
            state.members.iter().map(|(id, it)| (*id, it.role_version, it.role)).collect()
        };
        if has_new_ring || roles(&self.local.state) != roles(old) {
            self.storage.set_local(&self.local);
        }
    }

    pub(super) fn tick_detector(&mut self) {
        if self.partitions().is_none() && self.tick.is_multiple_of(self.options.probe_ticks) {
            let contacts = match &self.options.start {
                Start::Join(contacts) => contacts.clone(),
                Start::Found(_) => Vec::new(),
            };
            contacts.into_iter().for_each(|store| self.send_state(store, true));
        }
        match self.detector.probe {
            Some((target, since)) if self.tick - since >= self.options.probe_ticks => {
                self.detector.probe = None;
                self.rumour(target, Health::Alive, Health::Suspect);
            }
            Some((target, since)) if self.tick - since == self.options.probe_ticks / 2 => {
                let others = self.living_others().into_iter().filter(|it| *it != target);
                let helpers = others.sample(&mut self.rng, HELPERS);
                for helper in helpers {
                    self.send(helper, Message::PingRequest { target });
                }
            }
            _ => {}
        }
        if self.detector.probe.is_none() && self.tick.is_multiple_of(self.options.probe_ticks) {
            self.probe_next();
        }
        self.judge_suspects();
    }

    /// Returns the other stores of the cluster.
    pub(super) fn others(&self) -> Vec<StoreId> {
        let members = self.local.state.members.iter();
        let others = members.filter(|(id, it)| **id != self.id() && it.role != Role::Removed);
        others.map(|(id, _)| *id).collect()
    }

    /// Returns the other stores that are alive.
    pub(super) fn living_others(&self) -> Vec<StoreId> {
        self.others().into_iter().filter(|store| self.is_alive(*store)).collect()
    }

    fn probe_next(&mut self) {
        if self.detector.round.is_empty() {
            self.detector.round = self.others();
            self.detector.round.shuffle(&mut self.rng);
        }
        if let Some(target) = self.detector.round.pop() {
            self.detector.probe = Some((target, self.tick));
            self.ping(target, self.id());
            if !self.is_alive(target) {
                // It cannot answer if it knows only a former address of this store.
                self.send_state(target, true);
            }
        }
    }

    /// Tells suspected stores that they are suspected, and declares those dead that do not refute
    /// it in time (the buddy system of Lifeguard; Dadgar et al., 2018, section 4). Called on every
    /// tick.
    ///
    /// Keep `detector.suspects` equal to the members whose health is `Suspect`, whoever suspected
    /// them, each with the tick at which it was first seen so. `send_state` to a suspect at once
    /// and then every `probe_ticks`, asking for an answer.
    ///
    /// News takes longer in a large cluster, so the time limit is `suspicion_ticks` times the
    /// `ilog2` of the number of members plus one. After it, call `rumour` from `Suspect` to `Dead`.
    fn judge_suspects(&mut self) {
        // stage 5a
        let members = &self.local.state.members;
        let is_suspect =
            |id: &StoreId| members.get(id).is_some_and(|it| it.health == Health::Suspect);
        self.detector.suspects.retain(|id, _| is_suspect(id));
        for id in members.keys().filter(|id| is_suspect(id)) {
            self.detector.suspects.entry(*id).or_insert(self.tick);
        }
        let suspects = self.detector.suspects.iter();
        let is_due = |since: u64| (self.tick - since).is_multiple_of(self.options.probe_ticks);
        let to_tell = suspects.filter(|(_, since)| is_due(**since)).map(|(id, _)| *id);
        for store in to_tell.collect::<Vec<_>>() {
            self.send_state(store, true);
        }
        let members = &self.local.state.members;
        let patience = self.options.suspicion_ticks * u64::from((members.len() + 1).ilog2());
        let suspects = self.detector.suspects.iter();
        let late = suspects.filter(|(_, since)| self.tick - **since >= patience);
        for store in late.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.rumour(store, Health::Suspect, Health::Dead);
        }
    }

    /// Changes the health of a store, at the incarnation at which it is known.
    pub(super) fn rumour(&mut self, store: StoreId, from: Health, to: Health) {
        if let Some(member) = self.local.state.members.get_mut(&store)
            && member.health == from
        {
            member.health = to;
        }
    }
}
