//! The traits [`Engine`] and [`View`], and their supporting types.

pub(crate) mod walk;

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;

use crate::engine::walk::{Visitor, Walk};
use crate::{Batch, Cf, Error, Peek, Range, Result};

/// When a write is safe from a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Durability {
    /// Before the call returns.
    Always,
    /// At most one second after the call returned.
    Interval,
    /// At the operating system's discretion, or at the next [`Engine::flush`].
    Never,
}

/// The order of an iteration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// From small keys to large ones.
    #[default]
    Forward,
    /// From large keys to small ones.
    Backward,
}

impl Direction {
    /// Returns ascending items in this direction.
    pub fn walk<I: DoubleEndedIterator>(self, mut items: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || match self {
            Direction::Forward => items.next(),
            Direction::Backward => items.next_back(),
        })
    }
}

/// Result of [`Engine::get_nowait`] and [`View::get_nowait`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The answer, found in memory.
    Ready(Option<Bytes>),
    /// The read may need the disk: call `get` where blocking is allowed.
    MayBlock,
}

impl Lookup {
    /// Returns the value of a key that is known to exist, for [`View::iter_nowait`].
    pub(crate) fn present(self) -> Result<Bytes> {
        match self {
            Lookup::Ready(Some(value)) => Ok(value),
            Lookup::Ready(None) | Lookup::MayBlock => Err(Error::would_block()),
        }
    }
}

/// Keys with their values, in order.
pub type Pairs<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes)>> + Send + 'a>;

/// Keys without their values, in order.
pub type Entries<'a> = Box<dyn Iterator<Item = Result<Bytes>> + Send + 'a>;

/// Keys with the sizes of their values in bytes, in order.
pub type Sizes<'a> = Box<dyn Iterator<Item = Result<(Bytes, u64)>> + Send + 'a>;

/// Sizes of one column family.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CfStats {
    /// Live keys; an estimate where the engine keeps no exact count.
    pub keys: u64,
    /// Bytes of live keys and values, as far as the engine knows.
    pub bytes: u64,
}

/// Sizes and counters of an engine, since it was opened where they count events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// One entry per column family, indexed by [`Cf::index`].
    pub cfs: [CfStats; Cf::ALL.len()],
    /// Bytes on disk.
    pub disk_bytes: u64,
    /// Bytes on disk that a merge would free.
    pub dead_bytes: u64,
    /// Syncs of data files.
    pub syncs: u64,
    /// Batches written.
    pub batches: u64,
    /// Bytes written to disk, merges included.
    pub written_bytes: u64,
    /// Engine-specific counters, by name.
    pub extra: Vec<(&'static str, u64)>,
}

