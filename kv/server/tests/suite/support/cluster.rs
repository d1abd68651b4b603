//! A cluster of real processes for tests, with a proxy on the way from each store to each other.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use testkit::{Wait, wait_until};

use super::http;
use super::program::{Program, command, scheduler_command};
use super::proxy::Proxy;
use super::resp::Resp;
use super::wall_clock::WallClock;

/// The stores of a cluster; or its schedulers, which replicate to each other as stores do.
pub(crate) struct Cluster {
    folder: tempfile::TempDir,
    is_of_schedulers: bool,
    /// Whether the logs of the stores have files of the default size, which entries of several MiB need.
    pub(crate) has_large_entries: bool,
    flags: Vec<String>,
    /// Flags of single stores, which win over those of all.
    own_flags: BTreeMap<u64, Vec<String>>,
    /// From a store to another one.
    pub(crate) proxies: BTreeMap<(u64, u64), Proxy>,
    /// On the way from clients to a store, for the native protocol and for RESP: addresses that
    /// stay when the store is started again. None if clients go to the stores themselves.
    pub(crate) doors: BTreeMap<u64, [Proxy; 2]>,
    pub(crate) stores: BTreeMap<u64, Program>,
    /// Wall clocks of stores that have one of their own.
    clocks: BTreeMap<u64, WallClock>,
    /// The schedulers, if the stores do not know each other from the beginning.
    pub(crate) schedulers: Option<Box<Cluster>>,
}

impl Cluster {
    /// Starts stores 1 to `count`.
    pub(crate) fn start(count: u64, flags: &[&str]) -> Cluster {
        Cluster::start_with(count, flags, BTreeMap::new())
    }

    /// The same, with a proxy before each door for clients.
    pub(crate) fn start_behind_doors(count: u64, flags: &[&str]) -> Cluster {
        let doors = (1..=count).map(|id| (id, [Proxy::start(), Proxy::start()])).collect();
        Cluster::start_with(count, flags, doors)
    }

    fn start_with(count: u64, flags: &[&str], doors: BTreeMap<u64, [Proxy; 2]>) -> Cluster {
        let mut cluster = Cluster::prepare(count, flags, doors);
        (1..=count).for_each(|id| cluster.start_store(id));
        cluster
    }

    /// The same, before any of the stores is started.
    pub(crate) fn prepare(count: u64, flags: &[&str], doors: BTreeMap<u64, [Proxy; 2]>) -> Cluster {
        let mut proxies = BTreeMap::new();
        for from in 1..=count {
            for to in (1..=count).filter(|to| *to != from) {
                proxies.insert((from, to), Proxy::start());
            }
        }
        Cluster {
            folder: tempfile::tempdir().unwrap(),
            is_of_schedulers: false,
            has_large_entries: false,
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
            own_flags: BTreeMap::new(),
            proxies,
            doors,
            stores: BTreeMap::new(),
            clocks: BTreeMap::new(),
            schedulers: None,
        }
    }

    /// Starts schedulers and stores 1 to `count`, with a proxy before each door for clients, and none between the
    /// stores.
    pub(crate) fn start_scheduled(schedulers: u64, count: u64, flags: &[&str]) -> Cluster {
        let doors =
            |count: u64| (1..=count).map(|id| (id, [Proxy::start(), Proxy::start()])).collect();
        let mut placing = Cluster::prepare(schedulers, &[], doors(schedulers));
        placing.is_of_schedulers = true;
        (1..=schedulers).for_each(|id| placing.start_store(id));
        let mut cluster = Cluster::prepare(0, flags, doors(count));
        cluster.schedulers = Some(Box::new(placing));
        // One after the other, so that they get these numbers.
        (1..=count).for_each(|id| cluster.start_store(id));
        cluster
    }

