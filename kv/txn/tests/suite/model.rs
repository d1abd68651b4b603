//! Random transactions against a model of snapshot isolation.
//!
//! A few clients run optimistic and pessimistic transactions with all kinds of commits, a step at a time in
//! random order. Some stop in the middle, others meet their locks and resolve them, old requests arrive again,
//! and garbage is collected. The model is the list of what was committed. In the end
//!
//! - a transaction has changed all its keys at one timestamp or none, as its client was told;
//! - every read saw exactly what was committed at its timestamp or before;
//! - no transaction wrote a key that another had changed since it read the key.
//!
//! `SEED=7` runs one seed, `SEEDS=10000` the first ones.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::txn::{
    CheckTxnStatus, CommitMode, ConflictReason, KeyError, LockInfo, LockKind, Mutation, Op,
    PessimisticLock, Prewrite, Read, ReadPoint, RecordKind, Response, SecondaryStatus,
    StatusAction, Timestamp, TxnStatus, Write,
};

use crate::store::Store;

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const STEPS: usize = 150;

/// A generator of random numbers: splitmix64.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % limit as u64) as usize
    }

    fn is_one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// A transaction of a client.
#[derive(Clone)]
struct Client {
    start_ts: Timestamp,
    for_update_ts: Timestamp,
    is_pessimistic: bool,
    mode: CommitMode,
    ttl_ms: u64,
    /// The new value of each key; the first key is the primary one.
    writes: Vec<(Bytes, Option<Bytes>)>,
    /// Keys that have pessimistic locks.
    locked: usize,
    /// Keys that are prewritten.
    prewritten: usize,
    /// When it can be committed without the scheduler, as far as it is prewritten.
    async_ts: Option<Timestamp>,
    /// The commit timestamp that it got from the scheduler.
    commit_ts: Option<Timestamp>,
    /// When it was committed.
    committed: Option<Timestamp>,
}

/// Committed writes of a key by commit timestamp: the transaction, and the new value.
type Versions = BTreeMap<Timestamp, (Timestamp, Option<Bytes>)>;

struct World {
    random: Random,
    store: Store,
    /// The last timestamp of the scheduler.
    now: Timestamp,
    safe_point: Timestamp,
    clients: Vec<Client>,
    /// Requests that were sent, and may arrive again.
    sent: Vec<Write>,
    /// Timestamp, key and value of each read.
    reads: Vec<(Timestamp, Bytes, Option<Bytes>)>,
    /// All transactions with their keys, and up to which timestamp they had seen each.
    begun: BTreeMap<Timestamp, BTreeMap<Bytes, Timestamp>>,
    /// Outcomes that clients were told: the commit timestamp, or `None` after a rollback.
    told: BTreeMap<Timestamp, Option<Timestamp>>,
    history: BTreeMap<Bytes, Versions>,
}

impl World {
    fn new(seed: u64) -> World {
        World {
            random: Random(seed),
            store: Store::new(),
            now: Timestamp::of_ms(1),
            safe_point: Timestamp(0),
            clients: Vec::new(),
            sent: Vec::new(),
            reads: Vec::new(),
            begun: BTreeMap::new(),
            told: BTreeMap::new(),
            history: BTreeMap::new(),
        }
    }

    /// A new timestamp, as from the scheduler.
    fn timestamp(&mut self) -> Timestamp {
        self.now = self.now.next();
        self.now
    }

    /// A timestamp that is at most so much older than the last one.
    fn past(&mut self, most: usize) -> Timestamp {
        Timestamp(self.now.0 - self.random.below(most) as u64)
    }

    fn let_pass(&mut self, ms: u64) {
        self.now = Timestamp::of_ms(self.now.physical_ms() + ms);
    }

    /// The leader remembers the largest timestamp of all reads, unless it is new.
    fn raise(&mut self, read_ts: Timestamp) {
        let latest = match self.store.max_read_ts {
            None => Some(self.timestamp()),
            Some(latest) => Some(latest.max(read_ts)),
        };
        self.store.max_read_ts = if self.random.is_one_in(20) { None } else { latest };
    }

    fn send(&mut self, write: Write) -> Response {
        self.raise(write.read_ts());
        self.sent.push(write.clone());
        self.store.run(write)
    }

