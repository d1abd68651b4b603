//! Pessimistic locks: `KvPessimisticLock` and `KVPessimisticRollback`.

use std::collections::BTreeSet;

use bytes::Bytes;
use grpc::kvrpcpb::{
    self, PessimisticLockKeyResult, PessimisticLockKeyResultType as ResultType,
    PessimisticLockRequest, PessimisticLockResponse, PessimisticLockWakeUpMode as WakeUpMode,
    PessimisticRollbackRequest, PessimisticRollbackResponse,
};
use node::{Chunk, Op};
use proto::txn::{
    Assertion, ConflictReason, KeyError, LockKind, PessimisticLock, Read, Response, Timestamp,
    Write,
};

use super::prewrite::assertion_of;
use super::{STEP, finish, lock_of, of_txn, own_lock, run, unexpected};
use crate::doors::grpc::keys::Api;
use crate::doors::grpc::refusal::{Refusal, first, key_errors, known, refuse_if};
use crate::doors::grpc::store::{Call, Handle, Store};

/// Milliseconds for which a lock is waited for if the client does not say.
const WAIT_MS: u64 = 1000;

/// The values of locked keys, if they were read, and the timestamp of a newer version that was locked, or zero.
type Locked = (Vec<Option<Bytes>>, Timestamp);

impl Handle<PessimisticLockRequest> for Store {
    type Response = PessimisticLockResponse;

    async fn handle(
        &self,
        mut request: PessimisticLockRequest,
    ) -> Result<PessimisticLockResponse, Refusal> {
        let call = self.call(request.context.take(), Api::Txn)?;
        let (write, must_be_new) = convert(&call, &request)?;
        let is_forced = write.takes_newest;
        let mut response = PessimisticLockResponse::default();
        match lock(&call, write, &must_be_new).await? {
            Ok((mut values, conflict)) if is_forced => {
                let value = values.pop().flatten();
                let has_conflict = conflict != Timestamp(0);
                let kind = if has_conflict {
                    ResultType::LockResultLockedWithConflict
                } else {
                    ResultType::LockResultNormal
                };
                response.results.push(PessimisticLockKeyResult {
                    r#type: kind.into(),
                    existence: value.is_some(),
                    value: value
                        .filter(|_| has_conflict || request.return_values)
                        .unwrap_or_default(),
                    locked_with_conflict_ts: conflict.0,
                });
            }
            Ok((values, _)) => {
                if request.return_values || request.check_existence {
                    response.not_founds = values.iter().map(Option::is_none).collect();
                }
                if request.return_values {
                    response.values = values.into_iter().map(Option::unwrap_or_default).collect();
                }
            }
            Err(errors) => {
                response.errors = key_errors(errors, &request.primary_lock, call.form());
                let failed = PessimisticLockKeyResult {
                    r#type: ResultType::LockResultFailed.into(),
                    ..Default::default()
                };
                response.results.extend(is_forced.then_some(failed));
            }
        }
        Ok(response)
    }
}

/// Converts a request. Also returns for each key whether it must not exist.
fn convert(
    call: &Call,
    request: &PessimisticLockRequest,
) -> Result<(PessimisticLock, Vec<bool>), Refusal> {
    refuse_if(request.force, "force: use WakeUpModeForceLock")?;
    let takes_newest = known::<WakeUpMode>("wake_up_mode", request.wake_up_mode)?
        == WakeUpMode::WakeUpModeForceLock;
    refuse_if(
        takes_newest && request.mutations.len() != 1,
        "WakeUpModeForceLock for several keys",
    )?;
    let (mut keys, mut must_be_new) = (Vec::new(), Vec::new());
    for mutation in &request.mutations {
        let op: kvrpcpb::Op = known("op", mutation.op)?;
        refuse_if(
            matches!(op, kvrpcpb::Op::SharedLock | kvrpcpb::Op::SharedPessimisticLock),
            "shared locks",
        )?;
        keys.push(call.key(&mutation.key)?);
        must_be_new.push(assertion_of(mutation)? == Some(Assertion::NotExists));
    }
    let write = PessimisticLock {
        keys,
        primary: call.key(&request.primary_lock)?,
        start_ts: Timestamp(request.start_version),
        ttl_ms: request.lock_ttl,
        for_update_ts: Timestamp(request.for_update_ts),
        returns_values: request.return_values
            || request.check_existence
            || takes_newest
            || must_be_new.contains(&true),
        only_if_exists: request.lock_only_if_exists,
        // -1: not at all.
        wait_ms: match request.wait_timeout {
            0 => WAIT_MS,
            wait => u64::try_from(wait).unwrap_or(0),
        },
        takes_newest,
    };
    Ok((write, must_be_new))
}

