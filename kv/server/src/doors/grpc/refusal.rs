//! Errors in the words of TiKV: of regions, which its clients handle, and of keys.

use bytes::Bytes;
use grpc::{errorpb, kvrpcpb};
use node::{Failure, RequestError};
use proto::outcome::Effect;
use proto::peer::{Region, RegionError};
use proto::txn::{Assertion, ConflictReason, KeyError, LockInfo, LockKind};

use super::keys::{Keys, peer};

/// Reason why a request has no response.
#[derive(Debug)]
pub(super) enum Refusal {
    /// The client drops what it knows of the region, and tries again after a while.
    Region(Box<errorpb::Error>),
    /// The request was not executed, and the application is told.
    Text(String),
    /// The request may have been executed. As an error of a key, clients would take that for a failed commit.
    Undetermined(String),
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        Refusal::Text(failure.to_string())
    }
}

impl Refusal {
    /// Converts the error of a request. Clients give up at once if a server says that it is busy, so they are told
    /// something that they try again.
    pub(super) fn new(error: RequestError, keys: Keys) -> Refusal {
        if error.effect() == Effect::Unknown {
            return Refusal::Undetermined(error.to_string());
        }
        let message = error.to_string();
        let again = |message| errorpb::Error {
            message,
            stale_command: Some(errorpb::StaleCommand {}),
            ..errorpb::Error::default()
        };
        Refusal::Region(Box::new(match error {
            RequestError::Region(error) => of_region(error, message, keys),
            RequestError::Busy(_)
            | RequestError::Stopped
            | RequestError::NoLeader
            | RequestError::NotLeader { .. } => again(message),
            RequestError::DiskFull { store, .. } => errorpb::Error {
                disk_full: Some(errorpb::DiskFull {
                    store_id: vec![store.0],
                    reason: message.clone(),
                }),
                message,
                ..errorpb::Error::default()
            },
            _ => return Refusal::Text(message),
        }))
    }
}

/// Refuses a method, or a field that would change the result.
pub(super) fn unsupported(what: &str) -> Refusal {
    Refusal::Text(format!("tinykv does not support {what}"))
}

pub(super) fn refuse_if(is_requested: bool, what: &str) -> Result<(), Refusal> {
    if is_requested { Err(unsupported(what)) } else { Ok(()) }
}

/// Decodes a field of an enum. The generated accessors would take an unknown number for the default.
pub(super) fn known<T: TryFrom<i32>>(field: &str, number: i32) -> Result<T, Refusal> {
    T::try_from(number).map_err(|_| unsupported(&format!("{field} {number}")))
}

fn of_region(error: RegionError, message: String, keys: Keys) -> errorpb::Error {
    let mut refusal = errorpb::Error { message, ..errorpb::Error::default() };
    match error {
        RegionError::NotLeader { region, leader } => {
            let leader = leader.map(|hint| peer(&hint.peer));
            refusal.not_leader = Some(errorpb::NotLeader { region_id: region.0, leader });
        }
        RegionError::RegionNotFound { region } => {
            refusal.region_not_found = Some(errorpb::RegionNotFound { region_id: region.0 });
        }
        // The client looks the region up again: a request that has crossed a border was made with an old one.
        RegionError::KeyNotInRegion { region, .. } => {
            region_changed(&mut refusal, &[*region], keys)
        }
        RegionError::EpochNotMatch { current } => region_changed(&mut refusal, &current, keys),
        RegionError::StoreNotMatch { asked, actual } => {
            refusal.store_not_match = Some(errorpb::StoreNotMatch {
                request_store_id: asked.0,
                actual_store_id: actual.0,
            });
        }
        RegionError::RaftEntryTooLarge { bytes, .. } => {
            refusal.raft_entry_too_large =
                Some(errorpb::RaftEntryTooLarge { region_id: 0, entry_size: bytes });
        }
        RegionError::StaleCommand
        | RegionError::ServerIsBusy { .. }
        | RegionError::DeadlineExceeded
        | RegionError::Undetermined { .. } => {
            refusal.stale_command = Some(errorpb::StaleCommand {});
        }
    }
    refusal
}

/// Reports the regions that have replaced the requested one.
fn region_changed(refusal: &mut errorpb::Error, current: &[Region], keys: Keys) {
    let current_regions: Vec<_> = current.iter().filter_map(|it| keys.region(it)).collect();
    match current {
        // With an empty list, a client retries at once, and runs out of retries before the scheduler learns of the
        // split.
        [region, ..] if current_regions.is_empty() => {
            refusal.region_not_found = Some(errorpb::RegionNotFound { region_id: region.id.0 });
        }
        _ => refusal.epoch_not_match = Some(errorpb::EpochNotMatch { current_regions }),
    }
}

/// Converts a lock. `secondaries` are the other keys of an asynchronous commit.
pub(super) fn lock(lock: LockInfo, secondaries: &[Bytes], keys: Keys) -> kvrpcpb::LockInfo {
    let kind = match lock.kind {
        LockKind::Put => kvrpcpb::Op::Put,
        LockKind::Delete => kvrpcpb::Op::Del,
        LockKind::Lock => kvrpcpb::Op::Lock,
        LockKind::Pessimistic => kvrpcpb::Op::PessimisticLock,
    };
    kvrpcpb::LockInfo {
        primary_lock: keys.encode(&lock.primary),
        lock_version: lock.start_ts.0,
        key: keys.encode(&lock.key),
        lock_ttl: lock.ttl_ms,
        txn_size: 0,
        lock_type: kind.into(),
        lock_for_update_ts: lock.for_update_ts.0,
        use_async_commit: lock.is_async,
        min_commit_ts: lock.min_commit_ts.0,
        secondaries: secondaries.iter().map(|key| keys.encode(key)).collect(),
    }
}

