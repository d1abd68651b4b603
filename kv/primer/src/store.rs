//! Stages 0c to 0e: a store whose values stay in the log, with an index in memory. This is the design of Bitcask.
//!
//! ```text
//! index        b ------------------+          a ---+
//!                                  v               v
//! log     | set a 1 | set c 2 | set b 3 | rm c | set a 4 |
//!           garbage   garbage    live    garbage   live
//! ```
//!
//! Invariant: replaying the log from its start yields exactly the index.

use std::sync::Arc;

use crate::index::Index;
use crate::log::{LOG_FILE, Log};
use crate::{Disk, Error, KeyValue, Record, Result};

/// The amount of garbage below which a store does not compact on its own, in bytes.
pub const GARBAGE_BYTES_MIN: u64 = 256 * 1024;

/// The name of the new log while a compaction writes it.
const COMPACTION_FILE: &str = "log.new";

/// A log of records, and an index of their offsets.
#[derive(Debug)]
#[non_exhaustive]
pub struct Store {
    log: Log,
    index: Index,
}

impl Store {
    /// Opens the log in `LOG_FILE`, and rebuilds the index from it.
    ///
    /// This is `LoggedMap::open` with positions in place of values. Keep no value in memory, and append nothing.
    ///
    /// # Errors
    /// Any error of `Log::replay`.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Store> {
        // stage 0c
        let log = Log::open(disk, LOG_FILE)?;
        let mut index = Index::default();
        log.replay(|record, position| {
            match record {
                Record::Set { key, .. } => index.insert(key, position),
                Record::Remove { key } => index.remove(&key),
            }
            Ok(())
        })?;
        Ok(Store { log, index })
    }

    /// Opens a store whose last run may have ended in the middle of a write.
    ///
    /// Try `Store::open`. If it finds no valid record at some offset, let `Log::cut_torn_tail` decide whether the
    /// log may end there, and open the store again. Every synced change must be there afterwards.
    ///
    /// # Errors
    /// `Corrupt` if the log is damaged rather than torn. Pass other errors on, and cut nothing because of them.
    pub fn recover(disk: Arc<dyn Disk>) -> Result<Store> {
        // stage 0e
        match Store::open(Arc::clone(&disk)) {
            Err(Error::Corrupt { offset }) => {
                Log::open(Arc::clone(&disk), LOG_FILE)?.cut_torn_tail(offset)?;
                Store::open(disk)
            }
            opened => opened,
        }
    }

    /// Returns the smallest key that is greater than or equal to `from`.
    pub fn first_key(&self, from: &[u8]) -> Option<Vec<u8>> {
        self.index.first_key(from)
    }

    /// Returns the largest key that is less than `before`.
    pub fn last_key(&self, before: &[u8]) -> Option<Vec<u8>> {
        self.index.last_key(before)
    }

    /// Returns the size of the records that hold the current values, in bytes.
    pub fn live_bytes(&self) -> u64 {
        self.index.live_bytes()
    }

    /// Returns the size of all other records, in bytes: overwritten values, removed values and tombstones.
    pub fn garbage_bytes(&self) -> u64 {
        self.log.size().saturating_sub(self.live_bytes())
    }

    /// Compacts the log if that is worth its cost. `set` and `remove` call this last; before stage 0d it does nothing.
    ///
    /// The log must stay below three times `live_bytes` plus 1 MiB, and compactions must write at most four bytes
    /// for each byte that `set` and `remove` append. Never compact with less garbage than `GARBAGE_BYTES_MIN`.
    fn compact_if_due(&mut self) -> Result<()> {
        // before 0d: Ok(())
        // Waiting for as much garbage as live data means that each copied byte frees at least one.
        if self.garbage_bytes() >= GARBAGE_BYTES_MIN.max(self.live_bytes()) {
            self.compact()?;
        }
        Ok(())
    }
}

impl KeyValue for Store {
    /// Looks the key up in the index, and reads its value with `Log::read`.
    ///
    /// An absent key needs no disk access.
    ///
    /// # Errors
    /// `Corrupt` if the record there is damaged, or is not a `Set` of this key. Never report that as an absent key.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        // stage 0c
        let Some(position) = self.index.get(key) else { return Ok(None) };
        match self.log.read(position)? {
            Record::Set { key: stored, value } if stored == key => Ok(Some(value)),
            _ => Err(Error::Corrupt { offset: position.offset }),
        }
    }

    /// Appends a `Record::Set`, points the index at it, and calls `compact_if_due`.
    ///
    /// If the append fails, the index must be unchanged. Do not sync.
    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        // stage 0c
        let position =
            self.log.append(&Record::Set { key: key.to_vec(), value: value.to_vec() })?;
        self.index.insert(key.to_vec(), position);
        self.compact_if_due()
    }

    /// Appends a tombstone, removes the key from the index, and calls `compact_if_due`. Returns whether the key was
    /// present.
    ///
    /// Append nothing for an absent key. If the append fails, the index must be unchanged. Do not sync.
    fn remove(&mut self, key: &[u8]) -> Result<bool> {
        // stage 0c
        if self.index.get(key).is_none() {
            return Ok(false);
        }
        self.log.append(&Record::Remove { key: key.to_vec() })?;
        self.index.remove(key);
        self.compact_if_due()?;
        Ok(true)
    }

    fn sync(&mut self) -> Result<()> {
        self.log.sync()
    }

    /// Rewrites the log so that it holds the live records only.
    ///
    /// Copy them one at a time to a log from `Log::create_beside(COMPACTION_FILE)`, and switch to it with
    /// `Log::replace_with`. To visit all keys, call `Index::first_key` repeatedly: the smallest possible key after
    /// `key` is `key` with a zero byte appended.
    ///
    /// # Errors
    /// Any error of either log, including a damaged live record. The store must then read as it did before, so
    /// change `self.index` only after the switch.
    fn compact(&mut self) -> Result<()> {
        // stage 0d
        let mut log = self.log.create_beside(COMPACTION_FILE)?;
        let mut index = Index::default();
        let mut from = Vec::new();
        while let Some(key) = self.index.first_key(&from) {
            from = [&key[..], &[0]].concat();
            let value = self.get(&key)?.expect("the index has just returned this key");
            let position = log.append(&Record::Set { key: key.clone(), value })?;
            index.insert(key, position);
        }
        self.log.replace_with(log)?;
        self.index = index;
        Ok(())
    }
}
