//! Transactions: the commands of `kv/txn` in the words of TiKV.

mod pessimistic;
mod prewrite;
mod reads;

use bytes::Bytes;
use grpc::kvrpcpb::{
    self, BatchRollbackRequest, BatchRollbackResponse, CheckSecondaryLocksRequest,
    CheckSecondaryLocksResponse, CheckTxnStatusRequest, CheckTxnStatusResponse, CleanupRequest,
    CleanupResponse, CommitRequest, CommitResponse, DeleteRangeRequest, DeleteRangeResponse,
    GcRequest, GcResponse, ResolveLockRequest, ResolveLockResponse, ScanLockRequest,
    ScanLockResponse, TxnHeartBeatRequest, TxnHeartBeatResponse, UnsafeDestroyRangeRequest,
    UnsafeDestroyRangeResponse,
};
use node::{Chunk, Command, Op, Response as NodeResponse};
use proto::txn::{
    self, CheckTxnStatus, LockInfo, LockKind, Read, Response, SecondaryStatus, StatusAction,
    Timestamp, TxnStatus, Write,
};

use super::keys::Api;
use super::refusal::{Refusal, first, lock, refuse_if};
use super::store::{Call, Handle, Store};

/// Locks or versions that are looked at in one step of a longer work.
const STEP: u32 = 1024;

const TXN_FILES: &str = "file-based transactions (is_txn_file, txn_file_chunks)";

/// Returns the response of a transactional command.
fn of_txn(response: NodeResponse) -> Result<Response, Refusal> {
    match response {
        NodeResponse::Txn(response) => Ok(*response),
        other => Err(Call::unexpected(&other)),
    }
}

fn unexpected(response: Response) -> Refusal {
    Call::unexpected(&NodeResponse::Txn(Box::new(response)))
}

/// Executes a command that either succeeds or fails.
async fn run(call: &Call, command: impl Into<Command>) -> Result<Response, Refusal> {
    of_txn(call.run(command).await?)
}

/// Repeats a command on a range until nothing of the region is left. Returns the error that ended it.
async fn run_to_end(
    call: &Call,
    (start, end): (Bytes, Bytes),
    write: impl Fn(Bytes, Option<Bytes>) -> Write + Send + Sync,
) -> Result<Option<kvrpcpb::KeyError>, Refusal> {
    let (mut start, mut end) = call.range(&start, &end)?;
    loop {
        let op = |start, end| Op::from(Chunk::from(vec![write(start, end).into()]));
        let (response, (_, behind)) = call.run_within(start, end, op).await?;
        end = behind;
        match of_txn(response)? {
            Response::Next(None) => return Ok(None),
            Response::Next(Some(next)) => start = next,
            Response::Failed(errors) => return Ok(first(errors, call.form())),
            other => return Err(unexpected(other)),
        }
    }
}

/// Executes a command without a result. Returns its error.
async fn finish(call: &Call, write: Write) -> Result<Option<kvrpcpb::KeyError>, Refusal> {
    match run(call, write).await? {
        Response::Done => Ok(None),
        Response::Failed(errors) => Ok(first(errors, call.form())),
        other => Err(unexpected(other)),
    }
}

impl Handle<CommitRequest> for Store {
    type Response = CommitResponse;

    async fn handle(&self, request: CommitRequest) -> Result<CommitResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        refuse_if(request.is_txn_file, TXN_FILES)?;
        let write = Write::Commit {
            keys: call.keys(&request.keys)?,
            start_ts: Timestamp(request.start_version),
            commit_ts: Timestamp(request.commit_version),
        };
        let error = finish(&call, write).await?;
        let commit_version = if error.is_none() { request.commit_version } else { 0 };
        Ok(CommitResponse { error, commit_version, ..CommitResponse::default() })
    }
}

impl Handle<CleanupRequest> for Store {
    type Response = CleanupResponse;

