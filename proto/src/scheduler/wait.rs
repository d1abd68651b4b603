//! Transactions that wait for each other.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Timestamp;

/// A transaction that waits for another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitFor {
    /// The transaction that waits.
    #[serde(rename = "s")]
    pub waiter: Timestamp,
    /// The transaction that has the lock.
    #[serde(rename = "h")]
    pub holder: Timestamp,
    /// The locked key.
    #[serde(rename = "k")]
    pub key: Bytes,
}

impl WaitFor {
    /// Creates the report that ends a transaction's wait for a key. It replaces the earlier one with a wait for the
    /// timestamp zero, which no transaction has.
    #[must_use]
    pub fn withdrawal(waiter: Timestamp, key: Bytes) -> WaitFor {
        WaitFor { waiter, holder: Timestamp(0), key }
    }
}
