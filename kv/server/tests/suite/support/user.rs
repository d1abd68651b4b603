//! A user of a learner's cluster, for the last test of each project.
//!
//! A server with a stub or a bug panics in a process of its own. Every wait here looks for that, so that the test fails
//! at once with the server's message instead of timing out.

use std::fmt::Display;
use std::time::{Duration, Instant};

use redis::{Commands, RedisResult};
use testkit::Wait;

use super::cluster::Cluster;
use super::members::region_of;

/// Longest wait for one reply of a store.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which a step that keeps failing fails the test, with its last error.
const PATIENCE: Duration = Duration::from_secs(100);

impl Cluster {
    /// Repeats a step until it succeeds, as a user would while a leader is elected.
    ///
    /// # Panics
    /// If a server has panicked, or the step keeps failing.
    #[track_caller]
    pub(crate) fn retry<T, E: Display>(
        &self,
        what: &str,
        mut step: impl FnMut() -> Result<T, E>,
    ) -> T {
        let (mut wait, began) = (Wait::new(what), Instant::now());
        loop {
            let result = step();
            let schedulers = self.schedulers.iter().flat_map(|it| it.stores.values());
            let mut servers = self.stores.values().chain(schedulers);
            assert!(!servers.any(|it| it.process.has_complained()), "a server failed: {what}");
            match result {
                Ok(value) => return value,
                Err(error) => {
                    assert!(began.elapsed() < PATIENCE, "waited in vain for: {what}: {error}");
                    wait.pause();
                }
            }
        }
    }

    /// Waits for a condition; see [`Cluster::retry`].
    #[track_caller]
    pub(crate) fn until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        self.retry(what, || if is_so() { Ok(()) } else { Err("not yet") });
    }

    /// Waits until the first region has three voters, as each of its stores knows, so that it can lose one.
    #[track_caller]
    pub(crate) fn wait_replicated(&self) {
        let voters = |store| {
            let peers = region_of(self, store)["peers"].as_array().cloned().unwrap_or_default();
            peers.iter().filter(|peer| peer["learner"] == false).count()
        };
        self.until("the region has three voters", || (1..=3).all(|store| voters(store) == 3));
    }

    /// Sets `key7` to `value7` and so on, through a store, with the `redis` crate.
    #[track_caller]
    pub(crate) fn set_keys(&self, store: u64, numbers: impl Iterator<Item = u32>) {
        for n in numbers {
            let (key, value) = (format!("key{n}"), format!("value{n}"));
            self.retry("a write succeeds", || self.redis(store)?.set::<_, _, ()>(&key, &value));
        }
    }

    /// Checks that a store returns the values of [`Cluster::set_keys`].
    #[track_caller]
    pub(crate) fn assert_keys(&self, store: u64, numbers: impl Iterator<Item = u32>) {
        for n in numbers {
            let key = format!("key{n}");
            let found: Option<String> =
                self.retry("a read succeeds", || self.redis(store)?.get(&key));
            let written = Some(format!("value{n}"));
            assert_eq!(found, written, "store {store} must return the acknowledged write of {key}");
        }
    }

    fn redis(&self, store: u64) -> RedisResult<redis::Connection> {
        let url = format!("redis://{}", self.stores[&store].resp());
        let connection = redis::Client::open(url)?.get_connection_with_timeout(TIMEOUT)?;
        connection.set_read_timeout(Some(TIMEOUT))?;
        Ok(connection)
    }
}
