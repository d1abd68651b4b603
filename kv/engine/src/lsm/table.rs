//! A table on disk: sorted versions of keys of one column family, never changed once written.
//!
//! ```text
//!   entries entries ... group   entries entries ... group   ...   meta   foot
//!   '----- a group -----'
//! ```
//!
//! [`block`] draws a block; [`entries`](super::entries), [`group`](super::group) and [`meta`] what the
//! kinds of blocks hold. Meta, with the last key of each group and the removed ranges, is read when the
//! table is opened; groups and entries come through the cache.
//!
//! # Invariants
//!
//! - Keys ascend, versions of a key descend, and all versions of a key that a level holds are in
//!   one table.
//! - Everything in it is at least `low` and below `high`, removed ranges included.

mod cursor;
mod holes;
mod writer;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use wal::{File, OpenMode};

pub(super) use cursor::{Blocks, TableCursor};
pub(super) use writer::{Layout, TableWriter};

use super::block::{self, BLOCK_HEAD, BlockKind, Place};
use super::cache::{Cache, Cached};
use super::entries::{Entries, Flaw, Found};
use super::group::Group;
use super::index::Index;
use super::meta::{self, FOOT, Facts, Foot};
use super::salt::Salt;
use crate::folder::{Folder, corrupt, failed};
use crate::{Error, Result};

/// An open table.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) id: u64,
    pub(super) path: PathBuf,
    pub(super) facts: Facts,
    /// The length of the file in bytes.
    pub(super) len: u64,
    /// Whether a job rewrites it at the moment.
    pub(super) busy: AtomicBool,
    /// Whether a part of it could not be read: it is left as it is until the keys of that part are removed.
    pub(super) damaged: AtomicBool,
    holes: Mutex<holes::Holes>,
    /// Whether the cache has been given entries of it.
    cached: AtomicBool,
    file: Arc<dyn File>,
    salt: Salt,
    groups: Index,
}

/// How a block is read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access<'a> {
    /// The cache to consult first; `None` if the block will not be needed again.
    pub(super) cache: Option<&'a Cache>,
    /// Whether the read may block on the disk. If not, it fails with `Io` and `WouldBlock` instead.
    pub(super) may_wait: bool,
    /// Whether entries are read from the disk even if the cache has them, to check them.
    pub(super) verifies: bool,
}