    fn step(&mut self) {
        match self.random.below(12) {
            0 if self.clients.len() < 5 => self.begin(),
            1 => self.read_some(),
            2 if !self.sent.is_empty() => {
                // Requests of transactions before the safe point are too old to arrive.
                let late = self.random.below(self.sent.len());
                let write = self.sent.swap_remove(late);
                if write.start_ts() >= self.safe_point {
                    self.raise(write.read_ts());
                    self.store.run(write);
                }
            }
            3 if self.random.is_one_in(8) => self.collect_garbage(),
            4 => self.let_pass(1),
            _ if self.clients.is_empty() => self.begin(),
            _ => {
                let chosen = self.random.below(self.clients.len());
                let client = self.clients.swap_remove(chosen);
                let before = client.clone();
                let after = self.proceed(client);
                match self.random.below(25) {
                    // The client dies.
                    0 => {}
                    // The answer is lost, and the client takes the same step again.
                    1..5 => {
                        if before.committed.is_none() {
                            self.told.remove(&before.start_ts);
                        }
                        self.clients.push(before);
                    }
                    _ => self.clients.extend(after),
                }
            }
        }
    }

    fn begin(&mut self) {
        let start_ts = self.timestamp();
        let mut writes = Vec::new();
        for _ in 0..1 + self.random.below(3) {
            let key = Bytes::from(KEYS[self.random.below(KEYS.len())]);
            // Long values are stored apart from short ones.
            let value = start_ts.0.to_string().repeat([0, 1, 20][self.random.below(3)]);
            let value = (!self.random.is_one_in(4)).then(|| Bytes::from(value));
            if writes.iter().all(|(other, _)| *other != key) {
                writes.push((key, value));
            }
        }
        let keys: Vec<Bytes> = writes.iter().map(|(key, _)| key.clone()).collect();
        let mode = match self.random.below(3) {
            0 => CommitMode::TwoPhase,
            1 => CommitMode::Async { secondaries: keys[1..].to_vec() },
            _ => CommitMode::OnePhase,
        };
        self.begun.insert(start_ts, keys.into_iter().map(|key| (key, start_ts)).collect());
        self.clients.push(Client {
            start_ts,
            for_update_ts: Timestamp(0),
            is_pessimistic: self.random.is_one_in(2),
            mode,
            ttl_ms: self.random.below(5) as u64,
            writes,
            locked: 0,
            prewritten: 0,
            async_ts: Some(Timestamp(0)),
            commit_ts: None,
            committed: None,
        });
    }

    /// Takes the next step of a transaction; returns it unless it ended.
    fn proceed(&mut self, mut client: Client) -> Option<Client> {
        let count = client.writes.len();
        if client.committed.is_some() {
            return self.commit(client);
        }
        if client.is_pessimistic && client.locked < count {
            return self.lock(client);
        }
        if client.prewritten < count {
            return self.prewrite(client);
        }
        if matches!(client.mode, CommitMode::Async { .. }) && client.async_ts.is_some() {
            client.committed = client.async_ts;
            self.told.insert(client.start_ts, client.committed);
            return Some(client);
        }
        self.commit(client)
    }

    fn lock(&mut self, mut client: Client) -> Option<Client> {
        let key = client.writes[client.locked].0.clone();
        let takes_newest = self.random.is_one_in(2);
        let now = self.timestamp();
        let for_update_ts = if takes_newest { client.start_ts } else { now };
        let response = self.send(Write::PessimisticLock(PessimisticLock {
            keys: vec![key.clone()],
            primary: client.writes[0].0.clone(),
            start_ts: client.start_ts,
            ttl_ms: client.ttl_ms,
            for_update_ts,
            returns_values: true,
            only_if_exists: false,
            wait_ms: 0,
            takes_newest,
        }));
        let response = match response {
            Response::Values(values) => Response::Locked { for_update_ts, values },
            other => other,
        };
        match response {
            Response::Locked { for_update_ts, values } => {
                let seen = self.begun.get_mut(&client.start_ts).and_then(|keys| keys.get_mut(&key));
                *seen.expect("it has begun") = for_update_ts;
                self.reads.push((for_update_ts, key, values[0].clone()));
                client.locked += 1;
                client.for_update_ts = client.for_update_ts.max(for_update_ts);
                Some(client)
            }
            Response::Failed(errors) => self.try_again(client, errors),
            other => panic!("{other:?}"),
        }
    }

