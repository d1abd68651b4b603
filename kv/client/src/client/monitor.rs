//! Queries of the monitoring API.

use std::sync::Arc;

use net::Backoff;
use proto::monitor::{Query, Report};

use super::{Client, REDIRECTS_MAX, error};
use crate::error::{Cause, Error, Result};
use crate::servers::Server;

impl Client {
    /// Sends a query of the monitoring API to the current server, or to the scheduler that it redirects to.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is of an earlier release, or of the wrong kind for the query.
    pub async fn query(&self, query: &Query) -> Result<Report> {
        let (timeout, mut last) = (self.timeout(), None);
        let result = tokio::time::timeout(timeout, self.repeat_query(query, &mut last)).await;
        result.unwrap_or_else(|_| {
            self.inner.servers.leave(&self.inner.servers.current());
            Err(last.unwrap_or(Error::Unfinished { cause: Cause::Deadline { timeout } }))
        })
    }

    async fn repeat_query(&self, query: &Query, last: &mut Option<Error>) -> Result<Report> {
        let (options, servers) = (&self.inner.options, &self.inner.servers);
        let mut backoff = Backoff::new(options.backoff_min, options.backoff_max);
        let (mut redirects, mut retries) = (0, 0);
        loop {
            let server = servers.current();
            let error = match self.query_once(&server, query).await {
                Ok(report) => return Ok(report),
                Err(error) => error,
            };
            if let Error::Redirect { address: Some(address), .. } = &error
                && redirects < REDIRECTS_MAX
                && servers.follow(&server, address)
            {
                redirects += 1;
                continue;
            }
            let may_pass = error.may_repeat() || matches!(error, Error::Redirect { .. });
            if !may_pass || retries == options.retries {
                return Err(error);
            }
            retries += 1;
            servers.leave(&server);
            tokio::time::sleep(backoff.pause().max(last.insert(error).pause())).await;
        }
    }

    async fn query_once(&self, server: &Arc<Server>, query: &Query) -> Result<Report> {
        let connection = self.inner.connection(server).await?;
        let timeout = match self.inner.servers.len() {
            1 => self.timeout(),
            _ => self.inner.options.attempt_timeout,
        };
        let outcome = tokio::time::timeout(timeout, connection.slot().await.query(query)).await;
        let outcome = outcome.map_err(|_| Error::Unfinished { cause: Cause::Deadline { timeout } });
        outcome?.map_err(|failure| error(failure, &server.address, false))
    }
}
