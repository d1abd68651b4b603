//! The beginning of a transaction, which takes its start timestamp.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use proto::txn::stamped::{Stamped, Unstamped};
use proto::txn::{Response, Timestamp};

use super::locks::WAIT_MAX;
use super::reads::Reads;
use super::{Isolation, Transaction, Transactions, TxnOptions};
use crate::client::Client;
use crate::error::Result;

impl Client {
    /// Begins a transaction. Requires a cluster with a scheduler, which allocates timestamps.
    ///
    /// # Errors
    /// See [`Error`](crate::Error); [`Error::Invalid`](crate::Error::Invalid) without a scheduler.
    pub async fn begin(&self) -> Result<Transaction> {
        self.begin_with(TxnOptions::default()).await
    }

    /// Begins a transaction with options.
    ///
    /// # Errors
    /// As [`Client::begin`].
    pub async fn begin_with(&self, options: TxnOptions) -> Result<Transaction> {
        self.transactions().begin_with(options).await
    }

    /// Begins a transaction, and reads keys as [`Transaction::batch_get`] does. If one store leads them all, and the
    /// client has few transactions open, that takes one round trip instead of two.
    ///
    /// # Errors
    /// As [`Client::begin`].
    pub async fn begin_reading(
        &self,
        options: TxnOptions,
        keys: &[Bytes],
    ) -> Result<(Transaction, Vec<Option<Bytes>>)> {
        self.transactions().begin_reading(options, keys).await
    }
}

impl Transactions {
    /// See [`Client::begin_with`].
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn begin_with(&self, options: TxnOptions) -> Result<Transaction> {
        let begun = self.cluster.clock();
        Ok(self.begin_at(self.timestamp().await?, options, begun))
    }

    /// See [`Client::begin_reading`].
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn begin_reading(
        &self,
        options: TxnOptions,
        keys: &[Bytes],
    ) -> Result<(Transaction, Vec<Option<Bytes>>)> {
        let (begun, request) = (self.cluster.clock(), Unstamped::BatchGet(keys.to_vec()));
        let stamped = match self.cluster.send_unstamped(&request) {
            Some(shortcut) => shortcut.await.ok(),
            None => None,
        };
        let txn = match &stamped {
            Some(stamped) => self.begin_at(stamped.ts, options, begun),
            None => self.begin_with(options).await?,
        };
        let values = match stamped {
            Some(Stamped { response: Response::Values(values), .. })
                if values.len() == keys.len() =>
            {
                txn.complete_reads(keys, values)
            }
            // This also resolves the locks that the shortcut has met.
            _ => txn.batch_get(keys).await?,
        };
        Ok((txn, values))
    }

    fn begin_at(
        &self,
        start_ts: Timestamp,
        options: TxnOptions,
        begun: Option<Duration>,
    ) -> Transaction {
        Transaction {
            options,
            snapshot: self.snapshot(start_ts),
            writes: BTreeMap::new(),
            failure: None,
            maybe_locked: Vec::new(),
            refused: BTreeSet::new(),
            yielded: BTreeMap::new(),
            reads: (options.isolation == Isolation::Serializable).then(Reads::default),
            for_update_ts: Timestamp::default(),
            has_met_newer: false,
            is_contended: false,
            primary: None,
            keep_alive: None,
            lock_wait: WAIT_MAX,
            allows_memory_locks: false,
            has_unremembered_locks: false,
            has_newer_locks: false,
            is_ordered_by_start: false,
            lease_condition: None,
            span: None,
            begun,
            _versions: self.cluster.hold_versions(start_ts),
        }
    }
}
