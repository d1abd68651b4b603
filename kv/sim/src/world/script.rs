//! A world that a test steers by hand: [`Script`].

use super::{Event, World};
use crate::ask::Ask;
use crate::disk::Disk;
use crate::history::{Answer, Kind, Op};
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::{MILLI, Micros, SECOND};
use crate::scenario::Scenario;

/// A world without clients of its own, in which nothing goes wrong but what a test does. Every step
/// is checked as in a campaign; what fails panics with the seed.
pub struct Script<'a, P: Process> {
    world: World<'a, P>,
}

impl<'a, P: Process> Script<'a, P> {
    /// Starts the stores of a scenario.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn new(scenario: &'a Scenario) -> Script<'a, P> {
        let mut script = Script { world: World::new(scenario, true) };
        for store in 1..=scenario.stores {
            let started = script.world.start(store);
            script.expect(started);
        }
        script
    }

    fn expect<T>(&self, result: Result<T, Failure>) -> T {
        match result {
            Ok(value) => value,
            Err(failure) => panic!("seed {}: {failure}", self.world.scenario.seed),
        }
    }

    /// Lets time pass.
    ///
    /// # Panics
    /// If a guarantee breaks.
    pub fn pass(&mut self, time: Micros) {
        let end = self.world.queue.now() + time;
        let passed = self.world.run_until(end, |_| false);
        self.expect(passed);
    }

    /// Advances time until a condition holds.
    ///
    /// # Panics
    /// If it is not within half a minute of virtual time, or a guarantee breaks.
    pub fn until(&mut self, what: &str, so: impl Fn(&Script<'a, P>) -> bool) {
        for _ in 0..600 {
            if so(self) {
                return;
            }
            self.pass(50 * MILLI);
        }
        panic!("seed {}: not in time: {what}", self.world.scenario.seed);
    }

    /// Returns the stores that consider themselves leader.
    #[must_use]
    pub fn leaders(&self) -> Vec<Place> {
        let leads = |program: &P| program.is_leader();
        let stores = self.world.stores.iter();
        stores.filter(|(_, it)| it.program.as_ref().is_some_and(leads)).map(|(id, _)| *id).collect()
    }

    /// Lets time pass until exactly one store leads, and says which.
    ///
    /// # Panics
    /// As [`Script::until`].
    pub fn leader(&mut self) -> Place {
        self.until("one store leads", |script| script.leaders().len() == 1);
        self.leaders()[0]
    }

    /// Calls the cluster as the only client, at any of some stores, until it is answered.
    ///
    /// # Panics
    /// If there is no answer within half a minute of virtual time, or a guarantee breaks.
    pub fn call(&mut self, stores: &[Place], op: &Op) -> Answer {
        let client = crate::network::FIRST_CLIENT;
        for attempt in 0..200 {
            let store = stores[attempt % stores.len()];
            let (now, ask) = (self.world.queue.now(), Ask::one(op.clone()));
            let call = self.world.invoke(client, &ask);
            self.world.queue.add(MILLI, Event::Request { client, store, call, ask });
            // The client's own loop must not go on.
            self.world.closing = true;
            let end = now + SECOND;
            let done = move |world: &World<'_, P>| {
                world.clients.get(&client).is_none_or(|it| it.waits.is_none())
            };
            let answered = self.world.run_until(end, done);
            if !self.expect(answered) {
                self.world.timed_out(client, call);
                continue;
            }
            if let Some(Kind::Ok { answer }) = self.world.history.events.last().map(|it| &it.kind) {
                return answer.clone();
            }
            self.pass(100 * MILLI);
        }
        panic!("seed {}: no answer to {}", self.world.scenario.seed, op.short());
    }

    /// Splits the stores; those that are in no group are alone.
    pub fn split(&mut self, groups: &[&[Place]]) {
        let together = |one: Place, other: Place| {
            groups.iter().any(|group| group.contains(&one) && group.contains(&other))
        };
        for from in 1..=self.world.scenario.stores {
            for to in 1..=self.world.scenario.stores {
                if from != to && !together(from, to) {
                    self.world.network.cut(from, to);
                }
            }
        }
    }

    /// Undoes all splits.
    pub fn heal(&mut self) {
        self.world.heal_network();
    }

    /// The time, which no store knows, in microseconds since the beginning.
    #[must_use]
    pub fn now(&self) -> Micros {
        self.world.queue.now()
    }

    /// Changes the wall clock of a store by `by` microseconds.
    pub fn set_clock(&mut self, store: Place, by: i64) {
        self.world.store(store).clock.set_by += by;
    }

    /// Lets the program of a store stand still, and all its clocks with it.
    pub fn suspend(&mut self, store: Place, time: Micros) {
        let until = self.now() + time;
        let it = self.world.store(store);
        it.paused_until = it.paused_until.max(until);
        it.clock.stood += time;
    }

    /// Lets the power of a store fail and come back.
    pub fn crash(&mut self, store: Place, down: Micros) {
        self.world.crash(store, down);
    }

    /// Lets a store stand still, as a stopped process does; its connections stay.
    pub fn pause(&mut self, store: Place, time: Micros) {
        self.world.store(store).paused_until = self.world.queue.now() + time;
    }

    /// Lets each sync of a store's log take this long. What is written meanwhile shares the next one.
    pub fn slow_syncs(&mut self, store: Place, takes: Micros) {
        self.world.store(store).sync_takes = takes;
    }

    /// Lets nothing more be sent from one store to another.
    pub fn cut(&mut self, from: Place, to: Place) {
        self.world.network.cut(from, to);
    }

    /// Schedules a power failure on a store after `operations` more disk operations.
    pub fn fail_power_after(&mut self, store: Place, operations: u64) {
        self.world.store(store).disk.fail_power_after(operations);
    }

    /// Ends the program of a store until [`Script::start`]; what it wrote is there, synced or not.
    pub fn stop(&mut self, store: Place) {
        self.world.end(store);
    }

    /// Starts the program of a store, if it does not run.
    ///
    /// # Panics
    /// If a guarantee breaks.
    pub fn start(&mut self, store: Place) {
        let started = self.world.start(store);
        self.expect(started);
    }

    /// The disk of a store.
    pub fn disk(&mut self, store: Place) -> &mut Disk {
        &mut self.world.store(store).disk
    }

    /// A store comes back with another disk.
    ///
    /// # Panics
    /// If a guarantee breaks.
    pub fn restart_on(&mut self, store: Place, disk: Disk) {
        self.stop(store);
        *self.disk(store) = disk;
        self.start(store);
    }

    /// A store comes back with a new disk.
    ///
    /// # Panics
    /// If a guarantee breaks.
    pub fn replace_disk(&mut self, store: Place) {
        self.world.store(store).replaced = true;
        self.restart_on(store, Disk::new());
    }

    /// Guarantees may break from now on: a store has forgotten what it promised, or messages are
    /// forged.
    pub fn forgive(&mut self) {
        self.world.forgives = true;
    }

    /// Alarms that were forgiven, and why programs stopped by themselves.
    #[must_use]
    pub fn complaints(&self) -> &[String] {
        &self.world.complaints
    }

    /// Whether a store runs.
    #[must_use]
    pub fn is_up(&self, store: Place) -> bool {
        self.world.stores[&store].program.is_some()
    }

    /// The program of a store.
    ///
    /// # Panics
    /// If it does not run.
    #[must_use]
    pub fn store(&self, store: Place) -> &P {
        self.world.stores[&store].program.as_ref().expect("the store runs")
    }

    /// Runs a closure on a store's program, then handles its output.
    ///
    /// # Panics
    /// If it does not run, or a guarantee breaks.
    pub fn with<T>(&mut self, store: Place, what: impl FnOnce(&mut P) -> T) -> T {
        let mut result = None;
        let done = self.world.with(store, |program| result = Some(what(program)));
        self.expect(done);
        result.expect("the store runs")
    }

    /// Hands a message to a store at once.
    ///
    /// # Panics
    /// If a guarantee breaks.
    pub fn hand(&mut self, from: Place, to: Place, message: P::Message) {
        let now = self.world.queue.now();
        let handed = self.world.deliver(from, to, now, message);
        self.expect(handed);
    }

    /// Returns the value of a key on a store, whether the store may serve it or not; `None` if the store
    /// is down or the value damaged.
    #[must_use]
    pub fn peek(&self, store: Place, key: &str) -> Option<String> {
        let program = self.world.stores[&store].program.as_ref()?;
        program.peek(key).ok().flatten()
    }

    /// Applied entries in the longest log of a store.
    #[must_use]
    pub fn log_entries(&self, store: Place) -> u64 {
        self.world.stores[&store].program.as_ref().map_or(0, Process::log_entries)
    }

    /// Ends with peace, and judges what the client saw.
    ///
    /// # Panics
    /// If anything is wrong.
    pub fn end(mut self) {
        let disagreement = |script: &Script<'a, P>| script.world.disagreement();
        self.until("all stores agree", |script| disagreement(script).is_none());
        let failure = self.world.judge();
        assert!(failure.is_none(), "seed {}: {failure:?}", self.world.scenario.seed);
    }
}
