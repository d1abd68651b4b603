//! Identity of each store's disk: [`Disks`].
//!
//! A store that lost its disk has forgotten what it promised: it could vote twice in one term, and help
//! to elect a leader without acknowledged entries. So each store draws a number when its folder is
//! created, sends it with each greeting, and remembers those of the others. A store with another number
//! than before is refused; it can come back as a new store.
//!
//! Without TLS anybody can greet with the number of a store. So a disk is remembered only of members: the stores of the
//! configuration and those with peers of regions, as they answer at the address where they are reached. What
//! a caller says of itself is compared with that, and not remembered.
//!
//! The file `DISKS` has a line for each store, its own first: `STORE NUMBER`.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::{HOW_TO_REPLACE, small_file};

/// Maximum number of stores that are no members and whose disks are kept in memory.
const OTHERS_MAX: usize = 256;

/// Message about an unreadable file, with the remedy.
const DAMAGED: &str = "DISKS is damaged, so nobody can tell whether the folder is the one that the \
     other stores know: restore the file, or replace the store";

/// Numbers of the known disks.
#[derive(Debug)]
pub(crate) struct Disks {
    store: u64,
    own: u64,
    /// Folder of the file; `None` if nothing is stored.
    folder: Option<PathBuf>,
    /// Numbers of the disks of members.
    known: Mutex<BTreeMap<u64, u64>>,
    /// Numbers of the disks of stores that may become members, as they answered last.
    others: Mutex<BTreeMap<u64, u64>>,
    /// Held while the file is written, for which no check waits.
    saving: Mutex<()>,
}

impl Disks {
    /// Opens the file of a folder, or creates it with a new number.
    ///
    /// # Errors
    /// `InvalidData` if the file is damaged or another store's, and errors of the file system.
    pub(crate) fn open(store: u64, folder: &Path) -> io::Result<Disks> {
        let Some(lines) = read(folder)? else {
            let disks = Disks { folder: Some(folder.to_owned()), ..Disks::forgetful(store) };
            disks.save(&BTreeMap::new())?;
            return Ok(disks);
        };
        let (first, others) = (lines[0], &lines[1..]);
        if first.0 != store {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "DISKS belongs to store {}, not {store}: compare --path and --store-id",
                    first.0
                ),
            ));
        }
        let known = Mutex::new(others.iter().copied().collect());
        Ok(Disks {
            own: first.1,
            folder: Some(folder.to_owned()),
            known,
            ..Disks::forgetful(store)
        })
    }

    /// Returns the store to which a folder belongs; `None` if it is new.
    ///
    /// # Errors
    /// `InvalidData` if the file is damaged, and errors of the file system.
    pub(crate) fn owner(folder: &Path) -> io::Result<Option<u64>> {
        Ok(read(folder)?.map(|lines| lines[0].0))
    }

    /// Keeps the number of this store's disk from the others, which accept any disk then: a leaderless store
    /// makes no promises that need its own.
    #[must_use]
    pub(crate) fn anonymous(self) -> Disks {
        Disks { own: 0, ..self }
    }

    /// The same for good, also in later starts.
    ///
    /// # Errors
    /// Those of the file system.
    pub(crate) fn into_anonymous(self) -> io::Result<Disks> {
        let was_anonymous = self.own == 0;
        let disks = self.anonymous();
        if !was_anonymous {
            disks.save(&disks.known.lock())?;
        }
        Ok(disks)
    }

    /// Creates numbers that are not stored.
    #[must_use]
    pub(crate) fn forgetful(store: u64) -> Disks {
        // 0 means that there is none.
        let own = rand::random::<u64>().max(1);
        Disks {
            store,
            own,
            folder: None,
            known: Mutex::default(),
            others: Mutex::default(),
            saving: Mutex::default(),
        }
    }

    /// Returns the number of this store's disk.
    #[must_use]
    pub(crate) fn own(&self) -> u64 {
        self.own
    }

    /// Whether this store has met others, and so may have made promises.
    #[must_use]
    pub(crate) fn has_met(&self) -> bool {
        !self.known.lock().is_empty()
    }

    /// Returns the members that this store has met.
    pub(crate) fn members(&self) -> Vec<u64> {
        self.known.lock().keys().copied().collect()
    }

    /// Checks the disk of another store. The error is for people.
    pub(super) fn check(&self, store: u64, disk: u64) -> Result<(), String> {
        match self.known.lock().get(&store) {
            // An older version does not send it.
            _ if disk == 0 => Ok(()),
            Some(before) if *before == disk => Ok(()),
            Some(_) => Err(format!(
                "store {store} has lost the disk that it had, and so what it promised: remove it \
                 from its regions, and start it with a new --store-id and --join"
            )),
            None => Ok(()),
        }
    }

    /// Records the disk with which a store answered at its address, for good if it is a member.
    pub(super) fn answered(&self, store: u64, disk: u64, is_member: bool) -> Result<(), String> {
        if disk == 0 {
            return Ok(());
        }
        let mut others = self.others.lock();
        others.insert(store, disk);
        if others.len() > OTHERS_MAX {
            let other = others.keys().copied().find(|id| *id != store);
            other.and_then(|id| others.remove(&id));
        }
        drop(others);
        if is_member { self.remember(&[store]) } else { Ok(()) }
    }

    /// Remembers the disks of stores that are members from now on.
    pub(super) fn remember(&self, members: &[u64]) -> Result<(), String> {
        let _saving = self.saving.lock();
        let mut more = self.known.lock().clone();
        let before = more.len();
        let mut others = self.others.lock();
        for store in members {
            if let Some(disk) = others.remove(store) {
                more.entry(*store).or_insert(disk);
            }
        }
        drop(others);
        if more.len() > before {
            self.save(&more).map_err(|error| format!("DISKS cannot be written: {error}"))?;
            *self.known.lock() = more;
        }
        Ok(())
    }

    /// Replaces the file.
    fn save(&self, known: &BTreeMap<u64, u64>) -> io::Result<()> {
        let Some(folder) = &self.folder else { return Ok(()) };
        let disks = [(&self.store, &self.own)].into_iter().chain(known);
        let lines: Vec<String> = disks.map(|(store, disk)| format!("{store} {disk}\n")).collect();
        small_file::replace(folder, "DISKS", &lines.concat())
    }
}

