//! Writes of the transactional API: the steps of a transaction, and the care for what others left.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Timestamp;

/// A step that changes locks and versions. It may be sent and executed again, which changes nothing more.
///
/// The locks that a dead client left are resolved by the steps that it did not take: once the status of the
/// transaction is known, [`Write::Commit`] or [`Write::Rollback`] of their keys, or [`Write::ResolveLocks`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    /// First phase: locks keys with their new values. Answered by
    /// [`Response::Prewritten`](super::Response::Prewritten).
    #[serde(rename = "pw")]
    Prewrite(Prewrite),
    /// Second phase: makes the new values visible. Answered by [`Response::Done`](super::Response::Done).
    #[serde(rename = "c")]
    Commit {
        /// The keys.
        #[serde(rename = "k")]
        keys: Vec<Bytes>,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// When it is committed.
        #[serde(rename = "c")]
        commit_ts: Timestamp,
    },
    /// Removes the transaction's locks, and prevents later ones. Answered by
    /// [`Response::Done`](super::Response::Done).
    #[serde(rename = "rb")]
    Rollback {
        /// The keys.
        #[serde(rename = "k")]
        keys: Vec<Bytes>,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
    },
    /// Rolls back one key if its lock has expired; fails with [`KeyError::Locked`](super::KeyError::Locked)
    /// otherwise. Answered by [`Response::Done`](super::Response::Done).
    #[serde(rename = "cl")]
    Cleanup {
        /// The key.
        #[serde(rename = "k")]
        key: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// The present time.
        #[serde(rename = "now")]
        current_ts: Timestamp,
    },
    /// Finds out whether a transaction is committed, and rolls it back if it has expired. Answered by
    /// [`Response::Status`](super::Response::Status).
    #[serde(rename = "st")]
    CheckTxnStatus(CheckTxnStatus),
    /// Commits or rolls back all locks of some transactions in a range, a part at a time. Answered by
    /// [`Response::Next`](super::Response::Next).
    #[serde(rename = "rl")]
    ResolveLocks {
        /// The first key.
        #[serde(rename = "s", default)]
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        #[serde(rename = "e", default, skip_serializing_if = "Option::is_none")]
        end: Option<Bytes>,
        /// Maximum number of locks that are looked at, at least 1.
        #[serde(rename = "n")]
        limit: u32,
        /// Transactions, and when each was committed; `None` if it was rolled back.
        #[serde(rename = "t")]
        txns: Vec<(Timestamp, Option<Timestamp>)>,
    },
    /// Extends the life of a transaction. Answered by [`Response::Ttl`](super::Response::Ttl).
    #[serde(rename = "hb")]
    Heartbeat {
        /// The primary key.
        #[serde(rename = "k")]
        primary: Bytes,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// Its time to live in milliseconds since `start_ts`; a smaller one than before has no effect.
        #[serde(rename = "ttl")]
        ttl_ms: u64,
    },
    /// Locks keys before their new values are known. Answered by
    /// [`Response::Values`](super::Response::Values) if values are requested, otherwise by
    /// [`Response::Done`](super::Response::Done).
    #[serde(rename = "pl")]
    PessimisticLock(PessimisticLock),
    /// Removes pessimistic locks; the transaction goes on. Answered by
    /// [`Response::Done`](super::Response::Done).
    #[serde(rename = "pr")]
    PessimisticRollback {
        /// The keys.
        #[serde(rename = "k")]
        keys: Vec<Bytes>,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
        /// Locks that were taken or renewed after this timestamp stay.
        #[serde(rename = "f")]
        for_update_ts: Timestamp,
    },
    /// Checks whether an asynchronous commit has locked all its keys; if not, prevents it from
    /// doing so. Answered by [`Response::Secondaries`](super::Response::Secondaries).
    #[serde(rename = "cs")]
    CheckSecondaryLocks {
        /// The keys beside the primary one.
        #[serde(rename = "k")]
        keys: Vec<Bytes>,
        /// The transaction.
        #[serde(rename = "s")]
        start_ts: Timestamp,
    },
    /// Removes versions that are no longer readable, a part at a time. Locks of transactions that began
    /// before the safe point must be resolved first. Answered by [`Response::Next`](super::Response::Next).
    #[serde(rename = "gc")]
    CollectGarbage {
        /// The first key.
        #[serde(rename = "s", default)]
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        #[serde(rename = "e", default, skip_serializing_if = "Option::is_none")]
        end: Option<Bytes>,
        /// Approximate number of versions that are looked at, at least 1.
        #[serde(rename = "n")]
        limit: u32,
        /// No read uses an earlier timestamp, and no transaction that began earlier continues.
        #[serde(rename = "sp")]
        safe_point: Timestamp,
    },
    /// Removes all keys of a range with their versions and locks, also those in use, a part at a time. Answered
    /// by [`Response::Next`](super::Response::Next).
    #[serde(rename = "dr")]
    DestroyRange {
        /// The first key.
        #[serde(rename = "s", default)]
        start: Bytes,
        /// The key after the last one; `None` means no bound.
        #[serde(rename = "e", default, skip_serializing_if = "Option::is_none")]
        end: Option<Bytes>,
    },
}

