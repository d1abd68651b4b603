//! A file system in memory that can lose power: [`MemFs`].
//!
//! It behaves like real files while the power is on. Besides the visible state, it tracks durability: the
//! synced bytes of each file, and the 512-byte sectors and sizes written since; the synced names of each
//! folder, and the creations, renames and removals since. From these, [`MemFs::crash`] builds one of the
//! disks that the contract of [`Fs`] allows, and [`MemFs::crash_states`] all of them:
//!
//! - of a file: any of the sizes it had, and in it each sector in any of its forms. So a write may
//!   be torn at each sector, come out of order, or leave zeros behind;
//! - of a folder: any of the changes, whichever came first. So a file may be lost because its
//!   folder was not synced, and a removed one may be back.
//!
//! A sector itself is never torn, as disks promise. Nothing but the answers of a [`Choose`] is
//! random, and no time passes.

mod content;
mod disk;
mod pages;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::choose::AllBut;
use super::{DirLock, DiskRoom, File, Fs, OpenMode};
use crate::{Choose, Enumerate, Seeded};
use content::Content;
use disk::{Disk, Inode};

/// A file system in memory. A clone is the same file system; [`MemFs::fork`] copies.
#[derive(Clone)]
pub struct MemFs {
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    disk: Disk,
    /// Handle count of each open file.
    open: BTreeMap<Inode, usize>,
    locked: BTreeSet<Inode>,
    /// Number of mutating operations so far.
    operations: u64,
    /// Number of mutating operations after which the power fails.
    crash_after: Option<u64>,
    /// Bytes that fit on the disk.
    capacity: Option<u64>,
    /// The result of [`State::used`], while it is known. Counting visits all files.
    used: Cell<Option<u64>>,
    /// The disk after each changing operation, while they are recorded.
    points: Option<Vec<CrashPoint>>,
}

/// The disk as an operation left it: a moment at which the power could fail.
#[derive(Clone, Debug)]
pub struct CrashPoint {
    /// Number of mutating operations up to and including this one.
    pub operations: u64,
    /// Human-readable description of the operation.
    pub what: String,
    disk: Disk,
}

impl CrashPoint {
    /// A file system with this disk, the power still on.
    #[must_use]
    pub fn fs(&self) -> MemFs {
        MemFs::with_disk(self.disk.clone())
    }
}

/// The result of [`MemFs::crash_states`].
#[derive(Clone, Debug)]
pub struct CrashStates {
    /// Distinct disk states.
    pub states: Vec<MemFs>,
    /// Whether the list is exhaustive.
    pub complete: bool,
}

impl MemFs {
    /// An empty file system.
    #[must_use]
    pub fn new() -> MemFs {
        MemFs::with_disk(Disk::new())
    }

    fn with_disk(disk: Disk) -> MemFs {
        let state = State {
            disk,
            open: BTreeMap::new(),
            locked: BTreeSet::new(),
            operations: 0,
            crash_after: None,
            capacity: None,
            used: Cell::new(None),
            points: None,
        };
        MemFs { state: Arc::new(Mutex::new(state)) }
    }

    /// Another file system with the same content, durable or not, and no open file.
    #[must_use]
    pub fn fork(&self) -> MemFs {
        let state = self.state.lock();
        let fs = MemFs::with_disk(state.disk.clone());
        fs.set_capacity(state.capacity);
        fs
    }

    /// Returns the file system as it would be after a power loss now. `self` is unchanged, and its
    /// remaining users cannot affect the new one.
    #[must_use]
    pub fn crash(&self, choose: &mut dyn Choose) -> MemFs {
        let state = self.state.lock();
        let fs = MemFs::with_disk(state.disk.crash(choose));
        fs.set_capacity(state.capacity);
        fs
    }

    /// Returns every possible result of [`MemFs::crash`] if there are at most `limit` sequences of answers.
    /// Otherwise samples at most `limit`: the extremes (all old, all new, all but one), then random ones.
    #[must_use]
    pub fn crash_states(&self, limit: usize, seed: u64) -> CrashStates {
        let disk = self.state.lock().disk.clone();
        let mut found = Found::default();
        let mut every = Enumerate::new();
        for _ in 0..limit.max(1) {
            found.add(disk.crash(&mut every));
            if !every.advance() {
                return CrashStates { states: found.states, complete: true };
            }
        }
        let mut found = Found::default();
        // An out-of-range question means no exception: try that first.
        let mut questions = 0;
        for question in std::iter::once(usize::MAX).chain(0..limit) {
            for newest in [false, true] {
                let mut all_but = AllBut { newest, question, asked: 0 };
                found.add(disk.crash(&mut all_but));
                questions = questions.max(all_but.asked);
            }
            let last = question != usize::MAX && question + 1 >= questions;
            if last || found.states.len() >= limit {
                break;
            }
        }
        for round in 0..2 * limit as u64 {
            if found.states.len() >= limit {
                break;
            }
            found.add(disk.crash(&mut Seeded::new(seed.wrapping_add(round))));
        }
        found.states.truncate(limit);
        CrashStates { states: found.states, complete: false }
    }

