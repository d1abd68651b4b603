//! A reconnecting connection: opened on first use, and reopened after it is lost.
//!
//! One caller connects at a time while the others wait; a failed attempt fails all of them, so that they can turn to
//! another server. If that caller's future is dropped, the next caller takes over.

use std::io;
use std::sync::Arc;

use net::Backoff;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::connect::Connect;
use crate::connection::{Connection, Failure};
use crate::error::{Cause, Error, Result};
use crate::options::Options;

/// One of the connections of a client.
pub(crate) struct Channel {
    /// The latest connection; `None` before the first.
    current: Mutex<Option<Arc<Connection>>>,
    dialler: tokio::sync::Mutex<Dialler>,
    /// The number of failed attempts, and the error of the last.
    failed: Mutex<(u64, Option<Error>)>,
}

/// Reconnect state, locked by the caller that is connecting.
struct Dialler {
    backoff: Backoff,
    /// No attempt is made before this moment.
    not_before: Option<Instant>,
}

impl Channel {
    /// Creates an unconnected channel.
    pub(crate) fn new(options: &Options) -> Channel {
        let backoff = Backoff::new(options.backoff_min, options.backoff_max);
        Channel {
            current: Mutex::new(None),
            dialler: tokio::sync::Mutex::new(Dialler { backoff, not_before: None }),
            failed: Mutex::default(),
        }
    }

    /// Whether there is an open connection.
    pub(crate) fn is_open(&self) -> bool {
        self.open().is_some()
    }

    /// The open connection, if there is one.
    pub(crate) fn open(&self) -> Option<Arc<Connection>> {
        self.current.lock().clone().filter(|connection| connection.is_open())
    }

    /// Returns the open connection, or connects once the backoff has elapsed.
    ///
    /// # Errors
    /// If its own attempt fails, or one for which it has waited.
    pub(crate) async fn connection(
        &self,
        connector: &dyn Connect,
        address: &str,
        options: &Options,
    ) -> Result<Arc<Connection>> {
        match self.open() {
            Some(connection) => Ok(connection),
            // Boxed, since it is large, and the future of every request would contain it.
            None => Box::pin(self.reconnect(connector, address, options)).await,
        }
    }

    async fn reconnect(
        &self,
        connector: &dyn Connect,
        address: &str,
        options: &Options,
    ) -> Result<Arc<Connection>> {
        let earlier = self.failed.lock().0;
        let mut dialler = self.dialler.lock().await;
        if let Some(connection) = self.open() {
            return Ok(connection);
        }
        if let (failures, Some(error)) = &*self.failed.lock()
            && *failures > earlier
        {
            return Err(error.clone());
        }
        if let Some(moment) = dialler.not_before {
            tokio::time::sleep_until(moment).await;
        }
        match dial(connector, address, options).await {
            Ok(connection) => {
                let connection = Arc::new(connection);
                dialler.backoff.reset();
                dialler.not_before = None;
                *self.current.lock() = Some(connection.clone());
                Ok(connection)
            }
            Err(error) => {
                dialler.not_before = Some(Instant::now() + dialler.backoff.pause());
                let mut failed = self.failed.lock();
                *failed = (failed.0 + 1, Some(error.clone()));
                Err(error)
            }
        }
    }
}

/// Makes one attempt to connect and complete the handshake.
async fn dial(connector: &dyn Connect, address: &str, options: &Options) -> Result<Connection> {
    let unreachable = |source: io::Error| Error::Unreachable {
        address: address.to_owned(),
        source: Arc::new(source),
    };
    let attempt = async {
        let stream = connector.connect(address).await.map_err(unreachable)?;
        Connection::open(stream, options).await.map_err(|failure| match failure {
            Failure::Refused(error) => Error::from_server(error),
            Failure::Lost { cause: Cause::Disconnected { source }, .. } => {
                Error::Unreachable { address: address.to_owned(), source }
            }
            Failure::Lost { cause, .. } => {
                let reason = match cause {
                    Cause::Protocol { reason } => reason,
                    other => other.to_string(),
                };
                Error::Protocol { address: address.to_owned(), reason }
            }
            Failure::TooLarge(reason) => Error::Invalid(reason),
        })
    };
    match tokio::time::timeout(options.connect_timeout, attempt).await {
        Ok(result) => result,
        Err(_) => Err(unreachable(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no hello within {}", humantime::format_duration(options.connect_timeout)),
        ))),
    }
}