    async fn handle(&self, request: CleanupRequest) -> Result<CleanupResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        let (key, start_ts) = (call.key(&request.key)?, Timestamp(request.start_version));
        // 0 means that the client has already found the lock expired.
        let current_ts =
            Timestamp(if request.current_ts == 0 { u64::MAX } else { request.current_ts });
        match clean_up(&call, key, start_ts, current_ts).await? {
            Response::Done => Ok(CleanupResponse::default()),
            Response::Failed(errors) => {
                // It is told as a result here.
                if let Some(txn::KeyError::Committed { commit_ts, .. }) = errors.first() {
                    let commit_version = commit_ts.0;
                    return Ok(CleanupResponse { commit_version, ..CleanupResponse::default() });
                }
                Ok(CleanupResponse {
                    error: first(errors, call.form()),
                    ..CleanupResponse::default()
                })
            }
            other => Err(unexpected(other)),
        }
    }
}

/// Executes a cleanup that leaves the lock of an asynchronous commit alone, as a check of its status does: however old
/// the lock is, its transaction may be committed.
async fn clean_up(
    call: &Call,
    key: Bytes,
    start_ts: Timestamp,
    current_ts: Timestamp,
) -> Result<Response, Refusal> {
    let check = CheckTxnStatus {
        primary: key.clone(),
        start_ts,
        current_ts,
        rollback_if_absent: true,
        ..CheckTxnStatus::default()
    };
    let refuse = |error| Response::Failed(vec![error]);
    let is_removable = |lock: &LockInfo| lock.is_expired(current_ts);
    Ok(match check_status(call, check, is_removable).await? {
        Response::Status { status, .. } => match status {
            TxnStatus::RolledBack => Response::Done,
            TxnStatus::Committed { commit_ts } => {
                refuse(txn::KeyError::Committed { key, start_ts, commit_ts })
            }
            TxnStatus::Locked { lock, .. } => refuse(txn::KeyError::Locked(lock)),
        },
        Response::Failed(ref errors)
            if let [txn::KeyError::PrimaryMismatch(lock)] = &errors[..] =>
        {
            match lock.is_async || lock.kind == LockKind::Pessimistic {
                true => refuse(txn::KeyError::Locked(lock.clone())),
                false => run(call, Write::Cleanup { key, start_ts, current_ts }).await?,
            }
        }
        other => other,
    })
}

/// Checks the status of a transaction. A pessimistic lock that names another primary is removed first if it
/// `is_removable`, by a command that spares a prewrite which has replaced it meanwhile.
async fn check_status(
    call: &Call,
    check: CheckTxnStatus,
    is_removable: impl Fn(&LockInfo) -> bool,
) -> Result<Response, Refusal> {
    let response = run(call, Write::from(check.clone())).await?;
    if let Response::Failed(errors) = &response
        && let [txn::KeyError::PrimaryMismatch(lock)] = &errors[..]
        && lock.kind == LockKind::Pessimistic
        && is_removable(lock)
    {
        let (keys, start_ts, for_update_ts) =
            (vec![lock.key.clone()], lock.start_ts, lock.for_update_ts);
        run(call, Write::PessimisticRollback { keys, start_ts, for_update_ts }).await?;
        return run(call, Write::from(check)).await;
    }
    Ok(response)
}

/// Returns the read of the lock of a key, if it is no later than that of a transaction.
fn lock_of(key: &Bytes, start_ts: Timestamp) -> Command {
    let end = Some([key, &b"\0"[..]].concat().into());
    Read::ScanLocks { start: key.clone(), end, limit: 1, max_ts: start_ts }.into()
}

/// Returns the lock of a transaction in the response to [`lock_of`].
fn own_lock(response: NodeResponse, start_ts: Timestamp) -> Result<Option<LockInfo>, Refusal> {
    match of_txn(response)? {
        Response::Locks { mut locks, .. } => Ok(locks.pop().filter(|it| it.start_ts == start_ts)),
        _ => Ok(None),
    }
}

impl Handle<BatchRollbackRequest> for Store {
    type Response = BatchRollbackResponse;

    async fn handle(
        &self,
        request: BatchRollbackRequest,
    ) -> Result<BatchRollbackResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        refuse_if(request.is_txn_file, TXN_FILES)?;
        let (keys, start_ts) = (call.keys(&request.keys)?, Timestamp(request.start_version));
        let error = finish(&call, Write::Rollback { keys, start_ts }).await?;
        Ok(BatchRollbackResponse { error, ..BatchRollbackResponse::default() })
    }
}

impl Handle<TxnHeartBeatRequest> for Store {
    type Response = TxnHeartBeatResponse;

