//! [`Disk`] on the real file system. You need not read this file to do the project.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::Disk;

/// A folder that this process alone uses.
#[derive(Debug)]
#[non_exhaustive]
pub struct Folder {
    path: PathBuf,
    /// The folder itself. It holds the lock, and syncing it makes the names in it durable.
    handle: File,
    open_files: Mutex<BTreeMap<String, Arc<File>>>,
}

impl Folder {
    /// Opens and locks a folder, creating it if needed.
    ///
    /// # Errors
    /// If the folder cannot be created, or is already in use.
    pub fn open(path: &Path) -> io::Result<Folder> {
        fs::create_dir_all(path)?;
        File::open(path.join(".."))?.sync_all()?;
        let handle = File::open(path)?;
        handle.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other(format!("{} is in use", path.display())),
            TryLockError::Error(error) => error,
        })?;
        Ok(Folder { path: path.to_owned(), handle, open_files: Mutex::default() })
    }

    fn open_files(&self) -> MutexGuard<'_, BTreeMap<String, Arc<File>>> {
        self.open_files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an open file, creating it if needed.
    fn file(&self, name: &str) -> io::Result<Arc<File>> {
        let mut open_files = self.open_files();
        if let Some(file) = open_files.get(name) {
            return Ok(Arc::clone(file));
        }
        let file =
            File::options().read(true).append(true).create(true).open(self.path.join(name))?;
        self.handle.sync_all()?;
        Ok(Arc::clone(open_files.entry(name.to_owned()).or_insert(Arc::new(file))))
    }
}

impl Disk for Folder {
    fn size(&self, file: &str) -> io::Result<u64> {
        Ok(self.file(file)?.metadata()?.len())
    }

    fn read(&self, file: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        // A damaged record may claim any length, so the file's size bounds the allocation.
        let available = self.size(file)?.saturating_sub(offset);
        let mut bytes = vec![0; available.min(length as u64) as usize];
        self.file(file)?.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    fn append(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        self.file(file)?.write_all(bytes)
    }

    fn sync(&self, file: &str) -> io::Result<()> {
        self.file(file)?.sync_data()
    }

    fn truncate(&self, file: &str, size: u64) -> io::Result<()> {
        self.file(file)?.set_len(size.min(self.size(file)?))?;
        self.sync(file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        // A missing file counts as an empty one, so it is created first.
        self.file(from)?;
        self.open_files().retain(|name, _| name != from && name != to);
        fs::rename(self.path.join(from), self.path.join(to))?;
        self.handle.sync_all()
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        self.open_files().remove(file);
        match fs::remove_file(self.path.join(file)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| self.handle.sync_all()),
        }
    }
}
