//! The files of a store, behind a trait: a real folder in the program, and a disk that can lose power in the tests.
//!
//! Appended bytes are readable at once, but only [`Disk::sync`] makes them durable. A power loss keeps some prefix
//! of a file's unsynced bytes, possibly none, and may leave zeros in place of the rest. Every other change is
//! atomic, and durable when it returns.

use std::fmt::Debug;
use std::io;

/// A set of named files. A file that does not exist behaves like an empty one.
///
/// Every method fails if the disk does.
pub trait Disk: Debug + Send + Sync {
    /// Returns the size of a file in bytes.
    fn size(&self, file: &str) -> io::Result<u64>;

    /// Reads `length` bytes from `offset` on, or fewer if the file ends first.
    fn read(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>>;

    /// Adds bytes to the end of a file. If it fails, some of them may have been added.
    fn append(&self, file: &str, bytes: &[u8]) -> io::Result<()>;

    /// Waits until the bytes of a file are durable. If it fails, the unsynced bytes may never reach the disk, even
    /// if a later sync succeeds.
    fn sync(&self, file: &str) -> io::Result<()>;

    /// Shortens a file to `size` bytes.
    fn truncate(&self, file: &str, size: u64) -> io::Result<()>;

    /// Renames `from` to `to`, replacing any file of that name. It does not sync the file's bytes.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Deletes a file.
    fn remove(&self, file: &str) -> io::Result<()>;
}
