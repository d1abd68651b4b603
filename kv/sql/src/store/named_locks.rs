//! The locks of `GET_LOCK`: [`NamedLocks`].
//!
//! Each is a transaction that locks one key and writes nothing. So all servers respect it, and it expires soon after its
//! server has died.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::txn::{Isolation, Txn, TxnOptions};
use super::{Interrupt, Store};
use crate::error::{Kind, Result, bail};

/// Maximum length of a name in characters, as in MySQL.
const NAME_CHARS_MAX: usize = 64;

/// Maximum number of locks of a session.
const LOCKS_MAX: usize = 1024;

/// The locks of one session.
pub(crate) struct NamedLocks {
    store: Arc<Store>,
    interrupt: Interrupt,
    /// Each with the number of times that it was taken, by its name in lower case.
    held: Mutex<BTreeMap<String, (Txn, u64)>>,
}

impl NamedLocks {
    pub(crate) fn new(store: Arc<Store>, interrupt: Interrupt) -> NamedLocks {
        NamedLocks { store, interrupt, held: Mutex::default() }
    }

    /// Takes a lock. Returns `false` if another session has held it for all of `wait`.
    pub(crate) fn acquire(&self, name: &str, wait: Duration) -> Result<bool> {
        let name = normalize(name)?;
        if let Some((_, count)) = self.held.lock().get_mut(&name) {
            *count += 1;
            return Ok(true);
        }
        if self.held.lock().len() == LOCKS_MAX {
            bail!(TooComplex, "A session can hold at most {LOCKS_MAX} named locks");
        }
        let taken = self.take(&name, wait)?;
        Ok(taken.map(|txn| self.held.lock().insert(name, (txn, 1))).is_some())
    }

    /// Releases a lock once. Returns `false` if another session holds it, and `None` if none does.
    pub(crate) fn release(&self, name: &str) -> Result<Option<bool>> {
        let name = normalize(name)?;
        let own = self.held.lock().remove(&name);
        match own {
            None => return Ok((!self.is_free(&name)?).then_some(false)),
            Some((txn, count @ 2..)) => drop(self.held.lock().insert(name, (txn, count - 1))),
            // A commit bounds the records that the key collects, and a rollback does not. Either releases the lock.
            Some((txn, _)) => drop(txn.commit()),
        }
        Ok(Some(true))
    }

    /// Releases all locks, and returns how often they were taken.
    pub(crate) fn release_all(&self) -> u64 {
        let held = std::mem::take(&mut *self.held.lock());
        held.values().map(|it| it.1).sum()
    }

    pub(crate) fn is_free(&self, name: &str) -> Result<bool> {
        let name = normalize(name)?;
        let is_own = self.held.lock().contains_key(&name);
        Ok(!is_own && self.take(&name, Duration::ZERO)?.is_some())
    }

    fn take(&self, name: &str, lock_wait: Duration) -> Result<Option<Txn>> {
        let options = TxnOptions {
            isolation: Isolation::default(),
            is_optimistic: false,
            lock_wait,
            bytes_max: usize::MAX,
            interrupt: self.interrupt.clone(),
            local: None,
        };
        let mut txn = Txn::begin_durably(&self.store, options)?;
        match txn.write(|txn| txn.lock(format!("m_lock/{name}").into())) {
            Err(error) if error.kind == Kind::LockTimeout => Ok(None),
            result => result.map(|()| Some(txn)),
        }
    }
}

fn normalize(name: &str) -> Result<String> {
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        bail!(InvalidLockName, "Incorrect user-level lock name '{name:.100}'");
    }
    Ok(name.to_lowercase())
}
