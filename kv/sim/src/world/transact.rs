//! Clients with transactions: what their tasks want becomes events, and now and then one of them stalls or dies.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use client::Isolation;
use rand::RngExt;
use rand::rngs::SmallRng;

use super::{Event, World};
use crate::ask::Reply;
use crate::invariants::Broken;
use crate::network::{FIRST_CLIENT, Place};
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::{MILLI, Micros};
use crate::random::{mix, stream};
use crate::txn::collections::CollectionsProgram;
use crate::txn::history::Outcome;
use crate::txn::remote::{self, Local, Remote, Want};
use crate::txn::sql::{Shifts, SqlProgram};
use crate::txn::workload::{Log, Program};
use crate::txn::{self, Anomaly};

/// Id of the first transactional client; other clients have lower ids.
const FIRST: Place = FIRST_CLIENT + 1000;

/// A client dies after one in this many requests, and a sturdy one after one in the second.
const DEATHS: u32 = 150;
const STURDY_DEATHS: u32 = 10_000;

/// A SQL server stalls at one in this many requests.
const STALLS: u32 = 400;

/// All clients with transactions, and what they saw.
pub(super) struct Transactions {
    seed: u64,
    clients: BTreeMap<Place, TxnClient>,
    /// Whether the clients are SQL servers.
    has_sql: bool,
    /// Whether those write in shifts.
    has_shifts: bool,
    /// Whether they use the collections of Redis.
    has_collections: bool,
    /// The programs of scans that are on their way, by call.
    programs: BTreeMap<u64, Bytes>,
    log: Log,
    rng: SmallRng,
    stalls: SmallRng,
}

/// The process at a place.
struct TxnClient {
    remote: Arc<Remote>,
    /// The sessions of a SQL server.
    sessions: Vec<Local>,
    /// Counts the processes; what was meant for an earlier one is lost.
    life: u64,
    /// Events that wait for the answers to calls.
    calls: BTreeMap<u64, u64>,
}

impl Drop for TxnClient {
    fn drop(&mut self) {
        // Its tasks hold it, too.
        self.remote.die();
    }
}

impl Transactions {
    pub(super) fn new(
        seed: u64,
        count: u64,
        has_sql: bool,
        has_shifts: bool,
        has_collections: bool,
    ) -> Transactions {
        let client = |place| {
            let remote = Arc::new(Remote::new(1, stream(seed, "transactions", place)));
            (place, TxnClient { remote, sessions: Vec::new(), life: 0, calls: BTreeMap::new() })
        };
        let clients = (FIRST..FIRST + count).map(client).collect();
        let (programs, rng) = (BTreeMap::new(), stream(seed, "deaths", 0));
        Transactions {
            seed,
            clients,
            has_sql,
            has_shifts,
            has_collections,
            programs,
            log: Log::default(),
            rng,
            stalls: stream(seed, "stalls of clients", 0),
        }
    }

    /// Returns the program of a call that arrives.
    pub(super) fn take_program(&mut self, call: u64) -> Option<Bytes> {
        self.programs.remove(&call)
    }

    fn add_session(&mut self, place: Place, session: Local) {
        self.clients.entry(place).and_modify(|it| it.sessions.push(session));
    }

    pub(super) fn has(&self, place: Place) -> bool {
        place >= FIRST
    }

    /// Puts a new process at a place.
    fn start(&mut self, place: Place, stores: u64) -> Program {
        let life = self.clients.get(&place).map_or(0, |it| it.life) + 1;
        let remote =
            Arc::new(Remote::new(stores, stream(self.seed, "transactions", mix(place, life))));
        let client = TxnClient {
            remote: remote.clone(),
            sessions: Vec::new(),
            life,
            calls: BTreeMap::new(),
        };
        self.clients.insert(place, client);
        // In a third of the runs all transactions are serializable, so that no cycle is allowed.
        let isolation = self.seed.is_multiple_of(3).then_some(Isolation::Serializable);
        Program { place, cluster: remote.clone(), host: remote, log: self.log.clone(), isolation }
    }

    /// Starts a client's workload.
    fn begin(&mut self, place: Place, stores: u64, is_first: bool) {
        let program = self.start(place, stores);
        let (cluster, remote) = (program.cluster.clone(), self.clients[&place].remote.clone());
        if self.has_shifts {
            let servers = self.clients.len() as u64;
            let shifts = Shifts { seed: self.seed, servers, server: place - FIRST };
            self.add_session(place, Box::pin(shifts.run(program)));
        } else if self.has_sql {
            self.add_session(place, Box::pin(SqlProgram::run(program, is_first)));
        } else if self.has_collections {
            cluster.spawn(Box::pin(CollectionsProgram { program, remote }.run(is_first)));
        } else {
            cluster.spawn(Box::pin(program.run(is_first)));
        }
    }

    /// Starts the client that resolves the locks of all `places`, and reads everything once more.
    fn finish(&mut self, place: Place, stores: u64, places: Vec<Place>) {
        let program = self.start(place, stores);
        let (cluster, remote) = (program.cluster.clone(), self.clients[&place].remote.clone());
        if self.has_sql {
            self.add_session(place, Box::pin(SqlProgram::finish(program, places)));
        } else if self.has_collections {
            cluster.spawn(Box::pin(CollectionsProgram { program, remote }.finish()));
        } else {
            cluster.spawn(Box::pin(program.finish(places)));
        }
    }