    /// Returns a hash of the visible names and bytes, regardless of durability.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.state.lock().disk.fingerprint()
    }

    /// Whether a crash now would lose nothing.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.state.lock().disk.is_durable()
    }

    /// Returns the number of operations that changed or synced something.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.state.lock().operations
    }

    /// Cuts the power after `operations` mutating operations, counted from creation: every later
    /// operation fails. [`MemFs::crash`] returns the surviving state.
    pub fn set_crash_after(&self, operations: u64) {
        self.state.lock().crash_after = Some(operations);
    }

    /// Limits the total file size to `bytes`. As on a full disk, a write is cut short and the next one fails.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// The bytes of all files, open ones without a name included.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.state.lock().used()
    }

    /// Starts to record a [`CrashPoint`] after every changing operation; the first one is now.
    pub fn record(&self) {
        let mut state = self.state.lock();
        state.points = Some(Vec::new());
        state.note(|| "the start".to_owned());
    }

    /// Ends the recording and returns the points in order.
    #[must_use]
    pub fn recorded(&self) -> Vec<CrashPoint> {
        mem::take(&mut self.state.lock().points).unwrap_or_default()
    }

    /// Like [`Fs::open`], but returns the concrete type.
    pub(super) fn open_mem(&self, path: &Path, mode: OpenMode) -> io::Result<MemFile> {
        let mut state = self.state.lock();
        let inode = match mode {
            OpenMode::Read | OpenMode::Write => {
                state.check_power()?;
                state.disk.find_file(path)?
            }
            OpenMode::CreateNew => {
                state.change(|disk| disk.create(path), || format!("create {}", path.display()))?
            }
        };
        *state.open.entry(inode).or_default() += 1;
        let writable = mode != OpenMode::Read;
        Ok(MemFile { fs: self.clone(), inode, path: path.to_owned(), writable })
    }
}

impl Default for MemFs {
    fn default() -> MemFs {
        MemFs::new()
    }
}

impl fmt::Debug for MemFs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemFs").finish_non_exhaustive()
    }
}

/// Distinct disk states.
#[derive(Default)]
struct Found {
    states: Vec<MemFs>,
    fingerprints: BTreeSet<u64>,
}

impl Found {
    fn add(&mut self, disk: Disk) {
        if self.fingerprints.insert(disk.fingerprint()) {
            self.states.push(MemFs::with_disk(disk));
        }
    }
}

impl State {
    fn check_power(&self) -> io::Result<()> {
        match self.crash_after {
            Some(limit) if self.operations >= limit => Err(io::Error::other("the power is off")),
            _ => Ok(()),
        }
    }

    /// Runs and counts a mutating operation.
    fn change<T>(
        &mut self,
        operation: impl FnOnce(&mut Disk) -> io::Result<T>,
        what: impl FnOnce() -> String,
    ) -> io::Result<T> {
        self.check_power()?;
        self.used.set(None);
        let done = operation(&mut self.disk)?;
        self.operations += 1;
        self.note(what);
        Ok(done)
    }

    /// As [`State::change`], for the content of an open file.
    fn change_file(
        &mut self,
        inode: Inode,
        edit: impl FnOnce(&mut Content),
        what: impl FnOnce() -> String,
    ) -> io::Result<()> {
        let others = self.used.get().map(|used| used - self.disk.file(inode).live.len());
        let operation = |disk: &mut Disk| {
            edit(disk.file_mut(inode));
            Ok(())
        };
        self.change(operation, what)?;
        self.used.set(others.map(|others| others + self.disk.file(inode).live.len()));
        Ok(())
    }

    fn note(&mut self, what: impl FnOnce() -> String) {
        if let Some(points) = &mut self.points {
            let point =
                CrashPoint { operations: self.operations, what: what(), disk: self.disk.clone() };
            points.push(point);
        }
    }

    /// Returns the free space in bytes.
    fn room(&self) -> u64 {
        self.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(self.used()))
    }

    fn used(&self) -> u64 {
        let used = self.used.get().unwrap_or_else(|| self.disk.used(&self.open));
        self.used.set(Some(used));
        used
    }

    fn collect(&mut self) {
        self.disk.collect(&self.open);
    }
}

