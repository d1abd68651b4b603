//! Stage 0b: a map that survives a restart, because it writes every change to a log.
//!
//! Invariant: replaying the log from its start yields exactly the map.

use std::sync::Arc;

use crate::log::{LOG_FILE, Log};
use crate::{Disk, KeyValue, Map, Record, Result};

/// A [`Map`] with a log of its changes.
#[derive(Debug)]
#[non_exhaustive]
pub struct LoggedMap {
    map: Map,
    log: Log,
}

impl LoggedMap {
    /// Opens the log in `LOG_FILE`, and rebuilds the map from it.
    ///
    /// Apply the records in the order of `Log::replay`, so that the newest one of each key wins. An empty disk gives
    /// an empty map. Append nothing here.
    ///
    /// # Errors
    /// Any error of the replay. Never start with only a part of the log.
    pub fn open(disk: Arc<dyn Disk>) -> Result<LoggedMap> {
        // stage 0b
        let log = Log::open(disk, LOG_FILE)?;
        let mut map = Map::default();
        log.replay(|record, _| {
            match record {
                Record::Set { key, value } => map.set(&key, &value)?,
                Record::Remove { key } => drop(map.remove(&key)?),
            }
            Ok(())
        })?;
        Ok(LoggedMap { map, log })
    }
}

impl KeyValue for LoggedMap {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.map.get(key)
    }

    /// Appends a `Record::Set` to the log, and sets the key in the map.
    ///
    /// If the append fails, the map must be unchanged: nobody may read a value that a restart would take back.
    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        // stage 0b
        self.log.append(&Record::Set { key: key.to_vec(), value: value.to_vec() })?;
        self.map.set(key, value)
    }

    /// Appends a tombstone to the log, and removes the key from the map. Returns whether the key was present.
    ///
    /// An absent key needs no tombstone, so append nothing for it. If the append fails, the map must be unchanged.
    fn remove(&mut self, key: &[u8]) -> Result<bool> {
        // stage 0b
        if self.map.get(key)?.is_none() {
            return Ok(false);
        }
        self.log.append(&Record::Remove { key: key.to_vec() })?;
        self.map.remove(key)
    }

    fn sync(&mut self) -> Result<()> {
        self.log.sync()
    }
}
