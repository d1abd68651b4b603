//! The methods of a store: `tikvpb.Tikv`.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use grpc::kvrpcpb;
use grpc::tikvpb::batch_commands_request::request::Cmd as RequestCmd;
use grpc::tikvpb::batch_commands_response::response::Cmd as ResponseCmd;
use grpc::tikvpb::tikv_server::Tikv;
use grpc::tikvpb::{
    BatchCommandsEmptyResponse, BatchCommandsRequest, BatchCommandsResponse,
    batch_commands_response,
};
use node::{Chunk, Command, Op, RequestError, Response};
use proto::outcome::Outcome;
use proto::peer::{Epoch, RegionError, RegionId};
use tokio::sync::{Semaphore, mpsc};
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::keys::{Api, Keys};
use super::refusal::Refusal;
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

/// A response that may say why there is none.
pub(super) trait Refusable: Default {
    fn refused(refusal: Refusal) -> Result<Self, Status>;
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

    /// Begins to execute a request with this context.
    pub(super) fn call(&self, context: Option<kvrpcpb::Context>, api: Api) -> Call {
        let context = context.unwrap_or_default();
        let is_v2 = context.api_version() == kvrpcpb::ApiVersion::V2;
        let epoch = context.region_epoch.unwrap_or_default();
        let epoch = Epoch { conf_ver: epoch.conf_ver, version: epoch.version };
        Call {
            mailbox: Arc::clone(&self.mailbox),
            keys: Keys::new(api, is_v2),
            region: (context.region_id > 0).then_some((RegionId(context.region_id), epoch)),
            in_flight: self.activity.begin(),
        }
    }

