//! Prewrite: locks the keys of a transaction with their new values.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::txn::{
    Assertion, CommitMode, ConflictReason, KeyError, LockKind, Mutation, Op, Prewrite, ReadPoint,
    RecordKind, Response, Timestamp,
};

use super::commit::put_commit;
use super::conflict::check_conflict;
use crate::error::{Error, Result};
use crate::lock::Lock;
use crate::mvcc::MvccTxn;

/// State of a key that a prewrite may lock.
enum Found {
    /// The key is free, or has the transaction's pessimistic lock.
    Free(Option<Lock>),
    /// The key is locked by an earlier copy of the request.
    Prewritten(Lock),
    /// The transaction is committed already: the answer to an earlier copy was lost.
    Committed(Timestamp),
}

/// Executes a prewrite: checks all keys, and then locks them or, in one phase, commits them.
///
/// `check` each key once; the last mutation of a repeated key counts. If any is `Committed`, return
/// `Prewritten` with that `commit_ts` and write nothing. Otherwise collect the key errors of all
/// keys into one `Error::Keys`. Keys that are `Prewritten`, and those of `Op::CheckNotExists`, get
/// no new lock.
///
/// Pass the free keys' pessimistic locks to `earliest_commit`, and its result to
/// `choose_commit_ts`. The `Plan`'s `min_commit_ts` is the chosen timestamp, or else the earliest.
/// Then, with `Plan::lock` for each free key:
///
/// - `OnePhase`, with a chosen timestamp and no key `Prewritten`: store no lock. `put_commit` at
///   that timestamp, delete the key's pessimistic lock, and return the timestamp as `commit_ts`.
/// - `Async`, with a chosen timestamp: give the plan the request's `secondaries`, and `put_lock`.
/// - Otherwise two phases: `put_lock`, without `secondaries`.
///
/// In the last two cases `commit_ts` is `None`, and `min_commit_ts` is `async_commit_ts` over both
/// the new locks and the `Prewritten` ones; a lock is asynchronous if it has `secondaries`.
pub(super) fn prewrite(
    txn: &mut MvccTxn<'_>,
    request: &Prewrite,
    max_read_ts: Option<Timestamp>,
) -> Result<Response> {
    // stage 4b
    let mutations: BTreeMap<&Bytes, &Mutation> =
        request.mutations.iter().map(|it| (&it.key, it)).collect();
    let (mut free, mut prewritten, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    for mutation in mutations.into_values() {
        match check(txn, mutation) {
            Ok(Found::Free(lock)) => free.push((mutation, lock)),
            Ok(Found::Prewritten(lock)) => prewritten.push(lock),
            Ok(Found::Committed(commit_ts)) => {
                let commit_ts = Some(commit_ts);
                return Ok(Response::Prewritten { min_commit_ts: None, commit_ts });
            }
            Err(Error::Keys(of_key)) => errors.extend(of_key),
            Err(error) => return Err(error),
        }
    }
    if !errors.is_empty() {
        return Err(Error::Keys(errors));
    }
    free.retain(|(mutation, _)| mutation.op != Op::CheckNotExists);
    let earliest = earliest_commit(request, free.iter().filter_map(|(_, lock)| lock.as_ref()));
    let chosen = choose_commit_ts(request, earliest, max_read_ts);
    let mut plan = Plan { request, min_commit_ts: chosen.unwrap_or(earliest), secondaries: None };
    match (&request.mode, chosen) {
        (CommitMode::OnePhase, Some(_)) if prewritten.is_empty() => {
            for (mutation, pessimistic) in free {
                let lock = plan.lock(txn, mutation, pessimistic.as_ref());
                put_commit(txn, &mutation.key, lock, plan.min_commit_ts)?;
                if pessimistic.is_some() {
                    txn.delete_lock(&mutation.key);
                }
            }
            return Ok(Response::Prewritten { min_commit_ts: None, commit_ts: chosen });
        }
        (CommitMode::Async { secondaries }, Some(_)) => plan.secondaries = Some(secondaries),
        _ => {}
    }
    for (mutation, pessimistic) in &free {
        let lock = plan.lock(txn, mutation, pessimistic.as_ref());
        txn.put_lock(&mutation.key, &lock);
    }
    let new = (!free.is_empty()).then_some((plan.secondaries.is_some(), plan.min_commit_ts));
    let old = prewritten.iter().map(|lock| (lock.secondaries.is_some(), lock.min_commit_ts));
    let min_commit_ts = async_commit_ts(request, old.chain(new));
    Ok(Response::Prewritten { min_commit_ts, commit_ts: None })
}

/// Checks whether the transaction may lock a key, allowing for a retry after its commit.
///
/// Returns the result of `check_key`, unless that is a key error and this transaction has already
/// committed the key (`Reader::record_of`, not a rollback). Then it is `Found::Committed`, even if
/// there is a newer write or another lock. Engine errors pass through.
fn check(txn: &MvccTxn<'_>, mutation: &Mutation) -> Result<Found> {
    // stage 4b
    let obstacle = match check_key(txn, mutation) {
        Err(Error::Keys(obstacle)) => obstacle,
        other => return other,
    };
    match txn.reader.record_of(&mutation.key, txn.start_ts)? {
        Some((commit_ts, record)) if record.kind != RecordKind::Rollback => {
            Ok(Found::Committed(commit_ts))
        }
        _ => Err(Error::Keys(obstacle)),
    }
}

/// Checks a key's lock and write records for obstacles to a prewrite. Writes nothing.
///
/// - Its own lock from an earlier prewrite: `Prewritten`, with no further checks.
/// - Its own `Pessimistic` lock: `Free` with that lock, which the prewrite must replace. Skip the
///   conflict check; nobody could write the key meanwhile.
/// - No lock of its own, although the mutation `is_locked`: `LockNotFound`.
/// - Another transaction's lock: `Locked`.
/// - No lock: `Free`, if `check_conflict` passes at `start_ts` with `ConflictReason::Optimistic`.
///
/// A key must also pass `check_existence` to be `Free`.
fn check_key(txn: &MvccTxn<'_>, mutation: &Mutation) -> Result<Found> {
    // stage 4b
    let Mutation { key, is_locked, .. } = mutation;
    let own = match txn.reader.lock(key)? {
        Some(lock) if lock.start_ts == txn.start_ts => Some(lock),
        Some(lock) if !is_locked => return Err(KeyError::Locked(lock.info(key)).into()),
        _ => None,
    };
    match own {
        Some(lock) if lock.kind != LockKind::Pessimistic => return Ok(Found::Prewritten(lock)),
        // The key cannot have changed since it was locked.
        Some(_) => {}
        None if *is_locked => {
            let (key, start_ts) = (key.clone(), txn.start_ts);
            return Err(KeyError::LockNotFound { key, start_ts }.into());
        }
        None => check_conflict(txn, key, txn.start_ts, ConflictReason::Optimistic)?,
    }
    check_existence(txn, mutation)?;
    Ok(Found::Free(own))
}

/// Checks what the mutation requires of the key's present value.
fn check_existence(txn: &MvccTxn<'_>, mutation: &Mutation) -> Result<()> {
    let Mutation { key, op, assertion, .. } = mutation;
    let must_be_new = matches!(op, Op::Insert(_) | Op::CheckNotExists);
    if !must_be_new && assertion.is_none() {
        return Ok(());
    }
    let exists = txn.reader.get(key, ReadPoint::LATEST)?.is_some();
    if must_be_new && exists {
        return Err(KeyError::AlreadyExists { key: key.clone() }.into());
    }
    match *assertion {
        Some(assertion) if exists != (assertion == Assertion::Exists) => {
            let (key, start_ts) = (key.clone(), txn.start_ts);
            Err(KeyError::AssertionFailed { key, start_ts, assertion }.into())
        }
        _ => Ok(()),
    }
}

/// Returns the earliest possible commit timestamp: after all that the transaction has seen, and after readers
/// who were promised that they need not wait for it.
pub(super) fn earliest_commit<'a>(
    request: &Prewrite,
    locks: impl Iterator<Item = &'a Lock>,
) -> Timestamp {
    let promised = locks.map(|lock| lock.min_commit_ts).max().unwrap_or_default();
    let seen = request.start_ts.max(request.for_update_ts).next();
    seen.max(promised).max(request.min_commit_ts)
}