impl Table {
    /// Opens the file of a table, and checks its foot and meta.
    pub(super) fn open(folder: &Folder, id: u64, uid: u64) -> Result<Table> {
        let path = folder.table(id);
        let file = folder.fs.open(&path, OpenMode::Read).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => corrupt(&path, 0, "the table is missing"),
            _ => failed("open the table", &path, error),
        })?;
        let len = file.len().map_err(|e| failed("read the table", &path, e))?;
        let foot_at = len.checked_sub(FOOT as u64);
        let foot_at = foot_at.ok_or_else(|| corrupt(&path, 0, "the table is too short"))?;
        let mut foot = [0; FOOT];
        file.read_exact_at(&mut foot, foot_at).map_err(|e| failed("read the table", &path, e))?;
        let foot = Foot::decode(&foot).map_err(|reason| corrupt(&path, foot_at, reason))?;
        if (foot.uid, foot.id) != (uid, id) {
            return Err(corrupt(&path, foot_at, "the table belongs to another folder or place"));
        }
        let salt = Salt::new(uid, id);
        let place = foot.meta;
        let content = read(&*file, &path, len, salt, BlockKind::Meta, place, true)?;
        let parsed = meta::parse(&content);
        let (facts, groups) =
            parsed.ok_or_else(|| corrupt(&path, place.offset, "the table's meta is malformed"))?;
        let [busy, damaged, cached] = [false; 3].map(AtomicBool::new);
        Ok(Table {
            id,
            path,
            facts,
            len,
            busy,
            damaged,
            holes: Mutex::default(),
            cached,
            file,
            salt,
            groups,
        })
    }

    /// Bytes that it takes in memory, blocks aside.
    pub(super) fn pinned_bytes(&self) -> u64 {
        (size_of::<Table>() + self.groups.bytes() + self.facts.ranges.len() * 100) as u64
    }

    /// Returns the newest version of a key up to `seq`: its sequence number, and its value or
    /// `None` for a tombstone.
    ///
    /// `self.groups.search` finds the first group that may have the key; load it with `group`. If
    /// its Bloom filter rules out `hash`, read no block. Otherwise search the group's `index`, load
    /// the block with `entries`, and pass the result of `Entries::get` through `sound`.
    ///
    /// `Found::Beyond` means that the key's versions may continue in the next block, which may be
    /// in the next group. Range tombstones are the caller's job.
    pub(super) fn get(
        &self,
        access: Access<'_>,
        key: &[u8],
        hash: u64,
        seq: u64,
    ) -> Result<Option<(u64, Option<Bytes>)>> {
        // stage 1e
        for number in self.groups.search(key)..self.groups.len() {
            let group = self.group(access, number)?;
            if !group.filter.may_hold(hash) {
                return Ok(None);
            }
            for at in group.index.search(key)..group.index.len() {
                let place = group.index.place(at);
                let entries = self.entries(access, place)?;
                match self.sound(place, entries.get(key, seq))? {
                    Found::Version(seq, value) => return Ok(Some((seq, value))),
                    Found::Absent => return Ok(None),
                    // Only newer versions of the key were here.
                    Found::Beyond => {}
                }
            }
        }
        Ok(None)
    }

    /// Names the block in which something is malformed.
    fn sound<T>(&self, place: Place, found: std::result::Result<T, Flaw>) -> Result<T> {
        found.map_err(|reason| corrupt(&self.path, place.offset, reason))
    }

    fn read(&self, kind: BlockKind, place: Place, may_wait: bool) -> Result<Bytes> {
        let (file, path) = (&*self.file, &self.path);
        let read = read(file, path, self.len, self.salt, kind, place, may_wait);
        read.or_else(|error| self.read_failed(kind, place, error)).map(Bytes::from)
    }

    fn group(&self, access: Access<'_>, number: usize) -> Result<Arc<Group>> {
        let place = self.groups.place(number);
        let cached = access.cache.and_then(|cache| cache.get(self.id, place.offset));
        if let Some(Cached::Group(group)) = cached {
            return Ok(group);
        }
        let content = self.read(BlockKind::Group, place, access.may_wait)?;
        let group = Group::parse(&content).ok_or("the group is malformed");
        let group = Arc::new(self.sound(place, group)?);
        if let Some(cache) = access.cache {
            cache.insert(self.id, place.offset, Cached::Group(Arc::clone(&group)));
        }
        Ok(group)
    }

    fn entries(&self, access: Access<'_>, place: Place) -> Result<Entries> {
        let known = access.cache.filter(|_| !access.verifies);
        let cached = known.and_then(|cache| cache.get(self.id, place.offset));
        if let Some(Cached::Entries(entries)) = cached {
            return Ok(entries);
        }
        let content = self.read(BlockKind::Entries, place, access.may_wait)?;
        let entries = self.sound(place, Entries::new(content))?;
        if let Some(cache) = access.cache {
            cache.insert(self.id, place.offset, Cached::Entries(entries.clone()));
            if !self.was_cached() {
                self.cached.store(true, Ordering::Relaxed);
            }
        }
        Ok(entries)
    }

    /// Reads all of it, and calls `damage` with each block that is damaged. Returns the bytes that
    /// are right.
    pub(super) fn verify(&self, mut damage: impl FnMut(u64, String)) -> Result<u64> {
        let mut bytes = self.len - FOOT as u64;
        self.read_blocks(|place, _, read| match read {
            Err(Error::Corrupt { offset, reason, .. }) => {
                bytes -= u64::from(place.len).min(bytes);
                damage(offset, reason);
                Ok(())
            }
            other => other,
        })?;
        Ok(bytes)
    }

    /// Reads each block of entries from the disk, and passes on its place, its last key and the result. A group that cannot
    /// be read stands for all its blocks.
    fn read_blocks<E>(
        &self,
        mut visit: impl FnMut(Place, &[u8], Result<()>) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        let access = Access { cache: None, may_wait: true, verifies: true };
        for number in 0..self.groups.len() {
            match self.group(access, number) {
                Ok(group) => {
                    for (block, &place) in group.index.places().iter().enumerate() {
                        visit(
                            place,
                            group.index.key(block),
                            self.entries(access, place).map(drop),
                        )?;
                    }
                }
                Err(error) => {
                    visit(self.groups.place(number), self.groups.key(number), Err(error))?
                }
            }
        }
        Ok(())
    }

    /// Marks it as rewritten by a job, unless another one does.
    pub(super) fn claim(&self) -> bool {
        !self.busy.swap(true, Ordering::AcqRel)
    }

    pub(super) fn release(&self) {
        self.busy.store(false, Ordering::Release);
    }

    /// Whether the cache has been given entries of it.
    pub(super) fn was_cached(&self) -> bool {
        self.cached.load(Ordering::Relaxed)
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Relaxed)
    }

    /// Whether a merge may be begun with it.
    pub(super) fn is_free(&self) -> bool {
        !self.is_damaged() && !self.busy.load(Ordering::Acquire)
    }
}

/// Reads and checks a block.
fn read(
    file: &dyn File,
    path: &std::path::Path,
    len: u64,
    salt: Salt,
    kind: BlockKind,
    place: Place,
    may_wait: bool,
) -> Result<Vec<u8>> {
    let end = place.offset.checked_add(u64::from(place.len));
    if end.is_none_or(|end| end > len) || (place.len as usize) < BLOCK_HEAD {
        return Err(corrupt(path, place.offset, "a block that is not in the file"));
    }
    let mut bytes = vec![0; place.len as usize];
    let read = if may_wait {
        file.read_exact_at(&mut bytes, place.offset)
    } else {
        file.read_at_nowait(&mut bytes, place.offset).and_then(|count| match count {
            // A part of it is in memory: the rest is not.
            _ if count < bytes.len() => Err(io::ErrorKind::WouldBlock.into()),
            _ => Ok(()),
        })
    };
    read.map_err(|e| failed("read the table", path, e))?;
    block::read(kind, bytes, salt, place.offset)
        .map_err(|reason| corrupt(path, place.offset, reason))
}