/// A storage engine: sorted keys in column families, atomic batches, views.
///
/// It is shared as `Arc<dyn Engine>`. All methods may be called from many threads.
pub trait Engine: Debug + Send + Sync + 'static {
    /// Applies a batch atomically, and returns once it is as durable as asked for. Readers see
    /// none of it before it is.
    ///
    /// # Errors
    /// A failed write or sync poisons the engine: this and every later write fails.
    fn write(&self, batch: Batch, durability: Durability) -> Result<()>;

    /// Like [`Engine::write`], for a caller that keeps the batch, such as to try again on a full disk.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn write_borrowed(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.write(batch.clone(), durability)
    }

    /// Reads the newest value of a key.
    ///
    /// # Errors
    /// `Corrupt` where the stored bytes are damaged, `Io` where they cannot be read.
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>>;

    /// Reads the newest value of a key if that needs no disk.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        let _ = (cf, key);
        Ok(Lookup::MayBlock)
    }

    /// Looks keys up in memory, and sets the item of `found` for each. It may leave any item [`Peek::Unknown`], as the
    /// caller passes them. The lookups are faster together than singly, but are not atomic.
    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        let _ = (cf, keys, found);
    }

    /// Reads the newest value of a key from the disk, past the engine's own cache, and checks it.
    /// Returns the bytes that were read.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn verify(&self, cf: Cf, key: &[u8]) -> Result<u64> {
        let value = self.get(cf, key)?;
        Ok(value.map_or(0, |value| (key.len() + value.len()) as u64))
    }

    /// Returns the ranges in which the engine has found that it cannot even read the keys. Removing such a range makes it
    /// usable again. It never waits for the disk.
    fn lost_ranges(&self) -> Vec<(Cf, Range)> {
        Vec::new()
    }

    /// Brings the [lost ranges](Engine::lost_ranges) up to date and returns them: the engine searches the files in which reads
    /// have failed, and forgets the ranges that were removed since. It may wait for the disk.
    fn locate_damage(&self) -> Vec<(Cf, Range)> {
        self.lost_ranges()
    }

    /// All keys as they are now. It stays valid, whatever is written or merged meanwhile.
    ///
    /// # Errors
    /// `Io` where the engine needs the disk for it.
    fn view(&self) -> Result<Arc<dyn View>>;

    /// Makes every write that returned before the call durable.
    ///
    /// # Errors
    /// A failed sync poisons the engine.
    fn flush(&self) -> Result<()>;

    /// Frees the space of overwritten and removed data, now and completely; engines also do that automatically.
    ///
    /// # Errors
    /// `Io` or `Corrupt`; the data is as before.
    fn merge(&self) -> Result<()>;

    /// Sizes and counters.
    fn stats(&self) -> Stats;
}

/// All keys of an engine as they were at one moment.
pub trait View: Debug + Send + Sync + 'static {
    /// Reads a key.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>>;

    /// Reads a key if that needs no disk.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        let _ = (cf, key);
        Ok(Lookup::MayBlock)
    }

    /// The keys of a range with their values, in order. After an error it may go on.
    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_>;

    /// The same without waiting for the disk, or stepping over many deleted keys. An error means that only [`View::iter`]
    /// can return the rest.
    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        if !self.has_keys_in_memory() {
            return Box::new(std::iter::once(Err(Error::would_block())));
        }
        Box::new(self.keys(cf, range, direction).map(move |key| {
            let key = key?;
            self.get_nowait(cf, &key)?.present().map(|value| (key, value))
        }))
    }

    /// The keys of a range without their values, in order: cheaper where values are on disk.
    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_>;

    /// The first pair that [`View::iter`] would return for a range, which may cost less.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> Result<Option<(Bytes, Bytes)>> {
        self.iter(cf, Range::new(keys.start.to_vec(), keys.end.to_vec()), direction)
            .next()
            .transpose()
    }

    /// The keys of a range with the sizes of their values in bytes, ascending.
    fn sizes(&self, cf: Cf, range: Range) -> Sizes<'_> {
        let pairs = self.iter(cf, range, Direction::Forward);
        Box::new(pairs.map(|pair| pair.map(|(key, value)| (key, value.len() as u64))))
    }

    /// The same in either direction and without the disk, if the engine's index holds the sizes but not the values.
    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        let _ = (cf, range, direction);
        None
    }

    /// Hints that these keys, or the next ones after them, are about to be read. An index in memory then overlaps the cache
    /// misses of their lookups. It reads nothing from the disk.
    fn prefetch(&self, cf: Cf, keys: &[&[u8]]) {
        let _ = (cf, keys);
    }

    /// Whether [`View::keys`] never needs the disk.
    fn has_keys_in_memory(&self) -> bool {
        false
    }

    /// Whether a read that refuses to wait for the disk starts to load its data. The reads of many keys then overlap if
    /// each is tried that way first.
    fn starts_reads(&self) -> bool {
        false
    }

    /// Lends the pairs of a range to a visitor in order, which is cheaper than [`View::iter`] for many pairs. Returns
    /// `false` if it ended early because the walk may not block.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        let Walk { cf, range, direction, may_block, .. } = walk;
        match may_block {
            true => visitor.visit_all(self.iter(cf, range, direction)).map(|()| true),
            false => Ok(visitor.visit_all(self.iter_nowait(cf, range, direction)).is_ok()),
        }
    }
}
