//! All users of a server: [`Users`].

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use proto::{Credentials, DEFAULT_USER};

use super::account::{Account, Login};
use super::catalog::Operation;
use super::demand::Denial;
use super::denials::DenialLog;
use super::file::{self, FileError};
use super::selector::is_word;
use super::user::{InvalidRule, PasswordHash, User, hash};
use crate::config::AccessConfig;

/// The rules of each user, as in an ACL file.
pub(super) type Definitions = BTreeMap<String, String>;

/// All users of a server. The default user always exists.
#[derive(Debug)]
pub(crate) struct Users {
    accounts: Mutex<BTreeMap<String, Arc<Account>>>,
    /// The operations that rules may name, sorted; a command comes before its subcommands.
    pub(crate) catalog: &'static [Operation],
    /// The ACL file, locked while it is read or written.
    file: Option<Mutex<PathBuf>>,
    /// Password of the default user from the configuration, which overrides the file.
    requirepass: Mutex<Option<PasswordHash>>,
    /// The users that the configuration gave at the start, or that the file had when it was last loaded or saved.
    configured: Mutex<Definitions>,
    /// Whether a default user without a password is only accepted from the loopback interface.
    pub(crate) is_protected: AtomicBool,
    pub(crate) denials: Mutex<DenialLog>,
}

impl Users {
    /// Creates the users of a configuration.
    pub(crate) fn open(
        config: &AccessConfig,
        catalog: &'static [Operation],
    ) -> Result<Users, FileError> {
        let users = Users {
            accounts: Mutex::default(),
            catalog,
            file: config.aclfile.clone().map(Mutex::new),
            requirepass: Mutex::new(config.requirepass.as_ref().map(|it| hash(it.expose()))),
            configured: Mutex::default(),
            is_protected: AtomicBool::new(config.protected_mode),
            denials: Mutex::default(),
        };
        match users.file {
            Some(_) => users.load()?,
            None => users.replace_all(BTreeMap::new()),
        }
        Ok(users)
    }

