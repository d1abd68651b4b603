//! A store as one connection sees it, and the execution of a request's commands: [`Store`], [`Call`].

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use grpc::kvrpcpb;
use node::{Chunk, Command, Op, RequestError, Response};
use proto::outcome::Outcome;
use proto::peer::{Epoch, RegionError, RegionId, StoreId};
use tonic::Status;

use super::keys::{Api, Keys};
use super::placement::Placement;
use super::refusal::{Refusal, known, refuse_if};
use super::responses::Refusable;
use super::{Activity, InFlight};
use crate::doors::context::Context;
use crate::service::Mailbox;

/// A store, as one connection sees it.
#[derive(Clone)]
pub(super) struct Store {
    context: Arc<Context>,
    activity: Arc<Activity>,
    mailbox: Arc<Mailbox>,
}

/// Execution of one kind of request.
pub(super) trait Handle<R> {
    type Response: Refusable;

    fn handle(&self, request: R) -> impl Future<Output = Result<Self::Response, Refusal>> + Send;
}

/// A request in execution.
pub(super) struct Call {
    mailbox: Arc<Mailbox>,
    keys: Keys,
    /// The region that the client names.
    region: Option<(RegionId, Epoch)>,
    in_flight: InFlight,
}

impl Store {
    pub(super) fn new(
        context: Arc<Context>,
        activity: Arc<Activity>,
        mailbox: Arc<Mailbox>,
    ) -> Store {
        Store { context, activity, mailbox }
    }

    /// Begins to execute a request with this context, unless it is meant for another store or needs what there is not.
    pub(super) fn call(
        &self,
        context: Option<kvrpcpb::Context>,
        api: Api,
    ) -> Result<Call, Refusal> {
        let context = context.unwrap_or_default();
        self.check_address(&context)?;
        let is_v2 = known::<kvrpcpb::ApiVersion>("api_version", context.api_version)?
            == kvrpcpb::ApiVersion::V2;
        refuse_if(is_v2 && context.keyspace_id != 0, "keyspaces other than DEFAULT")?;
        let epoch = context.region_epoch.unwrap_or_default();
        let epoch = Epoch { conf_ver: epoch.conf_ver, version: epoch.version };
        Ok(Call {
            mailbox: Arc::clone(&self.mailbox),
            keys: Keys::new(api, is_v2),
            region: (context.region_id > 0).then_some((RegionId(context.region_id), epoch)),
            in_flight: self.activity.begin(),
        })
    }

    /// Refuses a request for a store, or a cluster, that has had this address before. Zero names none.
    fn check_address(&self, context: &kvrpcpb::Context) -> Result<(), Refusal> {
        let config = &self.context.config;
        let (cluster, store) = (context.cluster_id, context.peer.map_or(0, |peer| peer.store_id));
        if config.is_scheduled() && cluster != 0 && cluster != config.cluster_id {
            let ours = config.cluster_id;
            return Err(Refusal::Text(format!(
                "cluster_id is {cluster}, but this store belongs to cluster {ours}"
            )));
        }
        if config.is_clustered() && store != 0 && store != config.store_id {
            let error = RegionError::StoreNotMatch {
                asked: StoreId(store),
                actual: StoreId(config.store_id),
            };
            return Err(Refusal::new(RequestError::Region(error), Keys::default()));
        }
        Ok(())
    }

    /// Returns the scheduler of the cluster, which it asks with the permissions of this connection.
    pub(super) fn scheduler(&self) -> Option<Placement> {
        let (context, activity) = (Arc::clone(&self.context), Arc::clone(&self.activity));
        self.context.config.is_scheduled().then(|| Placement::remote(context, activity))
    }

    pub(super) fn id(&self) -> u64 {
        self.context.config.store_id
    }

    /// Executes a request, and counts it.
    pub(super) async fn answer<R>(
        &self,
        request: R,
    ) -> Result<<Store as Handle<R>>::Response, Status>
    where
        Store: Handle<R>,
    {
        let result = self.handle(request).await;
        match &result {
            Ok(_) => self.context.metrics.native_ok.inc(),
            Err(_) => self.context.metrics.native_failed.inc(),
        };
        result.or_else(Refusable::refused)
    }

    /// Returns how many requests of a stream are executed at a time.
    pub(super) fn requests_max(&self) -> usize {
        self.context.config.max_connection_inflight
    }
}

impl Call {
    /// Returns the user's key.
    pub(super) fn key(&self, key: &Bytes) -> Result<Bytes, Refusal> {
        let reason = "the key is in another keyspace than DEFAULT, which is the only one";
        self.keys.decode(key).ok_or_else(|| Refusal::Text(reason.to_owned()))
    }

    pub(super) fn keys(&self, keys: &[Bytes]) -> Result<Vec<Bytes>, Refusal> {
        keys.iter().map(|key| self.key(key)).collect()
    }