    /// Where clients reach the members by the native protocol, at addresses that stay.
    pub(crate) fn natives(&self) -> String {
        let addresses = self.doors.values().map(|[native, _]| native.address.to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Has a store start with more flags, the next time.
    pub(crate) fn set_flags(&mut self, id: u64, flags: &[&str]) {
        self.own_flags.insert(id, flags.iter().map(|&flag| flag.to_owned()).collect());
    }

    /// Sets the wall clock of a store ahead of the system's, in seconds. The first time must be
    /// before the store is started.
    pub(crate) fn set_clock(&mut self, id: u64, ahead_seconds: i64) {
        let folder = self.folder.path().join(format!("{id}.clock"));
        let create = || {
            std::fs::create_dir(&folder).unwrap();
            WallClock::new(&folder)
        };
        self.clocks.entry(id).or_insert_with(create).set(ahead_seconds);
    }

    /// Where a store keeps its data.
    pub(crate) fn path(&self, id: u64) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    /// Where a store logs to.
    pub(crate) fn log_file(&self, id: u64) -> PathBuf {
        self.folder.path().join(format!("{id}.log"))
    }

    /// Starts a store that the others do not know of, and that joins them.
    pub(crate) fn start_joiner(&mut self, id: u64) {
        let others: Vec<u64> = self.stores.keys().copied().collect();
        for other in others {
            self.proxies.insert((id, other), Proxy::start());
            let peer = self.stores[&other].field("peer").parse().unwrap();
            self.proxies[&(id, other)].set_target(peer);
        }
        // Where it says that it is reached.
        self.proxies.insert((0, id), Proxy::start());
        self.start_store(id);
    }

    /// Starts a store, perhaps again.
    pub(crate) fn start_store(&mut self, id: u64) {
        let joins = self.proxies.get(&(0, id)).map(|proxy| proxy.address.to_string());
        let own = joins.as_deref().unwrap_or("127.0.0.1:0");
        let members: Vec<String> = std::iter::once(format!("{id}={own}"))
            .chain(
                self.proxies
                    .iter()
                    .filter(|((from, _), _)| *from == id)
                    .map(|((_, to), proxy)| format!("{to}={}", proxy.address)),
            )
            .collect();
        let (cluster, listen) =
            (format!("--cluster={}", members.join(",")), "--peer-addr=127.0.0.1:0");
        let placed = match &self.schedulers {
            Some(schedulers) => {
                vec![format!("--scheduler={}", schedulers.natives()), listen.into()]
            }
            None if !self.is_of_schedulers => {
                vec![cluster, format!("--store-id={id}"), listen.into()]
            }
            // A single member has no peers.
            None if members.len() == 1 => Vec::new(),
            None => vec![cluster, format!("--id={id}"), listen.into()],
        };
        let log_file = format!("--log-file={}", self.log_file(id).display());
        let door = self.doors.get(&id).map(|[native, _]| native.address);
        let advertised = door.map(|address| format!("--advertise-addr={address}"));
        let mut flags: Vec<&str> = placed.iter().map(String::as_str).collect();
        flags.push(&log_file);
        flags.extend(advertised.as_deref());
        flags.extend(joins.is_some().then_some("--join"));
        flags.extend(self.flags.iter().map(String::as_str));
        flags.extend(self.own_flags.get(&id).into_iter().flatten().map(String::as_str));
        let mut command = match self.is_of_schedulers {
            true => scheduler_command(&self.path(id), &flags),
            false => command(&self.path(id), &flags),
        };
        if self.has_large_entries {
            command.env_remove("TINYKV_WAL_SEGMENT_SIZE");
        }
        if let Some(clock) = self.clocks.get(&id) {
            clock.give_to(&mut command);
        }
        // A store waits for its scheduler for as long as it takes.
        let program = Program::spawn_while(&mut command, || {
            let mut schedulers = self.schedulers.iter().flat_map(|it| it.stores.values());
            assert!(!schedulers.any(|it| it.process.has_complained()), "a scheduler failed");
        });
        if let Some([native, resp]) = self.doors.get(&id) {
            native.set_target(program.field("native").parse().unwrap());
            if !self.is_of_schedulers {
                resp.set_target(program.resp());
            }
        }
        for ((_, to), proxy) in &self.proxies {
            if *to == id {
                proxy.set_target(program.field("peer").parse().unwrap());
            }
        }
        self.stores.insert(id, program);
    }

    /// Kills a store as `kill -9` does.
    pub(crate) fn kill(&mut self, id: u64) {
        // Another process may get its ports.
        let peers = self.proxies.iter().filter(|((_, to), _)| *to == id).map(|(_, proxy)| proxy);
        peers.chain(self.doors.get(&id).into_iter().flatten()).for_each(Proxy::lose_target);
        self.stores.remove(&id).unwrap().process.kill();
    }

    /// Removes all that a store keeps. It must not run.
    pub(crate) fn wipe(&self, id: u64) {
        std::fs::remove_dir_all(self.path(id)).unwrap();
    }

    /// A metric of a store.
    pub(crate) fn metric(&self, id: u64, name: &str) -> f64 {
        http::metric(self.stores[&id].field("status").parse().unwrap(), name)
    }

    /// Sends a store a signal by name.
    pub(crate) fn signal(&self, id: u64, signal: &str) {
        self.stores[&id].process.signal(signal);
    }

    /// Cuts a store off from all others, or ends that.
    pub(crate) fn isolate(&self, id: u64, isolated: bool) {
        for ((from, to), proxy) in &self.proxies {
            if *from == id || *to == id {
                proxy.isolate(isolated);
            }
        }
    }

    /// A client of a store.
    pub(crate) fn client(&self, id: u64) -> Resp {
        Resp::connect(self.stores[&id].resp())
    }

    /// Waits until a majority responds, and returns the leader according to one of `witnesses`.
    pub(crate) fn leader(&self, witnesses: &[u64]) -> u64 {
        let mut wait = Wait::new("a store names a leader");
        loop {
            for witness in witnesses {
                let status: SocketAddr = self.stores[witness].field("status").parse().unwrap();
                let (_, text) = http::get(status, "/status");
                let place = text.find("\"leader_store\":");
                let rest = place.map(|place| &text[place + "\"leader_store\":".len()..]);
                let id = rest.and_then(|rest| rest.split([',', '}']).next()?.parse().ok());
                if let Some(id) = id {
                    return id;
                }
            }
            wait.pause();
        }
    }

    /// Waits until a store answers a read, and so is one of the cluster again.
    pub(crate) fn wait_ready(&self, id: u64) {
        let mut client = self.client(id);
        wait_until("the store serves a read", || client.run("EXISTS nothing") == "0");
    }
}

/// Lines of each store's log that a failed test prints.
const LOG_LINES: usize = 40;

impl Drop for Cluster {
    #[expect(clippy::print_stdout, reason = "the harness shows it with the failed test")]
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for (id, program) in std::mem::take(&mut self.stores) {
            let (status, stderr) = program.process.end("KILL");
            let log = std::fs::read_to_string(self.log_file(id)).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            println!("store {id} ended with {status}: {stderr}\nIts log:");
            lines[lines.len().saturating_sub(LOG_LINES)..].iter().for_each(|it| println!("{it}"));
        }
    }
}
