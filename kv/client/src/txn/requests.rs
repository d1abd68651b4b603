//! The requests of transactions: timestamps, reads and steps.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use proto::scheduler;
use proto::txn::{KeyError, LockInfo, Read, ReadPoint, Response, Timestamp, Versions, Write};
use proto::{Request, Response as AnyResponse, admin};

use super::Cluster;
use super::finishing::Finishing;
use crate::client::Client;
use crate::error::{Error, OTHER_REQUEST, Result};

/// Maximum number of locks that one request looks for.
pub(super) const LOCKS: u32 = 256;

/// The transactional API of a cluster. [`Client`] has its methods, too.
#[derive(Clone)]
pub struct Transactions {
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) finishing: Finishing,
}

impl Transactions {
    /// Returns the transactional API of a cluster.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>) -> Transactions {
        Transactions { cluster, finishing: Finishing::default() }
    }

    /// See [`Client::timestamp`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn timestamp(&self) -> Result<Timestamp> {
        match self.ask_scheduler(scheduler::Request::Timestamps { count: 1 }).await? {
            scheduler::Response::Timestamps { first, .. } => Ok(first),
            _ => Err(unexpected()),
        }
    }

    /// See [`Client::versions`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn versions(&self, key: impl Into<Bytes>) -> Result<Versions> {
        match self.read(Read::Versions { key: key.into() }).await? {
            Response::Versions(versions) => Ok(versions),
            _ => Err(unexpected()),
        }
    }

    /// See [`Client::locks`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn locks(
        &self,
        start: impl Into<Bytes>,
        end: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<LockInfo>> {
        let (mut all, mut from, max_ts) = (Vec::new(), Some(start.into()), ReadPoint::LATEST);
        while let Some(start) = from.take().filter(|_| all.len() < limit) {
            let limit = u32::try_from(limit - all.len()).unwrap_or(u32::MAX).min(LOCKS);
            let end = end.clone();
            match self.read(Read::ScanLocks { start, end, limit, max_ts }).await? {
                Response::Locks { locks, next } => {
                    all.extend(locks);
                    from = next;
                }
                _ => return Err(unexpected()),
            }
        }
        Ok(all)
    }

    /// Asks the scheduler of the cluster.
    pub(super) async fn ask_scheduler(
        &self,
        request: scheduler::Request,
    ) -> Result<scheduler::Response> {
        match self.cluster.send(Request::Scheduler(request)).await? {
            AnyResponse::Scheduler(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    pub(super) async fn read(&self, read: Read) -> Result<Response> {
        self.send(Request::TxnRead(read)).await
    }

    pub(super) async fn read_with(&self, read: Read, program: Option<&Bytes>) -> Result<Response> {
        let Some(program) = program else { return self.read(read).await };
        match self.cluster.send_with(read, program.clone()).await? {
            AnyResponse::Txn(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    /// Takes a step of a transaction.
    pub(super) async fn step(&self, write: Write) -> Result<Response> {
        self.send(Request::TxnWrite(write)).await
    }

    pub(super) async fn send(&self, request: Request) -> Result<Response> {
        match self.cluster.send(request).await? {
            AnyResponse::Txn(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }
}

impl fmt::Debug for Transactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Transactions")
    }
}

impl Client {
    /// Asks the scheduler of the cluster.
    pub(super) async fn ask_scheduler(
        &self,
        request: scheduler::Request,
    ) -> Result<scheduler::Response> {
        let scheduler = self.scheduler_client();
        let connect = || Box::pin(self.connect_to_scheduler());
        scheduler.get_or_try_init(connect).await?.scheduler(request).await
    }

    /// Requests timestamps, and returns the first one.
    pub(super) async fn request_timestamps(&self, count: u32) -> Result<Timestamp> {
        match self.ask_scheduler(scheduler::Request::Timestamps { count }).await? {
            scheduler::Response::Timestamps { first, .. } => Ok(first),
            _ => Err(unexpected()),
        }
    }

    async fn connect_to_scheduler(&self) -> Result<Client> {
        match self.admin(admin::Request::Schedulers).await {
            Ok(admin::Response::Schedulers(addresses)) if !addresses.is_empty() => {
                self.beside(&addresses.join(",")).await
            }
            Ok(_) | Err(Error::Rejected(_)) => Err(Error::Invalid(
                "transactions need a cluster with a scheduler, which gives out timestamps"
                    .to_owned(),
            )),
            Err(error) => Err(error),
        }
    }
}

/// Returns the error for a response of the wrong type.
pub(super) fn unexpected() -> Error {
    let reason = OTHER_REQUEST.to_owned();
    Error::Protocol { address: "the cluster".to_owned(), reason }
}

/// Returns the error for a step that has failed.
pub(super) fn failed(errors: Vec<KeyError>) -> Error {
    errors.into_iter().next().map_or_else(unexpected, Error::from)
}
