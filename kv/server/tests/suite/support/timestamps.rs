//! Clients that ask for timestamps all the time, and compare what they get.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{Client, Options};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Callers of each client, which share its requests.
const CALLERS: usize = 4;

/// Running clients.
pub(crate) struct Timestamps {
    shared: Arc<Shared>,
    callers: JoinSet<()>,
}

struct Shared {
    /// The latest timestamp that any client has received.
    latest: AtomicU64,
    all: Mutex<Vec<u64>>,
    /// When the call began that was answered last.
    answered: watch::Sender<Instant>,
}

impl Timestamps {
    /// Starts two clients of the stores at these addresses.
    pub(crate) async fn start(stores: &str) -> Timestamps {
        let answered = watch::channel(Instant::now()).0;
        let (latest, all) = (AtomicU64::new(0), Mutex::default());
        let shared = Arc::new(Shared { latest, all, answered });
        let mut callers = JoinSet::new();
        for _ in 0..2 {
            let client = Client::connect(stores, Options::default()).await.unwrap();
            for _ in 0..CALLERS {
                callers.spawn(call(client.clone(), Arc::clone(&shared)));
            }
        }
        Timestamps { shared, callers }
    }

    /// Waits for the answer to a call that begins from now on. Returns how long that took.
    pub(crate) async fn next(&self) -> Duration {
        let begun = Instant::now();
        let mut answered = self.shared.answered.subscribe();
        answered.wait_for(|call| *call > begun).await.unwrap();
        begun.elapsed()
    }

    /// Ends the clients. Returns the number of timestamps, of which no two were equal.
    pub(crate) async fn stop(mut self) -> usize {
        self.callers.abort_all();
        while let Some(end) = self.callers.join_next().await {
            assert!(end.is_err_and(|it| it.is_cancelled()), "a caller has failed");
        }
        let mut all = std::mem::take(&mut *self.shared.all.lock().unwrap());
        all.sort_unstable();
        let twice = all.windows(2).find(|pair| pair[0] == pair[1]);
        assert!(twice.is_none(), "given out twice: {twice:?}");
        all.len()
    }
}

/// Asks again and again. A timestamp must be later than all that were answered before it was asked for.
async fn call(client: Client, shared: Arc<Shared>) {
    // A steady rate, since the servers need the cores.
    let mut pace = tokio::time::interval(std::time::Duration::from_millis(50));
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let (begun, before) = (Instant::now(), shared.latest.load(Ordering::SeqCst));
        // Without a leader there is none.
        let Ok(timestamp) = client.timestamp().await else { continue };
        assert!(timestamp.0 > before, "{} was given out after {before}", timestamp.0);
        shared.latest.fetch_max(timestamp.0, Ordering::SeqCst);
        shared.all.lock().unwrap().push(timestamp.0);
        shared.answered.send_replace(begun);
    }
}
