//! A leaderless cluster of five stores that fail in every way, and clients that write all the time.
//!
//! Each element of a set, each value and each addition to a counter is written once. In the end all that was
//! acknowledged must be there. The run prints how many requests were answered during each fault.
//!
//! ```text
//! cargo test -p tinykv-client --test cluster always_takes_writes -- --nocapture      each fault once
//! make faults-leaderless MINUTES=10                                                  again and again
//! ```

#![expect(clippy::print_stdout, reason = "it says what it does, and what clients saw")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::ring::{Content, Status};
use tinykv_client::{Client, Error, Level, Options, Ring, Seen, Update};
use tokio::runtime::Runtime;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::running::{Programs, Running};

/// Clients that write at the same time, each one request after the other.
const CLIENTS: u64 = 6;

/// Requests that are answered before the next thing happens.
const PROGRESS: u64 = 60;

/// Least duration of a fault in the long form: enough for the failure detector to declare a store dead.
const LONG_FAULT: Duration = Duration::from_secs(10);

/// Interval at which the stores are asked whether they have converged.
const POLL: Duration = Duration::from_millis(100);

/// Sets that are written at a time, and as many counters.
const KEYS: u64 = 8;

/// Writes of a client after which it turns to new sets: an object's size is limited.
const SET_WRITES: u64 = 600;

/// Concurrent values of a key. Their number is limited, so each key gets a few.
const SIBLINGS: u64 = 4;

/// Faults, and the commands that cause and end them.
const FAULTS: [(&str, &[&str], &[&str]); 8] = [
    ("a store is killed", &["kill 1"], &["restart 1"]),
    ("two stores are killed", &["kill 2", "kill 3"], &["restart 2", "restart 3"]),
    ("a store is paused", &["pause 4"], &["resume 4"]),
    ("the network is cut, 2 | 3", &["partition 1 2"], &["heal"]),
    ("a store is cut off", &["partition 3"], &["heal"]),
    ("a store loses its disk", &["kill 2", WIPE], &["restart 2"]),
    ("a store leaves", &["scale 4"], &[]),
    ("a store joins", &["scale 5"], &[]),
];

/// Deletes the data of store 2.
const WIPE: &str = "wipe";

/// Calls of all clients.
#[derive(Default)]
struct Calls {
    answered: AtomicU64,
    failed: AtomicU64,
    /// Duration of the longest call that has ended, in microseconds.
    longest: AtomicU64,
    /// Notified when a call ends.
    progress: Notify,
    load: watch::Sender<Load>,
}

/// What the clients are to do.
#[derive(Clone, Copy, Default, PartialEq)]
enum Load {
    #[default]
    Write,
    Pause,
    Stop,
}

/// What clients saw during all faults of a kind.
#[derive(Default)]
struct Tally {
    answered: u64,
    failed: u64,
    longest_call: Duration,
    longest_convergence: Duration,
}

/// Writes by key, and which of them were acknowledged.
#[derive(Default)]
struct Written {
    acknowledged: BTreeMap<Bytes, BTreeSet<Bytes>>,
    /// Additions to each counter: acknowledged ones, and those of unknown outcome.
    counters: BTreeMap<Bytes, (i64, i64)>,
}

impl Written {
    fn merge(&mut self, other: Written) {
        for (key, parts) in other.acknowledged {
            self.acknowledged.entry(key).or_default().extend(parts);
        }
        for (key, (acknowledged, unknown)) in other.counters {
            let sum = self.counters.entry(key).or_default();
            (sum.0, sum.1) = (sum.0 + acknowledged, sum.1 + unknown);
        }
    }
}

/// Writes until all is over.
async fn write(ring: Ring, client: u64, calls: Arc<Calls>) -> Written {
    let mut written = Written::default();
    let mut load = calls.load.subscribe();
    // The short form shares the machine with other tests.
    let is_long = std::env::var_os("MINUTES").is_some();
    let mut pace = tokio::time::interval(Duration::from_millis(30));
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for number in 0.. {
        if !is_long {
            pace.tick().await;
        }
        if *load.wait_for(|it| *it != Load::Pause).await.unwrap() == Load::Stop {
            break;
        }
        let part = Bytes::from(format!("{client}.{number}"));
        let (kind, place) = (number % 3, (client + number / 3) % KEYS);
        let (key, update) = match kind {
            0 => (
                format!("set {place}.{}", number / SET_WRITES),
                Update::AddMembers(vec![part.clone()]),
            ),
            1 => (format!("counter {place}"), Update::Increment { field: None, by: 1 }),
            _ => (format!("value {client}.{}", number / (3 * SIBLINGS)), Update::Put(part.clone())),
        };
        let key = Bytes::from(key);
        let began = Instant::now();
        let outcome = ring.update(key.clone(), update, Seen::Nothing).await;
        let took = u64::try_from(began.elapsed().as_micros()).unwrap();
        calls.longest.fetch_max(took, Ordering::Relaxed);
        let counted = if outcome.is_ok() { &calls.answered } else { &calls.failed };
        counted.fetch_add(1, Ordering::Relaxed);
        calls.progress.notify_one();
        match outcome {
            Ok(_) if kind == 1 => written.counters.entry(key).or_default().0 += 1,
            Ok(_) => written.acknowledged.entry(key).or_default().extend([part]),
            Err(Error::Undetermined { .. }) if kind == 1 => {
                written.counters.entry(key).or_default().1 += 1;
            }
            Err(_) => {}
        }
    }
    written
}

/// Waits until some more requests are answered, and at least for `duration`.
async fn progress(calls: &Calls, duration: Duration) {
    let (wanted, began) = (calls.answered.load(Ordering::Relaxed) + PROGRESS, Instant::now());
    while calls.answered.load(Ordering::Relaxed) < wanted || began.elapsed() < duration {
        calls.progress.notified().await;
    }
}

