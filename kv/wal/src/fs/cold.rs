//! A file system with a small page cache, for tests of data that exceeds the memory: [`ColdFs`].

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::{DirLock, DiskRoom, File, Fs, OpenMode};

/// A file system whose reads need the disk unless the same read was made recently. Writes bypass its cache.
///
/// A read that does not wait starts to load its data. All started reads end with the next wait, as on a disk that serves
/// any number at once. A clone shares the cache.
#[derive(Clone, Debug)]
pub struct ColdFs {
    inner: Arc<dyn Fs>,
    cache: Arc<Mutex<PageCache>>,
}

/// A read, by the number of its file handle and its offset.
type Read = (u64, u64);

#[derive(Debug, Default)]
struct PageCache {
    reads_max: usize,
    handles: u64,
    started: BTreeSet<Read>,
    cached: BTreeSet<Read>,
    /// The cached reads, oldest first.
    order: VecDeque<Read>,
    waits: u64,
    disk_reads: u64,
}

impl ColdFs {
    /// Wraps a file system with a cache for the data of `reads_max` reads.
    #[must_use]
    pub fn new(inner: Arc<dyn Fs>, reads_max: usize) -> ColdFs {
        ColdFs { inner, cache: Arc::new(Mutex::new(PageCache { reads_max, ..Default::default() })) }
    }

    /// Empties the cache, and resets the counts.
    pub fn evict(&self) {
        let mut cache = self.cache.lock();
        let (reads_max, handles) = (cache.reads_max, cache.handles);
        *cache = PageCache { reads_max, handles, ..PageCache::default() };
    }

    /// Returns how often a reader has waited for the disk.
    #[must_use]
    pub fn waits(&self) -> u64 {
        self.cache.lock().waits
    }

    /// Returns the number of reads that went to the disk.
    #[must_use]
    pub fn disk_reads(&self) -> u64 {
        self.cache.lock().disk_reads
    }
}

impl PageCache {
    /// Starts a read, unless it is cached. Returns whether it is.
    fn start(&mut self, read: Read) -> bool {
        let is_cached = self.cached.contains(&read);
        self.disk_reads += u64::from(!is_cached && self.started.insert(read));
        is_cached
    }

    fn wait(&mut self) {
        self.waits += 1;
        self.order.extend(&self.started);
        self.cached.append(&mut self.started);
        let excess = self.order.len().saturating_sub(self.reads_max);
        for evicted in self.order.drain(..excess) {
            self.cached.remove(&evicted);
        }
    }
}

impl Fs for ColdFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let (inner, mut cache) = (self.inner.open(path, mode)?, self.cache.lock());
        cache.handles += 1;
        Ok(Arc::new(ColdFile { inner, handle: cache.handles, cache: Arc::clone(&self.cache) }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.inner.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.inner.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.inner.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DirLock>> {
        self.inner.lock(path)
    }

    fn room(&self, path: &Path) -> io::Result<DiskRoom> {
        self.inner.room(path)
    }
}

#[derive(Debug)]
struct ColdFile {
    inner: Arc<dyn File>,
    handle: u64,
    cache: Arc<Mutex<PageCache>>,
}

impl File for ColdFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut cache = self.cache.lock();
        if !cache.start((self.handle, offset)) {
            cache.wait();
        }
        self.inner.read_at(buf, offset)
    }

    fn read_at_nowait(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        if !self.cache.lock().start((self.handle, offset)) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.inner.read_at_nowait(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<usize> {
        self.inner.write_at(buf, offset)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }
}