/// First phase of a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prewrite {
    /// Changes of keys; the last one of a repeated key counts.
    #[serde(rename = "m")]
    pub mutations: Vec<Mutation>,
    /// The key whose lock decides for all. It is among the mutations of one request of the transaction.
    #[serde(rename = "p")]
    pub primary: Bytes,
    /// Start timestamp, which identifies the transaction.
    #[serde(rename = "s")]
    pub start_ts: Timestamp,
    /// Time to live of the locks in milliseconds since `start_ts`.
    #[serde(rename = "ttl")]
    pub ttl_ms: u64,
    /// The largest timestamp at which the transaction has locked keys; zero if it is optimistic.
    #[serde(rename = "f", default)]
    pub for_update_ts: Timestamp,
    /// The transaction must not be committed at an earlier timestamp.
    #[serde(rename = "c", default)]
    pub min_commit_ts: Timestamp,
    /// Protocol of the commit.
    #[serde(rename = "w", default)]
    pub mode: CommitMode,
    /// The latest commit timestamp that may be chosen without the client. If only a later one is possible,
    /// the transaction needs its second phase.
    #[serde(rename = "x", default, skip_serializing_if = "Option::is_none")]
    pub max_commit_ts: Option<Timestamp>,
}

/// Protocol of a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommitMode {
    /// By the second phase at its primary key.
    #[default]
    #[serde(rename = "2")]
    TwoPhase,
    /// As soon as all its keys are locked; the second phase only tidies up.
    #[serde(rename = "a")]
    Async {
        /// All keys but the primary one, in the request that has it; empty in the others.
        #[serde(rename = "k", default)]
        secondaries: Vec<Bytes>,
    },
    /// At once: all its keys are in this request. If they are in several regions, the commit is asynchronous.
    #[serde(rename = "1")]
    OnePhase,
}

/// Change of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mutation {
    /// The key.
    #[serde(rename = "k")]
    pub key: Bytes,
    /// The change.
    #[serde(rename = "o")]
    pub op: Op,
    /// Whether the transaction has a pessimistic lock on the key, without which it must fail. It fails on a
    /// newer version of any other key.
    #[serde(rename = "l", default)]
    pub is_locked: bool,
    /// Expected state of the key.
    #[serde(rename = "a", default, skip_serializing_if = "Option::is_none")]
    pub assertion: Option<Assertion>,
}

impl Mutation {
    /// Bytes of its key and its value.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let value = match &self.op {
            Op::Put(value) | Op::Insert(value) => value.len(),
            Op::Delete | Op::Lock | Op::CheckNotExists => 0,
        };
        self.key.len() + value
    }
}

/// Kind of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Sets the key; an empty value is a value.
    #[serde(rename = "p")]
    Put(Bytes),
    /// Sets the key, which must not exist.
    #[serde(rename = "i")]
    Insert(Bytes),
    /// Removes the key.
    #[serde(rename = "d")]
    Delete,
    /// Leaves the key as it is, and fails if another transaction changes it meanwhile.
    #[serde(rename = "l")]
    Lock,
    /// Writes nothing; the key must not exist.
    #[serde(rename = "n")]
    CheckNotExists,
}

