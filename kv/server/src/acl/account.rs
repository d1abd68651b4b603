//! The state that all connections of a user share: [`Account`], [`Login`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use node::Time;
use parking_lot::Mutex;

use super::demand::{Demand, Denial};
use super::quota::Usage;
use super::user::User;

/// A user with its name and its usage.
#[derive(Debug, Default)]
pub(super) struct Account {
    name: String,
    user: ArcSwap<User>,
    /// Cache of [`User::is_unrestricted`].
    is_unrestricted: AtomicBool,
    /// Number of its [`Login`]s.
    logins: AtomicU64,
    usage: Mutex<Usage>,
}

/// An authenticated connection. It counts against the user's quota until it is dropped, and a change of the
/// user applies to its next request.
#[derive(Debug)]
pub(crate) struct Login(Arc<Account>);

impl Account {
    /// Creates an account without permissions.
    pub(super) fn new(name: &str) -> Arc<Account> {
        Arc::new(Account { name: name.to_owned(), ..Account::default() })
    }

    pub(super) fn user(&self) -> Arc<User> {
        self.user.load_full()
    }

    /// Replaces the definition. Calls must not overlap.
    pub(super) fn replace(&self, user: User) {
        self.is_unrestricted.store(user.is_unrestricted(), Ordering::Release);
        self.user.store(Arc::new(user));
    }

    /// Adds a connection, within the quota. `previous` is the login that the new one replaces.
    pub(super) fn login(self: Arc<Self>, previous: Option<&Login>) -> Result<Login, Denial> {
        let is_counted = previous.is_some_and(|login| Arc::ptr_eq(&login.0, &self));
        let limit = self.user.load().quota.connections;
        let others = self.logins.fetch_add(1, Ordering::AcqRel);
        let login = Login(self);
        if limit == 0 || others < limit || is_counted {
            Ok(login)
        } else {
            Err(Denial::Connections)
        }
    }
}

impl Login {
    pub(crate) fn name(&self) -> &str {
        &self.0.name
    }

    /// Whether requests need no check.
    pub(crate) fn is_unrestricted(&self) -> bool {
        self.0.is_unrestricted.load(Ordering::Acquire)
    }

    /// Checks the user's permissions.
    pub(crate) fn check(&self, demand: &Demand<'_>) -> Result<(), Denial> {
        self.0.user.load().check(demand)
    }

    /// Counts a request of `bytes` against the user's quota.
    pub(crate) fn admit(&self, bytes: usize, now: Time) -> Result<(), Denial> {
        let quota = self.0.user.load().quota;
        if quota.limits_requests() { self.0.usage.lock().admit(quota, bytes, now) } else { Ok(()) }
    }

    /// Counts the bytes of an answer against the user's quota.
    pub(crate) fn charge(&self, bytes: usize) {
        if self.0.user.load().quota.limits_requests() {
            self.0.usage.lock().charge(bytes);
        }
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        self.0.logins.fetch_sub(1, Ordering::AcqRel);
    }
}
