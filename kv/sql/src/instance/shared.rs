//! A bounded cache that all sessions of a server share: [`Shared`].

use std::hash::Hash;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

/// Each shard has its part of the capacity, which must hold the heaviest value many times.
const SHARDS: usize = 4;

/// The expected number of values in a full cache.
const VALUES: usize = 2048;

/// Keeps the values that are used again, up to a total weight.
pub(crate) struct Shared<K, V>(Cache<K, (V, usize), StoredWeight>);

#[derive(Clone)]
struct StoredWeight;

impl<K: Eq + Hash, V: Clone> Shared<K, V> {
    pub(super) fn new(weight_max: u64) -> Shared<K, V> {
        let mut options = OptionsBuilder::new();
        options.shards(SHARDS).estimated_items_capacity(VALUES).weight_capacity(weight_max);
        let options = options.build().expect("both capacities are given");
        let (hasher, lifecycle) = (DefaultHashBuilder::default(), DefaultLifecycle::default());
        Shared(Cache::with_options(options, StoredWeight, hasher, lifecycle))
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.0.get(key).map(|(value, _)| value)
    }

    pub(crate) fn insert(&self, key: K, value: V, weight: usize) {
        self.0.insert(key, (value, weight));
    }
}

impl<K, V> Weighter<K, (V, usize)> for StoredWeight {
    fn weight(&self, _: &K, (_, weight): &(V, usize)) -> u64 {
        // A value without weight would never be evicted.
        (*weight as u64).max(1)
    }
}