    async fn handle(&self, request: TxnHeartBeatRequest) -> Result<TxnHeartBeatResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        refuse_if(request.is_txn_file, TXN_FILES)?;
        let write = Write::Heartbeat {
            primary: call.key(&request.primary_lock)?,
            start_ts: Timestamp(request.start_version),
            ttl_ms: request.advise_lock_ttl,
        };
        match run(&call, write).await? {
            Response::Ttl(lock_ttl) => {
                Ok(TxnHeartBeatResponse { lock_ttl, ..TxnHeartBeatResponse::default() })
            }
            Response::Failed(errors) => Ok(TxnHeartBeatResponse {
                error: first(errors, call.form()),
                ..TxnHeartBeatResponse::default()
            }),
            other => Err(unexpected(other)),
        }
    }
}

impl Handle<CheckTxnStatusRequest> for Store {
    type Response = CheckTxnStatusResponse;

    async fn handle(
        &self,
        request: CheckTxnStatusRequest,
    ) -> Result<CheckTxnStatusResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        refuse_if(request.is_txn_file, TXN_FILES)?;
        let write = CheckTxnStatus {
            primary: call.key(&request.primary_key)?,
            start_ts: Timestamp(request.lock_ts),
            caller_ts: Timestamp(request.caller_start_ts),
            current_ts: Timestamp(request.current_ts),
            rollback_if_absent: request.rollback_if_not_exist,
            force_two_phase: request.force_sync_commit,
            resolves_pessimistic: request.resolving_pessimistic_lock,
        };
        let mut response = CheckTxnStatusResponse::default();
        // A prewritten lock names the true primary, so a pessimistic one there is from an earlier request.
        let is_removable = |_: &LockInfo| !request.resolving_pessimistic_lock;
        match check_status(&call, write, is_removable).await? {
            Response::Status { status, action } => {
                response.set_action(action_of(action));
                match status {
                    TxnStatus::Committed { commit_ts } => response.commit_version = commit_ts.0,
                    TxnStatus::RolledBack => {}
                    TxnStatus::Locked { lock: info, secondaries } => {
                        response.lock_ttl = info.ttl_ms;
                        response.lock_info = Some(lock(info, &secondaries, call.form()));
                    }
                }
            }
            Response::Failed(errors) => response.error = first(errors, call.form()),
            other => return Err(unexpected(other)),
        }
        Ok(response)
    }
}

fn action_of(action: StatusAction) -> kvrpcpb::Action {
    match action {
        StatusAction::None => kvrpcpb::Action::NoAction,
        StatusAction::TtlExpireRollback => kvrpcpb::Action::TtlExpireRollback,
        StatusAction::LockNotExistRollback => kvrpcpb::Action::LockNotExistRollback,
        StatusAction::MinCommitTsPushed => kvrpcpb::Action::MinCommitTsPushed,
        StatusAction::TtlExpirePessimisticRollback => kvrpcpb::Action::TtlExpirePessimisticRollback,
        StatusAction::LockNotExistDoNothing => kvrpcpb::Action::LockNotExistDoNothing,
    }
}

impl Handle<CheckSecondaryLocksRequest> for Store {
    type Response = CheckSecondaryLocksResponse;

    async fn handle(
        &self,
        request: CheckSecondaryLocksRequest,
    ) -> Result<CheckSecondaryLocksResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        let (keys, start_ts) = (call.keys(&request.keys)?, Timestamp(request.start_version));
        let mut response = CheckSecondaryLocksResponse::default();
        match run(&call, Write::CheckSecondaryLocks { keys, start_ts }).await? {
            Response::Secondaries(SecondaryStatus::Locked(locks)) => {
                response.locks = locks.into_iter().map(|it| lock(it, &[], call.form())).collect();
            }
            Response::Secondaries(SecondaryStatus::Committed { commit_ts }) => {
                response.commit_ts = commit_ts.0;
            }
            Response::Secondaries(SecondaryStatus::RolledBack) => {}
            Response::Failed(errors) => response.error = first(errors, call.form()),
            other => return Err(unexpected(other)),
        }
        Ok(response)
    }
}

impl Handle<ScanLockRequest> for Store {
    type Response = ScanLockResponse;

