//! The client: routing, retries and timeouts.

mod monitor;
mod patience;
mod progress;
mod stamping;

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use net::Backoff;
use proto::admin_answer::{AdminAnswer, StoreStatus};
use proto::region::{Located, NamedRegion};
use proto::{InRegion, Message, Request, Response, admin, raw, scheduler};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, watch};
use tokio::time::Instant;

use crate::bulk;
use crate::connect::{Connect, Tcp};
use crate::connection::{Answer, Connection, Failure, Outgoing};
use crate::error::{Cause, Error, Result};
use crate::leaders::Leaders;
use crate::open_transactions::OpenTransactions;
use crate::options::Options;
use crate::regions::Regions;
use crate::servers::{Server, Servers};
use crate::timestamps::Timestamps;
use progress::{Progress, Stage};
use stamping::StampingPause;

/// Maximum number of redirects that a request follows.
const REDIRECTS_MAX: u32 = 8;

/// A client of one server or of a cluster. Cloning it is cheap and shares its connections.
///
/// In a cluster, it follows redirects to the responsible server, and fails over to the next server if one is
/// unreachable.
///
/// Concurrent requests may be executed in any order: to order two, await the first before sending the second. Dropping
/// the future of a request discards its response; a write may still be executed.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

struct Inner {
    connector: Arc<dyn Connect>,
    options: Options,
    servers: Servers,
    regions: Regions,
    leaders: Leaders,
    /// A client of the scheduler, connected on first use.
    scheduler: OnceCell<Client>,
    timestamps: Timestamps,
    stamping_pause: StampingPause,
    open: Arc<OpenTransactions>,
    /// Each removal of locks that runs in the background has a receiver.
    cleanups: watch::Sender<()>,
    /// The cluster of the first store that it met; shared with the client of the scheduler.
    cluster: Arc<OnceLock<u64>>,
}

/// How a request is sent.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    /// Whether executing it twice would differ from executing it once.
    pub(crate) writes: bool,
    /// Total timeout, including retries.
    pub(crate) timeout: Duration,
    /// The `HOST:PORT` of the only server that may execute it; `None` for the one in charge.
    pub(crate) server: Option<&'a str>,
}

impl Client {
    /// Connects to the server at `address`, which is `HOST:PORT`, or to the first of several that
    /// answers: `HOST:PORT,HOST:PORT`.
    ///
    /// # Errors
    /// [`Error::Unreachable`] after one failed attempt at each address, [`Error::Protocol`] if the other end is not a
    /// tinykv server, [`Error::Invalid`] for invalid options.
    pub async fn connect(address: impl Into<String>, options: Options) -> Result<Client> {
        match options.tls.clone() {
            Some(tls) => Client::connect_with(tls, address, options).await,
            None => Client::connect_with(Tcp, address, options).await,
        }
    }

    /// Connects through `connector`.
    ///
    /// # Errors
    /// See [`Client::connect`].
    pub async fn connect_with(
        connector: impl Connect + 'static,
        address: impl Into<String>,
        options: Options,
    ) -> Result<Client> {
        Client::open(Arc::new(connector), &address.into(), options, Arc::default()).await
    }

    /// Connects to servers of the same cluster, in the same way as this client. The new client has connections of its own,
    /// which run on the calling runtime.
    ///
    /// # Errors
    /// See [`Client::connect`].
    pub async fn beside(&self, address: &str) -> Result<Client> {
        let Inner { connector, options, cluster, .. } = &*self.inner;
        Box::pin(Client::open(Arc::clone(connector), address, options.clone(), Arc::clone(cluster)))
            .await
    }

    async fn open(
        connector: Arc<dyn Connect>,
        address: &str,
        options: Options,
        cluster: Arc<OnceLock<u64>>,
    ) -> Result<Client> {
        options.validate()?;
        let servers = Servers::new(address, &options)?;
        let (regions, scheduler) = (Regions::default(), OnceCell::new());
        let (leaders, timestamps) = (Leaders::default(), Timestamps::default());
        let inner = Inner {
            connector,
            servers,
            options,
            regions,
            leaders,
            scheduler,
            timestamps,
            stamping_pause: StampingPause::default(),
            open: Arc::default(),
            cleanups: watch::Sender::new(()),
            cluster,
        };
        let mut result = Ok(());
        for _ in 0..inner.servers.len() {
            let server = inner.servers.current();
            result = inner.connection(&server).await.map(drop);
            match &result {
                Ok(()) => break,
                Err(_) => inner.servers.leave(&server),
            }
        }
        result.map(|()| Client { inner: Arc::new(inner) })
    }

    /// Sends an admin request to the current server.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is standalone.
    pub async fn admin(&self, request: admin::Request) -> Result<admin::Response> {
        let call = Call { writes: false, timeout: self.timeout(), server: None };
        match self.call(Request::Admin(request), call).await? {
            Response::Admin(response) => Ok(response),
            _ => Err(self.protocol("an answer of another API".to_owned())),
        }
    }

