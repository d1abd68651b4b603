//! A store whose log and applier lag behind it, as their threads do in a server, and which can crash: [`Member`].

use std::error::Error;

use engine::Cf;
use peerproto::peer::{Epoch, PeerMessage, RegionError, StoreId};
use raftstore::{Config, KeySpan, LogEntry, Proposal};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use wal::{Durability, LogBatch, MemFs, Seeded};

use super::checker::{Request, text_of};
use crate::host::Host;
use crate::net::{REGION, region};

/// Long enough for a new leader's entries to replace those of a waiting call.
pub(super) const DEADLINE_TICKS: u32 = 30;

const ELECTION_TICKS: u32 = 5;

/// The key of all requests.
const KEY: &str = "k";

/// A crash that is about to happen.
#[derive(Clone, Copy)]
pub(crate) struct Crash {
    /// Operations of the disk that still succeed.
    pub(crate) operations: u64,
    /// Whether unsynced writes are lost or torn. Otherwise only the process is killed.
    pub(crate) loses_power: bool,
    /// Rounds until the store starts again.
    pub(crate) rounds: u64,
}

/// Something that a store has done.
pub(super) enum Event {
    Message(PeerMessage),
    Answer(u64, Result<(), RegionError>),
    /// A call has read this value.
    Read(u64, String),
    /// The engine has this value now.
    Applied(String),
    /// It has become the leader of this term.
    Leads(u64),
    Stopped(&'static str),
    Started,
    /// An error or an alarm that no fault explains.
    Failed(String),
}

pub(super) struct Member {
    state: State,
    config: Config,
    rng: SmallRng,
}

enum State {
    Up(Box<Process>),
    Down { fs: MemFs, until: u64 },
}

/// The in-memory state of a running store, which a crash discards.
struct Process {
    host: Host,
    /// Batches that wait to be written to the WAL.
    logs: Vec<LogBatch<LogEntry>>,
    /// The number of the newest `Ready` that is not yet persisted, or 0.
    number: u64,
    must_sync: bool,
    led_term: Option<u64>,
    /// The disk operation count at which the planned crash happens, and that crash.
    crash: Option<(u64, Crash)>,
}

impl Member {
    pub(super) fn new(id: u64, size: u64, seed: u64) -> Member {
        let config = Config {
            seed,
            election_ticks: ELECTION_TICKS,
            hibernate_ticks: u32::MAX,
            ..Config::new(StoreId(id))
        };
        let mut host = Host::open(MemFs::new(), config.clone());
        host.store.bootstrap(region(size)).unwrap();
        host.work();
        Member { state: Process::up(host), config, rng: SmallRng::seed_from_u64(seed) }
    }

