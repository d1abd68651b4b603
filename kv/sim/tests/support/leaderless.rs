//! A small world of leaderless stores: one thread, virtual time, one seed.
//!
//! Time, chance and the network are those of the library. Its world is not used: that judges whether what
//! clients saw is linearizable, which a leaderless store does not claim to be.
//!
//! A disk is an engine in memory, and the batches that are on their way to it. A crash keeps the first few of
//! these, and loses the others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use dynamo::{
    Error, Level, Object, Op, Options, Quorum, Reply, Request, Result, Seen, Start, Store, Update,
};
use engine::{Batch, Durability, Engine, Memory};
use proto::dynamo::{Health, Message};
use proto::peer::StoreId;
use rand::RngExt;
use rand::rngs::SmallRng;
use sim::network::{Conditions, Network};
use sim::queue::{MILLI, Micros, Queue, SECOND};
use sim::random::stream;

/// Time between two ticks.
pub const TICK: Micros = 50 * MILLI;

/// Ticks that a client waits.
const PATIENCE: u32 = 20;

/// Scheduled event.
enum Event {
    Tick { store: u64, life: u64 },
    Deliver { from: u64, to: u64, message: Message },
    Written { store: u64, life: u64, number: u64 },
    Start { store: u64 },
}

/// A machine with its disk, and its store while that runs.
pub struct Machine {
    pub options: Options,
    pub disk: Arc<Memory>,
    /// Batches that are not durable yet.
    writing: VecDeque<(u64, Batch)>,
    pub store: Option<Store>,
    life: u64,
    /// Requests that it has not answered.
    tags: BTreeSet<u64>,
    /// When the last of these batches is.
    disk_free_at: Micros,
    /// The longest time that a batch takes.
    pub disk_takes: Micros,
}

/// A run.
pub struct World {
    pub seed: u64,
    pub rng: SmallRng,
    queue: Queue<Event>,
    pub network: Network,
    pub machines: BTreeMap<u64, Machine>,
    outcomes: BTreeMap<u64, Result<Reply>>,
    last_tag: u64,
    /// Messages by name, to see that stores are idle.
    pub sent: BTreeMap<&'static str, u64>,
}

/// The seeds that the environment asks for (`SEED=7` or `SEEDS=1000`), or the first few.
pub fn seeds(count: u64) -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|it| it.parse::<u64>().ok());
    match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("SEEDS").unwrap_or(count),
    }
}

/// Settings of a small cluster, in which everything happens soon.
pub fn options(store: u64, start: Start) -> Options {
    Options {
        rack: format!("rack {store}"),
        address: format!("store-{store}:1"),
        partitions: 8,
        last_write_wins: vec![Bytes::from("last/")],
        grace_ms: 20_000,
        probe_ticks: 4,
        suspicion_ticks: 4,
        retry_ticks: 3,
        exchange_ticks: 10,
        page_objects: 8,
        ..Options::new(StoreId(store), 0, start)
    }
}

impl World {
    /// Stores 1 to `count`, which found a cluster together.
    pub fn new(seed: u64, count: u64) -> World {
        World::with(seed, count, |_| {})
    }

    /// As [`World::new`], with other settings.
    #[expect(clippy::print_stderr, reason = "a test that fails shows it")]
    pub fn with(seed: u64, count: u64, change: impl Fn(&mut Options)) -> World {
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        eprintln!("replay with: SEED={seed} cargo test -p tinykv-sim {test}");
        let network = Network::new(stream(seed, "network", 0), Conditions::GOOD);
        let mut world = World {
            seed,
            rng: stream(seed, "world", 0),
            queue: Queue::new(),
            network,
            machines: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            last_tag: 0,
            sent: BTreeMap::new(),
        };
        let founders: Vec<_> =
            (1..=count).map(|store| (StoreId(store), format!("rack {store}"))).collect();
        for store in 1..=count {
            let mut options = options(store, Start::Found(founders.clone()));
            change(&mut options);
            world.add(options);
        }
        world
    }

