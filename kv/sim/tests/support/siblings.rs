//! Clients of leaderless stores, faults while they work, and the checkers of what they saw.
//!
//! Each value is written once, and each write is noted with the values that its client had seen: those it
//! replaces. So it can be told afterwards what must be there, and what must not:
//!
//! - An acknowledged write is there, or one that replaces it, directly or through others.
//! - A value that an acknowledged write replaces is gone.
//! - A counter is between the acknowledged additions and all that may have happened.
//! - A set has what was added, unless a removal was sent, and nothing whose removal was acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use dynamo::{Error, Level, Op, Options, Quorum, Reply, Request, Result, Seen, Update};
use proto::peer::StoreId;
use rand::RngExt;
use rand::seq::IndexedRandom;
use sim::network::Conditions;
use sim::queue::{MILLI, SECOND};

use crate::leaderless::{TICK, World, get, texts};

const CLIENTS: usize = 5;

/// Faults of a run, and additional checks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Chaos {
    /// Messages are lost, late, repeated and overtaken.
    pub unreliable: bool,
    /// The stores are split, in one direction or both.
    pub partitions: bool,
    /// Stores lose power, and what was not durable.
    pub crashes: bool,
    /// A store loses its disk, once.
    pub lost_disk: bool,
    /// Stores join and leave.
    pub moves: bool,
    /// Clients also change a counter and a set.
    pub types: bool,
    /// All replicas must become equal in the end.
    pub converges: bool,
    /// Reads and writes demand a majority of the partition's own stores. So each read must see what was
    /// acknowledged, or read, before it began.
    pub strict: bool,
}

/// A write as its client knows it. Removals are writes too.
#[derive(Clone, Debug, Default)]
struct Wrote {
    replaces: BTreeSet<String>,
    is_removal: bool,
    is_acknowledged: bool,
}

/// Writes of a key, by value.
#[derive(Debug, Default)]
struct Register {
    writes: BTreeMap<String, Wrote>,
    /// Values that finished reads returned.
    seen: BTreeSet<String>,
}

impl Register {
    /// Returns values with all that they replace, and what removals replace.
    fn covered_by(&self, values: &BTreeSet<String>) -> BTreeSet<String> {
        let removals = self.writes.iter().filter(|(_, write)| write.is_removal);
        self.closure(values.iter().chain(removals.map(|(value, _)| value)).cloned().collect())
    }

    fn closure(&self, mut left: Vec<String>) -> BTreeSet<String> {
        let mut covered = BTreeSet::new();
        while let Some(value) = left.pop() {
            if covered.insert(value.clone())
                && let Some(write) = self.writes.get(&value)
            {
                left.extend(write.replaces.iter().cloned());
            }
        }
        covered
    }

    fn acknowledged(&self) -> impl Iterator<Item = (&String, &Wrote)> {
        self.writes.iter().filter(|(_, write)| write.is_acknowledged)
    }

    /// Values that must be there or replaced.
    fn promised(&self) -> BTreeSet<String> {
        let written = self.acknowledged().filter(|(_, write)| !write.is_removal);
        written.map(|(value, _)| value.clone()).chain(self.seen.iter().cloned()).collect()
    }

    /// Returns what is wrong with what a key holds at the end.
    fn judge(&self, values: &BTreeSet<String>) -> Option<String> {
        let covered = self.covered_by(values);
        if let Some(lost) = self.promised().difference(&covered).next() {
            return Some(format!("{lost} was acknowledged or read, and is lost: {values:?}"));
        }
        for (value, write) in self.acknowledged() {
            let replaced = self.closure(write.replaces.iter().cloned().collect());
            if let Some(risen) = values.intersection(&replaced).next() {
                return Some(format!("{risen} was replaced by {value}, and is there again"));
            }
        }
        None
    }
}

/// Additions to a counter.
#[derive(Debug, Default)]
struct Counter {
    acknowledged: i64,
    unknown: i64,
}

