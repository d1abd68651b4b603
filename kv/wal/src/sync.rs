//! The locks and threads of the log.
//!
//! Unit tests use shuttle's, which runs all threads on one and picks the next to run at each lock;
//! `group_commit::tests` explores thousands of interleavings this way.

#[cfg(test)]
mod checked;

#[cfg(test)]
pub(crate) use checked::{Condvar, Mutex, MutexGuard, RwLock};
#[cfg(not(test))]
pub(crate) use parking_lot::{Condvar, Mutex, MutexGuard, RwLock};
#[cfg(test)]
pub(crate) use shuttle::thread;
#[cfg(not(test))]
pub(crate) use std::thread;
