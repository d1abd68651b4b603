//! The users that the stores and schedulers of a cluster share.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The users of a cluster, as the scheduler stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserList {
    /// Rises with every change; 0 while no user was ever changed.
    pub version: u64,
    /// The rules of each user in the ACL language, with hashes instead of passwords.
    pub users: BTreeMap<String, String>,
}

/// The changes that a process has made to its users, and the list that it has started from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserChanges {
    /// The list that counts if the scheduler has none.
    pub base: UserList,
    /// The new rules of some users; `None` removes one.
    pub changes: BTreeMap<String, Option<String>>,
}

impl UserChanges {
    /// Returns the list that follows the scheduler's.
    #[must_use]
    pub fn apply(&self, present: &UserList) -> UserList {
        let mut list = if present.version == 0 { &self.base } else { present }.clone();
        list.version = list.version.saturating_add(1);
        for (name, rules) in &self.changes {
            match rules {
                Some(rules) => list.users.insert(name.clone(), rules.clone()),
                None => list.users.remove(name),
            };
        }
        list
    }
}