    /// Lists the stores as the current server knows them, with the state of its connections to them.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is standalone.
    pub async fn stores(&self) -> Result<Vec<StoreStatus>> {
        let call = Call { writes: false, timeout: self.timeout(), server: None };
        let answer = self.exchange(Request::Admin(admin::Request::Stores), call).await?;
        match AdminAnswer::decode(&answer.frame) {
            Ok(AdminAnswer::Stores(stores)) => Ok(stores),
            _ => Err(self.protocol("the answer to another admin request".to_owned())),
        }
    }

    /// Sends a scheduler request. The client must be connected to a scheduler.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is a store.
    pub async fn scheduler(&self, request: scheduler::Request) -> Result<scheduler::Response> {
        let call = Call { writes: false, timeout: self.timeout(), server: None };
        match self.call(Request::Scheduler(request), call).await? {
            Response::Scheduler(response) => Ok(response),
            _ => Err(self.protocol("an answer of another API".to_owned())),
        }
    }

    /// Locates the region of a cluster that contains a key of the raw API, for
    /// [`Raw::in_region`](crate::Raw::in_region). The answer may be stale.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is standalone.
    pub async fn locate(&self, key: impl Into<Bytes>) -> Result<Located> {
        match self.admin(admin::Request::Locate { key: key.into() }).await? {
            admin::Response::Located(located) => Ok(located),
            _ => Err(self.protocol("the answer to another admin request".to_owned())),
        }
    }

    /// The client of the scheduler.
    pub(crate) fn scheduler_client(&self) -> &OnceCell<Client> {
        &self.inner.scheduler
    }

    pub(crate) fn cleanups(&self) -> &watch::Sender<()> {
        &self.inner.cleanups
    }

    /// The known leaders of transactional keys.
    pub(crate) fn leaders(&self) -> &Leaders {
        &self.inner.leaders
    }

    /// Waits for the turn of a [large step](bulk) at its leader. It counts as in flight until the result is dropped.
    pub(crate) async fn admit(&self, request: &Request) -> Option<OwnedSemaphorePermit> {
        let (cost, servers) = (bulk::limited_cost(request)?, &self.inner.servers);
        let leader =
            self.leader_for(request).map_or_else(|| servers.current(), |it| servers.at(&it));
        leader.bulk_steps.admit(cost).await
    }

    /// The callers that wait for a timestamp.
    pub(crate) fn timestamps(&self) -> &Timestamps {
        &self.inner.timestamps
    }

    pub(crate) fn open_transactions(&self) -> &Arc<OpenTransactions> {
        &self.inner.open
    }

    /// The default request timeout.
    pub(crate) fn timeout(&self) -> Duration {
        self.inner.options.timeout
    }

    /// Sends a request and waits for its response until the timeout, retrying where that is safe.
    pub(crate) async fn call(&self, request: Request, call: Call<'_>) -> Result<Response> {
        Ok(self.exchange(request, call).await?.response)
    }

    /// The same as [`Client::call`], with the frame of the response.
    async fn exchange(&self, request: Request, call: Call<'_>) -> Result<Answer> {
        self.deliver(&request.into(), call).await
    }

    /// The same for a request that may be a scan with a program.
    pub(crate) async fn deliver(&self, message: &Outgoing<'_>, call: Call<'_>) -> Result<Answer> {
        let mut progress = Progress::new();
        let only = call.server.map(|address| self.inner.servers.at(address));
        let deadline = Instant::now() + call.timeout;
        {
            let attempts = pin!(self.attempts(only.as_ref(), message, call, &mut progress));
            if let Ok(result) = tokio::time::timeout_at(deadline, attempts).await {
                return result;
            }
        }
        let servers = &self.inner.servers;
        let server = progress.asked().map_or_else(|| servers.current(), Arc::clone);
        if only.is_none() {
            // Fail over, so that later requests try another server.
            servers.leave(&server);
            self.suspect(&server.address, &progress);
        }
        Err(progress.expired(&server, call))
    }

    /// Forgets what a store leads, since an attempt has failed there, unless it has served others meanwhile. One region
    /// without a majority would otherwise send the requests of all regions on a detour.
    fn suspect(&self, store: &str, progress: &Progress) {
        if !progress.were_others_served() {
            self.inner.leaders.failed(store);
            self.inner.regions.failed(store);
        }
    }

