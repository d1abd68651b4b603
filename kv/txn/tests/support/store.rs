//! A replica of one region, in memory: commands go through their encoding and the engine.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Durability, Engine, Memory, Range, View};
use proto::txn::{
    CheckTxnStatus, KeyError, LockInfo, Mutation, Op, PessimisticLock, Prewrite, Read, ReadPoint,
    RecordKind, Response, StatusAction, Timestamp, TxnStatus, Version, Versions, Write,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use txn::{Command, Executed, Lock, MvccTxn, Reader, Record, execute, read};

/// The engine of a replica, and what its leader knows.
pub struct Store {
    engine: Arc<dyn Engine>,
    /// The largest timestamp at which anybody has read.
    pub max_read_ts: Option<Timestamp>,
}

pub fn ts(number: u64) -> Timestamp {
    Timestamp(number)
}

pub fn b(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn keys(keys: &[&str]) -> Vec<Bytes> {
    keys.iter().map(|key| b(key)).collect()
}

pub fn text(value: Option<Bytes>) -> Option<String> {
    value.map(|value| String::from_utf8(value.to_vec()).unwrap())
}

pub fn mutation(key: &str, op: Op) -> Mutation {
    Mutation { key: b(key), op, is_locked: false, assertion: None }
}

pub fn put(key: &str, value: &str) -> Mutation {
    mutation(key, Op::Put(b(value)))
}

pub fn delete(key: &str) -> Mutation {
    mutation(key, Op::Delete)
}

/// A prewrite with two phases, whose first key is the primary one.
pub fn prewrite(start_ts: u64, mutations: Vec<Mutation>) -> Prewrite {
    let primary = mutations.first().map(|it| it.key.clone()).unwrap_or_default();
    let start_ts = ts(start_ts);
    Prewrite { mutations, primary, start_ts, ttl_ms: 1000, ..Prewrite::default() }
}

/// A pessimistic lock request whose first key is the primary one.
pub fn lock(start_ts: u64, for_update_ts: u64, names: &[&str]) -> PessimisticLock {
    PessimisticLock {
        keys: keys(names),
        primary: b(names[0]),
        start_ts: ts(start_ts),
        ttl_ms: 1000,
        for_update_ts: ts(for_update_ts),
        ..PessimisticLock::default()
    }
}

/// A put of a key on which the transaction holds a pessimistic lock.
pub fn locked(key: &str, value: &str) -> Mutation {
    Mutation { is_locked: true, ..put(key, value) }
}

pub fn commit(start_ts: u64, commit_ts: u64, names: &[&str]) -> Write {
    Write::Commit { keys: keys(names), start_ts: ts(start_ts), commit_ts: ts(commit_ts) }
}

pub fn rollback(start_ts: u64, names: &[&str]) -> Write {
    Write::Rollback { keys: keys(names), start_ts: ts(start_ts) }
}

/// Builds a transaction status check at `now_ms`, from a caller that is not a reader.
pub fn status(primary: &str, start_ts: Timestamp, now_ms: u64) -> CheckTxnStatus {
    CheckTxnStatus {
        primary: b(primary),
        start_ts,
        current_ts: Timestamp::of_ms(now_ms),
        rollback_if_absent: true,
        ..CheckTxnStatus::default()
    }
}

pub const PREWRITTEN: Response = Response::Prewritten { min_commit_ts: None, commit_ts: None };

pub fn rolled_back(action: StatusAction) -> Response {
    Response::Status { status: TxnStatus::RolledBack, action }
}

/// Encodes a message and decodes it again, as a connection does.
fn send<T: Serialize + DeserializeOwned + PartialEq + Debug>(message: &T) -> T {
    let arrived = rmp_serde::from_slice(&rmp_serde::to_vec_named(message).unwrap()).unwrap();
    assert_eq!(*message, arrived);
    arrived
}

impl Default for Store {
    fn default() -> Store {
        Store::new()
    }
}

impl Store {
    pub fn new() -> Store {
        Store::on(Arc::new(Memory::new()))
    }

    pub fn on(engine: Arc<dyn Engine>) -> Store {
        Store { engine, max_read_ts: Some(ts(0)) }
    }

    pub fn view(&self) -> Arc<dyn View> {
        self.engine.view().unwrap()
    }

    pub fn apply(&self, batch: Batch) {
        self.engine.write(batch, Durability::Never).unwrap();
    }

    /// Executes a command without applying it.
    pub fn execute(&self, write: impl Into<Write>) -> Executed {
        let command = Command { write: write.into(), max_read_ts: self.max_read_ts };
        let logged = command.encode();
        assert_eq!(Command::decode(&logged), Some(command));
        execute(&*self.view(), &Command::decode(&logged).unwrap()).unwrap()
    }

    pub fn run(&mut self, write: impl Into<Write>) -> Response {
        let Executed { batch, response } = self.execute(write);
        self.apply(batch);
        send(&response)
    }

    /// Executes a command that must succeed.
    #[track_caller]
    pub fn must(&mut self, write: impl Into<Write>) -> Response {
        let response = self.run(write);
        assert!(
            !matches!(response, Response::Failed(_)),
            "expected the command to succeed, got {response:?}"
        );
        response
    }

    /// Executes a command that must fail at one key and change nothing.
    #[track_caller]
    pub fn error(&self, write: impl Into<Write>) -> KeyError {
        let Executed { batch, response } = self.execute(write);
        let error = only_error(response);
        assert!(batch.is_empty(), "a failed command must change nothing; it failed with {error:?}");
        error
    }

    pub fn read(&self, request: &Read) -> Response {
        send(&read(&*self.view(), &send(request)).unwrap())
    }

    /// Reads a key that is not locked.
    #[track_caller]
    pub fn get(&self, key: &str, at: u64) -> Option<String> {
        match self.read(&Read::Get { key: b(key), point: ReadPoint::at(ts(at)) }) {
            Response::Value(value) => text(value),
            other => panic!("no lock should stop a read of {key} at {at}, but got {other:?}"),
        }
    }

    /// Reads a key that is locked.
    #[track_caller]
    pub fn get_locked(&self, key: &str, at: u64) -> LockInfo {
        let point = ReadPoint::at(ts(at));
        match only_error(self.read(&Read::Get { key: b(key), point })) {
            KeyError::Locked(lock) => lock,
            other => {
                panic!("a read of {key} at {at} should stop at a lock, but failed with {other}")
            }
        }
    }

    pub fn versions(&self, key: &str) -> Versions {
        match self.read(&Read::Versions { key: b(key) }) {
            Response::Versions(versions) => versions,
            other => panic!("{other:?}"),
        }
    }

    /// The records of a key, newest first: commit timestamp, start timestamp and kind.
    pub fn records(&self, key: &str) -> Vec<(u64, u64, RecordKind)> {
        let record = |it: Version| (it.commit_ts.0, it.start_ts.0, it.kind);
        self.versions(key).versions.into_iter().map(record).collect()
    }

    pub fn is_locked(&self, key: &str) -> bool {
        self.versions(key).lock.is_some()
    }

    /// Returns the lock of a key as it is stored.
    #[track_caller]
    pub fn stored_lock(&self, key: &str) -> Lock {
        let lock = Reader::new(&*self.view()).lock(key.as_bytes()).unwrap();
        let Some(lock) = lock else { panic!("expected a lock on {key}, but it has none") };
        lock
    }

    /// The number of values that are stored apart from locks and records.
    pub fn long_values(&self) -> usize {
        self.view().keys(Cf::Default, Range::all(), Direction::Forward).count()
    }

    /// Lets a transaction set or remove a key, without the commands.
    pub fn write(&mut self, key: &str, start_ts: u64, commit_ts: u64, value: Option<&str>) {
        let view = self.view();
        let mut txn = MvccTxn::new(&*view, ts(start_ts));
        let record = match value {
            None => Record::new(RecordKind::Delete, ts(start_ts)),
            Some(value) => {
                let short_value = txn.put_value(key.as_bytes(), &b(value));
                Record { short_value, ..Record::new(RecordKind::Put, ts(start_ts)) }
            }
        };
        txn.put_record(key.as_bytes(), ts(commit_ts), record).unwrap();
        self.apply(txn.into_batch());
    }
}

/// The only error of a response.
#[track_caller]
pub fn only_error(response: Response) -> KeyError {
    match response {
        Response::Failed(mut errors) if errors.len() == 1 => errors.remove(0),
        other => panic!("expected a failure with exactly one key error, got {other:?}"),
    }
}
