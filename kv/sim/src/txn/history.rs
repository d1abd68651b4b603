//! Histories of transactions: their steps, reads and outcomes.
//!
//! Keys hold lists, and a transaction appends unique values. So each read tells which writes were before
//! it, and in which order (Kingsbury and Alvaro, "Elle", 2020).

use crate::network::Place;
use crate::queue::Micros;

/// A transaction, as its client saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txn {
    /// The client.
    pub client: Place,
    /// When it asked for its first timestamp.
    pub begin: Micros,
    /// When its client knew the outcome.
    pub end: Micros,
    /// Whether it took effect.
    pub outcome: Outcome,
    /// Whether its reads must hold at its commit.
    pub is_serializable: bool,
    /// Its steps, in order. Reads must be consistent even if it is not committed.
    pub steps: Vec<Step>,
}

/// Outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All its writes took effect.
    Committed,
    /// None of them did, or ever will.
    Aborted,
    /// The client does not know, or has died.
    Unknown,
}

/// A step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Reads a list; an absent key is an empty one.
    Read {
        /// The key.
        key: String,
        /// The values, in order.
        list: Vec<u64>,
    },
    /// Appends a value to a list.
    Append {
        /// The key.
        key: String,
        /// The value.
        value: u64,
    },
    /// Reads all accounts of the bank.
    Balances(Vec<i64>),
}