/// Elements of a set.
#[derive(Debug, Default)]
struct Set {
    added: BTreeSet<String>,
    maybe_removed: BTreeSet<String>,
    removed: BTreeSet<String>,
}

/// A request without an outcome.
#[derive(Debug)]
struct Asked {
    tag: u64,
    what: What,
    /// Values that a read must return.
    promised: BTreeSet<String>,
}

#[derive(Clone, Debug)]
enum What {
    Read { key: String },
    Write { key: String, value: String },
    Count,
    Add { element: String },
    Remove { element: String },
}

/// A client: what it waits for, and what it has seen last of each key.
#[derive(Debug, Default)]
struct Client {
    asked: Option<Asked>,
    seen: BTreeMap<String, (bytes::Bytes, BTreeSet<String>)>,
}

/// All clients, and what they know.
pub struct Clients {
    chaos: Chaos,
    clients: Vec<Client>,
    registers: BTreeMap<String, Register>,
    counter: Counter,
    set: Set,
    last: u64,
    pub acknowledged: u64,
    pub failed: u64,
}

impl Chaos {
    /// Runs clients and faults for a while, lets the cluster converge, and judges.
    pub fn run(self, seed: u64) -> Clients {
        self.run_with(seed, |_| {})
    }

    /// As [`Chaos::run`], with other settings.
    pub fn run_with(self, seed: u64, change: impl Fn(&mut Options)) -> Clients {
        let mut world = World::with(seed, 5, change);
        let mut clients = Clients::new(self);
        let end = 20 * SECOND;
        let mut next_fault = SECOND;
        let mut left = vec![self.lost_disk, self.moves, self.moves];
        while world.now() < end {
            if world.now() >= next_fault {
                self.strike(&mut world, &mut left);
                next_fault += world.rng.random_range(SECOND / 2..2 * SECOND);
            }
            clients.act(&mut world);
            world.pass(TICK / 5);
        }
        clients.finish(&mut world);
        match self.converges {
            true => world.converge(),
            false => world.recover(),
        }
        clients.judge(&mut world);
        clients
    }

    /// Begins another fault, and ends those of the network. `left` says what may still happen once: a lost disk, a
    /// store that joins, one that leaves.
    fn strike(self, world: &mut World, left: &mut [bool]) {
        world.network.heal();
        world.network.conditions = Conditions::GOOD;
        if self.unreliable {
            world.network.conditions =
                Conditions { delay: (200, 20 * MILLI), slow: 20, loss: 50, twice: 50 };
        }
        let all: Vec<u64> = world.machines.keys().copied().collect();
        let store = *all.choose(&mut world.rng).expect("there are stores");
        if self.partitions && world.rng.random_bool(0.7) {
            let side: Vec<u64> =
                all.iter().copied().filter(|_| world.rng.random_bool(0.4)).collect();
            let rest: Vec<u64> = all.iter().copied().filter(|it| !side.contains(it)).collect();
            match world.rng.random_bool(0.8) {
                true => world.cut(&side, &rest),
                false => side.iter().for_each(|from| world.network.cut(*from, store)),
            }
        }
        if self.crashes && world.rng.random_bool(0.5) {
            let down = world.rng.random_range(10 * MILLI..2 * SECOND);
            world.crash(store, Some(down));
        }
        if self.crashes && world.rng.random_bool(0.1) {
            all.iter().for_each(|it| world.crash(*it, Some(100 * MILLI)));
        }
        if left[0] && world.rng.random_bool(0.2) {
            left[0] = false;
            world.lose_disk(store);
        }
        // An operator, on a store that runs.
        let Some(office) = world.running().choose(&mut world.rng).copied() else { return };
        if left[1] && world.rng.random_bool(0.3) {
            left[1] = false;
            world.join(6);
            world.until("a new store is known", |world| {
                world.network.heal();
                world
                    .running()
                    .first()
                    .is_some_and(|it| world.store(*it).state().members.len() == 6)
            });
        } else if left[2] && world.rng.random_bool(0.3) {
            let leaver = StoreId(world.rng.random_range(1..=5));
            left[2] = world.with_store(office, |it| it.leave(leaver)).is_err();
        }
        // A store that has just lost its disk knows nothing.
        if self.moves
            && world.machines[&office].store.is_some()
            && let Ok(plan) = world.store(office).plan()
            && !plan.gains.is_empty()
        {
            world.with_store(office, |it| it.commit(plan)).expect("it was made just now");
        }
    }
}

