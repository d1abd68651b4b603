//! Placement: which store has which peer, and which of them leads.
//!
//! A round looks at the cluster as a whole, and at a few regions, and plans operators:
//!
//! | module | plans |
//! |---|---|
//! | `replicas` | what a region lacks: missing, extra, down and drained peers, spread over places |
//! | `leaders` | transfers away from stores that should lead nothing, and balance of leaders |
//! | `size` | balance of data |
//! | `space` | moves away from disks that are filling up |
//! | `flow` | balance of load |
//! | `merge` | union of small neighbours |
//! | `by_hand` | what a person wants |
//!
//! Nothing is moved back and forth: each balance moves only if the source still has more than the target
//! afterwards, operators that run are counted as if they were done, and a region rests after an operator.

mod by_hand;
mod cluster;
mod flow;
mod leaders;
mod merge;
mod replicas;
mod size;
mod space;
mod steps;
mod turns;

use bytes::Bytes;
use proto::scheduler::{Action, Operation};

use crate::error::Error;
use crate::regions::Known;
pub(crate) use cluster::Cluster;
pub(crate) use steps::make_joint;
use turns::Turns;

/// Time between two rounds.
const ROUND_MS: u64 = 100;

/// Rounds between two looks at the balance of data and leaders.
const BALANCE_ROUNDS: u64 = 5;

/// Rounds between two looks at the balance of load, which visits all regions.
const FLOW_ROUNDS: u64 = 30;

/// Largest number of regions whose replicas are checked in a round, and the part of all that is enough.
const CHECKS_MAX: usize = 256;
const CHECKS_PART: usize = 10;

/// Planning in rounds.
#[derive(Debug)]
pub(crate) struct Planner {
    round: u64,
    last_ms: u64,
    /// Where the next round goes on to check replicas.
    next_key: Bytes,
    evacuated: Turns,
    evicted: Turns,
    led: Turns,
    held: Turns,
    /// The load at which a region is moved for that alone.
    hot: u64,
}

impl Planner {
    pub(crate) fn new() -> Planner {
        Planner {
            round: 0,
            last_ms: 0,
            next_key: Bytes::new(),
            evacuated: Turns::default(),
            evicted: Turns::default(),
            led: Turns::default(),
            held: Turns::default(),
            hot: u64::MAX,
        }
    }

    /// Whether it is time for a round.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        now_ms - self.last_ms >= ROUND_MS
    }

    /// Plans what is most urgent first.
    pub(crate) fn round(&mut self, cluster: &mut Cluster<'_>) {
        self.last_ms = cluster.now_ms;
        self.round += 1;
        replicas::evacuate(cluster, &mut self.evacuated);
        self.check_replicas(cluster);
        leaders::evict(cluster, &mut self.evicted);
        if self.round.is_multiple_of(FLOW_ROUNDS) {
            self.hot = match cluster.config.balance_flow {
                true => flow::balance(cluster),
                false => u64::MAX,
            };
        }
        if self.round.is_multiple_of(BALANCE_ROUNDS) {
            if cluster.config.balance_regions {
                // One at a time: a store reports freed space late, so more would leave than have to.
                space::relieve(cluster, &mut self.held);
                self.balance_data(cluster);
            }
            if cluster.config.balance_leaders {
                leaders::balance(cluster, &mut self.led, self.hot);
            }
        }
    }

    /// Plans as many moves as the stores may copy at a time. A pass plans one for each source, so sources take turns.
    fn balance_data(&mut self, cluster: &mut Cluster<'_>) {
        for _ in 0..cluster.config.snapshots_per_store {
            let planned = cluster.plan_count();
            size::balance(cluster, &mut self.held);
            if cluster.plan_count() == planned {
                return;
            }
        }
    }

    /// Checks the next regions in the order of their keys, and begins again after the last one.
    fn check_replicas(&mut self, cluster: &mut Cluster<'_>) {
        let regions = cluster.regions;
        let first = std::mem::take(&mut self.next_key);
        let mut after = regions.from(&first);
        let count = CHECKS_MAX.min(1 + regions.len() / CHECKS_PART);
        for known in after.by_ref().take(count) {
            replicas::check(cluster, known);
            if cluster.config.merge_regions {
                merge::check(cluster, known);
            }
        }
        self.next_key = after.next().map_or(Bytes::new(), |known| known.region().start.clone());
    }
}

/// Returns the steps of a change that a person wants; none if the region is as wanted.
pub(crate) fn by_hand(
    cluster: &Cluster<'_>,
    known: &Known,
    operation: &Operation,
) -> Result<Vec<Action>, Error> {
    by_hand::steps(cluster, known, operation)
}
