//! The first phase of a commit: `KvPrewrite`.

use std::collections::BTreeSet;

use bytes::Bytes;
use grpc::kvrpcpb::prewrite_request::PessimisticAction;
use grpc::kvrpcpb::{
    self, AssertionLevel, ForUpdateTsConstraint, PrewriteRequest, PrewriteResponse,
};
use proto::txn::{
    self, CommitMode, ConflictReason, KeyError, LockKind, PessimisticLock, Prewrite, Read,
    Response, Timestamp, Write,
};

use super::{TXN_FILES, lock_of, of_txn, own_lock, run, unexpected};
use crate::doors::grpc::keys::Api;
use crate::doors::grpc::refusal::{Refusal, key_errors, known, refuse_if, unsupported};
use crate::doors::grpc::store::{Call, Handle, Store};

impl Handle<PrewriteRequest> for Store {
    type Response = PrewriteResponse;

    async fn handle(&self, mut request: PrewriteRequest) -> Result<PrewriteResponse, Refusal> {
        let call = self.call(request.context.take(), Api::Txn)?;
        let (prewrite, unchecked) = convert(&call, &request)?;
        let response = match lost_lock(&call, &prewrite, &request.for_update_ts_constraints).await?
        {
            Some(error) => Response::Failed(vec![error]),
            None => execute(&call, prewrite, &unchecked).await?,
        };
        // A client that bounds the commit timestamp can fall back to two phases.
        let wants_ts =
            (request.try_one_pc || request.use_async_commit) && request.max_commit_ts == 0;
        match response {
            // The client would not go on with a second phase. It rolls back.
            Response::Prewritten { min_commit_ts: None, commit_ts: None } if wants_ts => {
                let retryable =
                    "the commit needs two phases: begin the transaction again".to_owned();
                let error = kvrpcpb::KeyError { retryable, ..kvrpcpb::KeyError::default() };
                Ok(PrewriteResponse { errors: vec![error], ..PrewriteResponse::default() })
            }
            Response::Prewritten { min_commit_ts, commit_ts } => Ok(PrewriteResponse {
                // Another client may have finished an asynchronous commit since the first copy of the request.
                min_commit_ts: min_commit_ts
                    .or(commit_ts.filter(|_| !request.try_one_pc))
                    .unwrap_or_default()
                    .0,
                one_pc_commit_ts: commit_ts.filter(|_| request.try_one_pc).unwrap_or_default().0,
                ..PrewriteResponse::default()
            }),
            Response::Failed(errors) => {
                let errors = key_errors(errors, &request.primary_lock, call.form());
                Ok(PrewriteResponse { errors, ..PrewriteResponse::default() })
            }
            other => Err(unexpected(other)),
        }
    }
}

/// Converts a request. Also returns the keys that a pessimistic transaction writes without a lock or a check.
fn convert(call: &Call, request: &PrewriteRequest) -> Result<(Prewrite, BTreeSet<Bytes>), Refusal> {
    refuse_if(request.skip_constraint_check, "skip_constraint_check")?;
    refuse_if(!request.txn_file_chunks.is_empty(), TXN_FILES)?;
    let asserts =
        known::<AssertionLevel>("assertion_level", request.assertion_level)? != AssertionLevel::Off;
    let (mut mutations, mut unchecked) =
        (Vec::with_capacity(request.mutations.len()), BTreeSet::new());
    for (at, change) in request.mutations.iter().enumerate() {
        let action: PessimisticAction = known(
            "pessimistic_actions",
            request.pessimistic_actions.get(at).copied().unwrap_or(0),
        )?;
        let mutation = txn::Mutation {
            key: call.key(&change.key)?,
            op: op_of(change)?,
            is_locked: action == PessimisticAction::DoPessimisticCheck,
            assertion: assertion_of(change)?.filter(|_| asserts),
        };
        if action == PessimisticAction::SkipPessimisticCheck && request.for_update_ts > 0 {
            unchecked.insert(mutation.key.clone());
        }
        mutations.push(mutation);
    }
    let mode = match (request.try_one_pc, request.use_async_commit) {
        (true, _) => CommitMode::OnePhase,
        (false, true) => CommitMode::Async { secondaries: call.keys(&request.secondaries)? },
        (false, false) => CommitMode::TwoPhase,
    };
    let prewrite = Prewrite {
        mutations,
        primary: call.key(&request.primary_lock)?,
        start_ts: Timestamp(request.start_version),
        ttl_ms: request.lock_ttl,
        for_update_ts: Timestamp(request.for_update_ts),
        min_commit_ts: Timestamp(request.min_commit_ts),
        mode,
        max_commit_ts: (request.max_commit_ts > 0).then_some(Timestamp(request.max_commit_ts)),
    };
    Ok((prewrite, unchecked))
}