    async fn handle(&self, request: ScanLockRequest) -> Result<ScanLockResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        let limit = if request.limit == 0 { u32::MAX } else { request.limit };
        let (mut start, mut end) = call.range(&request.start_key, &request.end_key)?;
        let mut response = ScanLockResponse::default();
        while response.locks.len() < limit as usize {
            let scan = |start, end| {
                let limit = (limit - response.locks.len() as u32).min(STEP);
                let max_ts = Timestamp(request.max_version);
                Op::from(Chunk::from(vec![Read::ScanLocks { start, end, limit, max_ts }.into()]))
            };
            let (found, (_, behind)) = call.run_within(start, end, scan).await?;
            end = behind;
            match of_txn(found)? {
                Response::Locks { locks, next } => {
                    let locks = locks.into_iter().map(|it| lock(it, &[], call.form()));
                    response.locks.extend(locks);
                    let Some(next) = next else { break };
                    start = next;
                }
                Response::Failed(errors) => {
                    response.error = first(errors, call.form());
                    break;
                }
                other => return Err(unexpected(other)),
            }
        }
        Ok(response)
    }
}

impl Handle<ResolveLockRequest> for Store {
    type Response = ResolveLockResponse;

    async fn handle(&self, request: ResolveLockRequest) -> Result<ResolveLockResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        refuse_if(
            request.is_txn_file || request.txn_infos.iter().any(|it| it.is_txn_file),
            TXN_FILES,
        )?;
        let commit_ts = |ts: u64| (ts > 0).then_some(Timestamp(ts));
        let (start_ts, committed) =
            (Timestamp(request.start_version), commit_ts(request.commit_version));
        let error = if request.keys.is_empty() {
            let mut txns: Vec<(Timestamp, Option<Timestamp>)> = request
                .txn_infos
                .iter()
                .map(|it| (Timestamp(it.txn), commit_ts(it.status)))
                .collect();
            if txns.is_empty() {
                txns.push((start_ts, committed));
            }
            let resolve =
                |start, end| Write::ResolveLocks { start, end, limit: STEP, txns: txns.clone() };
            run_to_end(&call, Default::default(), resolve).await?
        } else {
            let keys = call.keys(&request.keys)?;
            finish(
                &call,
                match committed {
                    Some(commit_ts) => Write::Commit { keys, start_ts, commit_ts },
                    None => Write::Rollback { keys, start_ts },
                },
            )
            .await?
        };
        Ok(ResolveLockResponse { error, ..ResolveLockResponse::default() })
    }
}

impl Handle<GcRequest> for Store {
    type Response = GcResponse;

    async fn handle(&self, request: GcRequest) -> Result<GcResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        let safe_point = Timestamp(request.safe_point);
        let collect = |start, end| Write::CollectGarbage { start, end, limit: STEP, safe_point };
        let error = run_to_end(&call, Default::default(), collect).await?;
        Ok(GcResponse { error, ..GcResponse::default() })
    }
}

/// Removes all keys of a range. Returns the reason if that failed.
async fn destroy(call: &Call, range: (Bytes, Bytes)) -> Result<String, Refusal> {
    let error = run_to_end(call, range, |start, end| Write::DestroyRange { start, end }).await?;
    Ok(error.map(|error| format!("{error:?}")).unwrap_or_default())
}

impl Handle<DeleteRangeRequest> for Store {
    type Response = DeleteRangeResponse;

    async fn handle(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        // It announces a later UnsafeDestroyRange to followers, for which there is no need.
        if request.notify_only {
            return Ok(DeleteRangeResponse::default());
        }
        let error = destroy(&call, (request.start_key, request.end_key)).await?;
        Ok(DeleteRangeResponse { error, ..DeleteRangeResponse::default() })
    }
}

impl Handle<UnsafeDestroyRangeRequest> for Store {
    type Response = UnsafeDestroyRangeResponse;

    async fn handle(
        &self,
        request: UnsafeDestroyRangeRequest,
    ) -> Result<UnsafeDestroyRangeResponse, Refusal> {
        // The request names no region: it is carried out in all of them.
        let call = self.call(request.context, Api::Txn)?;
        let error = destroy(&call, (request.start_key, request.end_key)).await?;
        Ok(UnsafeDestroyRangeResponse { error, ..UnsafeDestroyRangeResponse::default() })
    }
}
