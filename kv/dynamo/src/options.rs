//! Settings of a store: [`Options`].

use bytes::Bytes;
use proto::peer::StoreId;

/// Settings of a store. Those of the whole cluster must be the same on all stores.
#[derive(Clone, Debug)]
pub struct Options {
    /// This store. A store that has lost its disk keeps its id; one that was removed needs a new one.
    pub store: StoreId,
    /// Its failure domain.
    pub rack: String,
    /// The `HOST:PORT` where other stores reach it.
    pub address: String,
    /// Seed of all randomness. It must differ at each start, since the dots of new writes derive
    /// from it: the driver takes it from the system.
    pub seed: u64,
    /// Beginning of a store whose disk is empty.
    pub start: Start,

    /// Number of replicas of each partition, called N; 3 in most clusters. Of the whole cluster.
    pub copies: usize,
    /// Number of partitions of a new ring, a power of two of at most 4096: some ten for each store that may
    /// ever be there. Of the whole cluster.
    pub partitions: u16,
    /// Beginnings of keys of which the last write wins. Concurrent writes of these are lost, even if they
    /// were acknowledged. Of the whole cluster.
    pub last_write_wins: Vec<Bytes>,
    /// Milliseconds for which a tombstone is kept at least: longer than any message is on its way.
    pub grace_ms: u64,

    /// Largest encoded object in bytes.
    pub object_bytes_max: usize,
    /// Largest number of siblings.
    pub siblings_max: usize,
    /// Largest number of requests that this store coordinates and has not answered.
    pub requests_max: usize,
    /// Bytes that may wait for the disk before other stores are refused.
    pub waiting_bytes_max: usize,
    /// Largest number of objects that are kept for other stores.
    pub hints_max: usize,

    /// Ticks between two probes of the failure detector.
    pub probe_ticks: u64,
    /// Ticks for which a suspected store may refute, times the binary logarithm of the number of stores.
    pub suspicion_ticks: u64,
    /// Ticks until a write that a replica does not confirm is given to another store.
    pub retry_ticks: u64,
    /// Ticks between two comparisons of hash trees.
    pub exchange_ticks: u64,
    /// Objects in a page of a transfer, unless they are large. A few pages are on their way at a time.
    pub page_objects: usize,
}

/// Beginning of a store whose disk is empty.
#[derive(Clone, Debug)]
pub enum Start {
    /// It founds a cluster together with others, which all have the same list of stores and racks. Never for
    /// a store that has lost its disk.
    Found(Vec<(StoreId, String)>),
    /// It asks these stores for what it must know, and joins or comes back.
    Join(Vec<StoreId>),
}

impl Options {
    /// Returns the usual settings, for ticks of about 100 ms.
    #[must_use]
    pub fn new(store: StoreId, seed: u64, start: Start) -> Options {
        Options {
            store,
            rack: String::new(),
            address: String::new(),
            seed,
            start,
            copies: 3,
            partitions: 64,
            last_write_wins: Vec::new(),
            grace_ms: 24 * 60 * 60 * 1000,
            object_bytes_max: 8 << 20,
            siblings_max: 100,
            requests_max: 4096,
            waiting_bytes_max: 64 << 20,
            hints_max: 1_000_000,
            probe_ticks: 10,
            suspicion_ticks: 20,
            retry_ticks: 3,
            exchange_ticks: 50,
            page_objects: 64,
        }
    }
}