fn op_of(mutation: &kvrpcpb::Mutation) -> Result<txn::Op, Refusal> {
    Ok(match known("op", mutation.op)? {
        kvrpcpb::Op::Put => txn::Op::Put(mutation.value.clone()),
        kvrpcpb::Op::Insert => txn::Op::Insert(mutation.value.clone()),
        kvrpcpb::Op::Del => txn::Op::Delete,
        kvrpcpb::Op::Lock => txn::Op::Lock,
        kvrpcpb::Op::CheckNotExists => txn::Op::CheckNotExists,
        other => return Err(unsupported(&format!("{other:?} in a prewrite"))),
    })
}

pub(super) fn assertion_of(
    mutation: &kvrpcpb::Mutation,
) -> Result<Option<txn::Assertion>, Refusal> {
    Ok(match known("assertion", mutation.assertion)? {
        kvrpcpb::Assertion::None => None,
        kvrpcpb::Assertion::Exist => Some(txn::Assertion::Exists),
        kvrpcpb::Assertion::NotExist => Some(txn::Assertion::NotExists),
    })
}

/// Executes a prewrite. For the `unchecked` keys, only a version after `for_update_ts` is a conflict.
///
/// The transaction layer knows that rule only for keys that are locked. So if such a key has a version in between, the
/// request is repeated with pessimistic locks on them, which exist only within one entry of the log.
async fn execute(
    call: &Call,
    mut prewrite: Prewrite,
    unchecked: &BTreeSet<Bytes>,
) -> Result<Response, Refusal> {
    if unchecked.is_empty() {
        return run(call, Write::from(prewrite)).await;
    }
    let (start_ts, for_update_ts) = (prewrite.start_ts, prewrite.for_update_ts);
    let is_seen = |error: &KeyError| {
        matches!(error, KeyError::WriteConflict { key, conflict_commit_ts, reason: ConflictReason::Optimistic, .. }
            if *conflict_commit_ts <= for_update_ts && unchecked.contains(key))
    };
    match run(call, Write::from(prewrite.clone())).await? {
        Response::Failed(errors) if errors.iter().all(is_seen) => {}
        Response::Failed(mut errors) => {
            errors.retain(|error| !is_seen(error));
            return Ok(Response::Failed(errors));
        }
        response => return Ok(response),
    }
    prewrite.mutations.iter_mut().for_each(|it| it.is_locked |= unchecked.contains(&it.key));
    let keys: Vec<Bytes> = unchecked.iter().cloned().collect();
    let lock = PessimisticLock {
        keys: keys.clone(),
        primary: prewrite.primary.clone(),
        start_ts,
        ttl_ms: prewrite.ttl_ms,
        for_update_ts,
        returns_values: false,
        only_if_exists: false,
        wait_ms: 0,
        takes_newest: false,
    };
    let steps = [
        lock.into(),
        prewrite.into(),
        Write::PessimisticRollback { keys, start_ts, for_update_ts },
    ];
    let responses = call.run_all(steps.map(Into::into).into()).await?;
    match &responses.into_iter().map(of_txn).collect::<Result<Vec<_>, _>>()?[..] {
        // The prewrite would only report that the locks are missing.
        [obstacle @ Response::Failed(_), Response::Failed(_), _] => Ok(obstacle.clone()),
        [_, response, _] => Ok(response.clone()),
        _ => Err(unexpected(Response::Done)),
    }
}

/// Finds a pessimistic lock that is not the one that the client took: that one has expired, and a late copy of an earlier
/// request has locked a newer version.
async fn lost_lock(
    call: &Call,
    prewrite: &Prewrite,
    constraints: &[ForUpdateTsConstraint],
) -> Result<Option<KeyError>, Refusal> {
    let start_ts = prewrite.start_ts;
    let mut reads = Vec::with_capacity(constraints.len());
    for constraint in constraints {
        let no_mutation =
            || Refusal::Text("an index of for_update_ts_constraints names no mutation".to_owned());
        let mutation = prewrite.mutations.get(constraint.index as usize).ok_or_else(no_mutation)?;
        reads.push(lock_of(&mutation.key, start_ts));
    }
    for (response, constraint) in call.run_all(reads).await?.into_iter().zip(constraints) {
        let key = prewrite.mutations[constraint.index as usize].key.clone();
        let is_own =
            |it: &txn::Version| it.start_ts == start_ts && it.kind != txn::RecordKind::Rollback;
        let is_lost = match own_lock(response, start_ts)? {
            Some(lock) => {
                lock.kind == LockKind::Pessimistic
                    && lock.for_update_ts.0 != constraint.expected_for_update_ts
            }
            // A late copy could take the lock before the prewrite runs. Only a repeat after the commit may go on.
            None => !matches!(run(call, Read::Versions { key: key.clone() }).await?,
                Response::Versions(found) if found.versions.iter().any(is_own)),
        };
        if is_lost {
            return Ok(Some(KeyError::LockNotFound { key, start_ts }));
        }
    }
    Ok(None)
}
