//! The bytes of a temporary file: [`Appended`].
//!
//! A thread that waits for the disk stalls all its sessions. So other threads write, close, and read what the system has not
//! cached, and only the session that owns the file waits for them.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use tokio::runtime::Handle;

use crate::fiber;

/// Number of bytes that are written at once, which is worth the way to another thread.
const WRITE_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Appended {
    /// `None` only while it is dropped.
    file: Option<Arc<File>>,
    written: u64,
    /// The bytes after the written ones. A block is on one side of that border.
    tail: Vec<u8>,
}

impl Appended {
    pub(super) fn create(folder: PathBuf) -> io::Result<Appended> {
        let file = fiber::offload(move || tempfile::tempfile_in(folder))?;
        Ok(Appended { file: Some(Arc::new(file)), written: 0, tail: Vec::new() })
    }

    pub(super) fn len(&self) -> u64 {
        self.written + self.tail.len() as u64
    }

    /// Adds a block. If that fails, the earlier ones can still be read.
    pub(super) fn append(&mut self, block: &[u8]) -> io::Result<()> {
        let before = self.tail.len();
        self.tail.extend_from_slice(block);
        if self.tail.len() < WRITE_BYTES {
            return Ok(());
        }
        let (file, offset, tail) =
            (self.file().clone(), self.written, std::mem::take(&mut self.tail));
        let (result, mut tail) = fiber::offload(move || (file.write_all_at(&tail, offset), tail));
        match result {
            Ok(()) => self.written += tail.len() as u64,
            Err(_) => {
                tail.truncate(before);
                self.tail = tail;
            }
        }
        result
    }

    /// Returns a block that was appended.
    pub(super) fn read(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        if let Some(at) = offset.checked_sub(self.written) {
            return Ok(Bytes::copy_from_slice(&self.tail[at as usize..][..len]));
        }
        let mut block = vec![0; len];
        if read_cached(self.file(), &mut block, offset)? {
            return Ok(block.into());
        }
        let file = self.file().clone();
        fiber::offload(move || file.read_exact_at(&mut block, offset).map(|()| block.into()))
    }

    /// Removes the blocks from an offset on.
    pub(super) fn truncate(&mut self, len: u64) -> io::Result<()> {
        if len < self.written {
            let file = self.file().clone();
            fiber::offload(move || file.set_len(len))?;
            self.written = len;
        }
        self.tail.truncate((len - self.written) as usize);
        Ok(())
    }

    fn file(&self) -> &Arc<File> {
        self.file.as_ref().expect("it is not dropped")
    }
}

impl Drop for Appended {
    /// Closing frees the pages and blocks of the file.
    fn drop(&mut self) {
        if let (Some(file), Ok(runtime)) = (self.file.take(), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(file));
        }
    }
}

/// Fills a buffer and returns true, unless the system tells that it would have to wait for the disk.
fn read_cached(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<bool> {
    #[cfg(target_os = "linux")]
    {
        use rustix::io::{Errno, ReadWriteFlags, preadv2};
        match preadv2(file, &mut [io::IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) {
            Ok(count) => return Ok(count == buffer.len()),
            Err(Errno::AGAIN) => return Ok(false),
            // A file system in memory may not know the flag.
            Err(_) => {}
        }
    }
    file.read_exact_at(buffer, offset).map(|()| true)
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;
    use crate::fiber::Fiber;

    #[tokio::test]
    async fn blocks_are_read_back_from_the_tail_the_cache_and_the_disk() {
        let body = || {
            let rng = &mut StdRng::seed_from_u64(1);
            let mut file = Appended::create(std::env::temp_dir()).unwrap();
            let mut blocks: Vec<(u64, Vec<u8>)> = Vec::new();
            for round in 1..200 {
                blocks.push((file.len(), vec![round; rng.random_range(1..100_000)]));
                file.append(&blocks.last().unwrap().1).unwrap();
                if round % 16 == 0 {
                    let kept = blocks.len() - rng.random_range(1..8);
                    file.truncate(blocks.drain(kept..).next().unwrap().0).unwrap();
                }
            }
            #[cfg(target_os = "linux")]
            {
                file.file().sync_data().unwrap();
                rustix::fs::fadvise(file.file(), 0, None, rustix::fs::Advice::DontNeed).unwrap();
            }
            blocks.iter().rev().all(|(at, it)| file.read(*at, it.len()).unwrap() == *it)
        };
        assert!(Fiber::new(1 << 20, body).unwrap().await);
    }

    #[test]
    fn a_failed_write_loses_no_earlier_block() {
        let unwritable = File::open(std::env::current_exe().unwrap()).unwrap();
        let mut file = Appended { file: Some(Arc::new(unwritable)), written: 0, tail: Vec::new() };
        file.append(b"first").unwrap();
        file.append(&vec![1; WRITE_BYTES]).unwrap_err();
        assert_eq!((file.len(), &file.read(0, 5).unwrap()[..]), (5, &b"first"[..]));
    }
}
