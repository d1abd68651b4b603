//! Faults on real processes: three stores behind proxies, clients that share keys, and a history
//! that a checker judges.
//!
//! ```text
//!  readers, writers (RESP), native clients ──> a proxy for each door ──> stores <══ proxies ══> stores
//!        │ begin and end of each call                                      ^
//!        v                                                                 │ kill -9, SIGSTOP, partitions
//!     history ──> is it linearizable?                        the plan, drawn from SEED
//! ```
//!
//! Three phases: stores die; stores sleep; the network falls apart, also one way only. Where schedulers
//! place the regions, the same happens to them. After each fault, and after its end, clients must have
//! writes answered again, and timestamps. In the end all keys are read through each store, so that a write
//! that was answered and is lost contradicts the history. With schedulers, other clients run [`transactions`] meanwhile.
//!
//! No fault depends on the clock in the short form, and no verdict does in either:
//!
//! ```text
//! cargo test -p tinykv-server --test suite faults::                a few faults of each kind
//! make faults MINUTES=10 SEED=7                            the long form
//! ```
//!
//! A failed run writes to the folder `faults-SEED` among cargo's test files, and prints its path. It holds the history
//! as JSON lines and as a page, and the logs of the stores.
//! `tinykv-sim check` judges such a history again.

#![expect(clippy::print_stdout, reason = "it says what it does, and how to replay it")]

mod judge;
mod load;
mod plan;
mod record;
mod transactions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Client, Options};
use load::Load;
use plan::{Fault, Phase, Plan, Side, Whom};
use proto::scheduler::{Request, Response};
use rand::RngExt;
use record::Recorder;
use testkit::Wait;
use transactions::Transactions;

use crate::failover;
use crate::support::cluster::Cluster;
use crate::support::proxy::Way;
use crate::support::timestamps::Timestamps;

/// A number from the environment.
fn env(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().map_or(default, |text| text.parse().unwrap())
}

/// Writes that are answered before the next thing happens.
const PROGRESS: u64 = 30;

/// The cluster, its clients, and what has happened.
struct Run {
    cluster: Cluster,
    recorder: Arc<Recorder>,
    /// Clients of the schedulers, if there are any.
    timestamps: Option<Timestamps>,
    plan: Plan,
    /// When leaders died, in microseconds of the history.
    deaths: Vec<u64>,
    /// Waits for timestamps after the leader of the schedulers died.
    scheduler_gaps: Vec<Duration>,
    faults: u64,
}

/// With the default configuration, but for a log that is cut off often: who was away needs a snapshot.
const FLAGS: &str = "--raft-log-entries=2000";

#[test]
fn clients_see_one_store_whatever_happens_to_it() {
    run(Cluster::start_behind_doors(3, &[FLAGS]), &Phase::FIXED);
}

/// A few keys fill a region, so that regions split all the time, and some stores have no copy: one of four, or in the
/// long form two of five.
#[test]
fn clients_see_one_store_while_its_regions_split_and_move() {
    let stores = if env("MINUTES", 0) == 0 { 4 } else { 5 };
    run(
        Cluster::start_scheduled(3, stores, &[FLAGS, "--region-keys=3", "--shards=2"]),
        &Phase::SCHEDULED,
    );
}

