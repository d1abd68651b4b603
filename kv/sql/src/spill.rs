//! Temporary files for work that does not fit in memory: [`TempSpace`], and the sorted [`Run`]s in them.
//!
//! ```text
//!  block   ( key length  value length  key  value ) ...      lengths as u32, little-endian
//! ```
//!
//! The files have no name, so nobody else can open them, and a crash leaves nothing behind.

mod file;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf, BufMut, Bytes};
use parking_lot::Mutex;

use crate::error::{Error, Result, error};
use crate::fiber;
use file::Appended;

/// Size in bytes from which a block is written.
const BLOCK_BYTES: usize = 16 << 10;

/// Default limit of all temporary files of a server, in bytes.
const BYTES_MAX: u64 = 16 << 30;

/// The folder of a server's temporary files, and their total size.
#[derive(Debug)]
pub(crate) struct TempSpace {
    /// The folder, and the limit in bytes.
    settings: Mutex<(PathBuf, u64)>,
    used: AtomicU64,
}

/// A file that grows at its end. Its space is released when it is dropped.
#[derive(Debug)]
pub(crate) struct TempFile {
    space: Arc<TempSpace>,
    file: Appended,
}

/// Pairs in a file, sorted by their keys.
#[derive(Debug, Default)]
pub(crate) struct Run {
    /// The offset and the length of each block.
    blocks: Vec<(u64, usize)>,
    /// The first key of each block, if the run is searched.
    first_keys: Option<Vec<Bytes>>,
}

impl Default for TempSpace {
    fn default() -> TempSpace {
        TempSpace {
            settings: Mutex::new((std::env::temp_dir(), BYTES_MAX)),
            used: AtomicU64::new(0),
        }
    }
}

impl TempSpace {
    pub(crate) fn configure(&self, folder: PathBuf, bytes_max: u64) {
        *self.settings.lock() = (folder, bytes_max);
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn create(self: &Arc<Self>) -> Result<TempFile> {
        let folder = self.settings.lock().0.clone();
        let file = Appended::create(folder).map_err(|error| self.failed(&error))?;
        Ok(TempFile { space: self.clone(), file })
    }

    fn failed(&self, error: &std::io::Error) -> Error {
        let folder = self.settings.lock().0.clone();
        error!(
            OutOfMemory,
            "Cannot use a temporary file in {}: {error}; see --temp-dir",
            folder.display()
        )
    }
}

impl TempFile {
    /// Adds sorted pairs to the end of a run.
    pub(crate) fn extend_run<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        run: &mut Run,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<()> {
        let mut block = Vec::new();
        let mut pairs = pairs.into_iter().peekable();
        while let Some((key, value)) = pairs.next() {
            let (key, value) = (key.as_ref(), value.as_ref());
            if let Some(first_keys) = run.first_keys.as_mut().filter(|_| block.is_empty()) {
                first_keys.push(Bytes::copy_from_slice(&key[..key.len().min(BLOCK_BYTES)]));
            }
            put_pair(&mut block, key, value);
            if block.len() >= BLOCK_BYTES || pairs.peek().is_none() {
                run.blocks.push((self.append(&block)?, block.len()));
                block.clear();
                fiber::share();
            }
        }
        Ok(())
    }

    /// Adds exactly one block to a run that is not searchable.
    pub(crate) fn add_block(
        &mut self,
        run: &mut Run,
        pairs: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> Result<()> {
        let mut block = Vec::new();
        pairs.for_each(|(key, value)| put_pair(&mut block, &key, &value));
        run.blocks.push((self.append(&block)?, block.len()));
        fiber::share();
        Ok(())
    }

    /// Returns the pairs of a block; none after the last one.
    pub(crate) fn read_block(&self, run: &Run, at: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let Some((offset, len)) = run.blocks.get(at) else { return Ok(Vec::new()) };
        let mut rest = self.file.read(*offset, *len).map_err(|error| self.space.failed(&error))?;
        let mut pairs = Vec::new();
        while !rest.is_empty() {
            pairs.push(take_pair(&mut rest).ok_or_else(damaged)?);
        }
        Ok(pairs)
    }

    /// Releases the space after a run, or all of it.
    pub(crate) fn keep_until(&mut self, last: Option<&Run>) {
        let block = last.and_then(|it| it.blocks.last());
        let (kept, len) = (block.map_or(0, |(offset, len)| offset + *len as u64), self.file.len());
        if kept < len && self.file.truncate(kept).is_ok() {
            self.space.used.fetch_sub(len - kept, Ordering::Relaxed);
        }
    }

    /// Returns the offset of the bytes.
    fn append(&mut self, bytes: &[u8]) -> Result<u64> {
        let (offset, len, limit) =
            (self.file.len(), bytes.len() as u64, self.space.settings.lock().1);
        let appended = match self.space.used.fetch_add(len, Ordering::Relaxed) + len <= limit {
            true => self.file.append(bytes).map_err(|error| self.space.failed(&error)),
            false => Err(error!(
                OutOfMemory,
                "Temporary files need more than {limit} bytes; do less at once, or raise --temp-space"
            )),
        };
        if appended.is_err() {
            self.space.used.fetch_sub(len, Ordering::Relaxed);
        }
        appended.map(|()| offset)
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        self.space.used.fetch_sub(self.file.len(), Ordering::Relaxed);
    }
}

impl Run {
    /// Creates an empty run that keeps a key of each block in memory, for [`Run::count_blocks`].
    pub(crate) fn searchable() -> Run {
        Run { blocks: Vec::new(), first_keys: Some(Vec::new()) }
    }

    /// Returns the number of blocks whose first key satisfies a condition, which holds for the first blocks only.
    pub(crate) fn count_blocks(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.first_keys.as_ref().expect("it is searchable").partition_point(|it| is_before(it))
    }
}

fn put_pair(block: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    block.put_u32_le(key.len() as u32);
    block.put_u32_le(value.len() as u32);
    block.extend_from_slice(key);
    block.extend_from_slice(value);
}

fn take_pair(rest: &mut Bytes) -> Option<(Bytes, Bytes)> {
    let (key, value) = (rest.try_get_u32_le().ok()? as usize, rest.try_get_u32_le().ok()? as usize);
    (key + value <= rest.len()).then(|| (rest.split_to(key), rest.split_to(value)))
}

/// Returns the error for bytes that were not written to a temporary file.
pub(crate) fn damaged() -> Error {
    error!(Internal, "A temporary file is damaged")
}
