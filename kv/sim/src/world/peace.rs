//! The second half of a run: faults have ended, and the stores that are left must converge.
//!
//! Without this phase a run checks only safety. Liveness (an election is won, a lagging store catches up,
//! every client is served) needs a fault-free period. Permanent failures remain: a minority may never
//! return.

use std::collections::BTreeMap;

use super::{Event, World};
use crate::ask::{Ask, Command, Scan, TOGETHER};
use crate::history::Op;
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::{Process, State};
use crate::queue::{Micros, SECOND};
use crate::trace::What;

impl<P: Process> World<'_, P> {
    /// Ends all faults but pauses, which end in time, lets clients read every key, and demands that all that run agree.
    pub(super) fn make_peace(&mut self) -> Result<(), Failure> {
        let now = self.queue.now();
        self.trace.add(now, || What::All { text: "faults end".to_owned() });
        self.peace = true;
        self.heal_network();
        for store in 1..=self.scenario.stores {
            let it = self.store(store);
            it.disk.heal();
            it.ambush = None;
            self.start(store)?;
        }
        self.choose_who_stays();
        let end = now + self.scenario.patience;
        // Clients go on for a while, so that progress is not only in reading.
        let served = self.stats.answered;
        let mut until = now;
        while self.stats.answered < served + self.scenario.clients.count {
            self.be_patient(until, end, "clients are served")?;
            until += SECOND / 4;
            self.run_until(until, |_| false)?;
        }
        self.read_all(end)?;
        self.end_transactions(end)?;
        self.wait_until_agreed(end)?;
        for store in self.running() {
            self.compare_state(store)?;
        }
        self.ask_each(end)
    }

    /// Waits until all stores agree. A repair that a store has put off extends the deadline, but only once.
    fn wait_until_agreed(&mut self, end: Micros) -> Result<(), Failure> {
        let (mut until, mut repaired) = (self.queue.now(), None);
        while self.disagreement().is_some() {
            let programs = self.stores.values().filter_map(|it| it.program.as_ref());
            if let Some(ticks) = programs.filter_map(P::repair_pause).max() {
                repaired
                    .get_or_insert(until + ticks * self.scenario.tick + self.scenario.patience / 2);
            }
            self.be_patient(until, repaired.unwrap_or(0).max(end), "stores agree")?;
            until += SECOND / 4;
            self.run_until(until, |_| false)?;
        }
        Ok(())
    }

    /// Demands that each store serves every kind of request and reports itself as ready, wherever keys live and whoever leads.
    fn ask_each(&mut self, end: Micros) -> Result<(), Failure> {
        let Some(client) = self.clients.keys().next().copied() else { return Ok(()) };
        let keys: Vec<String> =
            (0..self.scenario.clients.keys).map(|key| format!("k{key}")).collect();
        let running: Vec<Place> = if P::has_links() { self.running() } else { Vec::new() };
        for store in running {
            let end = end.max(self.queue.now() + self.scenario.patience / 2);
            if let Some(it) = self.clients.get_mut(&client) {
                (it.pinned, it.left) = (Some(store), keys.clone());
            }
            if P::has_asks() {
                self.last_asks = every_kind(&keys, store);
            }
            self.queue.add(0, Event::Client { client });
            let done = |world: &World<'_, P>| {
                world.last_asks.is_empty()
                    && world.clients.values().all(|it| it.left.is_empty() && it.waits.is_none())
            };
            // A store may come upon damage this late, and refuse its disk.
            if !self.run_until(end, |world| done(world) || world.stores[&store].lost)? {
                let next = self.last_asks.last().map(Ask::short).unwrap_or_default();
                self.be_patient(
                    end + 1,
                    end,
                    &format!("store {store} serves all keys, and `{next}`"),
                )?;
            }
            let mut until = self.queue.now();
            while let Some(why) = self.stores[&store].program.as_ref().and_then(P::unready) {
                self.be_patient(until, end, &format!("store {store} is ready ({why})"))?;
                until += SECOND / 4;
                self.run_until(until, |_| false)?;
            }
        }
        Ok(())
    }

    pub(super) fn be_patient(&self, now: Micros, end: Micros, what: &str) -> Result<(), Failure> {
        if now <= end {
            return Ok(());
        }
        if let Some(what) = self.beyond_repair() {
            return Err(Failure::BeyondRepair { what });
        }
        let why = self.disagreement().unwrap_or_else(|| "all stores agree".to_owned());
        Err(Failure::NotLive { what: format!("not before time is up: {what}; {why}") })
    }

    /// Lets each client read each key, until it has an answer.
    fn read_all(&mut self, end: Micros) -> Result<(), Failure> {
        self.closing = true;
        let keys: Vec<String> =
            (0..self.scenario.clients.keys).map(|key| format!("k{key}")).collect();
        let idle: Vec<Place> = self.clients.keys().copied().collect();
        for client in idle {
            if let Some(it) = self.clients.get_mut(&client) {
                it.left.clone_from(&keys);
            }
        }
        let done = |world: &World<'_, P>| {
            world.clients.values().all(|client| client.left.is_empty() && client.waits.is_none())
        };
        match self.run_until(end, done)? {
            true => Ok(()),
            false => self.be_patient(end + 1, end, "clients have read all keys"),
        }
    }

    fn running(&self) -> Vec<Place> {
        self.stores.iter().filter(|(_, it)| it.program.is_some()).map(|(store, _)| *store).collect()
    }

    /// The stores that run and have a log of a group.
    fn holders(&self, group: u64) -> impl Iterator<Item = Place> + '_ {
        let has = move |program: &P| program.logs().iter().any(|log| log.group == group);
        let running = self.stores.iter().filter(|(_, it)| !it.lost);
        running.filter(move |(_, it)| it.program.as_ref().is_some_and(has)).map(|(id, _)| *id)
    }

    /// Describes how the stores diverge; `None` if they agree.
    pub(super) fn disagreement(&self) -> Option<String> {
        let mut all: BTreeMap<(u64, Place), State> = BTreeMap::new();
        for (store, it) in self.stores.iter().filter(|(_, it)| !it.lost) {
            let Some(program) = &it.program else { return Some(format!("store {store} is down")) };
            match program.states() {
                Ok(states) => all.extend(states.into_iter().map(|it| ((it.group, *store), it))),
                Err(why) => return Some(format!("store {store}: {why}")),
            }
        }
        let mut newest: BTreeMap<u64, (Place, &State)> = BTreeMap::new();
        for ((group, store), state) in &all {
            let first = newest.entry(*group).or_insert((*store, state));
            if state.applied > first.1.applied {
                *first = (*store, state);
            }
        }
        for (group, (store, state)) in newest {
            if let Some(store) = self.holders(group).find(|it| !state.members.contains(it)) {
                return Some(format!(
                    "store {store} has group {group}, and is no member: {state:?}"
                ));
            }
            let stays = |member: &&Place| self.stores.get(member).is_some_and(|it| !it.lost);
            for member in state.members.iter().filter(stays) {
                let its = all.get(&(group, *member));
                if its != Some(state) {
                    return Some(format!(
                        "stores {store} and {member} are at {state:?} and {its:?}"
                    ));
                }
            }
        }
        None
    }
}

/// Returns a request of each kind on all keys, and so on all regions.
fn every_kind(keys: &[String], store: Place) -> Vec<Ask> {
    let alone = |command| Ask::Commands { commands: vec![command], is_atomic: false };
    let scan = |is_backward| {
        Ask::Scan(Scan {
            start: String::new(),
            end: None,
            is_backward,
            keys_only: false,
            limit: 100,
        })
    };
    let pairs = TOGETHER.map(|key| (key.to_owned(), format!("last.{store}"))).to_vec();
    let read = |key: &String| Command::One(Op::Get { key: key.clone() });
    vec![
        alone(Command::DeleteRange { start: String::new(), end: Some("l".to_owned()) }),
        alone(Command::DeleteMany { keys: keys.to_vec() }),
        Ask::one(Op::PutMany { pairs }),
        Ask::Count,
        scan(true),
        scan(false),
        Ask::Commands { commands: keys.iter().map(read).collect(), is_atomic: true },
        alone(Command::ExistsMany { keys: keys.to_vec() }),
        Ask::one(Op::GetMany { keys: TOGETHER.map(str::to_owned).to_vec() }),
    ]
}