/// Locks keys. One that exists and must be new is unlocked again, since the client takes it for not locked, unless an
/// earlier request has locked it.
async fn lock(
    call: &Call,
    write: PessimisticLock,
    must_be_new: &[bool],
) -> Result<Result<Locked, Vec<KeyError>>, Refusal> {
    let PessimisticLock { start_ts, for_update_ts: asked_ts, only_if_exists, .. } = write;
    let keys = write.keys.clone();
    let inserted = keys.iter().zip(must_be_new).filter(|(_, is_new)| **is_new);
    let mut held = BTreeSet::new();
    for response in call.run_all(inserted.map(|(key, _)| lock_of(key, start_ts)).collect()).await? {
        held.extend(own_lock(response, start_ts)?.map(|it| it.key));
    }
    let (values, for_update_ts) = match run(call, Write::from(write)).await? {
        Response::Done => (Vec::new(), asked_ts),
        Response::Values(values) => (values, asked_ts),
        Response::Locked { for_update_ts, values } => (values, for_update_ts),
        Response::Failed(errors) => return Ok(Err(errors)),
        other => return Err(unexpected(other)),
    };
    let conflict = if for_update_ts > asked_ts { for_update_ts } else { Timestamp(0) };
    // A newer version tells nothing about the key at the client's timestamp, so the client must try again.
    let error = |key: &Bytes| match conflict {
        Timestamp(0) => KeyError::AlreadyExists { key: key.clone() },
        conflict_commit_ts => KeyError::WriteConflict {
            key: key.clone(),
            start_ts,
            conflict_start_ts: Timestamp(0),
            conflict_commit_ts,
            reason: ConflictReason::Pessimistic,
        },
    };
    let is_wrong = |at: usize| match values.get(at) {
        Some(Some(_)) => must_be_new[at],
        _ => only_if_exists && conflict != Timestamp(0),
    };
    let mut keys: Vec<Bytes> =
        keys.into_iter().enumerate().filter(|(at, _)| is_wrong(*at)).map(|(_, key)| key).collect();
    if keys.is_empty() {
        return Ok(Ok((values, conflict)));
    }
    let errors = keys.iter().map(error).collect();
    keys.retain(|key| !held.contains(key));
    if !keys.is_empty() {
        run(call, Write::PessimisticRollback { keys, start_ts, for_update_ts }).await?;
    }
    Ok(Err(errors))
}

impl Handle<PessimisticRollbackRequest> for Store {
    type Response = PessimisticRollbackResponse;

    async fn handle(
        &self,
        request: PessimisticRollbackRequest,
    ) -> Result<PessimisticRollbackResponse, Refusal> {
        let call = self.call(request.context, Api::Txn)?;
        let (start_ts, for_update_ts) =
            (Timestamp(request.start_version), Timestamp(request.for_update_ts));
        let unlock = |keys| Write::PessimisticRollback { keys, start_ts, for_update_ts };
        let error = match request.keys.is_empty() {
            true => unlock_region(&call, start_ts, unlock).await?,
            false => finish(&call, unlock(call.keys(&request.keys)?)).await?,
        };
        let errors = error.into_iter().collect();
        Ok(PessimisticRollbackResponse { errors, ..PessimisticRollbackResponse::default() })
    }
}

/// Removes all pessimistic locks of a transaction from the region that the client names.
async fn unlock_region(
    call: &Call,
    start_ts: Timestamp,
    unlock: impl Fn(Vec<Bytes>) -> Write + Send + Sync,
) -> Result<Option<kvrpcpb::KeyError>, Refusal> {
    let scan = |start, end| {
        Op::from(Chunk::from(vec![
            Read::ScanLocks { start, end, limit: STEP, max_ts: start_ts }.into(),
        ]))
    };
    let mut rest = Some((Bytes::new(), None));
    while let Some((start, end)) = rest {
        let (found, (_, end)) = call.run_within(start, end, scan).await?;
        let (mut locks, next) = match of_txn(found)? {
            Response::Locks { locks, next } => (locks, next),
            Response::Failed(errors) => return Ok(first(errors, call.form())),
            other => return Err(unexpected(other)),
        };
        locks.retain(|lock| (lock.start_ts, lock.kind) == (start_ts, LockKind::Pessimistic));
        let keys: Vec<Bytes> = locks.into_iter().map(|lock| lock.key).collect();
        if !keys.is_empty()
            && let error @ Some(_) = finish(call, unlock(keys)).await?
        {
            return Ok(error);
        }
        rest = next.map(|next| (next, end));
    }
    Ok(None)
}
