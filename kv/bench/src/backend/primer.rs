//! primer: the store that a learner writes in Project 0 of the course, and the example of an adapter.
//!
//! The store offers much less than [`Engine`] asks for. The adapter adds what it can, and declares the rest as caveats:
//!
//! | `Engine` needs | the adapter |
//! |---|---|
//! | column families | prefixes each key with one byte |
//! | calls from many threads | holds a read-write lock |
//! | a sync within a second | runs a thread that syncs |
//! | range deletes and iterators | steps from key to key |
//! | atomic batches, views that do not change | cannot add them: caveats |

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Durability, Engine, Entries, Pairs, Range, Stats, View, Write};
use parking_lot::RwLock;
use primer::{Folder, KeyValue as _, Store};

use super::periodic::Periodic;
use super::{Backend, Caveat, Matters, Settings, other, without_range_deletes};
use crate::level::Level;

pub(super) const BACKEND: Backend = Backend {
    name: "primer",
    family: "log with an index",
    caveats: &[
        Caveat::new(Matters::Always, "all keys are kept in memory, and no values are cached"),
        Caveat::new(Matters::Always, "no snapshots: a scan sees writes that come while it runs"),
        Caveat::new(Matters::Writes, "a crash may keep a part of a batch"),
    ],
    persistent: true,
    open,
};

fn open(path: &Path, settings: Settings) -> anyhow::Result<Arc<dyn Engine>> {
    let store = Store::recover(Arc::new(Folder::open(path)?))?;
    let live = Live { store: Arc::new(RwLock::new(store)) };
    let periodic = (settings.level == Level::Interval).then(|| {
        let store = Arc::clone(&live.store);
        // A failed sync poisons the store, so the next write reports it.
        Periodic::start(move || drop(store.write().sync()))
    });
    Ok(Arc::new(Primer { live, batches: AtomicU64::new(0), _periodic: periodic }))
}

#[derive(Debug)]
struct Primer {
    live: Live,
    batches: AtomicU64,
    _periodic: Option<Periodic>,
}

/// The store as it is at each read.
#[derive(Clone, Debug)]
struct Live {
    store: Arc<RwLock<Store>>,
}

/// The keys of a range that an iteration has not visited yet, with their prefixes.
struct Cursor {
    start: Vec<u8>,
    end: Vec<u8>,
    direction: Direction,
}

impl Engine for Primer {
    fn write(&self, batch: Batch, durability: Durability) -> engine::Result<()> {
        let mut store = self.live.store.write();
        let stored = |cf, range: &Range| Ok(keys(&store, cf, range).collect());
        for write in without_range_deletes(batch, stored)? {
            let written = match write {
                Write::Put { cf, key, value } => store.set(&prefixed(cf, &key), &value),
                Write::Delete { cf, key } => store.remove(&prefixed(cf, &key)).map(drop),
                Write::DeleteRange { .. } => unreachable!("range deletes were taken out"),
            };
            written.map_err(other)?;
        }
        if durability == Durability::Always {
            store.sync().map_err(other)?;
        }
        self.batches.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.live.get(cf, key)
    }

    fn view(&self) -> engine::Result<Arc<dyn View>> {
        Ok(Arc::new(self.live.clone()))
    }

    fn flush(&self) -> engine::Result<()> {
        self.live.store.write().sync().map_err(other)
    }

    fn merge(&self) -> engine::Result<()> {
        self.live.store.write().compact().map_err(other)
    }

    fn stats(&self) -> Stats {
        let store = self.live.store.read();
        let mut stats = Stats {
            disk_bytes: store.live_bytes() + store.garbage_bytes(),
            dead_bytes: store.garbage_bytes(),
            batches: self.batches.load(Ordering::Relaxed),
            ..Stats::default()
        };
        for cf in Cf::ALL {
            stats.cfs[cf.index()].keys = keys(&store, cf, &Range::all()).count() as u64;
        }
        stats
    }
}

impl View for Live {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        Ok(self.store.read().get(&prefixed(cf, key)).map_err(other)?.map(Bytes::from))
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let pairs = self.keys(cf, range, direction).map(move |key| {
            let key = key?;
            Ok(self.get(cf, &key)?.map(|value| (key, value)))
        });
        // A key that was removed between the two lookups is skipped.
        Box::new(pairs.filter_map(Result::transpose))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let mut cursor = Cursor::new(cf, &range, direction);
        Box::new(std::iter::from_fn(move || cursor.next(&self.store.read()).map(Ok)))
    }
}

impl Cursor {
    fn new(cf: Cf, range: &Range, direction: Direction) -> Cursor {
        let end = match &range.end {
            Some(end) => prefixed(cf, end),
            None => vec![cf.index() as u8 + 1],
        };
        Cursor { start: prefixed(cf, &range.start), end, direction }
    }

    /// Returns the next key without its prefix, and narrows the range to exclude it.
    fn next(&mut self, store: &Store) -> Option<Bytes> {
        let key = match self.direction {
            Direction::Forward => store.first_key(&self.start).filter(|key| *key < self.end)?,
            Direction::Backward => store.last_key(&self.end).filter(|key| *key >= self.start)?,
        };
        match self.direction {
            Direction::Forward => self.start = [&key[..], &[0]].concat(),
            Direction::Backward => self.end.clone_from(&key),
        }
        Some(Bytes::from(key).slice(1..))
    }
}

fn keys<'a>(store: &'a Store, cf: Cf, range: &Range) -> impl Iterator<Item = Bytes> + use<'a> {
    let mut cursor = Cursor::new(cf, range, Direction::Forward);
    std::iter::from_fn(move || cursor.next(store))
}

fn prefixed(cf: Cf, key: &[u8]) -> Vec<u8> {
    [&[cf.index() as u8], key].concat()
}
