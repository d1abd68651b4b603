//! A file of records that only grows at its end. Stage 0b begins it, and each later stage adds a function or two.
//!
//! ```text
//! | record | record | record |
//! 0        ^ offset          ^ end
//!          |<length>|
//! ```

use std::io;
use std::sync::Arc;

use crate::{Decoded, Disk, Error, Record, Result};

/// The name of a store's log.
pub(crate) const LOG_FILE: &str = "log";

/// The number of bytes that a replay reads at a time.
const CHUNK_BYTES: usize = 64 * 1024;

/// The place of a record in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// The number of bytes before the record.
    pub(crate) offset: u64,
    /// The number of bytes in the record.
    pub(crate) length: usize,
}

/// An append-only file of records.
#[derive(Debug)]
pub(crate) struct Log {
    disk: Arc<dyn Disk>,
    file: &'static str,
    /// The size of the file, which is the offset of the next record.
    end: u64,
    /// Whether a change to the file has failed. Stage 0e uses it.
    is_poisoned: bool,
}

impl Log {
    /// Opens the log in `file`, without reading its records.
    ///
    /// The file may hold records from an earlier run: new ones go after them. `Disk::size` tells where that is.
    pub(crate) fn open(disk: Arc<dyn Disk>, file: &'static str) -> Result<Log> {
        // stage 0b
        let end = disk.size(file)?;
        Ok(Log { disk, file, end, is_poisoned: false })
    }

    /// Returns the size of the log in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.end
    }

    /// Adds a record to the end of the log, and returns its position.
    ///
    /// Call `Disk::append` through `Log::change`, and move `end` only if that succeeds. Do not sync: the caller
    /// decides when, so that many records can share one sync.
    pub(crate) fn append(&mut self, record: &Record) -> Result<Position> {
        // stage 0b
        let bytes = record.encode();
        self.change(|disk, file| disk.append(file, &bytes))?;
        let position = Position { offset: self.end, length: bytes.len() };
        self.end += bytes.len() as u64;
        Ok(position)
    }

    /// Makes all appended records durable.
    ///
    /// Call `Disk::sync` through `Log::change`.
    pub(crate) fn sync(&mut self) -> Result<()> {
        // stage 0b
        self.change(|disk, file| disk.sync(file))
    }

    /// Calls `visit` with each record and its position, from the oldest to the newest.
    ///
    /// The log may be larger than memory, so read `CHUNK_BYTES` at a time into a buffer, and decode from there.
    /// `Incomplete` means that the buffer needs more bytes; a record may span many chunks. Change nothing on disk.
    ///
    /// # Errors
    /// `Corrupt`, with the offset at which the record begins, for the first one that is damaged or that the end of
    /// the file cuts short. An error of `visit` ends the replay too.
    pub(crate) fn replay(
        &self,
        mut visit: impl FnMut(Record, Position) -> Result<()>,
    ) -> Result<()> {
        // stage 0b
        let mut offset = 0;
        // `buffer[used..]` holds the bytes of the file from `offset` on.
        let (mut buffer, mut used) = (Vec::new(), 0);
        while offset < self.end {
            match Record::decode(&buffer[used..]) {
                Decoded::Whole { record, length } => {
                    visit(record, Position { offset, length })?;
                    offset += length as u64;
                    used += length;
                }
                Decoded::Incomplete => {
                    buffer.drain(..used);
                    used = 0;
                    let next = offset + buffer.len() as u64;
                    let chunk = self.disk.read(self.file, next, CHUNK_BYTES)?;
                    if chunk.is_empty() {
                        return Err(Error::Corrupt { offset });
                    }
                    buffer.extend(chunk);
                }
                Decoded::Damaged => return Err(Error::Corrupt { offset }),
            }
        }
        Ok(())
    }

    /// Reads the record at a position that `append` or `replay` reported.
    ///
    /// Read the bytes of that record only, with one `Disk::read`.
    ///
    /// # Errors
    /// `Corrupt` if they do not decode: bytes can be damaged long after the replay has checked them.
    pub(crate) fn read(&self, position: Position) -> Result<Record> {
        // stage 0c
        let bytes = self.disk.read(self.file, position.offset, position.length)?;
        match Record::decode(&bytes) {
            Decoded::Whole { record, .. } => Ok(record),
            Decoded::Incomplete | Decoded::Damaged => {
                Err(Error::Corrupt { offset: position.offset })
            }
        }
    }

    /// Opens an empty log in `file`, on the same disk as this one.
    ///
    /// An interrupted compaction may have left a file of that name. Its records must not become part of the new log.
    pub(crate) fn create_beside(&self, file: &'static str) -> Result<Log> {
        // stage 0d
        self.disk.remove(file)?;
        Log::open(Arc::clone(&self.disk), file)
    }

    /// Replaces the records of this log with those of `new`. The log keeps its file name.
    ///
    /// A power loss at any moment must leave either all of the old file or all of the new one under that name.
    /// `Disk::rename` is atomic, but does not sync; call it through `Log::change`. On an error, leave `end` as it is.
    pub(crate) fn replace_with(&mut self, mut new: Log) -> Result<()> {
        // stage 0d
        new.sync()?;
        self.change(|disk, file| disk.rename(new.file, file))?;
        self.end = new.end;
        Ok(())
    }

    /// Truncates the log at `offset`, where a replay has failed, if the bytes from there on are a torn tail.
    ///
    /// A torn tail is a proper prefix of one record, possibly empty, followed by any number of zeros. Read the bytes
    /// and ask `Record::decode`. Call `Disk::truncate` through `Log::change`. The caller opens the log anew.
    ///
    /// # Errors
    /// `Corrupt` for anything else. Leave the file untouched then: durable records may follow the damage.
    pub(crate) fn cut_torn_tail(mut self, offset: u64) -> Result<()> {
        // stage 0e
        let mut tail = self.disk.read(self.file, offset, usize::MAX)?;
        while tail.last() == Some(&0) {
            tail.pop();
        }
        if Record::decode(&tail) != Decoded::Incomplete {
            return Err(Error::Corrupt { offset });
        }
        self.change(|disk, file| disk.truncate(file, offset))
    }

    /// Runs an action that changes the log's file, as in `self.change(|disk, name| disk.sync(name))`.
    ///
    /// From stage 0e on, a failed action poisons the log, because the state of the file is then unknown: this call
    /// returns the action's error, and every later call returns `Poisoned` without running its action.
    fn change(&mut self, action: impl FnOnce(&dyn Disk, &str) -> io::Result<()>) -> Result<()> {
        // before 0e: Ok(action(&*self.disk, self.file)?)
        if self.is_poisoned {
            return Err(Error::Poisoned);
        }
        let result = action(&*self.disk, self.file);
        self.is_poisoned = result.is_err();
        Ok(result?)
    }
}