impl Fs for MemFs {
    fn room(&self, _: &Path) -> io::Result<DiskRoom> {
        let state = self.state.lock();
        Ok(DiskRoom { total: state.capacity.unwrap_or(u64::MAX), free: state.room() })
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(self.open_mem(path, mode)?))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let state = self.state.lock();
        state.check_power()?;
        state.disk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.check_power()?;
        if state.disk.create_dir_all(dir)? {
            state.change(|_| Ok(()), || format!("create folder {}", dir.display()))?;
        }
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let what = || format!("rename {} to {}", from.display(), to.display());
        self.state.lock().change(|disk| disk.rename(from, to), what)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let what = || format!("remove {}", path.display());
        self.state.lock().change(|disk| disk.remove(path), what)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.change(|disk| disk.sync_dir(dir), || format!("sync folder {}", dir.display()))?;
        state.collect();
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let state = self.state.lock();
        state.check_power()?;
        state.disk.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DirLock>> {
        let file = match self.open_mem(path, OpenMode::CreateNew) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.open_mem(path, OpenMode::Write)?
            }
            file => file?,
        };
        if !self.state.lock().locked.insert(file.inode) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(MemLock { file }))
    }
}

/// An open file of a [`MemFs`].
#[derive(Debug)]
pub(super) struct MemFile {
    fs: MemFs,
    inode: Inode,
    /// The path at open time, for messages.
    path: PathBuf,
    writable: bool,
}

impl MemFile {
    /// Fails a sync as the kernel does: no later sync makes the affected bytes durable.
    pub(super) fn fail_sync(&self) -> io::Result<()> {
        let what = || format!("failed sync {}", self.path.display());
        self.fs.state.lock().change_file(self.inode, Content::fail_sync, what)
    }

    fn check_writable(&self) -> io::Result<()> {
        if self.writable { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
    }

    /// Grows the file to `len` bytes if it is shorter, where there is space.
    fn grow(&self, state: &mut State, len: u64, what: &str) -> io::Result<()> {
        let old_len = state.disk.file(self.inode).live.len();
        if len.saturating_sub(old_len) > state.room() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let grow = |file: &mut Content| file.set_len(len.max(old_len));
        state.change_file(self.inode, grow, || format!("{what} {} to {len}", self.path.display()))
    }
}

impl File for MemFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let state = self.fs.state.lock();
        state.check_power()?;
        Ok(state.disk.file(self.inode).live.read(buf, offset))
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<usize> {
        self.check_writable()?;
        if buf.is_empty() {
            return Ok(0);
        }
        let mut state = self.fs.state.lock();
        let end = state.disk.file(self.inode).live.len().saturating_add(state.room());
        let count =
            buf.len().min(usize::try_from(end.saturating_sub(offset)).unwrap_or(usize::MAX));
        if count == 0 {
            state.check_power()?;
            return Err(io::ErrorKind::StorageFull.into());
        }
        let what = || format!("write {} at {offset}+{count}", self.path.display());
        state.change_file(self.inode, |file| file.write(&buf[..count], offset), what)?;
        Ok(count)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        self.grow(&mut self.fs.state.lock(), len, "allocate")
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        let mut state = self.fs.state.lock();
        if len >= state.disk.file(self.inode).live.len() {
            return self.grow(&mut state, len, "extend");
        }
        let cut = |file: &mut Content| file.set_len(len);
        state.change_file(self.inode, cut, || format!("cut {} to {len}", self.path.display()))
    }

    fn len(&self) -> io::Result<u64> {
        let state = self.fs.state.lock();
        state.check_power()?;
        Ok(state.disk.file(self.inode).live.len())
    }

    fn sync_data(&self) -> io::Result<()> {
        let what = || format!("sync {}", self.path.display());
        self.fs.state.lock().change_file(self.inode, Content::sync, what)
    }
}

impl Drop for MemFile {
    fn drop(&mut self) {
        let mut state = self.fs.state.lock();
        if let Some(handles) = state.open.get_mut(&self.inode) {
            *handles -= 1;
            if *handles == 0 {
                state.open.remove(&self.inode);
                state.used.set(None);
                state.disk.collect_file(self.inode);
            }
        }
    }
}

/// Holds the lock for as long as it lives.
#[derive(Debug)]
struct MemLock {
    file: MemFile,
}

impl DirLock for MemLock {}

impl Drop for MemLock {
    fn drop(&mut self) {
        self.file.fs.state.lock().locked.remove(&self.file.inode);
    }
}

#[cfg(test)]
mod tests;