/// Converts the errors of a command that locks keys, at least one. `primary` is as the request has it.
pub(super) fn key_errors(
    errors: Vec<KeyError>,
    primary: &Bytes,
    keys: Keys,
) -> Vec<kvrpcpb::KeyError> {
    let mut errors: Vec<_> = errors.into_iter().map(|error| key_error(error, keys)).collect();
    for conflict in errors.iter_mut().filter_map(|error| error.conflict.as_mut()) {
        conflict.primary = primary.clone();
    }
    errors
}

/// Converts the first error of a command.
pub(super) fn first(errors: Vec<KeyError>, keys: Keys) -> Option<kvrpcpb::KeyError> {
    errors.into_iter().next().map(|error| key_error(error, keys))
}

fn key_error(error: KeyError, keys: Keys) -> kvrpcpb::KeyError {
    use kvrpcpb::write_conflict::Reason;
    let mut out = kvrpcpb::KeyError::default();
    let text = error.to_string();
    match error {
        KeyError::Locked(info) => out.locked = Some(lock(info, &[], keys)),
        KeyError::WriteConflict {
            key,
            start_ts,
            conflict_start_ts,
            conflict_commit_ts,
            reason,
        } => {
            let reason = match reason {
                ConflictReason::Optimistic => Reason::Optimistic,
                ConflictReason::Pessimistic => Reason::PessimisticRetry,
                ConflictReason::RolledBack => Reason::SelfRolledBack,
            };
            out.conflict = Some(kvrpcpb::WriteConflict {
                start_ts: start_ts.0,
                conflict_ts: conflict_start_ts.0,
                key: keys.encode(&key),
                // Clients of API V2 drop a response with an empty key, and retry until they time out.
                primary: keys.encode(&key),
                conflict_commit_ts: conflict_commit_ts.0,
                reason: reason.into(),
            });
        }
        KeyError::AlreadyExists { key } => {
            out.already_exist = Some(kvrpcpb::AlreadyExist { key: keys.encode(&key) });
        }
        KeyError::TxnNotFound { key, start_ts } => {
            out.txn_not_found =
                Some(kvrpcpb::TxnNotFound { start_ts: start_ts.0, primary_key: keys.encode(&key) });
        }
        KeyError::CommitTsExpired { key, start_ts, commit_ts, min_commit_ts } => {
            out.commit_ts_expired = Some(kvrpcpb::CommitTsExpired {
                start_ts: start_ts.0,
                attempted_commit_ts: commit_ts.0,
                key: keys.encode(&key),
                min_commit_ts: min_commit_ts.0,
            });
        }
        KeyError::PrimaryMismatch(info) => {
            let lock_info = Some(lock(info, &[], keys));
            out.primary_mismatch = Some(kvrpcpb::PrimaryMismatch { lock_info });
        }
        KeyError::AssertionFailed { key, start_ts, assertion } => {
            let assertion = match assertion {
                Assertion::Exists => kvrpcpb::Assertion::Exist,
                Assertion::NotExists => kvrpcpb::Assertion::NotExist,
            };
            out.assertion_failed = Some(kvrpcpb::AssertionFailed {
                start_ts: start_ts.0,
                key: keys.encode(&key),
                assertion: assertion.into(),
            });
        }
        KeyError::Deadlock { key, cycle } => {
            // The chain of waits begins with the owner of the lock.
            let lock_ts = cycle.first().map_or(0, |wait| wait.waiter.0);
            let lock_key = keys.encode(&key);
            out.deadlock = Some(kvrpcpb::Deadlock { lock_ts, lock_key, deadlock_key_hash: 0 });
        }
        // Programs such as JuiceFS look for this word to decide on a retry.
        KeyError::LockNotFound { key, .. } => {
            out.retryable = format!("TxnLockNotFound: {text}");
            out.txn_lock_not_found = Some(kvrpcpb::TxnLockNotFound { key: keys.encode(&key) });
        }
        _ => out.abort = text,
    }
    out
}

#[cfg(test)]
mod tests {
    use proto::peer::RegionId;

    use super::*;

    /// With an empty list of regions, a client retries at once, and soon runs out of retries.
    #[test]
    fn a_region_that_has_lost_the_keys_of_a_client_is_not_found() {
        let region =
            |end: &Bytes| Region { id: RegionId(7), end: end.clone(), ..Region::default() };
        let refusal = |error| match Refusal::new(RequestError::Region(error), Keys::default()) {
            Refusal::Region(refusal) => refusal,
            other => panic!("{other:?}"),
        };
        let [all, none] = [Bytes::new(), proto::keys::encode_key(b"")];
        let seen = refusal(RegionError::EpochNotMatch { current: vec![region(&all)] });
        assert_eq!(seen.epoch_not_match.unwrap().current_regions.len(), 1);
        let key = Bytes::from_static(b"k");
        for error in [
            RegionError::EpochNotMatch { current: vec![region(&none)] },
            RegionError::KeyNotInRegion { key, region: Box::new(region(&none)) },
        ] {
            let unseen = refusal(error);
            assert_eq!(unseen.region_not_found.map(|it| it.region_id), Some(7));
            assert_eq!(unseen.epoch_not_match, None);
        }
    }
}
