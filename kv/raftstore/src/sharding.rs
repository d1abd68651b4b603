//! The division of a store's regions into shards, and the threads that may run them: [`Sharding`].

use std::fmt::Debug;
use std::sync::Arc;

use proto::peer::RegionId;

/// The work of one shard in one round.
pub type ShardJob<'a> = Box<dyn FnOnce() + Send + 'a>;

/// Runs the jobs of several shards.
pub trait Threads: Debug + Send + Sync {
    /// Returns when all jobs have ended. They share nothing that changes, so any order and any threads will do.
    fn run(&self, jobs: Vec<ShardJob<'_>>);
}

/// How a [`Store`](crate::Store) or an [`Applier`](crate::Applier) divides its regions.
#[derive(Clone, Debug)]
pub struct Sharding {
    pub(crate) shards: usize,
    threads: Arc<dyn Threads>,
    work_min: usize,
}

impl Sharding {
    /// Creates a division into `shards`, at least 1. A round uses `threads` if it has at least `work_min` messages,
    /// reports and regions to handle. A smaller one would be over before a thread has woken.
    #[must_use]
    pub fn new(shards: usize, threads: Arc<dyn Threads>, work_min: usize) -> Sharding {
        Sharding { shards: shards.max(1), threads, work_min }
    }

    /// Whether a round with this much work uses the threads.
    pub(crate) fn is_worth(&self, work: usize) -> bool {
        self.shards > 1 && work >= self.work_min
    }

    pub(crate) fn run(&self, jobs: Vec<ShardJob<'_>>) {
        self.threads.run(jobs);
    }
}

/// Returns the shard of a region. It is a hash of the id, since ids are allocated in strides.
pub(crate) fn shard_of(region: RegionId, shards: usize) -> usize {
    let hash = region.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    ((hash * shards as u64) >> 32) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_in_strides_spread_over_all_shards() {
        for stride in [1, 2, 4, 6, 16, 1000] {
            let mut counts = [0; 4];
            (1..=400).for_each(|id| counts[shard_of(RegionId(id * stride), 4)] += 1);
            assert!(counts.iter().all(|count| (80..=120).contains(count)), "{stride}: {counts:?}");
        }
    }
}
