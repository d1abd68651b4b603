//! The limit on the data of a stand-alone store, `maxmemory` in Redis: [`MemoryLimit`].
//!
//! Reads do not pass through the node, and must not write to the engine. So the use of keys is recorded in a table
//! of atomic counters that all threads share, indexed by a hash of the key. Keys that collide look more used than
//! they are.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::str::FromStr;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};

use engine::Stats;

use crate::raw::command::{Chunk, Read};
use crate::raw::format::RAW_CFS;
use crate::raw::span::for_keys;

/// Bytes that a key counts beside its name and value: an estimate of its entry in the index.
pub(crate) const KEY_OVERHEAD_BYTES: u64 = 64;

/// Cap on the use count of a key, so that a formerly hot key cools down soon.
pub(crate) const USES_MAX: u32 = 255;

/// The order in which keys are evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    LeastRecent,
    LeastFrequent,
    Random,
    NearestExpiry,
}

const POLICIES: [(&str, Option<Order>); 8] = [
    ("noeviction", None),
    ("allkeys-lru", Some(Order::LeastRecent)),
    ("allkeys-lfu", Some(Order::LeastFrequent)),
    ("allkeys-random", Some(Order::Random)),
    ("volatile-lru", Some(Order::LeastRecent)),
    ("volatile-lfu", Some(Order::LeastFrequent)),
    ("volatile-random", Some(Order::Random)),
    ("volatile-ttl", Some(Order::NearestExpiry)),
];

/// One of the eviction policies of Redis, parsed from its name. The default is `noeviction`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EvictionPolicy(usize);

impl EvictionPolicy {
    /// Returns the order of eviction; `None` if nothing is evicted.
    pub(crate) fn order(self) -> Option<Order> {
        POLICIES[self.0].1
    }

    /// Whether only keys with a time to live are evicted.
    pub(crate) fn is_volatile(self) -> bool {
        POLICIES[self.0].0.starts_with("volatile")
    }
}

impl FromStr for EvictionPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<EvictionPolicy, String> {
        let names = POLICIES.map(|(name, _)| name);
        let index = names.iter().position(|name| name.eq_ignore_ascii_case(text));
        index.map(EvictionPolicy).ok_or_else(|| {
            format!("argument(s) must be one of the following: {}", names.join(", "))
        })
    }
}

impl fmt::Display for EvictionPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(POLICIES[self.0].0)
    }
}

/// A limit on the size of the data, shared by a node and its driver. The default is no limit.
#[derive(Debug, Default)]
pub struct MemoryLimit {
    bytes_max: AtomicU64,
    policy: AtomicUsize,
    pub(crate) evicted: AtomicU64,
    /// Whether the last writes found the store over its limit, with nothing to evict.
    pub(crate) is_exhausted: AtomicBool,
    /// Logical time: the number of recorded chunks. It wraps around.
    pub(crate) epoch: AtomicU32,
    /// Epoch of the last use, or number of uses, by the hash of a key; allocated when a policy first needs it.
    uses: OnceLock<Box<[AtomicU32]>>,
}

impl MemoryLimit {
    /// Returns the bytes that count against the limit. The engine must count its live keys exactly.
    #[must_use]
    pub fn used_bytes(stats: &Stats) -> u64 {
        let families = RAW_CFS.iter().map(|cf| stats.cfs[cf.index()]);
        families.map(|it| it.bytes + it.keys * KEY_OVERHEAD_BYTES).sum()
    }

    /// Returns the limit; 0 means none.
    pub fn bytes_max(&self) -> u64 {
        self.bytes_max.load(Relaxed)
    }

    /// Changes the limit, from the next write on.
    pub fn set_bytes_max(&self, bytes: u64) {
        self.bytes_max.store(bytes, Relaxed);
    }

    /// Returns the policy.
    pub fn policy(&self) -> EvictionPolicy {
        EvictionPolicy(self.policy.load(Relaxed))
    }

    /// Changes the policy, from the next write on.
    pub fn set_policy(&self, policy: EvictionPolicy) {
        self.policy.store(policy.0, Relaxed);
    }

    /// Returns the number of keys that were evicted.
    pub fn evicted_keys(&self) -> u64 {
        self.evicted.load(Relaxed)
    }

    /// Whether writes are refused: the store is over its limit, and has found nothing to evict.
    pub fn is_exhausted(&self, stats: &Stats) -> bool {
        self.is_exhausted.load(Relaxed)
            && (1..MemoryLimit::used_bytes(stats)).contains(&self.bytes_max())
    }

    /// Records a use of the keys of a chunk.
    pub fn touch(&self, chunk: &Chunk) {
        let Some(order) = self.tracked_order() else { return };
        self.epoch.fetch_add(1, Relaxed);
        for command in &chunk.commands {
            for_keys(command, &mut |_, key| self.touch_key(key, order));
        }
    }

    /// Records a use of the keys of a direct read.
    pub fn touch_read(&self, read: &Read) {
        if let Some(order) = self.tracked_order() {
            for_keys(&read.clone().into(), &mut |_, key| self.touch_key(key, order));
        }
    }

    /// Returns the counter of a user's key.
    pub(crate) fn counter(&self, key: &[u8]) -> &AtomicU32 {
        let uses = self.uses.get_or_init(|| {
            // At least one for each key that fits, up to 64 MiB of them.
            let count = (self.bytes_max() / KEY_OVERHEAD_BYTES).clamp(1 << 20, 1 << 24);
            (0..count).map(|_| AtomicU32::new(0)).collect()
        });
        &uses[hash(key) as usize % uses.len()]
    }

    fn tracked_order(&self) -> Option<Order> {
        let order = if self.bytes_max() == 0 { None } else { self.policy().order() };
        order.filter(|order| matches!(order, Order::LeastRecent | Order::LeastFrequent))
    }

    fn touch_key(&self, key: &[u8], order: Order) {
        let counter = self.counter(key);
        // A use that is lost in a race does no harm.
        let value = match order {
            Order::LeastFrequent => counter.load(Relaxed).min(USES_MAX - 1) + 1,
            _ => self.epoch.load(Relaxed),
        };
        counter.store(value, Relaxed);
    }
}

/// Hashes a value, with the same result in every run.
pub(crate) fn hash(value: impl std::hash::Hash) -> u32 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value) as u32
}
