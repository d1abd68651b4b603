//! Stage 0a: a store that lives in memory, and is empty at every start.

// since 0a
use std::collections::BTreeMap;

use crate::{KeyValue, Result};

/// Keys and values in memory. `Map::default()` is an empty one.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Map {
    // since 0a: add a field that holds the keys and values
    values: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl KeyValue for Map {
    /// Returns a copy of the key's value, or `None` if the key is absent.
    ///
    /// An empty value is a value like any other. This never fails: it returns a `Result` for the sake of the stores
    /// that have a disk.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        // stage 0a
        Ok(self.values.get(key).cloned())
    }

    /// Stores a copy of the key and the value, replacing any earlier value of the key.
    ///
    /// Neither need be UTF-8, so keep them as bytes.
    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        // stage 0a
        self.values.insert(key.to_vec(), value.to_vec());
        Ok(())
    }

    /// Removes the key, and returns whether it was present.
    ///
    /// Removing an absent key is not an error: it returns `false` and changes nothing.
    fn remove(&mut self, key: &[u8]) -> Result<bool> {
        // stage 0a
        Ok(self.values.remove(key).is_some())
    }
}