/// Starts clients, has things go wrong, and judges what the clients saw.
fn run(cluster: Cluster, phases: &[(Side, Phase)]) {
    let (seed, minutes) = (env("SEED", 1), env("MINUTES", 0));
    println!(
        "replay: SEED={seed} MINUTES={minutes} cargo test -p tinykv-server --test suite faults::"
    );
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let stores: Vec<u64> = cluster.stores.keys().copied().collect();
    stores.iter().for_each(|id| cluster.wait_ready(*id));
    let recorder = Arc::new(Recorder::new());
    let mut run = Run {
        cluster,
        recorder: Arc::clone(&recorder),
        timestamps: None,
        plan: Plan::new(seed),
        deaths: Vec::new(),
        scheduler_gaps: Vec::new(),
        faults: 0,
    };
    let load = runtime.block_on(async {
        let mut transactions = None;
        if let Some(schedulers) = &run.cluster.schedulers {
            wait_copies(&schedulers.natives()).await;
            run.timestamps = Some(Timestamps::start(&run.cluster.natives()).await);
            transactions = Some(Transactions::start(&run.cluster.natives(), seed).await);
        }
        let doors = run.cluster.doors.values();
        let load =
            Load::start(&recorder, doors.map(|door| door.each_ref().map(|it| it.address)), seed);
        for (side, phase) in phases {
            run.phase(*side, *phase, minutes * 60 / phases.len() as u64).await;
        }
        if let Some(timestamps) = run.timestamps.take() {
            println!("{} timestamps: none fell or came twice", timestamps.stop().await);
        }
        if let Some(transactions) = transactions {
            transactions.stop().await;
        }
        load
    });
    stores.iter().for_each(|id| run.cluster.wait_ready(*id));
    let doors = runtime.block_on(load.stop());
    runtime.block_on(load::read_all(&recorder, &doors));
    stores.iter().for_each(|id| ask_everything(&run.cluster, *id));
    let history = recorder.take();
    let logs = run.cluster.stores.keys().map(|id| run.cluster.log_file(*id)).collect();
    println!("seed {seed}: {} faults", run.faults);
    failover::report("deaths of the leader of the schedulers: timestamps", run.scheduler_gaps);
    judge::judge(history, &run.deaths, seed, logs);
}

/// Demands that a store serves each kind of command on keys all over the cluster, and reports itself as ready.
fn ask_everything(cluster: &Cluster, store: u64) {
    let mut client = cluster.client(store);
    for command in [
        "MSET a 1 z 1",
        "MGET a g1k1 z",
        "EXISTS a g2k1 z",
        "RENAME a y",
        "DEL y z",
        "DBSIZE",
        "SCAN 0 COUNT 1000",
    ] {
        let answer = client.run(command);
        assert!(!answer.starts_with("(error)"), "store {store}, {command}: {answer}");
    }
    cluster.wait_ready(store);
}

/// Waits until every region has all its copies: the first one begins on a single store.
async fn wait_copies(schedulers: &str) {
    let client = Client::connect(schedulers, Options::default()).await.unwrap();
    let mut wait = Wait::new("every region has all its copies");
    loop {
        // Without a leader of the schedulers there is no answer.
        let Ok(Response::Status(status)) = client.scheduler(Request::Status).await else {
            wait.pause();
            continue;
        };
        if status.regions > 0 && status.missing_peers == 0 {
            return;
        }
        wait.pause();
    }
}

impl Run {
    /// Injects faults for `seconds`, or a few in the short form.
    async fn phase(&mut self, side: Side, phase: Phase, seconds: u64) {
        let started = Instant::now();
        let lasts = Duration::from_secs(seconds);
        let mut round = 0;
        while round < phase.rounds_in_short() || started.elapsed() < lasts {
            round += 1;
            let count = self.side(side).stores.len() as u64;
            let fault = self.plan.next(phase, count);
            let names = self.strike(side, fault).await;
            let at = self.recorder.now() / 1000;
            println!("{at:>8} ms  {fault} ({names})");
            self.faults += 1;
            if seconds > 0 {
                let pause = Duration::from_millis(self.plan.random.random_range(500..3000));
                tokio::time::sleep_until(tokio::time::Instant::now() + pause).await;
            }
        }
    }

    /// The processes of a side.
    fn side(&mut self, side: Side) -> &mut Cluster {
        match side {
            Side::Stores => &mut self.cluster,
            Side::Schedulers => self.cluster.schedulers.as_mut().unwrap(),
        }
    }

