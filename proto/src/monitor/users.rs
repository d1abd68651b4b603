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

/// The last change of one user in a cluster without a scheduler. Of two changes, the greater one wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserVersion {
    /// Milliseconds since the epoch, raised above those of all changes that its store knew.
    pub time: u64,
    /// The rules, as in [`UserList`]; `None` if the user was removed.
    pub rules: Option<String>,
}

impl UserVersion {
    /// Creates a change.
    #[must_use]
    pub fn new(time: u64, rules: Option<String>) -> UserVersion {
        UserVersion { time, rules }
    }
}

/// A message by which the stores of a cluster without a scheduler agree on their users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UserGossip {
    /// A hash of the sender's versions. A receiver with another hash answers with its versions.
    Digest(u64),
    /// All versions of the sender. The receiver answers with its own if it has newer ones, and with a digest if not.
    Versions(BTreeMap<String, UserVersion>),
}

impl UserGossip {
    /// The word in [`PeerHello::agent`](crate::peer_frame::PeerHello::agent) by which a store announces that it reads
    /// these messages.
    pub const ANNOUNCEMENT: &str = "+users";

    /// Returns its approximate size in bytes.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let size = |(name, it): (&String, &UserVersion)| {
            16 + name.len() + it.rules.as_ref().map_or(0, String::len)
        };
        match self {
            UserGossip::Digest(_) => 16,
            UserGossip::Versions(versions) => versions.iter().map(size).sum(),
        }
    }
}