    fn process(&self) -> Option<&Process> {
        match &self.state {
            State::Up(process) => Some(process),
            State::Down { .. } => None,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        self.process().is_some()
    }

    pub(super) fn led_term(&self) -> Option<u64> {
        self.process()?.led_term
    }

    pub(super) fn leader(&self) -> Option<u64> {
        Some(self.process()?.host.store.leading_peer(REGION)?.store.0)
    }

    /// Returns the value in the engine, which is empty while the store is down.
    pub(super) fn value(&self) -> String {
        self.process().map(|it| it.value().expect("the engine is readable")).unwrap_or_default()
    }

    /// Plans a crash, or calls it off.
    pub(super) fn plan(&mut self, crash: Option<Crash>) {
        let State::Up(process) = &mut self.state else { return };
        let fs = &process.host.fs;
        process.crash = crash.map(|crash| (fs.operations() + crash.operations, crash));
    }

    pub(super) fn receive(&mut self, message: PeerMessage) {
        if let State::Up(process) = &mut self.state {
            process.host.store.step(message);
        }
    }

    pub(super) fn request(&mut self, tag: u64, request: Request) {
        let State::Up(process) = &mut self.state else { return };
        let (store, keys) = (&mut process.host.store, KeySpan::of(KEY.into()));
        match request {
            Request::Read => store.read(tag, REGION, Epoch::FIRST, &keys, DEADLINE_TICKS),
            Request::Append => store.propose(Proposal {
                tag,
                region: REGION,
                epoch: Epoch::FIRST,
                keys,
                command: format!("{KEY}+{}", text_of(tag)).into(),
                local: None,
                deadline_ticks: DEADLINE_TICKS,
            }),
        }
    }

    pub(super) fn round(&mut self, now: u64, is_tick: bool) -> Vec<Event> {
        let process = match &mut self.state {
            State::Up(process) => process,
            State::Down { until, .. } if now < *until => return Vec::new(),
            State::Down { fs, .. } => {
                let config = Config { seed: self.rng.random(), ..self.config.clone() };
                self.state = Process::up(Host::open(fs.clone(), config));
                return vec![Event::Started, Event::Applied(self.value())];
            }
        };
        process.host.store.set_time(now);
        if is_tick {
            process.host.store.tick();
        }
        let mut events = Vec::new();
        let result = process.work(&mut self.rng, &mut events);
        if let Some(crash) = process.due_crash() {
            let disk = &process.host.fs;
            let (fs, how) = match crash.loses_power {
                true => (disk.crash(&mut Seeded::new(self.rng.random())), "loses power"),
                false => (disk.fork(), "is killed"),
            };
            self.state = State::Down { fs, until: now + crash.rounds };
            events.push(Event::Stopped(how));
        } else if let Err(error) = result {
            events.push(Event::Failed(error.to_string()));
        }
        events
    }
}

impl Process {
    fn up(host: Host) -> State {
        let (logs, number, must_sync, led_term, crash) = Default::default();
        State::Up(Box::new(Process { host, logs, number, must_sync, led_term, crash }))
    }

    fn value(&self) -> engine::Result<String> {
        let value = self.host.applier.engine().get(Cf::Default, KEY.as_bytes())?;
        Ok(String::from_utf8_lossy(&value.unwrap_or_default()).into_owned())
    }

    fn due_crash(&self) -> Option<Crash> {
        self.crash.filter(|(at, _)| self.host.fs.operations() >= *at).map(|(_, crash)| crash)
    }

    /// Lets the log and the applier catch up, each by chance, and then takes the store's output.
    fn work(&mut self, rng: &mut SmallRng, events: &mut Vec<Event>) -> Result<(), Box<dyn Error>> {
        self.host.fs.set_crash_after(self.crash.map_or(u64::MAX, |(at, _)| at));
        if self.number > 0 && rng.random_ratio(1, 2) {
            for batch in self.logs.drain(..) {
                self.host.wal.write(batch, Durability::Deferred)?;
            }
            if std::mem::take(&mut self.must_sync) {
                self.host.wal.sync()?;
            }
            self.host.store.persisted(std::mem::take(&mut self.number));
        }
        if !self.host.tasks.is_empty() && rng.random_ratio(1, 4) {
            let done = self.host.applier.run(std::mem::take(&mut self.host.tasks))?;
            events.push(Event::Applied(self.value()?));
            self.host.store.applied(done);
        }
        if self.due_crash().is_none() && self.host.store.has_ready() {
            self.take_ready(events)?;
        }
        Ok(())
    }

    fn take_ready(&mut self, events: &mut Vec<Event>) -> Result<(), Box<dyn Error>> {
        let ready = self.host.store.ready();
        self.host.store.assert_invariants();
        let term = self.host.store.leading_term(REGION).map(|term| term.0);
        if std::mem::replace(&mut self.led_term, term) != term {
            events.extend(term.map(Event::Leads));
        }
        events.extend(ready.alarms.into_iter().map(|it| Event::Failed(it.message)));
        events.extend(ready.messages.into_iter().map(Event::Message));
        events.extend(ready.answers.into_iter().map(|it| Event::Answer(it.tag, it.result)));
        for read in ready.reads {
            events.push(Event::Read(read.tag, self.value()?));
        }
        self.host.tasks.extend(ready.tasks);
        self.logs.extend(ready.logs);
        self.must_sync |= ready.must_sync;
        self.number = self.number.max(ready.number);
        Ok(())
    }
}
