//! One region on several stores, whose network and disks follow a seed: [`Cluster`].
//!
//! It needs only the raft store, so it builds and runs several times faster than `kv/sim`, which has whole nodes.

mod checker;
mod member;
mod trace;

use std::collections::BTreeMap;

use peerproto::peer::{PeerBody, PeerMessage};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

pub use checker::Request;
use checker::{Checker, Violation};
pub(crate) use member::Crash;
use member::{DEADLINE_TICKS, Event, Member};
use trace::{Topic, Trace};

/// Rounds in a tick. A message on a reliable network takes one round.
pub(crate) const TICK: u64 = 4;

/// Rounds within which a majority must get something done.
const PATIENCE: u64 = 200 * TICK;

/// Stores with ids from 1. Every answer and every applied entry is checked at once.
pub struct Cluster {
    /// Whether messages are lost, delayed and duplicated.
    pub(crate) is_unreliable: bool,
    seed: u64,
    rng: SmallRng,
    now: u64,
    members: BTreeMap<u64, Member>,
    /// Messages in flight, by the round in which they arrive.
    in_flight: BTreeMap<u64, Vec<PeerMessage>>,
    /// The stores on one side of a partition.
    cut_off: Vec<u64>,
    checker: Checker,
    trace: Trace,
}

impl Cluster {
    pub fn new(seed: u64, size: u64) -> Cluster {
        let mut cluster = Cluster {
            is_unreliable: false,
            seed,
            rng: SmallRng::seed_from_u64(seed),
            now: 0,
            members: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            cut_off: Vec::new(),
            checker: Checker::default(),
            trace: Trace::default(),
        };
        for id in 1..=size {
            cluster.members.insert(id, Member::new(id, size, cluster.rng.random()));
        }
        cluster
    }

    pub fn stores(&self) -> Vec<u64> {
        self.members.keys().copied().collect()
    }

    /// Returns the store that leads in the highest term.
    pub(crate) fn leader(&self) -> Option<u64> {
        let terms = self.members.iter().filter_map(|(id, it)| Some((it.led_term()?, *id)));
        terms.max().map(|(_, id)| id)
    }

    /// Returns the leader according to a store.
    pub(crate) fn leader_at(&self, store: u64) -> Option<u64> {
        self.members[&store].leader()
    }

    /// Waits for a leader, and returns it.
    #[track_caller]
    pub fn elect(&mut self) -> u64 {
        self.until("a majority must elect a leader", |it| it.leader().is_some());
        self.leader().unwrap()
    }

    /// Separates these stores from the others, instead of any earlier partition.
    pub fn partition(&mut self, stores: &[u64]) {
        self.cut_off = stores.to_vec();
        self.note(Topic::Cluster, format!("stores {stores:?} are cut off from the others"));
    }

    pub fn heal(&mut self) {
        if !std::mem::take(&mut self.cut_off).is_empty() {
            self.note(Topic::Cluster, "the partition heals".to_owned());
        }
    }

    pub(crate) fn crash(&mut self, store: u64, crash: Crash) {
        self.member(store).plan(Some(crash));
    }

    /// Hands a request to a store, and returns the number of the call; `None` if the store is down.
    pub fn send(&mut self, store: u64, request: Request) -> Option<u64> {
        if !self.members[&store].is_up() {
            return None;
        }
        let call = self.checker.begin(store, request, self.now);
        self.note(Topic::Call(call), format!("{request} {call} is sent to store {store}"));
        self.member(store).request(call, request);
        Some(call)
    }

    /// Sends a request to each of these stores in turn until it succeeds, and returns the number of that call.
    #[track_caller]
    pub fn call(&mut self, stores: &[u64], request: Request) -> u64 {
        let end = self.now + PATIENCE;
        for store in stores.iter().cycle() {
            let call = self.send(*store, request);
            self.round();
            if let Some(call) = call {
                self.until("each call must be answered", |it| !it.is_open(call));
                if self.has_succeeded(call) {
                    return call;
                }
            }
            if self.now > end {
                break;
            }
        }
        self.fail(&Violation::new(format!("the majority {stores:?} must serve each {request}"), []))
    }

    /// Whether a call still waits for its answer.
    pub fn is_open(&self, call: u64) -> bool {
        self.checker.is_open(call)
    }

    pub fn has_succeeded(&self, call: u64) -> bool {
        self.checker.has_succeeded(call)
    }

    /// Whether a store has applied the append of a call.
    pub fn has_applied(&self, store: u64, call: u64) -> bool {
        checker::appends(&self.members[&store].value()).any(|it| it == call)
    }

