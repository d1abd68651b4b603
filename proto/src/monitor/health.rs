//! The health of a cluster, and the signs of life from which the scheduler computes it.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::peer::{RegionId, StoreId};
use crate::region::readable_bound;
use crate::scheduler::KeyRange;

/// A store's sign of life, sent every second whatever the length of its ticks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Pulse {
    /// Its cluster.
    pub cluster: u64,
    /// The store.
    pub store: StoreId,
    /// Its `HOST:PORT` for other stores, which tells two processes with one id apart; empty if unknown.
    pub address: String,
    /// The stores to which it has no connection.
    pub unreachable: Vec<StoreId>,
    /// Regions that have had no known leader for longer than an election takes.
    pub leaderless: Vec<RegionId>,
    /// Regions whose data is damaged on this store.
    pub damaged: Vec<RegionId>,
    /// The busy regions that it leads, each with the number of its commands since the last pulse.
    pub commands: Vec<(RegionId, u64)>,
    /// The free bytes below which it is short of space; 0 if unknown.
    pub reserve_bytes: u64,
    /// Whether it should lead nothing, since its disk is slower than that of other stores.
    pub has_slow_disk: bool,
    /// The stores to which a round trip takes 10 ms or more, each with its milliseconds.
    pub round_trips: Vec<(StoreId, u64)>,
}

impl Pulse {
    /// Creates the pulse of a store without problems.
    #[must_use]
    pub fn new(cluster: u64, store: StoreId) -> Pulse {
        Pulse { cluster, store, ..Pulse::default() }
    }
}

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Verdict {
    /// All keys are served, and have all their replicas.
    Healthy,
    /// All keys are served, but a replica is missing or damaged, or a disk is nearly full or slow.
    Degraded,
    /// Some keys are not served.
    Unavailable,
    /// The cluster has no store yet, or the scheduler has just begun to lead.
    #[default]
    #[serde(other)]
    Unknown,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Healthy => "healthy",
            Verdict::Degraded => "degraded",
            Verdict::Unavailable => "unavailable",
            Verdict::Unknown => "unknown",
        })
    }
}

/// The health of a cluster, at most five seconds old.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Health {
    /// The verdict.
    pub verdict: Verdict,
    /// The verdict and its causes in one sentence, without keys.
    pub summary: String,
    /// Keys without a leader that reaches a quorum.
    pub unavailable: Ranges,
    /// Keys that lack a replica, and that one more failure makes unavailable.
    pub at_risk: Ranges,
    /// Number of available regions that lack a working replica, including those at risk.
    pub under_replicated: u64,
    /// Stores that have not been heard lately.
    pub silent_stores: Vec<StoreId>,
    /// Why garbage collection does not advance; `None` if it does. It does not change the verdict.
    pub gc_stall: Option<String>,
}

/// Regions in the same condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Ranges {
    /// Their number. Keys that no leader has reported count as one region for each range.
    pub regions: u64,
    /// Their keys in ascending order, with adjacent regions joined.
    pub ranges: Vec<KeyRange>,
    /// Whether later ranges were left out.
    pub is_truncated: bool,
}

impl Ranges {
    /// Maximum number of ranges.
    const RANGES_MAX: usize = 1000;

    /// Adds a region, whose keys follow all earlier ones.
    pub fn push(&mut self, start: &Bytes, end: &Bytes) {
        self.regions += 1;
        let is_full = self.ranges.len() >= Ranges::RANGES_MAX;
        match self.ranges.last_mut() {
            Some(last) if last.end == *start => last.end = end.clone(),
            _ if is_full => self.is_truncated = true,
            _ => self.ranges.push(KeyRange { start: start.clone(), end: end.clone() }),
        }
    }

    /// Whether a key of the engine is in one of the listed ranges.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        let after = self.ranges.partition_point(|range| range.start <= key);
        self.ranges[..after].last().is_some_and(|range| range.end.is_empty() || range.end > key)
    }

    /// Describes the first `count` ranges in printable ASCII, such as `"a".."g", "p"..`; empty if there are none.
    #[must_use]
    pub fn describe(&self, count: usize) -> String {
        let bound = |key: &Bytes| match key.is_empty() {
            true => String::new(),
            false => format!("\"{}\"", readable_bound(key).escape_ascii()),
        };
        let range = |it: &KeyRange| match it.start.is_empty() && it.end.is_empty() {
            true => "all keys".to_owned(),
            false => format!("{}..{}", bound(&it.start), bound(&it.end)),
        };
        let more = (self.is_truncated || self.ranges.len() > count).then(|| "and more".to_owned());
        self.ranges.iter().take(count).map(range).chain(more).collect::<Vec<_>>().join(", ")
    }
}