    /// Sends a request, retrying on retryable errors. Unless it is `only` for one server, it goes to the leader of its
    /// keys first, and follows redirects and fails over.
    async fn attempts(
        &self,
        only: Option<&Arc<Server>>,
        message: &Outgoing<'_>,
        call: Call<'_>,
        progress: &mut Progress,
    ) -> Result<Answer> {
        if let (None, Message::Request(request)) = (only, &message.message)
            && let Some(result) = self.attempt_at_leader(request, message, call, progress).await
        {
            return result;
        }
        let Inner { options, servers, .. } = &*self.inner;
        let mut backoff = Backoff::new(options.backoff_min, options.backoff_max);
        let (mut last, mut redirects, mut retries) = (None, 0, 0);
        loop {
            progress.stage = Stage::Connecting(last.take());
            let server = only.cloned().unwrap_or_else(|| servers.current());
            let error = match self.attempt(&server, message, call, progress).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if let (None, Error::Redirect { address: Some(address), .. }) = (only, &error)
                && redirects < REDIRECTS_MAX
                && servers.follow(&server, address)
            {
                redirects += 1;
                continue;
            }
            let may_ask_another =
                only.is_none() && matches!(error, Error::Redirect { .. }) && servers.len() > 1;
            if !(error.may_repeat() || may_ask_another) || retries == options.retries {
                return Err(error);
            }
            retries += 1;
            if only.is_none() && !matches!(error, Error::Retry { .. }) {
                servers.leave(&server);
            }
            let asked = error.pause();
            progress.stage = Stage::Waiting(Some(error.clone()));
            tokio::time::sleep(backoff.pause().max(asked)).await;
            last = Some(error);
        }
    }

    /// Sends a request, which `message` contains, to the leader of its keys. Returns `None` if that is unknown or does
    /// not execute it: then the cluster has to route it.
    async fn attempt_at_leader(
        &self,
        request: &Request,
        message: &Outgoing<'_>,
        call: Call<'_>,
        progress: &mut Progress,
    ) -> Option<Result<Answer>> {
        let leader = match request {
            Request::Raw(request) => match request.key() {
                Some(key) => return self.attempt_in_region(key, request, call, progress).await,
                // A batch is atomic, so it goes whole. The leader of its first key involves the other regions.
                None => self.raw_leader(first_key(request)?, progress).await?.1.into(),
            },
            _ => self.leader_for(request)?,
        };
        match self.attempt(&self.inner.servers.at(&leader), message, call, progress).await {
            Err(error) if is_busy(&error) => None,
            Err(error) if error.may_repeat() || matches!(error, Error::Redirect { .. }) => {
                self.suspect(&leader, progress);
                None
            }
            result => Some(result),
        }
    }

    /// The same for a raw key, whose region the request names.
    async fn attempt_in_region(
        &self,
        key: &Bytes,
        request: &raw::Request,
        call: Call<'_>,
        progress: &mut Progress,
    ) -> Option<Result<Answer>> {
        let Inner { servers, regions, .. } = &*self.inner;
        let mut refused = None;
        for _ in 0..REDIRECTS_MAX {
            // Stop redirecting if the lookup returns the route that was just refused.
            let way =
                self.raw_leader(key, progress).await.filter(|way| Some(way) != refused.as_ref());
            let (region, leader) = way?;
            let request = Request::InRegion(InRegion { region, request: request.clone() });
            match self.attempt(&servers.at(&leader), &request.into(), call, progress).await {
                Err(Error::Region { refusal, .. }) => regions.refused(key, &leader, *refusal),
                Err(error) if is_busy(&error) => return None,
                Err(error) if error.may_repeat() => {
                    self.suspect(&leader, progress);
                    return None;
                }
                result => return Some(result),
            }
            refused = Some((region, leader));
        }
        None
    }

    /// Returns the region of a raw key and the address of its leader, which are looked up if need be.
    async fn raw_leader(
        &self,
        key: &Bytes,
        progress: &mut Progress,
    ) -> Option<(NamedRegion, String)> {
        if let Some(known) = self.inner.regions.of_key(key) {
            return Some(known);
        }
        progress.stage = Stage::Waiting(None);
        Box::pin(self.learn_region(key)).await?;
        self.inner.regions.of_key(key)
    }

    /// Looks up the region of a key, unless another lookup is in flight.
    async fn learn_region(&self, key: &Bytes) -> Option<()> {
        let Inner { servers, regions, .. } = &*self.inner;
        let server = servers.current();
        if !server.has_regions() || !regions.may_locate() {
            return None;
        }
        let locate = Request::Admin(admin::Request::Locate { key: key.clone() });
        let call = Call { writes: false, timeout: self.timeout(), server: None };
        // The caller's request has not been sent, whatever becomes of this one.
        let progress = &mut Progress::new();
        match self.attempt(&server, &locate.into(), call, progress).await.ok()?.response {
            Response::Admin(admin::Response::Located(located)) => regions.located(located),
            _ => return None,
        }
        Some(())
    }

