//! A [`Disk`] in memory that counts its work, and can fail, lose power and damage bytes.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use primer::Disk;

/// The fate of the unsynced bytes of each file in a power loss.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Tail {
    /// The file ends after this number of them.
    CutAfter(usize),
    /// The file keeps its size, but has zeros after this number of them.
    ZerosAfter(usize),
}

/// A simulated disk.
#[derive(Default)]
#[non_exhaustive]
pub struct MemoryDisk {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    files: BTreeMap<String, File>,
    read_bytes: usize,
    appended_bytes: usize,
    syncs: usize,
    /// The number of calls so far that change something, which is all but `size` and `read`.
    changes: usize,
    /// The changes that fail, by number.
    failing: Range<usize>,
    fails_next_read: bool,
}

#[derive(Clone, Default)]
struct File {
    bytes: Vec<u8>,
    /// The length of the prefix that has been synced.
    synced: usize,
    /// The ranges whose sync failed. They are readable, but zeros after a power loss.
    lost: Vec<Range<usize>>,
}

impl MemoryDisk {
    /// Creates a disk without files.
    pub fn new() -> Arc<MemoryDisk> {
        Arc::default()
    }

    /// Returns a working disk with the same files, as the next process finds them.
    pub fn copy(&self) -> Arc<MemoryDisk> {
        let state = State { files: self.state().files.clone(), ..State::default() };
        Arc::new(MemoryDisk { state: Mutex::new(state) })
    }

    /// Returns a working disk with the files that a power loss at this moment would leave.
    pub fn after_power_loss(&self, tail: Tail) -> Arc<MemoryDisk> {
        let disk = self.copy();
        for file in disk.state().files.values_mut() {
            let (Tail::CutAfter(kept) | Tail::ZerosAfter(kept)) = tail;
            let size = file.bytes.len();
            file.bytes.truncate(file.synced.saturating_add(kept));
            if matches!(tail, Tail::ZerosAfter(_)) {
                file.bytes.resize(size, 0);
            }
            for lost in file.lost.drain(..) {
                file.bytes.iter_mut().take(lost.end).skip(lost.start).for_each(|byte| *byte = 0);
            }
            file.synced = file.bytes.len();
        }
        disk
    }

    /// Lets `count` more changes succeed, and fails the one after them. A failing append adds half of its bytes.
    pub fn fail_once_after(&self, count: usize) {
        let mut state = self.state();
        state.failing = state.changes + count..state.changes + count + 1;
    }

    /// Lets `count` more changes succeed, and fails all after them.
    pub fn fail_always_after(&self, count: usize) {
        let mut state = self.state();
        state.failing = state.changes + count..usize::MAX;
    }

    /// Fails the next read.
    pub fn fail_next_read(&self) {
        self.state().fails_next_read = true;
    }

    /// Whether a change has failed since the last call of `fail_once_after` or `fail_always_after`.
    pub fn has_failed(&self) -> bool {
        let state = self.state();
        !state.failing.is_empty() && state.changes > state.failing.start
    }

    /// Flips the bits of `mask` in one byte. `offset` counts through all files, as in [`MemoryDisk::contents`].
    ///
    /// # Panics
    /// If the files have no such byte.
    pub fn damage(&self, offset: usize, mask: u8) {
        let mut state = self.state();
        let mut bytes = state.files.values_mut().flat_map(|file| &mut file.bytes);
        *bytes.nth(offset).expect("the store has written that many bytes") ^= mask;
    }

    /// Returns the bytes of all files, in the order of their names.
    pub fn contents(&self) -> Vec<u8> {
        self.state().files.values().map(|file| &file.bytes[..]).collect::<Vec<_>>().concat()
    }

    /// Returns the total size of the files.
    pub fn used_bytes(&self) -> usize {
        self.state().files.values().map(|file| file.bytes.len()).sum()
    }

    /// Returns the number of bytes read so far.
    pub fn read_bytes(&self) -> usize {
        self.state().read_bytes
    }

    /// Returns the number of bytes appended so far.
    pub fn appended_bytes(&self) -> usize {
        self.state().appended_bytes
    }

    /// Returns the number of syncs so far.
    pub fn syncs(&self) -> usize {
        self.state().syncs
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Counts a change, and returns an error if it is one that fails.
    fn change(&mut self) -> io::Result<()> {
        let fails = self.failing.contains(&self.changes);
        self.changes += 1;
        if fails { Err(failure()) } else { Ok(()) }
    }

    fn file(&mut self, name: &str) -> &mut File {
        self.files.entry(name.to_owned()).or_default()
    }
}

impl Disk for MemoryDisk {
    fn size(&self, file: &str) -> io::Result<u64> {
        Ok(self.state().file(file).bytes.len() as u64)
    }

    fn read(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut state = self.state();
        if std::mem::take(&mut state.fails_next_read) {
            return Err(failure());
        }
        let rest = state.file(file).bytes.get(offset as usize..).unwrap_or_default();
        let bytes = rest[..length.min(rest.len())].to_vec();
        state.read_bytes += bytes.len();
        Ok(bytes)
    }

    fn append(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        let is_first_failure = state.changes == state.failing.start;
        let result = state.change();
        let added = match result {
            Ok(()) => bytes,
            Err(_) if is_first_failure => &bytes[..bytes.len() / 2],
            Err(_) => &[],
        };
        state.file(file).bytes.extend_from_slice(added);
        state.appended_bytes += added.len();
        result
    }

    fn sync(&self, file: &str) -> io::Result<()> {
        let mut state = self.state();
        state.syncs += 1;
        let result = state.change();
        let file = state.file(file);
        match result {
            Ok(()) => file.synced = file.bytes.len(),
            Err(_) => file.lost.push(file.synced..file.bytes.len()),
        }
        result
    }

    fn truncate(&self, file: &str, size: u64) -> io::Result<()> {
        let mut state = self.state();
        state.change()?;
        let file = state.file(file);
        file.bytes.truncate(size as usize);
        file.synced = file.synced.min(file.bytes.len());
        file.lost.iter_mut().for_each(|lost| lost.end = lost.end.min(size as usize));
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        state.change()?;
        *state.file(to) = state.files.remove(from).unwrap_or_default();
        Ok(())
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        let mut state = self.state();
        state.change()?;
        state.files.remove(file);
        Ok(())
    }
}

/// Leaves out the files' bytes, which would flood the output of a failing test.
impl std::fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a disk with {} bytes", self.used_bytes())
    }
}

fn failure() -> io::Error {
    io::Error::other("the test made the disk fail")
}
