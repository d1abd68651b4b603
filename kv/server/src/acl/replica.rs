//! The relation between the users of a process and those of its cluster: [`Replica`].
//!
//! Commands change the [`Users`] of their process. Whatever differs from the last list of the cluster is therefore a
//! change that the cluster has yet to get. A new list is merged user by user, and leaves such changes alone.
//!
//! The file `USERS` in the data folder holds that state as JSON, so that a process starts with the right users while no
//! scheduler answers. It exists once a user of the cluster was changed.
//!
//! Without a scheduler there is no list to follow. Each change gets a [`UserVersion`], and the greatest one of a user wins.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use proto::DEFAULT_USER;
use proto::monitor::{UserChanges, UserList, UserVersion};
use serde::{Deserialize, Serialize};

use super::users::{Definitions, Users};
use crate::config::AccessConfig;
use crate::small_file;

const FILE: &str = "USERS";

pub(crate) type Versions = BTreeMap<String, UserVersion>;

type Changes = BTreeMap<String, Option<String>>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Saved {
    /// The last list of the cluster; with version 0, the configured users.
    base: UserList,
    /// Changes that the cluster has not acknowledged.
    pending: Changes,
    /// The users of the configuration, to notice at the next start that it was edited.
    configured: Definitions,
    #[serde(default, skip_serializing_if = "Versions::is_empty")]
    versions: Versions,
}

/// The last list of the cluster's users that a process has put in force.
#[derive(Debug)]
pub(crate) struct Replica {
    base: UserList,
    /// The last change of each user that was ever changed, in a cluster without a scheduler.
    versions: Versions,
    /// The content of the file; `None` while there is none.
    saved: Option<Saved>,
    folder: PathBuf,
    /// A user that the cluster does not change here.
    kept: Option<String>,
    /// Whether the default user must not lose its password to the cluster.
    needs_password: bool,
}