    pub(super) fn range(
        &self,
        start: &Bytes,
        end: &Bytes,
    ) -> Result<(Bytes, Option<Bytes>), Refusal> {
        let reason =
            "a bound of the range is in another keyspace than DEFAULT, which is the only one";
        self.keys.decode_range(start, end).ok_or_else(|| Refusal::Text(reason.to_owned()))
    }

    /// Returns the client's form of a user's key.
    pub(super) fn encode(&self, key: &Bytes) -> Bytes {
        self.keys.encode(key)
    }

    /// Returns how the client writes keys.
    pub(super) fn form(&self) -> Keys {
        self.keys
    }

    /// Executes a command.
    pub(super) async fn run(&self, command: impl Into<Command>) -> Result<Response, Refusal> {
        let response = self.run_all(vec![command.into()]).await?.pop();
        response.ok_or_else(|| Refusal::Text("there is no response".to_owned()))
    }

    /// Executes commands in order.
    pub(super) async fn run_all(
        &self,
        mut commands: Vec<Command>,
    ) -> Result<Vec<Response>, Refusal> {
        let mut responses = Vec::with_capacity(commands.len());
        // Of much at once, only the first commands are executed.
        while !commands.is_empty() {
            let some = self.execute(Op::from(Chunk::from(commands.clone()))).await;
            let some = some.map_err(|error| Refusal::new(error, self.keys))?;
            commands.drain(..some.len().clamp(1, commands.len()));
            for response in some {
                match response {
                    Response::Failed(failure) => return Err(failure.into()),
                    response => responses.push(response),
                }
            }
        }
        Ok(responses)
    }

    /// Executes commands all at once. The responses end with a [`Write::Expect`](node::Write::Expect) that fails.
    pub(super) async fn run_atomic(
        &self,
        commands: Vec<Command>,
    ) -> Result<Vec<Response>, Refusal> {
        let outcome = self.execute(Op::from(Chunk { commands, is_atomic: true })).await;
        let checked = |response| match response {
            Response::Failed(failure) => Err(failure.into()),
            response => Ok(response),
        };
        outcome.map_err(|error| Refusal::new(error, self.keys))?.into_iter().map(checked).collect()
    }

    /// Executes an operation on the part of a range that is in the region which the client names. Returns the
    /// bounds of that part, too.
    pub(super) async fn run_within(
        &self,
        mut start: Bytes,
        mut end: Option<Bytes>,
        op: impl Fn(Bytes, Option<Bytes>) -> Op + Send,
    ) -> Result<(Response, (Bytes, Option<Bytes>)), Refusal> {
        let mut outcome = self.execute(op(start.clone(), end.clone())).await;
        if let Err(RequestError::Region(RegionError::KeyNotInRegion { region, .. })) = &outcome
            && self.region.is_some_and(|(id, _)| id == region.id)
            && let Some((first, behind)) = self.keys.bounds(region)
        {
            start = start.max(first);
            end = match (end, behind) {
                (Some(end), Some(behind)) => Some(end.min(behind)),
                (end, behind) => end.or(behind),
            };
            // A client with the right epoch would find the same region again, and retry for ever.
            let is_current = self.region.is_some_and(|(_, it)| it.version == region.epoch.version);
            if is_current && end.as_ref().is_some_and(|end| start > *end) {
                return Err(Refusal::Text(format!("the range is outside region {}", region.id.0)));
            }
            outcome = self.execute(op(start.clone(), end.clone())).await;
        }
        match outcome.map_err(|error| Refusal::new(error, self.keys))?.pop() {
            Some(Response::Failed(failure)) => Err(failure.into()),
            Some(response) => Ok((response, (start, end))),
            None => Err(Refusal::Text("there is no response".to_owned())),
        }
    }

    /// Executes a command on the part of a range that is in the region which the client names.
    pub(super) async fn run_range<C: Into<Command>>(
        &self,
        (start, end): (Bytes, Bytes),
        command: impl Fn(Bytes, Option<Bytes>) -> C + Send + Sync,
    ) -> Result<Response, Refusal> {
        let (start, end) = self.range(&start, &end)?;
        let op = |start, end| Op::from(Chunk::from(vec![command(start, end).into()]));
        self.run_within(start, end, op).await.map(|(response, _)| response)
    }

    async fn execute(&self, op: Op) -> Outcome {
        let gate = self.in_flight.0.auth.gate()?;
        let admitted = gate.admit(&op)?;
        let outcome = self.mailbox.run_in(op, self.region).await;
        gate.finish(&admitted, &outcome);
        outcome
    }

    /// Returns the error for a response to another request.
    pub(super) fn unexpected(response: &Response) -> Refusal {
        log::error!("the store answered what was not asked"; "answer" => format!("{response:?}"));
        Refusal::Text("the store answered what was not asked".to_owned())
    }
}