    /// Injects a fault, and heals it once clients have made progress despite it. Returns the affected processes.
    async fn strike(&mut self, side: Side, fault: Fault) -> String {
        let whom = match fault {
            Fault::KillAll => Whom::Store(1),
            Fault::Kill(whom) | Fault::Stop(whom) | Fault::Cut(whom) => whom,
            Fault::Isolate(whom, _) | Fault::Link(whom) => whom,
        };
        let cluster = self.side(side);
        let ids: Vec<u64> = cluster.stores.keys().copied().collect();
        let leader = cluster.leader(&ids);
        let victim = match whom {
            Whom::Leader => leader,
            Whom::Store(id) => id,
        };
        let other = victim % ids.len() as u64 + 1;
        let name = match side {
            Side::Stores => "store",
            Side::Schedulers => "scheduler",
        };
        let mut names = format!("{name} {victim}");
        match fault {
            Fault::Kill(_) => {
                cluster.kill(victim);
                if victim == leader {
                    self.note_death(side).await;
                    names.push_str(", the leader");
                }
                self.progress().await;
                self.side(side).start_store(victim);
            }
            Fault::KillAll => {
                ids.iter().for_each(|id| cluster.kill(*id));
                ids.iter().for_each(|id| cluster.start_store(*id));
                names = format!("all {name}s");
            }
            Fault::Stop(_) => {
                cluster.signal(victim, "STOP");
                self.progress().await;
                self.side(side).signal(victim, "CONT");
            }
            Fault::Isolate(_, ways) => {
                let links = links_of(cluster, victim);
                hold(cluster, &links, ways, true);
                self.progress().await;
                hold(self.side(side), &links, ways, false);
            }
            Fault::Link(_) => {
                let link = BTreeSet::from([(victim, other), (other, victim)]);
                hold(cluster, &link, plan::Ways::Both, true);
                self.progress().await;
                hold(self.side(side), &link, plan::Ways::Both, false);
                names = format!("{name}s {victim} and {other}");
            }
            Fault::Cut(_) => {
                links_of(cluster, victim).iter().for_each(|link| cluster.proxies[link].cut());
            }
        }
        self.progress().await;
        names
    }

    /// Notes that a leader has just died, from which the time without service counts.
    async fn note_death(&mut self, side: Side) {
        match (side, &self.timestamps) {
            (Side::Schedulers, Some(timestamps)) => {
                self.scheduler_gaps.push(timestamps.next().await);
            }
            _ => self.deaths.push(self.recorder.now()),
        }
    }

    /// Waits until some more writes are answered, and a timestamp.
    async fn progress(&self) {
        self.recorder.wait_writes(PROGRESS).await;
        if let Some(timestamps) = &self.timestamps {
            timestamps.next().await;
        }
    }
}

/// The proxies on the ways from a store, and to it.
fn links_of(cluster: &Cluster, store: u64) -> BTreeSet<(u64, u64)> {
    let links = cluster.proxies.keys().copied();
    links.filter(|(from, to)| *from == store || *to == store).collect()
}

/// Holds back what goes over links, or lets it go. One way means: as seen from the store that
/// all links have in common.
fn hold(cluster: &Cluster, links: &BTreeSet<(u64, u64)>, ways: plan::Ways, held: bool) {
    let common = |id: u64| links.iter().all(|(from, to)| *from == id || *to == id);
    for (from, to) in links {
        let proxy = &cluster.proxies[&(*from, *to)];
        let is_caller = common(*from);
        // A connection carries messages one way, and signs of life and answers back.
        let (out, back) = match is_caller {
            true => (Way::There, Way::Back),
            false => (Way::Back, Way::There),
        };
        match ways {
            plan::Ways::Both => {
                proxy.hold(out, held);
                proxy.hold(back, held);
            }
            plan::Ways::Out => proxy.hold(out, held),
            plan::Ways::In => proxy.hold(back, held),
        }
    }
}