impl Clients {
    fn new(chaos: Chaos) -> Clients {
        Clients {
            chaos,
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            registers: BTreeMap::new(),
            counter: Counter::default(),
            set: Set::default(),
            last: 0,
            acknowledged: 0,
            failed: 0,
        }
    }

    /// Lets each client take its outcome, and ask for something else.
    fn act(&mut self, world: &mut World) {
        for at in 0..self.clients.len() {
            self.take_outcome(world, at);
            if self.clients[at].asked.is_none() && world.rng.random_bool(0.3) {
                let (what, request) = self.draw(world, at);
                let promised = match &what {
                    What::Read { key } if self.chaos.strict => {
                        self.registers.entry(key.clone()).or_default().promised()
                    }
                    _ => BTreeSet::new(),
                };
                let store = *world
                    .machines
                    .keys()
                    .collect::<Vec<_>>()
                    .choose(&mut world.rng)
                    .expect("there are stores");
                let tag = world.request(*store, request);
                self.clients[at].asked = Some(Asked { tag, what, promised });
            }
        }
    }

    fn finish(&mut self, world: &mut World) {
        for at in 0..self.clients.len() {
            while self.clients[at].asked.is_some() {
                world.pass(TICK);
                self.take_outcome(world, at);
            }
        }
    }

    fn quorum(&self) -> Quorum {
        match self.chaos.strict {
            true => Quorum::strict(Level::Quorum),
            false => Quorum::any(Level::Quorum),
        }
    }

    fn draw(&mut self, world: &mut World, at: usize) -> (What, Request) {
        self.last += 1;
        let value = format!("v{}", self.last);
        let key = format!("k{}", world.rng.random_range(0..4));
        let seen = self.clients[at].seen.get(&key).cloned();
        let quorum = self.quorum();
        let request = |key: &str, op: Op| Request { key: key.to_owned().into(), op, quorum };
        let change =
            |key: &str, update: Update, seen: Seen| request(key, Op::Update { update, seen });
        match world.rng.random_range(0..if self.chaos.types { 12 } else { 8 }) {
            0..4 => (What::Read { key: key.clone() }, request(&key, Op::Get)),
            4..8 => {
                let is_removal = world.rng.random_range(0..6) == 0 && seen.is_some();
                let seen = seen.filter(|_| is_removal || world.rng.random_range(0..4) > 0);
                let replaces = seen.as_ref().map(|(_, values)| values.clone()).unwrap_or_default();
                let context = seen.map_or(Seen::Nothing, |(context, _)| Seen::Context(context));
                let write = Wrote { replaces, is_removal, is_acknowledged: false };
                self.registers.entry(key.clone()).or_default().writes.insert(value.clone(), write);
                let update = match is_removal {
                    true => Update::Delete,
                    false => Update::Put(value.clone().into()),
                };
                (What::Write { key: key.clone(), value }, change(&key, update, context))
            }
            8 | 9 => {
                let update = Update::Increment { field: None, by: 1 };
                (What::Count, change("counter", update, Seen::Nothing))
            }
            _ => {
                let added: Vec<&String> = self.set.added.iter().collect();
                let old = added.choose(&mut world.rng).map(|it| (*it).clone());
                match old.filter(|_| world.rng.random_bool(0.4)) {
                    Some(element) => {
                        self.set.maybe_removed.insert(element.clone());
                        let update = Update::RemoveMembers(vec![element.clone().into()]);
                        (What::Remove { element }, change("set", update, Seen::Latest))
                    }
                    None => {
                        let update = Update::AddMembers(vec![value.clone().into()]);
                        (What::Add { element: value }, change("set", update, Seen::Nothing))
                    }
                }
            }
        }
    }