    /// Adds a machine with an empty disk, and starts it.
    pub fn add(&mut self, options: Options) {
        let store = options.store.0;
        let machine = Machine {
            options,
            disk: Arc::new(Memory::new()),
            writing: VecDeque::new(),
            store: None,
            life: 0,
            tags: BTreeSet::new(),
            disk_free_at: 0,
            disk_takes: 2 * MILLI,
        };
        self.machines.insert(store, machine);
        self.start(store);
    }

    /// Adds a store that joins by asking store 1.
    pub fn join(&mut self, store: u64) {
        self.add(options(store, Start::Join(vec![StoreId(1)])));
    }

    pub fn start(&mut self, store: u64) {
        let (seed, now) = (self.seed, self.queue.now() / MILLI);
        let machine = self.machines.get_mut(&store).expect("it was added");
        if machine.store.is_some() {
            return;
        }
        machine.life += 1;
        let life = machine.life;
        machine.options.seed = stream(seed, "store", store << 32 | life).random();
        let opened = Store::open(machine.options.clone(), machine.disk.clone());
        let mut opened = opened.expect("an engine in memory can be read");
        opened.set_time(now);
        machine.store = Some(opened);
        let first = self.rng.random_range(0..TICK);
        self.queue.add(first, Event::Tick { store, life });
        self.settle(store);
    }

    /// The power of a store fails. It loses what was not durable, and comes back after a while; never if `None`.
    pub fn crash(&mut self, store: u64, down: Option<Micros>) {
        let machine = self.machines.get_mut(&store).expect("it was added");
        let kept = self.rng.random_range(0..=machine.writing.len());
        for (_, batch) in machine.writing.drain(..).take(kept) {
            machine.disk.write(batch, Durability::Always).expect("memory does not fail");
        }
        machine.store = None;
        machine.life += 1;
        for tag in std::mem::take(&mut machine.tags) {
            self.outcomes.insert(tag, Err(Error::Unknown));
        }
        if let Some(down) = down {
            self.queue.add(down, Event::Start { store });
        }
    }

    /// A store loses its disk, and comes back with an empty one.
    pub fn lose_disk(&mut self, store: u64) {
        self.crash(store, None);
        let others = self.machines.keys().filter(|it| **it != store);
        let others = others.map(|it| StoreId(*it)).collect();
        let machine = self.machines.get_mut(&store).expect("it was added");
        machine.disk = Arc::new(Memory::new());
        machine.options.start = Start::Join(others);
        self.start(store);
    }