    fn prewrite(&mut self, mut client: Client) -> Option<Client> {
        let left = client.writes.len() - client.prewritten;
        let is_one_phase = client.mode == CommitMode::OnePhase;
        let size = if is_one_phase { left } else { 1 + self.random.below(left) };
        let mutation = |(key, value): &(Bytes, Option<Bytes>)| Mutation {
            key: key.clone(),
            op: value.clone().map_or(Op::Delete, Op::Put),
            is_locked: client.is_pessimistic,
            assertion: None,
        };
        let part = &client.writes[client.prewritten..][..size];
        let mode = match &client.mode {
            CommitMode::Async { .. } if client.prewritten > 0 => {
                CommitMode::Async { secondaries: vec![] }
            }
            mode => mode.clone(),
        };
        let max_commit_ts = if self.random.is_one_in(4) { Some(self.past(5)) } else { None };
        let response = self.send(Write::Prewrite(Prewrite {
            mutations: part.iter().map(mutation).collect(),
            primary: client.writes[0].0.clone(),
            start_ts: client.start_ts,
            ttl_ms: client.ttl_ms,
            for_update_ts: client.for_update_ts,
            min_commit_ts: Timestamp(0),
            mode,
            max_commit_ts,
        }));
        match response {
            Response::Prewritten { commit_ts: Some(commit_ts), .. } => {
                client.committed = Some(commit_ts);
                self.told.insert(client.start_ts, client.committed);
                client.prewritten = client.writes.len();
                (!is_one_phase).then_some(client)
            }
            Response::Prewritten { min_commit_ts, .. } => {
                client.prewritten += size;
                client.async_ts = client.async_ts.zip(min_commit_ts).map(|(a, b)| a.max(b));
                Some(client)
            }
            Response::Failed(errors) => self.try_again(client, errors),
            other => panic!("{other:?}"),
        }
    }

    /// Commits the primary key, and then the others.
    fn commit(&mut self, mut client: Client) -> Option<Client> {
        let was_committed = client.committed.is_some();
        let Some(commit_ts) = client.committed.or(client.commit_ts) else {
            client.commit_ts = Some(self.timestamp());
            return Some(client);
        };
        let keys = client.writes.iter().map(|(key, _)| key.clone());
        let keys = if was_committed { keys.collect() } else { keys.take(1).collect() };
        let response = self.send(Write::Commit { keys, start_ts: client.start_ts, commit_ts });
        match response {
            Response::Done if was_committed => None,
            Response::Done => {
                client.committed = Some(commit_ts);
                self.told.insert(client.start_ts, client.committed);
                Some(client)
            }
            Response::Failed(errors) if !was_committed => match &errors[0] {
                // A reader was promised a later commit: try a new timestamp.
                KeyError::CommitTsExpired { .. } => Some(Client { commit_ts: None, ..client }),
                KeyError::LockNotFound { .. } => {
                    self.told.insert(client.start_ts, None);
                    None
                }
                other => panic!("{other:?}"),
            },
            other => panic!("transaction {} is committed: {other:?}", client.start_ts),
        }
    }

    /// Resolves locks that stand in the way of a transaction, or rolls it back.
    fn try_again(&mut self, client: Client, errors: Vec<KeyError>) -> Option<Client> {
        let can_go_on = errors.iter().all(|error| match error {
            KeyError::Locked(_) => true,
            KeyError::WriteConflict { reason, .. } => *reason == ConflictReason::Pessimistic,
            KeyError::LockNotFound { .. } => false,
            other => panic!("{other:?}"),
        });
        for error in errors {
            if let KeyError::Locked(lock) = error {
                self.resolve(&lock, Timestamp(0));
            }
        }
        if can_go_on && !self.random.is_one_in(4) {
            return Some(client);
        }
        let keys = client.writes.iter().map(|(key, _)| key.clone()).collect();
        match self.send(Write::Rollback { keys, start_ts: client.start_ts }) {
            Response::Done => drop(self.told.insert(client.start_ts, None)),
            other => panic!("transaction {} was never committed: {other:?}", client.start_ts),
        }
        None
    }