    /// Returns the subcommand that `argument` names, or else the command itself.
    ///
    /// # Panics
    /// If the command is not in the catalog.
    pub(crate) fn operation(&self, command: &str, argument: Option<&[u8]>) -> &'static Operation {
        let first = self.catalog.partition_point(|it| it.command < command);
        let mut family = self.catalog[first..].iter().take_while(|it| it.command == command);
        let whole = family.next().expect("doors name only commands of the catalog");
        let is_named =
            |name: &str| argument.is_some_and(|it| it.eq_ignore_ascii_case(name.as_bytes()));
        family.find(|it| it.subcommand.is_some_and(is_named)).unwrap_or(whole)
    }

    /// Returns a valid name of a user as text.
    pub(crate) fn parse_name(name: &[u8]) -> Option<&str> {
        str::from_utf8(name).ok().filter(|name| is_word(name))
    }

    /// Authenticates a client at `peer`; without credentials, as the default user. `previous` is the login
    /// that the new one replaces.
    pub(crate) fn login(
        &self,
        credentials: Option<&Credentials>,
        peer: IpAddr,
        previous: Option<&Login>,
    ) -> Result<Login, Denial> {
        // Hashed first, so that the time does not tell whether the user exists.
        let password = credentials.map(|it| hash(it.password.expose()));
        let name = credentials.map_or(DEFAULT_USER, |it| &it.user);
        let account = self.accounts.lock().get(name).cloned().ok_or(Denial::WrongPassword)?;
        let user = account.user();
        let is_exposed =
            name == DEFAULT_USER && user.is_open() && !peer.to_canonical().is_loopback();
        match password {
            None if !user.is_open() => Err(Denial::Unauthenticated),
            Some(password) if !user.accepts(&password) => Err(Denial::WrongPassword),
            _ if is_exposed && self.is_protected.load(Ordering::Relaxed) => Err(Denial::Protected),
            _ => account.login(previous),
        }
    }

    /// Whether the default user needs no password.
    pub(crate) fn is_open(&self) -> bool {
        self.get(DEFAULT_USER).is_some_and(|user| user.is_open())
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<User>> {
        self.accounts.lock().get(name).map(|account| account.user())
    }

    /// Returns the names of all users, sorted.
    pub(crate) fn names(&self) -> Vec<String> {
        self.accounts.lock().keys().cloned().collect()
    }

    /// Returns all users as lines of an ACL file.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.definitions().iter().map(|(name, rules)| format!("user {name} {rules}")).collect()
    }

    /// Creates or changes a user. If a rule is invalid, nothing changes.
    pub(crate) fn set(&self, name: &str, rules: &[&[u8]]) -> Result<(), InvalidRule> {
        let mut accounts = self.accounts.lock();
        let account = accounts.get(name).cloned().unwrap_or_else(|| Account::new(name));
        account.replace(User::clone(&account.user()).with(rules, self.catalog)?);
        accounts.insert(name.to_owned(), account);
        Ok(())
    }

    /// Replaces the passwords of the default user; an empty one means that none is needed.
    pub(crate) fn require_password(&self, password: &[u8]) {
        let password = (!password.is_empty()).then(|| hash(password));
        let accounts = self.accounts.lock();
        *self.requirepass.lock() = password;
        let mut user = User::clone(&accounts[DEFAULT_USER].user());
        user.set_password(password);
        accounts[DEFAULT_USER].replace(user);
    }

    /// Removes a user other than the default one; its logins lose all permissions. Returns whether it existed.
    pub(crate) fn remove(&self, name: &str) -> bool {
        let removed = self.accounts.lock().remove(name);
        removed.inspect(|account| account.replace(User::default())).is_some()
    }

    /// Replaces all users by those of the file. If it is invalid, nothing changes.
    pub(crate) fn load(&self) -> Result<(), FileError> {
        let path = self.file.as_ref().ok_or(FileError::NotConfigured)?.lock();
        self.replace_all(file::read(&path, self.catalog)?);
        Ok(())
    }

    /// Writes all users to the file.
    pub(crate) fn save(&self) -> Result<(), FileError> {
        let path = self.file.as_ref().ok_or(FileError::NotConfigured)?.lock();
        file::write(&path, &self.lines())?;
        *self.configured.lock() = self.definitions();
        Ok(())
    }

    pub(super) fn definitions(&self) -> Definitions {
        definitions_of(&self.accounts.lock())
    }

    pub(super) fn configured(&self) -> Definitions {
        self.configured.lock().clone()
    }

    /// Compares and swaps the rules of a user; `None` stands for an absent user. Invalid rules disable the user.
    ///
    /// Returns `rules` in their normal form, whether or not the comparison succeeded.
    pub(super) fn replace_if(
        &self,
        name: &str,
        expected: Option<&str>,
        rules: Option<&str>,
    ) -> Option<String> {
        let parse = |rules: &str| {
            let words: Vec<&[u8]> = rules.split_ascii_whitespace().map(str::as_bytes).collect();
            User::default().with(&words, self.catalog).unwrap_or_else(|_| {
                log::warn!("the rules of a user of the cluster are not understood"; "user" => name);
                User::default()
            })
        };
        let user = rules.map(parse).or_else(|| (name == DEFAULT_USER).then(User::default));
        let (written, mut accounts) = (user.as_ref().map(User::to_string), self.accounts.lock());
        if accounts.get(name).map(|it| it.user().to_string()).as_deref() == expected {
            match user {
                Some(user) => accounts
                    .entry(name.to_owned())
                    .or_insert_with(|| Account::new(name))
                    .replace(user),
                None => accounts.remove(name).iter().for_each(|it| it.replace(User::default())),
            }
        }
        written
    }

    fn replace_all(&self, mut users: BTreeMap<String, User>) {
        let mut accounts = self.accounts.lock();
        let default = users.entry(DEFAULT_USER.to_owned()).or_insert_with(User::unrestricted);
        if let Some(password) = *self.requirepass.lock() {
            default.set_password(Some(password));
        }
        for (_, removed) in accounts.extract_if(.., |name, _| !users.contains_key(name)) {
            removed.replace(User::default());
        }
        for (name, user) in users {
            accounts.entry(name).or_insert_with_key(|name| Account::new(name)).replace(user);
        }
        *self.configured.lock() = definitions_of(&accounts);
    }
}

fn definitions_of(accounts: &BTreeMap<String, Arc<Account>>) -> Definitions {
    accounts.iter().map(|(name, it)| (name.clone(), it.user().to_string())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn protected_mode_refuses_remote_clients_until_there_is_a_password() {
        let users = Users::open(&Config::default().access, &[]).unwrap();
        let denial = |user: Option<&str>, peer: &str| {
            let credentials = user.map(|user| Credentials::new(user, "secret"));
            users.login(credentials.as_ref(), peer.parse().unwrap(), None).err()
        };
        for local in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(denial(None, local), None);
        }
        let remote = "192.0.2.7";
        assert_eq!(denial(None, remote), Some(Denial::Protected));
        assert_eq!(denial(Some("default"), remote), Some(Denial::Protected));
        users.set("app", &[b"on", b">secret"]).unwrap();
        assert_eq!(denial(Some("app"), remote), None);

        users.require_password(b"secret");
        assert_eq!(denial(None, remote), Some(Denial::Unauthenticated));
        assert_eq!(denial(Some("default"), remote), None);

        users.require_password(b"");
        users.is_protected.store(false, Ordering::Relaxed);
        assert_eq!(denial(None, remote), None);
    }
}
