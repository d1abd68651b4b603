//! Which other stores run a release that lacks collections: [`Releases`].
//!
//! Such a store skips their raft entries, and keeps its old values. So it must be known before it is heard, also after a
//! restart: the file `OUTDATED` has a line with the id of each. It begins with all stores when the folder is upgraded, and
//! a store leaves it by announcing collections. No store goes back, since its old program refuses its new folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use parking_lot::Mutex;

use crate::small_file;

const FILE: &str = "OUTDATED";

/// What is known of the releases of other stores.
#[derive(Debug, Default)]
pub(crate) struct Releases {
    /// Folder of the file; `None` if nothing is stored.
    folder: Option<PathBuf>,
    /// Whether each store has collections.
    stores: Mutex<BTreeMap<u64, bool>>,
    /// Held during a change, so that no request waits for the file.
    changing: Mutex<()>,
}

impl Releases {
    /// Records the stores that a folder knew when an older release had it.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub(crate) fn presume_outdated(folder: &Path, stores: &BTreeSet<u64>) -> io::Result<()> {
        if stores.is_empty() { Ok(()) } else { save(folder, stores) }
    }

    /// Reads the file of a folder, if there is one.
    ///
    /// # Errors
    /// `InvalidData` if it is damaged, and errors of the file system.
    pub(crate) fn open(folder: &Path) -> io::Result<Releases> {
        let text = match fs::read_to_string(folder.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let stores: Option<_> = text.lines().map(|id| Some((id.parse().ok()?, false))).collect();
        let damaged = "OUTDATED is damaged: remove it once all stores are upgraded";
        let stores = stores.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, damaged))?;
        let (folder, stores) = (Some(folder.to_owned()), Mutex::new(stores));
        Ok(Releases { folder, stores, changing: Mutex::default() })
    }

    /// Whether a store has announced collections since this one started.
    pub(crate) fn has_collections(&self, store: u64) -> bool {
        self.stores.lock().get(&store) == Some(&true)
    }

    /// Returns the stores that lack collections, or are presumed to.
    pub(crate) fn outdated(&self) -> BTreeSet<u64> {
        outdated(&self.stores.lock())
    }

    /// Records what a store has announced. It may wait for the disk.
    pub(super) fn announced(&self, store: u64, has_collections: bool) {
        self.change(|stores| stores.extend([(store, has_collections)]));
    }

    /// Forgets the outdated stores that are no members any more. It may wait for the disk.
    pub(crate) fn forget_unless(&self, is_member: impl Fn(u64) -> bool) {
        self.change(|stores| stores.retain(|store, is_new| *is_new || is_member(*store)));
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<u64, bool>)) {
        let _changing = self.changing.lock();
        let mut stores = self.stores.lock().clone();
        change(&mut stores);
        if let Some(folder) = &self.folder
            && outdated(&stores) != self.outdated()
            && let Err(error) = save(folder, &outdated(&stores))
        {
            log::warn!("the releases of the stores are not saved"; "error" => error.to_string());
        }
        *self.stores.lock() = stores;
    }
}

fn outdated(stores: &BTreeMap<u64, bool>) -> BTreeSet<u64> {
    stores.iter().filter(|(_, is_new)| !**is_new).map(|(store, _)| *store).collect()
}

fn save(folder: &Path, outdated: &BTreeSet<u64>) -> io::Result<()> {
    let lines: Vec<String> = outdated.iter().map(|store| format!("{store}\n")).collect();
    small_file::replace(folder, FILE, &lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_store_is_remembered_until_it_is_upgraded_or_removed() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Releases::open(folder.path()).unwrap();
        Releases::presume_outdated(folder.path(), &[2, 3].into()).unwrap();
        open().announced(4, false);
        open().announced(2, true);
        assert_eq!(open().outdated(), [3, 4].into());
        open().forget_unless(|store| store != 3);
        assert_eq!(open().outdated(), [4].into());
        fs::write(folder.path().join(FILE), "4\nx\n").unwrap();
        assert!(Releases::open(folder.path()).is_err());
    }
}