    fn take_outcome(&mut self, world: &mut World, at: usize) {
        let Some(asked) = &self.clients[at].asked else { return };
        let Some(outcome) = world.outcome(asked.tag) else { return };
        let Some(Asked { what, promised, .. }) = self.clients[at].asked.take() else { return };
        match &outcome {
            Ok(_) => self.acknowledged += 1,
            Err(_) => self.failed += 1,
        }
        match what {
            What::Read { key } => self.end_read(world.seed, at, &key, &promised, outcome),
            What::Write { key, value } => {
                let register = self.registers.entry(key.clone()).or_default();
                match outcome {
                    Ok(reply) => {
                        register.writes.entry(value).or_default().is_acknowledged = true;
                        self.see(at, &key, &reply);
                    }
                    Err(Error::Unknown) => {}
                    // It has no effect.
                    Err(_) => {
                        register.writes.remove(&value);
                    }
                }
            }
            What::Count => match outcome {
                Ok(_) => self.counter.acknowledged += 1,
                Err(Error::Unknown) => self.counter.unknown += 1,
                Err(_) => {}
            },
            What::Add { element } => {
                if outcome.is_ok() {
                    self.set.added.insert(element);
                }
            }
            What::Remove { element } => {
                // Otherwise the replicas that took part did not have it.
                if outcome.is_ok_and(|reply| reply.changed > 0) {
                    self.set.removed.insert(element);
                }
            }
        }
    }

    fn see(&mut self, at: usize, key: &str, reply: &Reply) {
        let values = texts(reply.object.siblings()).into_iter().collect();
        self.clients[at].seen.insert(key.to_owned(), (reply.object.context(), values));
    }

    fn end_read(
        &mut self,
        seed: u64,
        at: usize,
        key: &str,
        promised: &BTreeSet<String>,
        outcome: Result<Reply>,
    ) {
        let Ok(reply) = outcome else { return };
        let values: BTreeSet<String> = texts(reply.object.siblings()).into_iter().collect();
        let register = self.registers.entry(key.to_owned()).or_default();
        let covered = register.covered_by(&values);
        let missed = promised.difference(&covered).next();
        assert_eq!(missed, None, "SEED={seed}: a read of {key} has missed it: {values:?}");
        if self.chaos.strict {
            register.seen.extend(values);
        }
        self.see(at, key, &reply);
    }

    /// Judges what is there in the end.
    fn judge(&self, world: &mut World) {
        let seed = world.seed;
        let first = world.running()[0];
        let store = world.store(first).state().ring.replicas[0][0].0;
        let mut read = |key: &str| {
            let reply = world.call(store, get(key, Level::All)).expect("all stores are there");
            reply.object
        };
        for (key, register) in &self.registers {
            let values = texts(read(key).siblings()).into_iter().collect();
            assert_eq!(register.judge(&values), None, "SEED={seed}: {key}");
        }
        let (sum, Counter { acknowledged, unknown }) = (read("counter").sum(None), &self.counter);
        let may_be = *acknowledged..=acknowledged + unknown;
        assert!(may_be.contains(&sum), "SEED={seed}: the counter has {sum}, not {may_be:?}");
        let members: BTreeSet<String> = texts(read("set").members()).into_iter().collect();
        let lost =
            self.set.added.difference(&self.set.maybe_removed).find(|it| !members.contains(*it));
        assert_eq!(lost, None, "SEED={seed}: it was added, and is lost");
        let risen = members.intersection(&self.set.removed).next();
        assert_eq!(risen, None, "SEED={seed}: it was removed, and is there again");
    }
}