    /// Returns the number of transactions that were committed.
    pub(super) fn committed(&self) -> u64 {
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        log.iter().filter(|txn| txn.outcome == Outcome::Committed).count() as u64
    }

    /// Judges what they saw.
    pub(super) fn check(&self) -> Result<(), Broken> {
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        txn::check(&log).map_err(|Anomaly { name, detail }| Broken {
            name: "snapshot isolation",
            detail: format!("{name}: {detail}"),
        })
    }
}

impl<P: Process> World<'_, P> {
    pub(super) fn begin_transactions(&mut self) {
        let places: Vec<Place> = self.transactions.clients.keys().copied().collect();
        places.into_iter().for_each(|place| self.begin(place, true));
    }

    fn begin(&mut self, place: Place, is_first: bool) {
        self.transactions.begin(place, self.scenario.stores, is_first);
        self.poll(place);
    }

    /// Lets the tasks of a client go on, and does what they want.
    fn poll(&mut self, place: Place) {
        let now = self.queue.now();
        let client = self.transactions.clients.get_mut(&place);
        let Some(client) = client.filter(|it| !it.remote.is_stalled(now)) else { return };
        let life = client.life;
        let deaths =
            if P::has_sturdy_clients(&self.scenario.features) { STURDY_DEATHS } else { DEATHS };
        for want in client.remote.run_with(now, &mut client.sessions) {
            let (number, time) = match want {
                Want::Sleep { number, time } => (number, time),
                Want::Send { number, store, ask, program } => {
                    self.calls += 1;
                    let call = self.calls;
                    self.note(place, false, || ask.short());
                    if let Some(client) = self.transactions.clients.get_mut(&place) {
                        client.calls.insert(call, number);
                    }
                    let held = self.maybe_stall(place);
                    if let Some(delay) = self.network.send(now, place, store).delays[0] {
                        self.transactions.programs.extend(program.map(|it| (call, it)));
                        let request = Event::Request { client: place, store, call, ask };
                        self.queue.add(held + delay, request);
                    }
                    if !self.peace && self.transactions.rng.random_ratio(1, deaths) {
                        self.note(place, true, || "dies".to_owned());
                        return self.begin(place, false);
                    }
                    (number, self.scenario.clients.timeout)
                }
            };
            self.queue.add(time, Event::TimeOver { client: place, life, number });
        }
    }

    /// Now and then stops a SQL server just before or after it sends a request, often for longer than its leases last.
    /// Returns the time for which that holds the request back.
    fn maybe_stall(&mut self, place: Place) -> Micros {
        let Transactions { clients, has_sql, stalls, .. } = &mut self.transactions;
        let TxnClient { remote, life, .. } = &clients[&place];
        let may_stall = *has_sql && !self.peace && !remote.is_stalled(self.queue.now());
        if !may_stall || !stalls.random_ratio(1, STALLS) {
            return 0;
        }
        let time = (40 * MILLI) << stalls.random_range(0..6);
        let (stops_clock, holds_request): (bool, bool) = stalls.random();
        remote.stall(time, stops_clock);
        // No task waits for the number 0.
        self.queue.add(time, Event::TimeOver { client: place, life: *life, number: 0 });
        self.note(place, true, || format!("stalls for {} ms", time / MILLI));
        if holds_request { time } else { 0 }
    }

    /// Handles a client's timeout or the end of its sleep.
    pub(super) fn time_over(&mut self, place: Place, life: u64, number: u64) {
        let client = self.transactions.clients.get(&place).filter(|it| it.life == life);
        if let Some(client) = client {
            client.remote.take(number, remote::Event::TimeOver);
            self.poll(place);
        }
    }

    /// A client hears of a request.
    pub(super) fn replied(&mut self, place: Place, call: u64, reply: Reply) {
        self.note(place, false, || format!("is told {reply:?}"));
        let client = self.transactions.clients.get_mut(&place);
        if let Some(client) = client
            && let Some(number) = client.calls.remove(&call)
        {
            client.remote.take(number, remote::Event::Replied(reply));
            self.poll(place);
        }
    }

    /// Lets all of them end, resolves the locks of the dead, and reads everything once more.
    pub(super) fn end_transactions(&mut self, end: Micros) -> Result<(), Failure> {
        let clients = &self.transactions.clients;
        let places: Vec<Place> = clients.keys().copied().collect();
        let Some(first) = places.first().copied() else { return Ok(()) };
        clients.values().for_each(|it| it.remote.close());
        let end = end.max(self.queue.now() + self.scenario.patience);
        self.run_tasks(end, "transactions end")?;
        self.transactions.finish(first, self.scenario.stores, places);
        self.poll(first);
        self.run_tasks(end, "all locks are resolved")
    }

    fn run_tasks(&mut self, end: Micros, what: &str) -> Result<(), Failure> {
        let is_idle = |world: &World<'_, P>| {
            world
                .transactions
                .clients
                .values()
                .all(|it| it.remote.is_idle() && it.sessions.is_empty())
        };
        match self.run_until(end, is_idle)? {
            true => Ok(()),
            false => self.be_patient(end + 1, end, what),
        }
    }
}