    async fn answer<R>(&self, request: R) -> Result<<Store as Handle<R>>::Response, Status>
    where
        Store: Handle<R>,
    {
        match self.handle(request).await {
            Ok(response) => {
                self.context.metrics.native_ok.inc();
                Ok(response)
            }
            Err(refusal) => {
                self.context.metrics.native_failed.inc();
                Refusable::refused(refusal)
            }
        }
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

/// Responses with a text as error, with one error of a key, with many, and without any.
///
/// Commands of transactions are idempotent, so an undetermined one fails like a lost connection: the client sends it
/// again. Raw writes are not, and the application is told.
macro_rules! refusable {
    (text: $($text:ident)*; key: $($key:ident)*; keys: $($keys:ident)*; none: $($none:ident)*;) => {
        $(refusable!($text,
            Refusal::Text(error) | Refusal::Undetermined(error) => Ok(Self { error, ..Self::default() }),
        );)*
        $(refusable!($key,
            Refusal::Text(text) => Ok(Self { error: Some(abort(text)), ..Self::default() }),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
        $(refusable!($keys,
            Refusal::Text(text) => Ok(Self { errors: vec![abort(text)], ..Self::default() }),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
        $(refusable!($none,
            Refusal::Text(text) => Err(Status::failed_precondition(text)),
            Refusal::Undetermined(text) => Err(Status::unavailable(text)),
        );)*
    };
    ($response:ident, $($arms:tt)*) => {
        impl Refusable for kvrpcpb::$response {
            fn refused(refusal: Refusal) -> Result<Self, Status> {
                match refusal {
                    Refusal::Region(error) => Ok(Self { region_error: Some(*error), ..Self::default() }),
                    $($arms)*
                }
            }
        }
    };
}

refusable! {
    text: RawGetResponse RawGetKeyTtlResponse RawPutResponse RawBatchPutResponse RawDeleteResponse
        RawBatchDeleteResponse RawDeleteRangeResponse RawCasResponse DeleteRangeResponse
        RawChecksumResponse;
    key: GetResponse BatchGetResponse ScanResponse CommitResponse CleanupResponse BatchRollbackResponse
        TxnHeartBeatResponse CheckTxnStatusResponse CheckSecondaryLocksResponse ScanLockResponse
        ResolveLockResponse GcResponse;
    keys: PrewriteResponse PessimisticLockResponse PessimisticRollbackResponse;
    none: RawBatchGetResponse RawScanResponse RawBatchScanResponse UnsafeDestroyRangeResponse;
}

fn abort(text: String) -> kvrpcpb::KeyError {
    kvrpcpb::KeyError { abort: text, ..kvrpcpb::KeyError::default() }
}

/// Methods with their requests and responses, and the variant of those that come in batches.
macro_rules! methods {
    (
        in batches { $($method:ident $request:ident $response:ident $command:ident;)* }
        alone { $($alone:ident $alone_request:ident $alone_response:ident;)* }
    ) => {
        #[tonic::async_trait]
        impl Tikv for Store {
            $(async fn $method(
                &self,
                request: tonic::Request<kvrpcpb::$request>,
            ) -> Result<tonic::Response<kvrpcpb::$response>, Status> {
                self.answer(request.into_inner()).await.map(tonic::Response::new)
            })*

            $(async fn $alone(
                &self,
                request: tonic::Request<kvrpcpb::$alone_request>,
            ) -> Result<tonic::Response<kvrpcpb::$alone_response>, Status> {
                self.answer(request.into_inner()).await.map(tonic::Response::new)
            })*

            type BatchCommandsStream = ReceiverStream<Result<BatchCommandsResponse, Status>>;

            async fn batch_commands(
                &self,
                request: tonic::Request<Streaming<BatchCommandsRequest>>,
            ) -> Result<tonic::Response<Self::BatchCommandsStream>, Status> {
                let requests_max = self.context.config.max_connection_inflight;
                let (to, responses) = mpsc::channel(requests_max);
                tokio::spawn(self.clone().run_batches(request.into_inner(), requests_max, to));
                Ok(tonic::Response::new(ReceiverStream::new(responses)))
            }
        }

        impl Store {
            /// Executes a request of a batch.
            async fn command(&self, command: RequestCmd) -> Result<ResponseCmd, Status> {
                match command {
                    $(RequestCmd::$command(request) => {
                        self.answer(request).await.map(ResponseCmd::$command)
                    })*
                    RequestCmd::Empty(request) => {
                        let test_id = request.test_id;
                        Ok(ResponseCmd::Empty(BatchCommandsEmptyResponse { test_id }))
                    }
                }
            }
        }
    };
}

methods! {
    in batches {
    kv_get GetRequest GetResponse Get;
    kv_scan ScanRequest ScanResponse Scan;
    kv_prewrite PrewriteRequest PrewriteResponse Prewrite;
    kv_commit CommitRequest CommitResponse Commit;
    kv_cleanup CleanupRequest CleanupResponse Cleanup;
    kv_batch_get BatchGetRequest BatchGetResponse BatchGet;
    kv_batch_rollback BatchRollbackRequest BatchRollbackResponse BatchRollback;
    kv_scan_lock ScanLockRequest ScanLockResponse ScanLock;
    kv_resolve_lock ResolveLockRequest ResolveLockResponse ResolveLock;
    kv_gc GcRequest GcResponse Gc;
    kv_delete_range DeleteRangeRequest DeleteRangeResponse DeleteRange;
    raw_get RawGetRequest RawGetResponse RawGet;
    raw_batch_get RawBatchGetRequest RawBatchGetResponse RawBatchGet;
    raw_put RawPutRequest RawPutResponse RawPut;
    raw_batch_put RawBatchPutRequest RawBatchPutResponse RawBatchPut;
    raw_delete RawDeleteRequest RawDeleteResponse RawDelete;
    raw_batch_delete RawBatchDeleteRequest RawBatchDeleteResponse RawBatchDelete;
    raw_scan RawScanRequest RawScanResponse RawScan;
    raw_delete_range RawDeleteRangeRequest RawDeleteRangeResponse RawDeleteRange;
    raw_batch_scan RawBatchScanRequest RawBatchScanResponse RawBatchScan;
    kv_pessimistic_lock PessimisticLockRequest PessimisticLockResponse PessimisticLock;
    kv_pessimistic_rollback PessimisticRollbackRequest PessimisticRollbackResponse PessimisticRollback;
    kv_check_txn_status CheckTxnStatusRequest CheckTxnStatusResponse CheckTxnStatus;
    kv_txn_heart_beat TxnHeartBeatRequest TxnHeartBeatResponse TxnHeartBeat;
    kv_check_secondary_locks CheckSecondaryLocksRequest CheckSecondaryLocksResponse CheckSecondaryLocks;
    }
    alone {
    raw_get_key_ttl RawGetKeyTtlRequest RawGetKeyTtlResponse;
    raw_compare_and_swap RawCasRequest RawCasResponse;
    raw_checksum RawChecksumRequest RawChecksumResponse;
    unsafe_destroy_range UnsafeDestroyRangeRequest UnsafeDestroyRangeResponse;
    }
}

impl Store {
    /// Executes the requests of a stream, at most `requests_max` at a time, and sends each response as soon as it is
    /// there.
    async fn run_batches(
        self,
        mut batches: Streaming<BatchCommandsRequest>,
        requests_max: usize,
        to: mpsc::Sender<Result<BatchCommandsResponse, Status>>,
    ) {
        let places = Arc::new(Semaphore::new(requests_max));
        while let Ok(Some(batch)) = batches.message().await {
            for (id, request) in batch.request_ids.into_iter().zip(batch.requests) {
                let Ok(place) = Arc::clone(&places).acquire_owned().await else { return };
                let (store, to) = (self.clone(), to.clone());
                tokio::spawn(async move {
                    // Every request needs a response, or its client waits until a timeout. An empty one means that the
                    // command is unknown, or that its response has no field for the error.
                    let cmd = match request.cmd {
                        Some(command) => store.command(command).await.ok(),
                        None => None,
                    };
                    let response = BatchCommandsResponse {
                        responses: vec![batch_commands_response::Response { cmd }],
                        request_ids: vec![id],
                        transport_layer_load: 0,
                    };
                    // An error means that the client has gone.
                    let _ = to.send(Ok(response)).await;
                    drop(place);
                });
            }
        }
    }
}
