//! The locks of `GET_LOCK` that a session holds: [`NamedLocks`].
//!
//! Each is a [`lease`] in the cluster. So all servers respect it, and it expires soon after its server has died.

mod journal;
mod lease;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;

use super::{Interrupt, Store};
use crate::error::{Result, bail};
use journal::Journal;
use lease::{Held, NamedLock};

/// Maximum length of a name in characters, as in MySQL.
const NAME_CHARS_MAX: usize = 64;

/// Maximum number of locks of a session.
const LOCKS_MAX: usize = 1024;

/// The locks of one session.
pub(crate) struct NamedLocks {
    store: Arc<Store>,
    interrupt: Interrupt,
    session: u32,
    on_loss: Arc<dyn Fn() + Send + Sync>,
    /// Each with the number of times that it was taken, by its name in lower case.
    held: Mutex<BTreeMap<String, (Held, u64)>>,
    pub(crate) journal: Journal,
}

impl NamedLocks {
    /// `on_loss` is called if a lock has expired, and another session has taken it.
    pub(crate) fn new(
        store: Arc<Store>,
        interrupt: Interrupt,
        session: u32,
        on_loss: impl Fn() + Send + Sync + 'static,
    ) -> NamedLocks {
        let (held, journal) = Default::default();
        NamedLocks { store, interrupt, session, on_loss: Arc::new(on_loss), held, journal }
    }

    /// Takes a lock. Returns `false` if other sessions have held it for all of `wait`.
    pub(crate) fn acquire(&self, name: &str, wait: Duration) -> Result<bool> {
        let name = normalize(name)?;
        if let Some((_, count)) = self.held.lock().get_mut(&name) {
            *count += 1;
            return Ok(true);
        }
        if self.held.lock().len() == LOCKS_MAX {
            bail!(TooComplex, "A session can hold at most {LOCKS_MAX} named locks");
        }
        let lock = NamedLock::new(&self.store, &name);
        let Some(lease) = self.wait(lock.acquire(self.session, wait))? else { return Ok(false) };
        let (held, renewal) = lock.hold(lease, self.on_loss.clone());
        self.store.spawn(renewal);
        self.held.lock().insert(name, (held, 1));
        Ok(true)
    }

    /// Releases a lock once. Returns `false` if another session holds it or has taken it, and `None` if none does.
    pub(crate) fn release(&self, name: &str) -> Result<Option<bool>> {
        let name = normalize(name)?;
        let own = self.held.lock().remove(&name);
        Ok(match own {
            None => self.holder(&name)?.map(|_| false),
            Some((held, count @ 2..)) => {
                self.held.lock().insert(name, (held, count - 1));
                Some(true)
            }
            Some((held, _)) => Some(self.store.block_on(held.release())),
        })
    }

    /// Releases all locks, and returns how often they were taken.
    pub(crate) fn release_all(&self) -> u64 {
        let held = std::mem::take(&mut *self.held.lock());
        let count = held.values().map(|it| it.1).sum();
        if count > 0 && !std::thread::panicking() {
            self.store.block_on(join_all(held.into_values().map(|it| it.0.release())));
        }
        count
    }

    /// Returns the id of the session that holds a lock, on any server.
    pub(crate) fn holder(&self, name: &str) -> Result<Option<u32>> {
        self.wait(NamedLock::new(&self.store, &normalize(name)?).holder())
    }

    fn wait<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        self.interrupt.block_for_client(&self.store.runtime, request)?
    }
}

fn normalize(name: &str) -> Result<String> {
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        bail!(InvalidLockName, "Incorrect user-level lock name '{name:.100}'");
    }
    Ok(name.to_lowercase())
}