    /// Cuts the network between two groups of stores.
    pub fn cut(&mut self, one: &[u64], other: &[u64]) {
        for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
            self.network.cut(a, b);
            self.network.cut(b, a);
        }
    }

    pub fn now(&self) -> Micros {
        self.queue.now()
    }

    pub fn store(&mut self, store: u64) -> &mut Store {
        let machine = self.machines.get_mut(&store).expect("it was added");
        machine.store.as_mut().expect("it runs")
    }

    pub fn running(&self) -> Vec<u64> {
        self.machines.iter().filter(|(_, it)| it.store.is_some()).map(|(id, _)| *id).collect()
    }

    /// Does something to a store, and then what it wants.
    pub fn with_store<T>(&mut self, store: u64, what: impl FnOnce(&mut Store) -> T) -> T {
        let result = what(self.store(store));
        self.settle(store);
        result
    }

    /// Lets time pass.
    pub fn pass(&mut self, time: Micros) {
        let end = self.queue.now() + time;
        while let Some(event) = self.queue.next_until(end) {
            self.happen(event);
        }
    }

    /// Lets time pass until something is so; fails if it never is.
    pub fn until(&mut self, what: &str, done: impl Fn(&mut World) -> bool) {
        let end = self.queue.now() + 120 * SECOND;
        while !done(self) {
            assert!(self.queue.now() < end, "SEED={}: never: {what}", self.seed);
            self.pass(TICK);
        }
    }

    fn happen(&mut self, event: Event) {
        let now = self.queue.now() / MILLI;
        match event {
            Event::Start { store } => self.start(store),
            Event::Tick { store, life } => {
                if self.machines[&store].life == life {
                    self.queue.add(TICK, Event::Tick { store, life });
                    self.with_store(store, |it| {
                        it.set_time(now);
                        it.tick();
                    });
                }
            }
            Event::Deliver { from, to, message } => {
                if self.machines.get(&to).is_some_and(|it| it.store.is_some()) {
                    self.with_store(to, |it| {
                        it.set_time(now);
                        it.step(StoreId(from), message);
                    });
                }
            }
            Event::Written { store, life, number } => {
                let machine = self.machines.get_mut(&store).expect("it was added");
                if machine.life == life {
                    let (first, batch) = machine.writing.pop_front().expect("it is on its way");
                    assert_eq!(first, number, "batches become durable in order");
                    machine.disk.write(batch, Durability::Always).expect("memory does not fail");
                    self.with_store(store, |it| it.written(number));
                }
            }
        }
    }

    /// Does what a store wants.
    fn settle(&mut self, id: u64) {
        loop {
            let now = self.queue.now();
            let machine = self.machines.get_mut(&id).expect("it was added");
            let Some(store) = machine.store.as_mut().filter(|it| it.has_ready()) else { return };
            let ready = store.ready();
            assert_eq!(ready.stop, None);
            if let Some(write) = ready.write {
                let takes = self.rng.random_range(0..=machine.disk_takes);
                machine.writing.push_back((write.number, write.batch));
                // One after the other.
                machine.disk_free_at = machine.disk_free_at.max(now) + takes;
                let (life, number) = (machine.life, write.number);
                let delay = machine.disk_free_at - now;
                self.queue.add(delay, Event::Written { store: id, life, number });
            }
            for (tag, outcome) in ready.answers {
                assert!(machine.tags.remove(&tag), "SEED={}: answered twice", self.seed);
                self.outcomes.insert(tag, outcome);
            }
            for (to, message) in ready.messages {
                *self.sent.entry(name(&message)).or_default() += 1;
                let may_repeat = !matches!(message, Message::Forward { .. });
                let delays = self.network.send(now, id, to.0).delays;
                for delay in delays.into_iter().take(1 + usize::from(may_repeat)).flatten() {
                    let message = message.clone();
                    self.queue.add(delay, Event::Deliver { from: id, to: to.0, message });
                }
            }
        }
    }

    /// Sends a request to a store, and returns the number under which its outcome comes.
    pub fn request(&mut self, store: u64, request: Request) -> u64 {
        self.last_tag += 1;
        let tag = self.last_tag;
        let machine = self.machines.get_mut(&store).expect("it was added");
        match &mut machine.store {
            None => {
                let error = Error::Unavailable { needed: 1, alive: 0 };
                self.outcomes.insert(tag, Err(error));
            }
            Some(store) => {
                machine.tags.insert(tag);
                store.request(tag, request, PATIENCE);
            }
        }
        self.settle(store);
        tag
    }

    /// Takes the outcome of a request, if there is one.
    pub fn outcome(&mut self, tag: u64) -> Option<Result<Reply>> {
        self.outcomes.remove(&tag)
    }

    /// Sends a request, and waits for its outcome.
    pub fn call(&mut self, store: u64, request: Request) -> Result<Reply> {
        let tag = self.request(store, request);
        self.until("it is answered", |world| world.outcomes.contains_key(&tag));
        self.outcomes.remove(&tag).expect("it is there")
    }

    /// Returns a description of a store whose state differs from that of the others.
    pub fn disagreement(&mut self) -> Option<String> {
        let running = self.running();
        let state = self.store(*running.first()?).state().clone();
        let other = running.into_iter().find(|id| *self.store(*id).state() != state)?;
        Some(format!("store {other} knows something else: {:?}", self.store(other).state()))
    }

    /// Why the cluster has not converged; `None` if all replicas are equal, byte by byte, no store keeps
    /// data for others, and all stores know the same.
    pub fn difference(&mut self) -> Option<String> {
        if let Some(why) = self.disagreement() {
            return Some(why);
        }
        let running = self.running();
        let replicas = self.store(*running.first()?).state().ring.replicas.clone();
        let mut roots: BTreeMap<u16, Vec<(u64, u64)>> = BTreeMap::new();
        for id in running {
            let status = self.store(id).status();
            if status.hints > 0 || status.incomplete > 0 {
                return Some(format!("store {id}: {status:?}"));
            }
            for (partition, _) in (0..).zip(&replicas).filter(|(_, it)| it.contains(&StoreId(id))) {
                let root = status.roots.get(&partition).copied().unwrap_or_default();
                roots.entry(partition).or_default().push((id, root));
            }
        }
        let differ = |roots: &Vec<(u64, u64)>| roots.iter().any(|(_, root)| *root != roots[0].1);
        let (partition, roots) = roots.into_iter().find(|(_, roots)| differ(roots))?;
        Some(format!("partition {partition} differs: {roots:?}"))
    }

    /// Ends all faults, and waits until all stores know the same.
    pub fn recover(&mut self) {
        self.network.heal();
        self.network.conditions = Conditions::GOOD;
        for store in self.machines.keys().copied().collect::<Vec<_>>() {
            self.start(store);
        }
        self.until("all know the same", |world| world.disagreement().is_none());
    }

    /// Ends all faults, and demands that the cluster converges.
    pub fn converge(&mut self) {
        self.recover();
        let end = self.now() + 120 * SECOND;
        while let Some(why) = self.difference() {
            assert!(self.now() < end, "SEED={}: no convergence: {why}", self.seed);
            self.pass(10 * TICK);
        }
    }

    /// Returns the running stores that have something of a key.
    pub fn holders(&mut self, key: &str) -> Vec<u64> {
        let mut holders = self.running();
        holders.retain(|id| self.store(*id).replica(key.as_bytes()) != Object::default());
        holders
    }

    /// Returns the values of a key on one store.
    pub fn values_on(&mut self, store: u64, key: &str) -> Vec<String> {
        texts(self.store(store).replica(key.as_bytes()).siblings())
    }

    /// Crashes a store for good, and waits until the others know.
    pub fn kill(&mut self, store: u64) {
        self.crash(store, None);
        self.until("the others know that it is dead", |world| {
            let others = world.running();
            others
                .into_iter()
                .all(|id| world.store(id).state().members[&StoreId(store)].health == Health::Dead)
        });
    }
}

