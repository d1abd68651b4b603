//! The simulator's transactional clients and checkers, on real processes.
//!
//! The checker's time grows with the square of a history's length, so histories are judged in rounds, each of which
//! begins with empty lists. The accounts of the bank carry over.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Client, Isolation, Options, Pending};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use sim::txn::history::Outcome;
use sim::txn::workload::{Host, LISTS, Log, Program};
use testkit::Wait;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

const CLIENTS: [u64; 4] = [1, 2, 3, 4];

/// Number of transactions after which a round ends.
const ROUND_TXNS: usize = 200;

/// Running clients.
pub(crate) struct Transactions {
    process: Arc<Process>,
    rounds: JoinHandle<Vec<Outcome>>,
}

struct Process {
    started: Instant,
    random: Mutex<SmallRng>,
    log: Log,
    is_stopping: AtomicBool,
}

impl Transactions {
    pub(crate) async fn start(stores: &str, seed: u64) -> Transactions {
        let client = Client::connect(stores, Options::default()).await.unwrap();
        let process = Arc::new(Process {
            started: Instant::now(),
            random: Mutex::new(SmallRng::seed_from_u64(seed)),
            log: Log::default(),
            is_stopping: AtomicBool::new(false),
        });
        Transactions { rounds: tokio::spawn(rounds(client, Arc::clone(&process))), process }
    }

    /// Ends the last round. Panics if any round had an anomaly.
    pub(crate) async fn stop(self) {
        self.process.is_stopping.store(true, Ordering::Relaxed);
        let outcomes = self.rounds.await.unwrap();
        let [committed, aborted, unknown] =
            [Outcome::Committed, Outcome::Aborted, Outcome::Unknown]
                .map(|kind| outcomes.iter().filter(|it| **it == kind).count());
        println!(
            "transactions: {committed} committed, {aborted} aborted, {unknown} undetermined; no anomaly"
        );
    }
}

async fn rounds(client: Client, process: Arc<Process>) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    while !process.is_closing() {
        let isolation = (process.random(3) == 0).then_some(Isolation::Serializable);
        let program = |place| {
            let (cluster, host) = (Arc::new(client.clone()), Arc::clone(&process));
            Program { place, cluster, host, log: Arc::clone(&process.log), isolation }
        };
        JoinSet::from_iter(CLIENTS.map(|place| program(place).run(true))).join_all().await;
        program(CLIENTS[0]).finish(CLIENTS.to_vec()).await;
        let history = std::mem::take(&mut *process.log.lock().unwrap());
        if let Err(anomaly) = sim::txn::check(&history) {
            panic!("{anomaly:?} in {history:?}");
        }
        outcomes.extend(history.iter().map(|txn| txn.outcome));
        let mut wait = Wait::new("the lists are emptied");
        while empty_lists(&client).await.is_err() {
            wait.pause();
        }
    }
    outcomes
}

async fn empty_lists(client: &Client) -> client::Result<()> {
    let mut txn = client.begin().await?;
    LISTS.into_iter().for_each(|key| txn.delete(key));
    txn.commit().await.map(drop)
}

impl Host for Process {
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap()
    }

    fn random(&self, limit: u64) -> u64 {
        self.random.lock().unwrap().random_range(0..limit)
    }

    fn pause(&self, micros: u64) -> Pending<'_, ()> {
        // The short form shares the machine with other tests.
        let factor = if super::env("MINUTES", 0) == 0 { 10 } else { 1 };
        Box::pin(sleep_until(Instant::now() + Duration::from_micros(factor * micros)))
    }

    fn is_closing(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed) || self.log.lock().unwrap().len() >= ROUND_TXNS
    }
}
