//! Responses of the transactional API.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{KeyError, LockInfo, Timestamp};

/// Response to a [`Read`](super::Read) or a [`Write`](super::Write).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// Success.
    #[serde(rename = "ok")]
    Done,
    /// The value; `None` if the key does not exist.
    #[serde(rename = "v")]
    Value(Option<Bytes>),
    /// The value of each requested key, in order.
    #[serde(rename = "vs")]
    Values(Vec<Option<Bytes>>),
    /// The keys are locked, and these are their newest values.
    #[serde(rename = "lk")]
    Locked {
        /// Timestamp at which they were read: at least that of the request.
        #[serde(rename = "t")]
        for_update_ts: Timestamp,
        /// The value of each requested key, in order.
        #[serde(rename = "vs")]
        values: Vec<Option<Bytes>>,
    },
    /// A part of a scan.
    #[serde(rename = "ps")]
    Pairs {
        /// Pairs in the requested order; values are empty if left out.
        #[serde(rename = "p", deserialize_with = "super::pairs::deserialize")]
        pairs: Vec<(Bytes, Bytes)>,
        /// Start of the next part, or its end if the order is descending; `None` if the range ended.
        #[serde(rename = "n", default, skip_serializing_if = "Option::is_none")]
        next: Option<Bytes>,
    },
    /// A part of the locks of a range.
    #[serde(rename = "ls")]
    Locks {
        /// Locks, ascending by key.
        #[serde(rename = "l")]
        locks: Vec<LockInfo>,
        /// Start of the next part; `None` if the range ended.
        #[serde(rename = "n", default, skip_serializing_if = "Option::is_none")]
        next: Option<Bytes>,
    },
    /// The lock and the versions of a key.
    #[serde(rename = "mv")]
    Versions(Versions),
    /// The keys are locked, or the transaction is committed.
    #[serde(rename = "pw")]
    Prewritten {
        /// Of an asynchronous commit, the earliest timestamp at which it may be committed: it is committed at
        /// the largest one of all its requests. `None` if it needs its second phase.
        #[serde(rename = "m", default, skip_serializing_if = "Option::is_none")]
        min_commit_ts: Option<Timestamp>,
        /// When the transaction was committed, if it is: in one phase, or before a repeated request.
        #[serde(rename = "c", default, skip_serializing_if = "Option::is_none")]
        commit_ts: Option<Timestamp>,
    },
    /// Status of a transaction.
    #[serde(rename = "st")]
    Status {
        /// The status.
        #[serde(rename = "s")]
        status: TxnStatus,
        /// Change that the check made.
        #[serde(rename = "a")]
        action: StatusAction,
    },
    /// Locks of an asynchronous commit.
    #[serde(rename = "sl")]
    Secondaries(SecondaryStatus),
    /// Time to live of a transaction in milliseconds since its start timestamp.
    #[serde(rename = "ttl")]
    Ttl(u64),
    /// Start of the part of the range that is left; `None` if nothing is.
    #[serde(rename = "n")]
    Next(Option<Bytes>),
    /// The command failed and changed nothing.
    #[serde(rename = "e")]
    Failed(Vec<KeyError>),
}

impl Response {
    /// Joins the responses to the parts of a request, each with the indexes of its keys among all `count`.
    #[must_use]
    pub fn join<'a>(
        parts: impl IntoIterator<Item = (&'a Response, &'a [usize])>,
        count: usize,
    ) -> Response {
        let (mut errors, mut values, mut whole) = (Vec::new(), vec![None; count], Response::Done);
        for (part, places) in parts {
            match part {
                Response::Failed(some) => errors.extend(some.iter().cloned()),
                Response::Values(some) | Response::Locked { values: some, .. } => {
                    for (place, value) in places.iter().zip(some) {
                        values[*place].clone_from(value);
                    }
                    whole = whole.with(part);
                }
                part => whole = whole.with(part),
            }
        }
        match whole {
            _ if !errors.is_empty() => Response::Failed(errors),
            Response::Values(_) => Response::Values(values),
            Response::Locked { for_update_ts, .. } => Response::Locked { for_update_ts, values },
            whole => whole,
        }
    }

    /// Joins the response to a part of a prewrite or a question for secondary locks with those before it.
    fn with(self, part: &Response) -> Response {
        match (self, part) {
            (
                Response::Prewritten { min_commit_ts: one, commit_ts: is },
                Response::Prewritten { min_commit_ts, commit_ts },
            ) => Response::Prewritten {
                min_commit_ts: one.zip(*min_commit_ts).map(|(one, other)| one.max(other)),
                commit_ts: is.or(*commit_ts),
            },
            (
                Response::Locked { for_update_ts: one, .. },
                Response::Locked { for_update_ts, .. },
            ) => Response::Locked { for_update_ts: one.max(*for_update_ts), values: Vec::new() },
            (Response::Secondaries(one), Response::Secondaries(other)) => {
                Response::Secondaries(match (one, other) {
                    (SecondaryStatus::Locked(mut locks), SecondaryStatus::Locked(more)) => {
                        locks.extend(more.iter().cloned());
                        SecondaryStatus::Locked(locks)
                    }
                    (SecondaryStatus::Locked(_), decided) => decided.clone(),
                    (decided, _) => decided,
                })
            }
            (_, part) => part.clone(),
        }
    }

    /// Returns where the rest of a range begins, if the response tells.
    pub fn next_mut(&mut self) -> Option<&mut Option<Bytes>> {
        match self {
            Response::Pairs { next, .. } | Response::Locks { next, .. } | Response::Next(next) => {
                Some(next)
            }
            _ => None,
        }
    }

    /// Bytes of the keys and values that were read.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Response::Value(value) => value.as_ref().map_or(0, Bytes::len),
            Response::Values(values) | Response::Locked { values, .. } => {
                values.iter().flatten().map(Bytes::len).sum()
            }
            Response::Pairs { pairs, .. } => {
                pairs.iter().map(|(key, value)| key.len() + value.len()).sum()
            }
            Response::Versions(found) => {
                found.versions.iter().filter_map(|it| it.value.as_ref()).map(Bytes::len).sum()
            }
            _ => 0,
        }
    }
}