/// Names the messages that idle stores do not send.
fn name(message: &Message) -> &'static str {
    match message {
        Message::Push { .. } => "Push",
        Message::Fetch { .. } => "Fetch",
        Message::Digests { .. } => "Digests",
        Message::Want { .. } => "Want",
        Message::State { .. } => "State",
        _ => "other",
    }
}

/// A read at a level.
pub fn get(key: &str, level: Level) -> Request {
    Request { key: key.to_owned().into(), op: Op::Get, quorum: Quorum::any(level) }
}

/// An update of which the client has seen something.
pub fn update(key: &str, update: Update, seen: Seen, level: Level) -> Request {
    let op = Op::Update { update, seen };
    Request { key: key.to_owned().into(), op, quorum: Quorum::any(level) }
}

/// A write of a value by a client that has seen nothing.
pub fn put(key: &str, value: &str, level: Level) -> Request {
    update(key, Update::Put(value.to_owned().into()), Seen::Nothing, level)
}

/// Values as texts, in order.
pub fn texts(values: impl IntoIterator<Item = Bytes>) -> Vec<String> {
    let text = |value: Bytes| String::from_utf8(value.to_vec()).expect("tests write texts");
    let mut texts: Vec<String> = values.into_iter().map(text).collect();
    texts.sort();
    texts
}
