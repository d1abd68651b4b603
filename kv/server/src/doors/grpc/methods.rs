//! The methods of a store, alone and in batches: `tikvpb.Tikv`.

use std::sync::Arc;

use grpc::kvrpcpb;
use grpc::tikvpb::batch_commands_request::request::Cmd as RequestCmd;
use grpc::tikvpb::batch_commands_response::response::Cmd as ResponseCmd;
use grpc::tikvpb::tikv_server::Tikv;
use grpc::tikvpb::{
    BatchCommandsEmptyResponse, BatchCommandsRequest, BatchCommandsResponse,
    batch_commands_response,
};
use tokio::sync::{Semaphore, mpsc};
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::refusal::unsupported;
use super::responses::Refusable;
use super::store::Store;

/// Methods with their requests and responses, and the variant of those that come in batches. Some are answered
/// without a look at the request.
macro_rules! methods {
    (
        in batches { $($method:ident $request:ident $response:ident $command:ident;)* }
        alone { $($alone:ident $alone_request:ident $alone_response:ident;)* }
        unread { $($unread:ident $fixed:ident $($unread_command:ident)? => $answer:expr;)* }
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

            $(async fn $unread(
                &self,
                _: tonic::Request<kvrpcpb::Unread>,
            ) -> Result<tonic::Response<kvrpcpb::$fixed>, Status> {
                let answer: fn(&Store) -> Result<kvrpcpb::$fixed, Status> = $answer;
                answer(self).map(tonic::Response::new)
            })*

            type BatchCommandsStream = ReceiverStream<Result<BatchCommandsResponse, Status>>;

            async fn batch_commands(
                &self,
                request: tonic::Request<Streaming<BatchCommandsRequest>>,
            ) -> Result<tonic::Response<Self::BatchCommandsStream>, Status> {
                let requests_max = self.requests_max();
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
                    $($(RequestCmd::$unread_command(request) => {
                        let response = self.$unread(tonic::Request::new(request)).await?;
                        Ok(ResponseCmd::$unread_command(response.into_inner()))
                    })?)*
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
    split_region SplitRegionRequest SplitRegionResponse;
    }
    unread {
    kv_import TextRefusal Import => |_| refuse("KvImport");
    coprocessor CoprocessorRefusal Coprocessor => |_| refuse("Coprocessor");
    raw_coprocessor TextRefusal RawCoprocessor => |_| refuse("RawCoprocessor");
    kv_flashback_to_version TextRefusal FlashbackToVersion => |_| refuse("KvFlashbackToVersion");
    kv_prepare_flashback_to_version TextRefusal PrepareFlashbackToVersion => |_| refuse("KvPrepareFlashbackToVersion");
    kv_flush KeyRefusal Flush => |_| refuse("pipelined transactions (KvFlush)");
    kv_buffer_batch_get KeyRefusal BufferBatchGet => |_| refuse("pipelined transactions (KvBufferBatchGet)");
    mvcc_get_by_key TextRefusal => |_| refuse("MvccGetByKey");
    mvcc_get_by_start_ts TextRefusal => |_| refuse("MvccGetByStartTs");
    get_lock_wait_info TextRefusal => |_| refuse("GetLockWaitInfo");
    get_lock_wait_history TextRefusal => |_| refuse("GetLockWaitHistory");
    // A stale read goes to the leader like any other.
    get_store_safe_ts StoreSafeTsResponse => |_| Ok(Default::default());
    // It would only spare readers a question about a transaction.
    broadcast_txn_status BroadcastTxnStatusResponse BroadcastTxnStatus => |_| Ok(Default::default());
    get_health_feedback GetHealthFeedbackResponse GetHealthFeedback => |store| Ok(health_feedback(store));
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
                    // command is unknown, or its outcome: the client takes it for a lost connection.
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

fn refuse<R: Refusable>(what: &str) -> Result<R, Status> {
    R::refused(unsupported(what))
}

/// Reports the store as not slow. Clients then never prefer a follower, which would not serve them.
fn health_feedback(store: &Store) -> kvrpcpb::GetHealthFeedbackResponse {
    let feedback =
        kvrpcpb::HealthFeedback { store_id: store.id(), feedback_seq_no: 0, slow_score: 1 };
    kvrpcpb::GetHealthFeedbackResponse { region_error: None, health_feedback: Some(feedback) }
}