/// Reads the lines of a folder's file, at least one; `None` if there is no file.
fn read(folder: &Path) -> io::Result<Option<Vec<(u64, u64)>>> {
    let text = match fs::read_to_string(folder.join("DISKS")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    let line = |line: &str| -> Option<(u64, u64)> {
        let (store, disk) = line.split_once(' ')?;
        Some((store.parse().ok()?, disk.parse().ok()?))
    };
    let lines: Option<Vec<(u64, u64)>> = text.lines().map(line).collect();
    lines.filter(|lines| !lines.is_empty()).map(Some).ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{DAMAGED}. {HOW_TO_REPLACE}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_known_again_and_another_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let disks = Disks::open(1, folder.path()).unwrap();
        assert_eq!(disks.check(2, 99), Ok(()));
        assert_eq!(disks.answered(3, 0, true), Ok(()));
        assert!(!disks.has_met(), "nobody has answered with a disk");
        assert_eq!(disks.answered(2, 22, true), Ok(()));
        assert!(disks.has_met());
        let again = Disks::open(1, folder.path()).unwrap();
        assert_eq!(again.own(), disks.own());
        assert_eq!(again.check(2, 22), Ok(()));
        assert!(again.check(2, 23).unwrap_err().contains("has lost the disk"));
        assert_eq!(again.check(3, 33), Ok(()));
    }

    #[test]
    fn an_anonymous_disk_is_accepted_after_its_loss() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(Disks::owner(folder.path()).unwrap(), None);
        let joined = Disks::open(7, folder.path()).unwrap().anonymous();
        assert_eq!(Disks::owner(folder.path()).unwrap(), Some(7));
        let other = Disks::forgetful(1);
        assert_eq!(other.answered(7, joined.own(), true), Ok(()));
        assert_eq!(other.check(7, 99), Ok(()));
    }

    #[test]
    fn a_disk_is_remembered_once_its_store_is_a_member() {
        let folder = tempfile::tempdir().unwrap();
        let disks = Disks::open(1, folder.path()).unwrap();
        for disk in [41, 42] {
            assert_eq!(disks.answered(4, disk, false), Ok(()));
            assert_eq!(disks.check(4, 43), Ok(()), "it has promised nothing yet");
        }
        assert_eq!(disks.remember(&[4, 5]), Ok(()));
        for disks in [disks, Disks::open(1, folder.path()).unwrap()] {
            assert_eq!(disks.check(4, 42), Ok(()));
            assert!(disks.check(4, 43).is_err());
        }
    }

    #[test]
    fn the_file_of_another_store_and_a_damaged_one_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        drop(Disks::open(1, folder.path()).unwrap());
        assert!(Disks::open(2, folder.path()).unwrap_err().to_string().contains("store 1, not 2"));
        for text in ["", "1", "1 x\n", "1 1\n2\n"] {
            fs::write(folder.path().join("DISKS"), text).unwrap();
            assert!(Disks::open(1, folder.path()).is_err(), "{text:?}");
        }
    }
}