/// Returns the commit timestamp that the region may choose without the scheduler: after every read that has
/// not seen the locks. `None` if the client has not asked for that, the reads are not known, or the client
/// wants an earlier one.
pub(super) fn choose_commit_ts(
    request: &Prewrite,
    earliest: Timestamp,
    max_read_ts: Option<Timestamp>,
) -> Option<Timestamp> {
    if request.mode == CommitMode::TwoPhase {
        return None;
    }
    let chosen = earliest.max(max_read_ts?.next());
    request.max_commit_ts.is_none_or(|max| chosen <= max).then_some(chosen)
}

/// Parameters of the locks on free keys.
struct Plan<'a> {
    request: &'a Prewrite,
    min_commit_ts: Timestamp,
    /// `Some` if the commit is asynchronous.
    secondaries: Option<&'a Vec<Bytes>>,
}

impl Plan<'_> {
    /// Stores the mutation's value, and returns the key's lock without storing it.
    ///
    /// `Put` and `Insert` make a `Put` lock with the `short_value` from `MvccTxn::put_value`.
    /// `Delete` makes a `Delete` lock, and the rest a `Lock` lock. `min_commit_ts` comes from the
    /// plan, and the other fields from the request, except that a `pessimistic` lock's `ttl_ms` is
    /// kept if it is longer: heartbeats may have extended it.
    ///
    /// In an asynchronous commit, the primary key's lock lists the `secondaries`, and every other
    /// lock has an empty list. Otherwise they are `None`.
    fn lock(&self, txn: &mut MvccTxn<'_>, mutation: &Mutation, pessimistic: Option<&Lock>) -> Lock {
        // stage 4b
        let Prewrite { primary, start_ts, ttl_ms, for_update_ts, .. } = self.request;
        let key = &mutation.key;
        let (kind, short_value) = match &mutation.op {
            Op::Put(value) | Op::Insert(value) => (LockKind::Put, txn.put_value(key, value)),
            Op::Delete => (LockKind::Delete, None),
            Op::Lock | Op::CheckNotExists => (LockKind::Lock, None),
        };
        let secondaries = match self.secondaries {
            Some(keys) if key == primary => Some(keys.clone()),
            other => other.map(|_| Vec::new()),
        };
        // Heartbeats may have extended the life of the pessimistic lock.
        let ttl_ms = pessimistic.map_or(0, |lock| lock.ttl_ms).max(*ttl_ms);
        Lock {
            kind,
            primary: primary.clone(),
            start_ts: *start_ts,
            ttl_ms,
            for_update_ts: *for_update_ts,
            min_commit_ts: self.min_commit_ts,
            short_value,
            secondaries,
        }
    }
}

/// Returns the earliest timestamp of an asynchronous commit: the largest one in the locks, from which other
/// clients compute it too if this one dies. `None` if a lock is not asynchronous.
pub(super) fn async_commit_ts(
    request: &Prewrite,
    mut locks: impl Iterator<Item = (bool, Timestamp)>,
) -> Option<Timestamp> {
    // A repeated request of one phase may find the locks of an asynchronous commit.
    if request.mode == CommitMode::TwoPhase {
        return None;
    }
    locks.try_fold(request.start_ts.next(), |latest, (is_async, min_commit_ts)| {
        is_async.then(|| latest.max(min_commit_ts))
    })
}
