//! The threads on which the shards of a store run side by side.

use std::io;
use std::sync::Arc;
use std::thread;

use raftstore::{ShardJob, Sharding, Threads};

use crate::config::Config;

/// Messages, reports and regions per shard from which on a round uses the threads. Waking one takes as long as
/// handling a few of them.
const WORK_MIN: usize = 4;

/// Returns the number of shards.
pub(super) fn count(config: &Config) -> usize {
    match config.shards {
        0 => thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(4).min(16)),
        shards => shards,
    }
}

/// Starts threads with this name, one less than there are shards: the caller runs a shard too. Returns `None` for a
/// single shard.
pub(super) fn start(config: &Config, name: &'static str) -> io::Result<Option<Sharding>> {
    let shards = count(config);
    if shards == 1 {
        return Ok(None);
    }
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(shards - 1)
        .thread_name(move |place| format!("{name}-{}", place + 1))
        .build()
        .map_err(io::Error::other)?;
    Ok(Some(Sharding::new(shards, Arc::new(Pool(pool)), WORK_MIN * shards)))
}

#[derive(Debug)]
struct Pool(rayon::ThreadPool);

impl Threads for Pool {
    fn run(&self, mut jobs: Vec<ShardJob<'_>>) {
        let Some(own) = jobs.pop() else { return };
        self.0.in_place_scope(|scope| {
            jobs.into_iter().for_each(|job| scope.spawn(|_| job()));
            own();
        });
    }
}