/// Expected state of a key. A violation means a defect of the client, and is not retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Assertion {
    /// The key exists.
    #[serde(rename = "e")]
    Exists,
    /// The key does not exist.
    #[serde(rename = "n")]
    NotExists,
}

impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Assertion::Exists => "exist",
            Assertion::NotExists => "not exist",
        })
    }
}

/// Question for the status of a transaction, at its primary key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckTxnStatus {
    /// The primary key.
    #[serde(rename = "k")]
    pub primary: Bytes,
    /// The transaction.
    #[serde(rename = "s")]
    pub start_ts: Timestamp,
    /// Timestamp at which the caller reads. A transaction that is alive will be committed after it, so that
    /// the caller can ignore its locks. Zero if the caller does not read.
    #[serde(rename = "c", default)]
    pub caller_ts: Timestamp,
    /// The present time, which decides whether the transaction has expired.
    #[serde(rename = "now")]
    pub current_ts: Timestamp,
    /// Whether to roll back a transaction of which the key knows nothing.
    #[serde(rename = "r", default)]
    pub rollback_if_absent: bool,
    /// Whether to treat an asynchronous commit as one of two phases, since a key of it is locked as such.
    #[serde(rename = "f", default)]
    pub force_two_phase: bool,
    /// Whether the lock that led here is pessimistic: the transaction is not prevented from going on then.
    #[serde(rename = "p", default)]
    pub resolves_pessimistic: bool,
}

/// Request for pessimistic locks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PessimisticLock {
    /// The keys.
    #[serde(rename = "k")]
    pub keys: Vec<Bytes>,
    /// The key whose lock decides for all.
    #[serde(rename = "p")]
    pub primary: Bytes,
    /// The transaction.
    #[serde(rename = "s")]
    pub start_ts: Timestamp,
    /// Time to live of the locks in milliseconds since `start_ts`.
    #[serde(rename = "ttl")]
    pub ttl_ms: u64,
    /// Timestamp at which the transaction reads the keys. A newer version makes the request fail.
    #[serde(rename = "f")]
    pub for_update_ts: Timestamp,
    /// Whether to return the values at `for_update_ts`.
    #[serde(rename = "v", default)]
    pub returns_values: bool,
    /// Whether to lock only keys that exist.
    #[serde(rename = "x", default)]
    pub only_if_exists: bool,
    /// Maximum time in milliseconds that the request waits for a lock of another transaction.
    #[serde(rename = "w", default)]
    pub wait_ms: u64,
    /// Whether a newer version than `for_update_ts` is locked and returned, instead of failing. The response is
    /// [`Response::Locked`](super::Response::Locked). Without `returns_values`, a store may leave out its values if one of them
    /// is longer than 64 KiB divided by the number of keys.
    #[serde(rename = "n", default)]
    pub takes_newest: bool,
}

impl From<Prewrite> for Write {
    fn from(prewrite: Prewrite) -> Write {
        Write::Prewrite(prewrite)
    }
}

impl From<CheckTxnStatus> for Write {
    fn from(question: CheckTxnStatus) -> Write {
        Write::CheckTxnStatus(question)
    }
}

impl From<PessimisticLock> for Write {
    fn from(request: PessimisticLock) -> Write {
        Write::PessimisticLock(request)
    }
}

/// Keys that a request reads or writes. All of them must be in the region that executes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target<'a> {
    /// Single keys, which may repeat.
    Keys(Vec<&'a Bytes>),
    /// All keys from the first one to before the second one; `None` means no bound.
    Range(&'a Bytes, Option<&'a Bytes>),
}

impl Target<'_> {
    /// Bytes of its keys.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Target::Keys(keys) => keys.iter().map(|key| key.len()).sum(),
            Target::Range(start, end) => start.len() + end.map_or(0, |end| end.len()),
        }
    }
}