    /// Sends a request to one server, once. If other servers could serve it, an idempotent request ends when its
    /// [patience] does.
    async fn attempt(
        &self,
        server: &Arc<Server>,
        message: &Outgoing<'_>,
        Call { writes, server: only, .. }: Call<'_>,
        progress: &mut Progress,
    ) -> Result<Answer> {
        progress.ask(server);
        let connection = self.inner.connection(server).await?;
        progress.stage = Stage::Waiting(None);
        if let Message::Request(Request::Scheduler(scheduler::Request::Timestamps { .. })) =
            &message.message
            && !self.inner.is_own_cluster(&connection)
        {
            Box::pin(self.inner.check_cluster(&connection, &server.address)).await?;
        }
        let slot = connection.slot().await;
        progress.stage = Stage::Sent;
        if let Message::Request(Request::TxnRead(_) | Request::TxnWrite(_)) = &message.message
            && self.inner.is_own_cluster(&connection)
        {
            connection.report_issued(self.inner.timestamps.newest());
        }
        let call = pin!(slot.call(message));
        let outcome = if writes || only.is_some() || self.inner.servers.len() == 1 {
            call.await
        } else {
            patience::wait(call, &message.message, server, self.inner.options.attempt_timeout)
                .await?
        };
        let answer = outcome.map_err(|failure| error(failure, &server.address, writes))?;
        server.count_response();
        Ok(answer)
    }

    /// Returns the error for an invalid response to an idempotent request.
    pub(crate) fn protocol(&self, reason: String) -> Error {
        Error::Protocol { address: self.inner.servers.current().address.clone(), reason }
    }
}

impl Inner {
    /// A connection to a server.
    async fn connection(&self, server: &Server) -> Result<Arc<Connection>> {
        let connection =
            server.channel().connection(&*self.connector, &server.address, &self.options).await?;
        if let Some(cluster) = connection.cluster.get() {
            self.cluster.get_or_init(|| *cluster);
        }
        Ok(connection)
    }

    /// Whether a server has named the cluster of this client.
    fn is_own_cluster(&self, connection: &Connection) -> bool {
        connection.cluster.get().is_some_and(|it| Some(it) == self.cluster.get())
    }

    /// Refuses the scheduler of another cluster: with its timestamps, reads would miss commits.
    async fn check_cluster(&self, connection: &Connection, address: &str) -> Result<()> {
        if connection.cluster.get().is_none() {
            let status = Request::Scheduler(scheduler::Request::Status).into();
            let timeout = self.options.attempt_timeout;
            let silent = |_| Error::Unfinished { cause: Cause::Deadline { timeout } };
            let answer = tokio::time::timeout(timeout, connection.slot().await.call(&status))
                .await
                .map_err(silent)?;
            let answer = answer.map_err(|failure| error(failure, address, false))?;
            if let Response::Scheduler(scheduler::Response::Status(status)) = answer.response
                && status.cluster != 0
            {
                connection.cluster.get_or_init(|| status.cluster);
            }
        }
        let theirs = connection.cluster.get().copied();
        let ours =
            theirs.map_or(self.cluster.get(), |theirs| Some(self.cluster.get_or_init(|| theirs)));
        match ours {
            Some(ours) if theirs != Some(*ours) => Err(Error::Invalid(format!(
                "the scheduler at {address} is not that of cluster {ours}. If it has lost its folder, run `tinykv admin \
                 recover-scheduler`; if the cluster was replaced, start this program again"
            ))),
            _ => Ok(()),
        }
    }
}

/// Returns the first key of a batch.
fn first_key(request: &raw::Request) -> Option<&Bytes> {
    match request {
        raw::Request::BatchGet { keys, .. } | raw::Request::BatchDelete { keys, .. } => {
            keys.first()
        }
        raw::Request::BatchPut { pairs, .. } => pairs.first().map(|(key, _)| key),
        _ => None,
    }
}

/// Classifies the failure of one attempt by what the caller can do.
fn error(failure: Failure, address: &str, writes: bool) -> Error {
    match failure {
        Failure::TooLarge(reason) => Error::Invalid(reason),
        Failure::Refused(error) => Error::from_server(error),
        Failure::Lost { sent: false, cause } => Error::Unfinished { cause },
        Failure::Lost { cause, .. } if writes => Error::Undetermined { cause },
        Failure::Lost { cause: Cause::Protocol { reason }, .. } => {
            Error::Protocol { address: address.to_owned(), reason }
        }
        Failure::Lost { cause: Cause::Server(error), .. } => Error::from_server(error),
        Failure::Lost { cause, .. } => Error::Unfinished { cause },
    }
}

/// Whether a store has too much to do. It still leads its regions: without their routes, every request would take a detour
/// through another store, and add to the load.
fn is_busy(error: &Error) -> bool {
    matches!(error, Error::Retry { source, .. } if source.code == proto::ErrorCode::ServerIsBusy)
}