    /// Finds out what became of a lock's transaction, and does the same to the lock. Returns whether a read at
    /// `caller_ts` may ignore the lock.
    fn resolve(&mut self, lock: &LockInfo, caller_ts: Timestamp) -> bool {
        let current_ts = self.timestamp();
        let is_pessimistic = lock.kind == LockKind::Pessimistic;
        let mut question = CheckTxnStatus {
            primary: lock.primary.clone(),
            start_ts: lock.start_ts,
            caller_ts,
            current_ts,
            rollback_if_absent: lock.is_expired(current_ts),
            force_two_phase: false,
            resolves_pessimistic: is_pessimistic,
        };
        let (keys, start_ts) = (vec![lock.key.clone()], lock.start_ts);
        loop {
            let (status, action) = match self.send(Write::CheckTxnStatus(question.clone())) {
                Response::Status { status, action } => (status, action),
                Response::Failed(errors) => match &errors[..] {
                    [KeyError::TxnNotFound { .. }] => return false,
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            };
            let resolved = match status {
                TxnStatus::Committed { commit_ts } if self.random.is_one_in(2) => {
                    self.resolve_range(start_ts, Some(commit_ts))
                }
                TxnStatus::Committed { commit_ts } => {
                    self.send(Write::Commit { keys, start_ts, commit_ts })
                }
                TxnStatus::RolledBack if is_pessimistic => {
                    let for_update_ts = lock.for_update_ts;
                    self.send(Write::PessimisticRollback { keys, start_ts, for_update_ts })
                }
                TxnStatus::RolledBack if self.random.is_one_in(2) => {
                    self.resolve_range(start_ts, None)
                }
                TxnStatus::RolledBack => self.send(Write::Rollback { keys, start_ts }),
                TxnStatus::Locked { lock: primary, secondaries } => {
                    let is_async = primary.is_async && !question.force_two_phase;
                    if is_async && primary.is_expired(current_ts) {
                        if self.resolve_async(&primary, secondaries) {
                            return false;
                        }
                        question.force_two_phase = true;
                        continue;
                    }
                    return action == StatusAction::MinCommitTsPushed;
                }
            };
            assert_eq!(resolved, Response::Done, "{lock:?}");
            return false;
        }
    }

    /// Resolves all locks of a transaction, a part at a time.
    fn resolve_range(&mut self, start_ts: Timestamp, commit_ts: Option<Timestamp>) -> Response {
        let mut start = Bytes::new();
        loop {
            let txns = vec![(start_ts, commit_ts)];
            let limit = 1 + self.random.below(3) as u32;
            match self.send(Write::ResolveLocks { start, end: None, limit, txns }) {
                Response::Next(Some(next)) => start = next,
                Response::Next(None) => return Response::Done,
                other => return other,
            }
        }
    }

    /// Ends an asynchronous commit whose client seems to be dead. False if it has two phases after all.
    fn resolve_async(&mut self, primary: &LockInfo, mut keys: Vec<Bytes>) -> bool {
        let start_ts = primary.start_ts;
        let question = Write::CheckSecondaryLocks { keys: keys.clone(), start_ts };
        let Response::Secondaries(status) = self.send(question) else { panic!() };
        let commit_ts = match status {
            SecondaryStatus::Locked(locks) => {
                if locks.iter().any(|lock| !lock.is_async) {
                    return false;
                }
                let all = locks.iter().map(|lock| lock.min_commit_ts);
                all.chain([primary.min_commit_ts]).max()
            }
            SecondaryStatus::Committed { commit_ts } => Some(commit_ts),
            SecondaryStatus::RolledBack => None,
        };
        keys.push(primary.key.clone());
        let response = self.send(match commit_ts {
            Some(commit_ts) => Write::Commit { keys, start_ts, commit_ts },
            None => Write::Rollback { keys, start_ts },
        });
        assert_eq!(response, Response::Done, "{primary:?}");
        true
    }

    /// Reads some keys at a timestamp, by single reads or a scan.
    fn read_some(&mut self) {
        self.timestamp();
        let ts = self.past(10).max(self.safe_point);
        let mut point = ReadPoint::at(ts);
        for _ in 0..10 {
            let (limit, reverse) = (100, self.random.is_one_in(2));
            let scan = Read::Scan {
                start: Bytes::new(),
                end: None,
                limit,
                reverse,
                keys_only: false,
                point: point.clone(),
            };
            let key = Bytes::from(KEYS[self.random.below(KEYS.len())]);
            let get = Read::Get { key: key.clone(), point: point.clone() };
            let read = if self.random.is_one_in(2) { scan } else { get };
            self.raise(read.read_ts());
            match self.store.read(&read) {
                Response::Value(value) => return self.reads.push((ts, key, value)),
                Response::Pairs { pairs, next: None } => {
                    let pairs: BTreeMap<Bytes, Bytes> = pairs.into_iter().collect();
                    let of = |key: &'static str| {
                        (ts, Bytes::from(key), pairs.get(key.as_bytes()).cloned())
                    };
                    return self.reads.extend(KEYS.map(of));
                }
                Response::Failed(errors) => {
                    for error in errors {
                        let KeyError::Locked(lock) = error else { panic!("{error:?}") };
                        if self.resolve(&lock, ts) {
                            point.ignored.push(lock.start_ts);
                        }
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Removes obsolete versions, as a garbage collector does.
    fn collect_garbage(&mut self) {
        let oldest = self.clients.iter().map(|client| client.start_ts).min();
        let safe_point = oldest.unwrap_or(self.now).min(self.past(20));
        if safe_point <= self.safe_point {
            return;
        }
        self.resolve_all(Timestamp(safe_point.0 - 1));
        self.note_versions();
        // Nothing older than the safe point begins or arrives any more.
        self.safe_point = safe_point;
        let mut start = Bytes::new();
        loop {
            let limit = 1 + self.random.below(10) as u32;
            let write = Write::CollectGarbage { start, end: None, limit, safe_point };
            match self.store.run(write) {
                Response::Next(Some(next)) => start = next,
                Response::Next(None) => return,
                other => panic!("{other:?}"),
            }
        }
    }

    /// Resolves the locks of all transactions up to a timestamp. Time passes until they have expired.
    fn resolve_all(&mut self, max_ts: Timestamp) {
        loop {
            let read = Read::ScanLocks { start: Bytes::new(), end: None, limit: 100, max_ts };
            self.raise(read.read_ts());
            let Response::Locks { locks, .. } = self.store.read(&read) else { panic!() };
            if locks.is_empty() {
                return;
            }
            self.let_pass(5);
            for lock in locks {
                self.resolve(&lock, Timestamp(0));
            }
        }
    }

    /// Adds what is committed to the history, which never changes.
    fn note_versions(&mut self) {
        for key in KEYS {
            let versions = self.history.entry(Bytes::from(key)).or_default();
            for found in self.store.versions(key).versions {
                if matches!(found.kind, RecordKind::Put | RecordKind::Delete) {
                    let version = (found.start_ts, found.value);
                    let before = versions.insert(found.commit_ts, version.clone());
                    assert!(before.is_none_or(|it| it == version), "{key} at {}", found.commit_ts);
                }
            }
        }
    }

    fn check(&self) {
        for (start_ts, keys) in &self.begun {
            let commit_of = |key: &Bytes| {
                let mut versions = self.history[key].iter();
                versions
                    .find(|(_, version)| version.0 == *start_ts)
                    .map(|(commit_ts, _)| *commit_ts)
            };
            let commits: BTreeSet<Option<Timestamp>> = keys.keys().map(commit_of).collect();
            assert_eq!(
                commits.len(),
                1,
                "transaction {start_ts} is committed in part: {commits:?}"
            );
            if let Some(told) = self.told.get(start_ts) {
                assert!(commits.contains(told), "{start_ts}: {commits:?}, and {told:?} was told");
            }
        }
        for (ts, key, value) in &self.reads {
            let seen = self.history[key].range(..=*ts).next_back();
            let expected = seen.and_then(|(_, (_, value))| value.clone());
            assert_eq!(*value, expected, "the read of {key:?} at {ts}");
        }
        for (key, versions) in &self.history {
            for ((before, _), (at, (start_ts, _))) in versions.iter().zip(versions.iter().skip(1)) {
                let seen = self.begun[start_ts][key];
                assert!(seen >= *before, "{key:?}: the update at {before} is lost by that at {at}");
            }
        }
    }
}

/// Prints how to run a seed again if it fails.
struct Replay(u64);

#[expect(clippy::print_stdout, reason = "the output of a test that failed")]
impl Drop for Replay {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("SEED={} cargo test --package tinykv-txn --test suite model", self.0);
        }
    }
}

#[test]
fn histories_are_those_of_snapshot_isolation() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let seeds: Vec<u64> = match number("SEED") {
        Some(seed) => vec![seed],
        None => (0..number("SEEDS").unwrap_or(100)).collect(),
    };
    let mut committed = 0;
    for seed in &seeds {
        let _replay = Replay(*seed);
        let mut world = World::new(*seed);
        for _ in 0..STEPS {
            world.step();
        }
        world.clients.clear();
        world.resolve_all(ReadPoint::LATEST);
        world.note_versions();
        world.check();
        committed += world.told.values().flatten().count();
    }
    assert!(seeds.len() == 1 || committed > 5 * seeds.len(), "only {committed} were committed");
}