impl Write {
    /// Bytes of its keys and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Write::Prewrite(it) => it.mutations.iter().map(Mutation::bytes).sum(),
            _ => self.target().bytes(),
        }
    }

    /// Returns the part of it for some of its keys, given by their indexes in [`Write::target`]. A commit in one
    /// phase becomes an asynchronous one.
    #[must_use]
    pub fn part(&self, places: &[usize]) -> Write {
        let mut part = self.clone();
        match &mut part {
            Write::Prewrite(Prewrite { mutations, primary, mode, .. }) => {
                if *mode == CommitMode::OnePhase && places.len() < mutations.len() {
                    *mode = CommitMode::Async { secondaries: secondaries(mutations, primary) };
                }
                *mutations = pick(mutations, places);
                let has_primary = mutations.iter().any(|it| it.key == *primary);
                if let CommitMode::Async { secondaries } = mode
                    && !has_primary
                {
                    secondaries.clear();
                }
            }
            Write::PessimisticLock(PessimisticLock { keys, .. })
            | Write::Commit { keys, .. }
            | Write::Rollback { keys, .. }
            | Write::PessimisticRollback { keys, .. }
            | Write::CheckSecondaryLocks { keys, .. } => *keys = pick(keys, places),
            Write::CheckTxnStatus(_)
            | Write::Cleanup { .. }
            | Write::Heartbeat { .. }
            | Write::ResolveLocks { .. }
            | Write::CollectGarbage { .. }
            | Write::DestroyRange { .. } => {}
        }
        part
    }

    /// Returns the bounds of its range, if it has one.
    pub fn range_mut(&mut self) -> Option<(&mut Bytes, &mut Option<Bytes>)> {
        match self {
            Write::ResolveLocks { start, end, .. }
            | Write::CollectGarbage { start, end, .. }
            | Write::DestroyRange { start, end } => Some((start, end)),
            _ => None,
        }
    }

    /// Returns its keys.
    #[must_use]
    pub fn target(&self) -> Target<'_> {
        match self {
            Write::Prewrite(it) => Target::Keys(it.mutations.iter().map(|it| &it.key).collect()),
            Write::PessimisticLock(PessimisticLock { keys, .. })
            | Write::Commit { keys, .. }
            | Write::Rollback { keys, .. }
            | Write::PessimisticRollback { keys, .. }
            | Write::CheckSecondaryLocks { keys, .. } => Target::Keys(keys.iter().collect()),
            Write::CheckTxnStatus(CheckTxnStatus { primary: key, .. })
            | Write::Cleanup { key, .. }
            | Write::Heartbeat { primary: key, .. } => Target::Keys(vec![key]),
            Write::ResolveLocks { start, end, .. }
            | Write::CollectGarbage { start, end, .. }
            | Write::DestroyRange { start, end } => Target::Range(start, end.as_ref()),
        }
    }

    /// Returns the start timestamp of its transaction; zero if it is none's.
    #[must_use]
    pub fn start_ts(&self) -> Timestamp {
        match self {
            Write::Prewrite(Prewrite { start_ts, .. })
            | Write::CheckTxnStatus(CheckTxnStatus { start_ts, .. })
            | Write::PessimisticLock(PessimisticLock { start_ts, .. })
            | Write::Commit { start_ts, .. }
            | Write::Rollback { start_ts, .. }
            | Write::Cleanup { start_ts, .. }
            | Write::Heartbeat { start_ts, .. }
            | Write::PessimisticRollback { start_ts, .. }
            | Write::CheckSecondaryLocks { start_ts, .. } => *start_ts,
            Write::ResolveLocks { .. }
            | Write::CollectGarbage { .. }
            | Write::DestroyRange { .. } => Timestamp(0),
        }
    }

    /// Returns the timestamp at which it reads; see [`Read::read_ts`](super::Read::read_ts).
    #[must_use]
    pub fn read_ts(&self) -> Timestamp {
        match self {
            Write::Prewrite(prewrite) => prewrite.start_ts,
            Write::PessimisticLock(lock) => lock.for_update_ts,
            _ => Timestamp(0),
        }
    }
}

/// Returns the keys that an asynchronous commit locks beside the primary one.
fn secondaries(mutations: &[Mutation], primary: &Bytes) -> Vec<Bytes> {
    let locked = mutations.iter().filter(|it| it.op != Op::CheckNotExists && it.key != *primary);
    locked.map(|it| it.key.clone()).collect()
}

/// Returns the items at these indexes.
pub(super) fn pick<T: Clone>(items: &[T], places: &[usize]) -> Vec<T> {
    places.iter().map(|place| items[*place].clone()).collect()
}