    /// Runs rounds until a condition holds, and fails with `rule` if that takes too long.
    #[track_caller]
    pub fn until(&mut self, rule: &str, holds: impl Fn(&Cluster) -> bool) {
        for _ in 0..PATIENCE {
            if holds(self) {
                return;
            }
            self.round();
        }
        self.fail(&Violation::new(rule.to_owned(), []));
    }

    /// Ends all faults, and demands that the stores serve requests, answer all calls, and agree.
    #[track_caller]
    pub fn finish(mut self) {
        self.note(Topic::Cluster, "faults end".to_owned());
        self.is_unreliable = false;
        self.heal();
        self.members.values_mut().for_each(|it| it.plan(None));
        let stores = self.stores();
        let last = self.call(&stores, Request::Append);
        self.call(&stores, Request::Read);
        self.until("each call must be answered", |it| it.checker.is_idle());
        self.until("all stores must catch up", |it| {
            stores.iter().all(|store| it.has_applied(*store, last))
        });
    }

    /// Delivers the messages that are due, and lets each store work.
    #[track_caller]
    pub fn round(&mut self) {
        if let Err(violation) = self.try_round() {
            self.fail(&violation);
        }
    }

    fn try_round(&mut self) -> Result<(), Violation> {
        self.now += 1;
        let now = self.now;
        for message in self.in_flight.remove(&now).unwrap_or_default() {
            if let PeerBody::Raft(raft) = &message.body {
                self.trace.message(now, message.from.store.0, message.to.store.0, raft.clone());
            }
            self.member(message.to.store.0).receive(message);
        }
        for store in self.stores() {
            for event in self.member(store).round(now, (now + store).is_multiple_of(TICK)) {
                self.handle(store, event)?;
            }
        }
        // A store answers at the first tick after the deadline.
        self.checker.answered_before(now.saturating_sub((u64::from(DEADLINE_TICKS) + 3) * TICK))
    }

    fn handle(&mut self, store: u64, event: Event) -> Result<(), Violation> {
        match event {
            Event::Message(message) => self.transmit(message),
            Event::Answer(call, result) => {
                self.note(Topic::Call(call), format!("store {store} answers {call}: {result:?}"));
                self.checker.answered(store, call, result)?;
            }
            Event::Read(call, value) => {
                let last = value.split_whitespace().next_back().unwrap_or("none");
                let text = format!("store {store} reads for {call}; the last append is {last}");
                self.note(Topic::Call(call), text);
                self.checker.read(store, call, &value)?;
            }
            Event::Applied(value) => {
                for call in self.checker.applied(store, &value)? {
                    self.note(Topic::Call(call), format!("store {store} applies append {call}"));
                }
            }
            Event::Leads(term) => {
                self.note(Topic::Cluster, format!("store {store} leads in term {term}"));
                self.checker.leads(store, term)?;
            }
            Event::Stopped(how) => {
                self.note(Topic::Cluster, format!("store {store} {how}"));
                self.checker.stopped(store);
            }
            Event::Started => self.note(Topic::Cluster, format!("store {store} starts")),
            Event::Failed(why) => return Err(Violation::new(format!("store {store}: {why}"), [])),
        }
        Ok(())
    }

    fn transmit(&mut self, message: PeerMessage) {
        let side = |store| self.cut_off.contains(&store);
        if side(message.from.store.0) != side(message.to.store.0) {
            return;
        }
        let (copies, delay_max) = match self.is_unreliable.then(|| self.rng.random_range(0..20)) {
            None => (1, 1),
            Some(0 | 1) => (0, 1),
            Some(2) => (2, 5 * TICK),
            Some(_) => (1, 2),
        };
        for message in std::iter::repeat_n(message, copies) {
            let arrival = self.now + self.rng.random_range(1..=delay_max);
            self.in_flight.entry(arrival).or_default().push(message);
        }
    }

    fn member(&mut self, store: u64) -> &mut Member {
        self.members.get_mut(&store).unwrap()
    }

    fn note(&mut self, topic: Topic, text: String) {
        self.trace.note(self.now, topic, text);
    }

    #[track_caller]
    fn fail(&self, violation: &Violation) -> ! {
        panic!("{}\n{}", violation.rule, self.trace.excerpt(&violation.calls));
    }
}

impl Drop for Cluster {
    /// Saves the trace of a failed test, whether a rule was broken or the store has panicked.
    #[expect(clippy::print_stdout, reason = "it belongs to the test's failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let name =
                format!("{}-{}.txt", std::thread::current().name().unwrap_or("seed"), self.seed);
            let file = testkit::output_folder().join(name);
            println!("replay with SEED={}", self.seed);
            match std::fs::write(&file, self.trace.to_string()) {
                Ok(()) => println!("all calls and messages are in {}", file.display()),
                Err(error) => println!("cannot write {}: {error}", file.display()),
            }
        }
    }
}