/// Has the clients pause, and waits until all stores are there and all replicas have the same data. Returns how long
/// that took.
async fn converge(programs: &Programs, calls: &Calls) -> Duration {
    calls.load.send_replace(Load::Pause);
    let (began, mut poll) = (Instant::now(), tokio::time::interval(POLL));
    let mut stores = Vec::new();
    for address in programs.column("native_address") {
        let client = Client::connect(address.as_str().unwrap(), Options::default());
        stores.push(client.await.unwrap().ring(Level::One));
    }
    while !has_converged(&look(&stores).await) {
        poll.tick().await;
    }
    calls.load.send_replace(Load::Write);
    began.elapsed()
}

/// Returns the status of each store.
async fn look(stores: &[Ring]) -> Vec<Status> {
    let mut all = Vec::new();
    for store in stores {
        all.push(store.status().await.unwrap());
    }
    all
}

/// Whether all stores are there, and all replicas have the same data.
fn has_converged(stores: &[Status]) -> bool {
    let mut hashes: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    let pairs = stores.iter().flat_map(|it| &it.hashes);
    pairs.for_each(|(partition, hash)| hashes.entry(*partition).or_default().extend([*hash]));
    let sees_all = |it: &Status| {
        let mut others = it.stores.iter().filter(|other| other.role != "removed");
        it.ring_version == stores[0].ring_version && others.all(|other| other.health == "alive")
    };
    stores.iter().all(|it| it.hints == 0 && it.incomplete == 0 && sees_all(it))
        && hashes.values().all(|it| it.len() == 1)
}

async fn check(ring: &Ring, written: &Written) {
    for (key, parts) in &written.acknowledged {
        let (Content::Set(found) | Content::Values(found)) =
            ring.get(key.clone()).await.unwrap().content
        else {
            panic!("{key:?} is a hash")
        };
        let lost: Vec<_> = parts.iter().filter(|part| !found.contains(part)).collect();
        assert!(lost.is_empty(), "{key:?} has lost {lost:?}");
    }
    for (key, (acknowledged, unknown)) in &written.counters {
        let Content::Values(found) = ring.get(key.clone()).await.unwrap().content else {
            panic!("{key:?} is no counter")
        };
        let sum: i64 = std::str::from_utf8(&found[0]).unwrap().parse().unwrap();
        let may_be = *acknowledged..=acknowledged + unknown;
        assert!(may_be.contains(&sum), "{key:?} is {sum}, not {may_be:?}");
    }
}

/// Causes a fault and ends it, and counts what clients saw meanwhile.
async fn strike(
    programs: &Programs,
    calls: &Calls,
    fault: usize,
    duration: Duration,
    tally: &mut Tally,
) {
    let (name, causes, ends) = FAULTS[fault];
    println!("{name}");
    let [answered, failed] = [&calls.answered, &calls.failed].map(|it| it.load(Ordering::Relaxed));
    calls.longest.store(0, Ordering::Relaxed);
    for command in causes {
        match *command {
            WIPE => std::fs::remove_dir_all(programs.path().join("store-2/data")).unwrap(),
            command => drop(programs.ok(command)),
        }
    }
    progress(calls, duration).await;
    ends.iter().for_each(|command| drop(programs.ok(command)));
    tally.longest_convergence = tally.longest_convergence.max(converge(programs, calls).await);
    tally.answered += calls.answered.load(Ordering::Relaxed) - answered;
    tally.failed += calls.failed.load(Ordering::Relaxed) - failed;
    let longest = Duration::from_micros(calls.longest.load(Ordering::Relaxed));
    tally.longest_call = tally.longest_call.max(longest);
}

fn report(tallies: &[Tally]) {
    for ((name, ..), it) in FAULTS.iter().zip(tallies) {
        println!(
            "{name:<26} {:>6.2} % of {:>6} writes succeed, the longest takes {:>5} ms; equal again within {:>5} ms",
            100.0 * it.answered as f64 / (it.answered + it.failed) as f64,
            it.answered + it.failed,
            it.longest_call.as_millis(),
            it.longest_convergence.as_millis()
        );
    }
}

async fn run(programs: &Programs, running: &Running<'_>) {
    let connect = async |level| {
        let options = Options { timeout: Duration::from_secs(5), ..Options::default() };
        Client::connect(running.native.clone(), options).await.unwrap().ring(level)
    };
    let calls = Arc::new(Calls::default());
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        clients.spawn(write(connect(Level::Quorum).await, client, Arc::clone(&calls)));
    }
    let minutes = std::env::var("MINUTES").map_or(0, |text| text.parse().unwrap());
    let began = Instant::now();
    let duration = if minutes == 0 { Duration::ZERO } else { LONG_FAULT };
    let mut tallies = FAULTS.map(|_| Tally::default());
    loop {
        for (fault, tally) in tallies.iter_mut().enumerate() {
            strike(programs, &calls, fault, duration, tally).await;
        }
        if began.elapsed() >= Duration::from_secs(60 * minutes) {
            break;
        }
    }
    calls.load.send_replace(Load::Stop);
    report(&tallies);
    let mut written = Written::default();
    clients.join_all().await.into_iter().for_each(|it| written.merge(it));
    let acknowledged: usize = written.acknowledged.values().map(BTreeSet::len).sum();
    let added: i64 = written.counters.values().map(|it| it.0).sum();
    check(&connect(Level::All).await, &written).await;
    println!("{acknowledged} acknowledged values and {added} additions are all there");
}

pub(crate) fn a_leaderless_cluster_always_takes_writes() {
    let programs = Programs::new();
    let running = programs.start(" --mode leaderless --nodes 5");
    Runtime::new().unwrap().block_on(run(&programs, &running));
}
