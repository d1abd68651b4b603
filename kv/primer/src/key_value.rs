//! The interface that the three stores of this project share.

use crate::Result;

/// A map from keys to values. Both are arbitrary bytes, and may be empty.
///
/// A store with a disk fails with `Io` if the disk does, and with `Corrupt` if stored bytes are damaged.
pub trait KeyValue {
    /// Returns the newest value of a key, or `None` if the key is absent.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// Sets a key, replacing any earlier value.
    fn set(&mut self, key: &[u8], value: &[u8]) -> Result<()>;

    /// Removes a key, and returns whether it was present.
    fn remove(&mut self, key: &[u8]) -> Result<bool>;

    /// Makes all earlier changes durable, so that they survive a power loss. Does nothing in a store without a disk.
    fn sync(&mut self) -> Result<()> {
        Ok(())
    }

    /// Frees the disk space of overwritten and removed values. Does nothing in a store without compaction.
    fn compact(&mut self) -> Result<()> {
        Ok(())
    }
}
