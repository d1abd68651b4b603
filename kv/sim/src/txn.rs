//! Transactional clients, and the checkers that judge what they saw.
//!
//! ```text
//!  workload    transactions as a program writes them; or, in sql, the statements of kv/sql
//!     |
//!  client      the logic of kv/client: locks, commit in two phases, garbage collection
//!     |
//!  remote      its cluster: requests, pauses and tasks become events of the world
//! ```
//!
//! The clients in `collections` send the commands of Redis to `remote` instead.
//!
//! Their transactions are recorded in a [`history`], which [`check()`] judges:
//!
//! - [`internal`]: each transaction sees its own writes.
//! - [`isolation`]: snapshot isolation, in real time.
//! - [`bank`]: every snapshot has all the money.

pub mod history;

pub mod bank;
pub mod internal;
pub mod isolation;

#[cfg(feature = "transactions")]
pub mod workload;

#[cfg(feature = "transactions")]
pub(crate) mod collections;
#[cfg(feature = "transactions")]
pub(crate) mod remote;
#[cfg(feature = "transactions")]
pub(crate) mod sql;

use history::Txn;

/// Rule that a history breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// Name of the anomaly, as in Adya's thesis and in Elle where they have one.
    pub name: &'static str,
    /// The transactions and keys in question.
    pub detail: String,
}

/// Judges a history.
///
/// # Errors
/// The first anomaly that is found.
pub fn check(txns: &[Txn]) -> Result<(), Anomaly> {
    internal::check(txns)?;
    bank::check(txns)?;
    isolation::check(txns)
}