/// Status of a transaction at its primary key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnStatus {
    /// It is committed.
    #[serde(rename = "c")]
    Committed {
        /// When.
        #[serde(rename = "c")]
        commit_ts: Timestamp,
    },
    /// It was rolled back.
    #[serde(rename = "r")]
    RolledBack,
    /// It is alive, or an asynchronous commit whose other keys decide.
    #[serde(rename = "l")]
    Locked {
        /// The lock of the primary key.
        #[serde(rename = "l")]
        lock: LockInfo,
        /// All other keys of an asynchronous commit.
        #[serde(rename = "k", default, skip_serializing_if = "Vec::is_empty")]
        secondaries: Vec<Bytes>,
    },
}

/// Change that a check of a transaction's status made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatusAction {
    /// Nothing.
    #[serde(rename = "0")]
    None,
    /// The transaction had expired and was rolled back.
    #[serde(rename = "te")]
    TtlExpireRollback,
    /// The key knew nothing of the transaction, which was rolled back.
    #[serde(rename = "lr")]
    LockNotExistRollback,
    /// The transaction will be committed after the caller's timestamp: ignore its locks.
    #[serde(rename = "mp")]
    MinCommitTsPushed,
    /// The expired pessimistic lock of the primary key was removed. The transaction may still go on.
    #[serde(rename = "tp")]
    TtlExpirePessimisticRollback,
    /// The key knew nothing of the transaction, whose pessimistic locks may be removed.
    #[serde(rename = "ln")]
    LockNotExistDoNothing,
}

/// Status of the secondary keys of an asynchronous commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecondaryStatus {
    /// All are locked: with the primary lock, the transaction is committed at the largest
    /// `min_commit_ts`. If one of them is not asynchronous, it has two phases.
    #[serde(rename = "l")]
    Locked(Vec<LockInfo>),
    /// One of them is committed.
    #[serde(rename = "c")]
    Committed {
        /// When.
        #[serde(rename = "c")]
        commit_ts: Timestamp,
    },
    /// One of them is not locked, and cannot be any more: the transaction is rolled back.
    #[serde(rename = "r")]
    RolledBack,
}

/// The lock and the versions of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The lock.
    #[serde(rename = "l", default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<LockInfo>,
    /// The versions, newest first.
    #[serde(rename = "v")]
    pub versions: Vec<Version>,
}

/// Record of what a transaction did to a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// When the transaction was committed; its start timestamp if it was rolled back.
    #[serde(rename = "c")]
    pub commit_ts: Timestamp,
    /// The transaction.
    #[serde(rename = "s")]
    pub start_ts: Timestamp,
    /// Kind of the write.
    #[serde(rename = "t")]
    pub kind: RecordKind,
    /// The value of a [`RecordKind::Put`].
    #[serde(rename = "v", default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Bytes>,
    /// Whether the transaction that began at `commit_ts`, another one, was rolled back.
    #[serde(rename = "r", default)]
    pub has_rollback: bool,
}

/// Kind of a committed write or rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordKind {
    /// Set it.
    #[serde(rename = "p")]
    Put,
    /// Removed it.
    #[serde(rename = "d")]
    Delete,
    /// Locked it only.
    #[serde(rename = "l")]
    Lock,
    /// Nothing: it was rolled back.
    #[serde(rename = "r")]
    Rollback,
}

impl fmt::Display for RecordKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RecordKind::Put => "put",
            RecordKind::Delete => "delete",
            RecordKind::Lock => "lock",
            RecordKind::Rollback => "rollback",
        })
    }
}
