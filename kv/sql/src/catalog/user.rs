//! Users with their passwords and privileges: [`User`].

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use sha1::Sha1;
use sha2::{Digest, Sha256};

use super::Name;
use crate::error::{Result, bail};

/// An account. There is at most one of a name, whatever its host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct User {
    /// Tells it from earlier and later accounts of its name; 0 for `root` and those of version 0.1.0.
    #[serde(default)]
    pub(crate) id: u64,
    pub(crate) name: String,
    /// Whether it may connect from loopback addresses only.
    pub(crate) is_local: bool,
    pub(crate) password: Option<Password>,
    pub(crate) grants: BTreeSet<(Level, Privilege)>,
}

/// An account as a statement names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AccountName {
    pub(crate) name: String,
    pub(crate) is_local: bool,
}

impl fmt::Display for AccountName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'@'{}'", self.name, if self.is_local { "localhost" } else { "%" })
    }
}

/// The double hashes with which `mysql_native_password` and `caching_sha2_password` check a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Password {
    sha1: Vec<u8>,
    sha256: Vec<u8>,
}

/// The objects to which a grant applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    Global,
    Database(String),
    Table(Name),
}

/// Permission for a kind of statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Privilege {
    Select,
    Insert,
    Update,
    Delete,
    Create,
    Drop,
    Index,
    Alter,
    /// Managing users and grants, and seeing and killing the sessions of others. It counts only globally.
    Super,
}

impl Privilege {
    pub(crate) const ALL: [Privilege; 9] = {
        use Privilege::{Alter, Create, Delete, Drop, Index, Insert, Select, Super, Update};
        [Select, Insert, Update, Delete, Create, Drop, Index, Alter, Super]
    };

    pub(crate) fn name(self) -> &'static str {
        ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "INDEX", "ALTER", "SUPER"]
            [self as usize]
    }
}

impl Level {
    fn covers(&self, other: &Level) -> bool {
        match (self, other) {
            (Level::Global, _) => true,
            (Level::Database(database), Level::Table(name)) => *database == name.database,
            _ => self == other,
        }
    }
}

impl Password {
    /// Hashes a password; `None` if it is empty.
    pub(crate) fn new(password: &str) -> Option<Password> {
        (!password.is_empty()).then(|| Password {
            sha1: Sha1::digest(Sha1::digest(password)).to_vec(),
            sha256: Sha256::digest(Sha256::digest(password)).to_vec(),
        })
    }
}

impl User {
    /// Checks a client's response to a nonce. Its length tells the method.
    pub(crate) fn accepts(&self, nonce: &[u8], response: &[u8]) -> bool {
        /// The response is the hash of the password, masked with the hash of `seed`.
        fn check<D: Digest>(response: &[u8], seed: [&[u8]; 2], stored: &[u8]) -> bool {
            let mask = D::digest(seed.concat());
            let hash: Vec<u8> = response.iter().zip(mask.iter()).map(|(a, b)| a ^ b).collect();
            D::digest(hash)[..] == *stored
        }
        match (&self.password, response.len()) {
            (None, _) => matches!(response, [] | [0]),
            (Some(Password { sha1, .. }), 20) => check::<Sha1>(response, [nonce, sha1], sha1),
            (Some(Password { sha256, .. }), 32) => {
                check::<Sha256>(response, [sha256, nonce], sha256)
            }
            _ => false,
        }
    }

    /// Whether it is the account that protected mode keeps to this machine: `root` without a password.
    pub(crate) fn is_open_root(&self) -> bool {
        self.name == super::ROOT && self.password.is_none()
    }

    pub(crate) fn account_name(&self) -> AccountName {
        AccountName { name: self.name.clone(), is_local: self.is_local }
    }

    pub(crate) fn host(&self) -> &'static str {
        if self.is_local { "localhost" } else { "%" }
    }

    /// Fails unless the user has a privilege.
    pub(crate) fn require(&self, privilege: Privilege, level: &Level) -> Result<()> {
        if self.grants.iter().any(|(on, granted)| *granted == privilege && on.covers(level)) {
            return Ok(());
        }
        let (user, privilege) = (&self.name, privilege.name());
        match level {
            Level::Global => bail!(
                PrivilegeNeeded,
                "Access denied; you need the {privilege} privilege for this operation"
            ),
            Level::Database(name) => {
                bail!(DatabaseAccessDenied, "Access denied for user '{user}' to database '{name}'")
            }
            Level::Table(name) => bail!(
                TableAccessDenied,
                "{privilege} command denied to user '{user}' for table '{name}'"
            ),
        }
    }

    /// Fails unless the user has a privilege on a table.
    pub(crate) fn require_on(&self, privilege: Privilege, table: &Name) -> Result<()> {
        self.require(privilege, &Level::Table(table.clone()))
    }

    /// Fails unless the user [sees](User::sees) an object.
    pub(crate) fn require_any(&self, level: &Level) -> Result<()> {
        if self.sees(level) { Ok(()) } else { self.require(Privilege::Select, level) }
    }

    /// Whether the user has any privilege on an object, or on a part of it.
    pub(crate) fn sees(&self, level: &Level) -> bool {
        self.grants.iter().any(|(on, _)| on.covers(level) || level.covers(on))
    }
}