impl Replica {
    /// Puts the saved users in force, and on top of them what was edited in the configuration since. A scheduler keeps
    /// its own `cluster-user`, so that no change can lock the stores out.
    ///
    /// # Errors
    /// The file cannot be read. Starting without it could let removed users in.
    pub(crate) fn open(
        users: &Users,
        folder: &Path,
        access: &AccessConfig,
        is_scheduler: bool,
    ) -> Result<Replica, String> {
        let path = folder.join(FILE);
        let saved: Option<Saved> = match fs::read(&path) {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                None
            }
            read => read.and_then(|it| Ok(serde_json::from_slice(&it)?)).map_err(|error| {
                format!(
                    "{}: {error}; remove the file to take the users from the cluster again",
                    path.display()
                )
            })?,
        };
        let mut base = UserList::default();
        base.users = users.configured();
        let kept = is_scheduler.then(|| access.cluster_user.clone());
        let needs_password = access.requirepass.is_some();
        let versions = saved.as_ref().map(|it| it.versions.clone()).unwrap_or_default();
        let mut replica = Replica {
            base,
            versions,
            saved: saved.clone(),
            folder: folder.to_owned(),
            kept,
            needs_password,
        };
        if let Some(Saved { base, mut pending, configured, .. }) = saved {
            pending.extend(difference(&configured, &users.configured()));
            replica.adopt(users, &base);
            for (name, rules) in
                pending.iter().filter(|(name, _)| replica.kept.as_ref() != Some(name))
            {
                users.replace_if(
                    name,
                    replica.base.users.get(name).map(String::as_str),
                    rules.as_deref(),
                );
            }
        }
        Ok(replica)
    }

    pub(crate) fn version(&self) -> u64 {
        self.base.version
    }

    /// Returns the changes that the cluster lacks, which may be none.
    pub(crate) fn changes(&self, users: &Users) -> UserChanges {
        let mut changes = UserChanges::default();
        (changes.base, changes.changes) =
            (self.base.clone(), difference(&self.base.users, &users.definitions()));
        changes
    }

    /// Records that the cluster has these changes.
    pub(crate) fn acknowledge(&mut self, changes: &UserChanges) {
        self.base.users = changes.apply(&self.base).users;
    }

    /// Puts a list of the cluster in force. Returns the users that it has removed or switched off.
    pub(crate) fn adopt(&mut self, users: &Users, list: &UserList) -> Vec<String> {
        let is_enabled = |name: &str| users.get(name).is_some_and(|user| user.is_enabled());
        let mut barred = Vec::new();
        if list.version == 0 {
            return barred;
        }
        for (name, rules) in difference(&self.base.users, &list.users) {
            let is_open = rules.as_ref().is_some_and(|it| it.starts_with("on nopass"));
            if self.kept.as_ref() == Some(&name) {
                continue;
            } else if name == DEFAULT_USER && is_open && self.needs_password {
                log::warn!(
                    "the default user of the cluster has no password, and keeps that of --requirepass-file here"
                );
                continue;
            }
            let (expected, was_enabled) = (self.base.users.remove(&name), is_enabled(&name));
            let written = users.replace_if(&name, expected.as_deref(), rules.as_deref());
            self.base.users.extend(written.map(|it| (name.clone(), it)));
            barred.extend((was_enabled && !is_enabled(&name)).then_some(name));
        }
        self.base.version = list.version;
        barred
    }

    pub(crate) fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Gives the changes of this process a version, of at least `now_ms`.
    pub(crate) fn stamp(&mut self, users: &Users, now_ms: u64) {
        let changes = self.changes(users);
        if changes.changes.is_empty() {
            return;
        }
        let time =
            self.versions.values().fold(now_ms, |time, it| time.max(it.time.saturating_add(1)));
        self.acknowledge(&changes);
        self.base.version = 1;
        let stamped =
            changes.changes.into_iter().map(|(name, it)| (name, UserVersion::new(time, it)));
        self.versions.extend(stamped);
    }

    /// Takes the newer versions of another store. Returns the list to adopt, if there are any.
    pub(crate) fn merge(&mut self, theirs: &Versions) -> Option<UserList> {
        let mut changes = UserChanges::default();
        for (name, version) in theirs {
            if self.versions.get(name).is_none_or(|own| own < version) {
                changes.changes.insert(name.clone(), version.rules.clone());
                self.versions.insert(name.clone(), version.clone());
            }
        }
        changes.base = self.base.clone();
        let mut list = changes.apply(&self.base);
        list.version = 1;
        (!changes.changes.is_empty()).then_some(list)
    }

    /// Writes the file if it is outdated.
    pub(crate) fn save(&mut self, users: &Users) {
        let saved = Saved {
            base: self.base.clone(),
            pending: self.changes(users).changes,
            configured: users.configured(),
            versions: self.versions.clone(),
        };
        let is_idle = saved.base.version == 0 && saved.pending.is_empty();
        if self.saved.as_ref().map_or(is_idle, |it| *it == saved) {
            return;
        }
        match small_file::replace(
            &self.folder,
            FILE,
            &serde_json::to_string(&saved).expect("its keys are strings"),
        ) {
            Ok(()) => self.saved = Some(saved),
            Err(error) => {
                log::warn!("the users of the cluster are not saved"; "error" => error.to_string())
            }
        }
    }
}

/// Returns the changes that turn one set of users into another.
fn difference(before: &Definitions, after: &Definitions) -> Changes {
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let changed = names.into_iter().filter(|name| before.get(*name) != after.get(*name));
    changed.map(|name| (name.clone(), after.get(name).cloned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    /// The file as it was first written. Later releases must read it.
    const FIRST: &str = r#"{"base":{"version":7,"users":{"app":"on nopass ~a:* resetchannels -@all",
        "default":"off resetchannels -@all","old":"on nopass resetchannels -@all"}},"pending":{"old":null},
        "configured":{"default":"on nopass ~* &* +@all"}}"#;

    #[test]
    fn a_saved_file_puts_its_users_in_force_and_a_damaged_one_stops_the_start() {
        let (folder, access) = (tempfile::tempdir().unwrap(), Config::default().access);
        let users = Users::open(&access, &[]).unwrap();
        fs::write(folder.path().join(FILE), FIRST).unwrap();
        let replica = Replica::open(&users, folder.path(), &access, false).unwrap();
        assert_eq!((users.names(), users.is_open()), (vec!["app".into(), "default".into()], false));
        assert_eq!(
            (replica.version(), replica.changes(&users).changes),
            (7, [("old".into(), None)].into())
        );

        fs::write(folder.path().join(FILE), &FIRST[..40]).unwrap();
        assert!(
            Replica::open(&users, folder.path(), &access, false).unwrap_err().contains("USERS")
        );
    }
}
