//! A folder of backups: [`Repository`].
//!
//! ```text
//!  000001.backup   full
//!  000002.backup   the changes since 1
//!  next.tmp        being written; it gets its number when it is complete and durable
//!  LOCK            held while a backup is written or old ones are removed
//! ```

use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use wal::{DirLock, Fs};

use crate::error::{Error, Result};
use crate::file::{Manifest, Reader, Writer};
use crate::record::{Consistency, Records, Totals};
use crate::stream::{self, align};

/// Maximum number of files that a restore reads side by side. The backup after them is a full one.
const CHAIN_MAX: usize = 200;

/// A folder of backups. Its methods fail with [`Error::Io`], [`Error::Corrupt`] or [`Error::Invalid`].
#[derive(Debug)]
pub struct Repository {
    fs: Arc<dyn Fs>,
    path: PathBuf,
}

/// Options of a new backup.
#[derive(Clone, Copy, Debug)]
pub struct WriteOptions {
    /// Whether only the changes since the newest backup are stored, if there is one.
    pub incremental: bool,
    /// Time of the records, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Guarantee of the records.
    pub consistency: Consistency,
}

impl Repository {
    /// Names a folder, which the first backup creates.
    #[must_use]
    pub fn new(fs: Arc<dyn Fs>, path: &Path) -> Repository {
        Repository { fs, path: path.to_owned() }
    }

    /// Returns the numbers of the backups, ascending.
    ///
    /// # Errors
    /// If the folder cannot be listed.
    pub fn numbers(&self) -> Result<Vec<u64>> {
        let names = self.fs.list(&self.path).map_err(Error::io(&self.path))?;
        let number = |name: &PathBuf| name.to_str()?.strip_suffix(".backup")?.parse::<u32>().ok();
        let mut numbers: Vec<u64> = names.iter().filter_map(number).map(u64::from).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads the description of a backup.
    ///
    /// # Errors
    /// If it is missing or damaged.
    pub fn manifest(&self, number: u64) -> Result<Manifest> {
        Ok(self.open(number)?.1)
    }

    /// Reads all keys of a backup. The stream ends with an error unless they match its totals.
    ///
    /// # Errors
    /// If it or one of its bases is missing or damaged.
    pub fn records(&self, number: u64) -> Result<Records<'static>> {
        let mut records: Records<'static> = Box::new(std::iter::empty());
        let (mut expected, mut found) = (Totals::default(), Totals::default());
        for (reader, manifest) in self.chain(number)?.into_iter().rev() {
            let both = align(records, reader.changes(&manifest));
            records = stream::filter_map(both, |key, (old, change)| {
                Ok(change.unwrap_or(old).map(|value| (key, value)))
            });
            expected = manifest.totals;
        }
        Ok(stream::from_fn(move || match records.next().transpose()? {
            None if found != expected => Err(Error::Invalid(format!(
                "the keys of backup {number} do not match its checksum: one of its bases is a file from \
                 another folder"
            ))),
            next => Ok(next.inspect(|(key, value)| found.add(key, value))),
        }))
    }

    /// Reads a backup with its bases, and checks every checksum.
    ///
    /// # Errors
    /// If it cannot be restored.
    pub fn verify(&self, number: u64) -> Result<Manifest> {
        self.records(number)?.try_for_each(|record| record.map(drop))?;
        self.manifest(number)
    }

    /// Adds a backup durably. After a crash it is there whole or not at all.
    ///
    /// # Errors
    /// Also those of `records`, and if another process writes to the folder.
    pub fn write(&self, records: Records<'_>, options: WriteOptions) -> Result<Manifest> {
        self.create()?;
        let _lock = self.lock()?;
        let newest = self.numbers()?.pop();
        let base = match newest {
            Some(newest) if options.incremental && self.chain(newest)?.len() < CHAIN_MAX => {
                Some(newest)
            }
            _ => None,
        };
        let mut manifest = Manifest {
            number: newest.unwrap_or(0) + 1,
            base,
            time_ms: options.time_ms,
            consistency: options.consistency,
            totals: Totals::default(),
            changes: 0,
            bytes: 0,
        };
        let temporary = self.path.join("next.tmp");
        // A leftover that cannot be removed fails the creation of the new file.
        let discard = || drop(self.fs.remove(&temporary));
        discard();
        self.write_changes(&temporary, records, &mut manifest).inspect_err(|_| discard())?;
        self.fs.rename(&temporary, &self.file(manifest.number)).map_err(Error::io(&temporary))?;
        self.sync()?;
        Ok(manifest)
    }

    /// Removes all backups before the newest `keep` full ones.
    ///
    /// # Errors
    /// If the manifest of a backup that would stay is damaged; nothing is removed then.
    pub fn prune(&self, keep: NonZeroUsize) -> Result<()> {
        let _lock = self.lock()?;
        let mut full = 0;
        // The newest first: a crash leaves no backup without its base.
        for number in self.numbers()?.into_iter().rev() {
            if full < keep.get() {
                full += usize::from(self.manifest(number)?.base.is_none());
            } else {
                let file = self.file(number);
                self.fs.remove(&file).map_err(Error::io(&file))?;
                self.sync()?;
            }
        }
        Ok(())
    }

    fn write_changes(
        &self,
        path: &Path,
        records: Records<'_>,
        manifest: &mut Manifest,
    ) -> Result<()> {
        let before = match manifest.base {
            Some(base) => self.records(base)?,
            None => Box::new(std::iter::empty()),
        };
        let mut writer = Writer::create(&*self.fs, path)?;
        for both in align(before, records) {
            let (key, (old, new)) = both?;
            if let Some(value) = &new {
                manifest.totals.add(&key, value);
            }
            if old != new {
                manifest.changes += 1;
                writer.add(&key, new.as_ref())?;
            }
        }
        writer.finish(manifest)
    }

    /// Opens a backup and its bases, the full one last.
    fn chain(&self, number: u64) -> Result<Vec<(Reader, Manifest)>> {
        let (mut chain, mut next) = (Vec::new(), Some(number));
        while let Some(number) = next.filter(|_| chain.len() < CHAIN_MAX) {
            let (reader, manifest) = self.open(number)?;
            next = manifest.base;
            chain.push((reader, manifest));
        }
        Ok(chain)
    }

    fn open(&self, number: u64) -> Result<(Reader, Manifest)> {
        Reader::open(&*self.fs, &self.file(number))
    }

    fn file(&self, number: u64) -> PathBuf {
        self.path.join(format!("{number:06}.backup"))
    }

    /// Creates the folder and its missing parents durably.
    fn create(&self) -> Result<()> {
        wal::create_dir_durably(&*self.fs, &self.path).map_err(Error::io(&self.path))
    }

    fn sync(&self) -> Result<()> {
        self.fs.sync_dir(&self.path).map_err(Error::io(&self.path))
    }

    fn lock(&self) -> Result<Box<dyn DirLock>> {
        self.fs.lock(&self.path.join("LOCK")).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Error::Invalid(format!(
                "another backup is being written to {}",
                self.path.display()
            )),
            _ => Error::io(&self.path)(error),
        })
    }
}
