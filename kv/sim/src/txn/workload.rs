//! Workload of transactional clients: appends to lists, transfers of money, and garbage collection.

mod witness;

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use client::{
    Cluster, CommitProtocol, Error, Isolation, Pending, Result, Timestamp, Transaction,
    Transactions, TxnOptions,
};
use proto::Request;
use proto::scheduler::{Request as SchedulerRequest, ServiceSafePoint};

use super::history::{Outcome, Step, Txn};
use crate::network::Place;
use crate::queue::{MILLI, Micros};
pub(super) use witness::await_commit;

/// Keys of the lists that all clients share. They are neighbours, as are those of the accounts.
pub const LISTS: [&str; 4] = ["list0", "list1", "list2", "list3"];
pub(super) const ACCOUNTS: [&str; 4] = ["account0", "account1", "account2", "account3"];

/// Longest time between two transactions, and before the first one of a client that takes a dead one's place.
pub(super) const THINK: Micros = 100 * MILLI;
pub(super) const RESTART: Micros = 2_000 * MILLI;

/// The transactions of all clients.
pub type Log = Arc<Mutex<Vec<Txn>>>;

/// Clock and randomness of a client: simulated, or those of a real process.
pub trait Host: Send + Sync {
    /// Returns the time on a clock that all clients share.
    fn now(&self) -> Micros;

    /// Returns a random number below a limit.
    fn random(&self, limit: u64) -> u64;

    /// Sleeps.
    fn pause(&self, time: Micros) -> Pending<'_, ()>;

    /// Whether the client must begin no further transaction.
    fn is_closing(&self) -> bool;
}

/// A client that runs the workload.
pub struct Program {
    /// Number of the client.
    pub place: Place,
    /// Receiver of its requests.
    pub cluster: Arc<dyn Cluster>,
    /// Its clock and randomness.
    pub host: Arc<dyn Host>,
    /// The history to which it adds its transactions.
    pub log: Log,
    /// Isolation of all transactions; `None` if it differs.
    pub isolation: Option<Isolation>,
}

/// A transaction that is written down as it goes on.
struct Logged<'a> {
    txn: Transaction,
    program: &'a Program,
    /// Its place in the log.
    number: usize,
    steps: Vec<Step>,
    /// It reads keys for update.
    locks: bool,
}

impl Program {
    /// Makes one transaction after the other until the client closes.
    pub async fn run(self, is_first: bool) {
        self.host.pause(self.host.random(if is_first { THINK } else { RESTART })).await;
        while !self.host.is_closing() {
            // Errors are recorded in the log; the next transaction picks new keys.
            let _ = match self.host.random(16) {
                0 => self.collect_garbage().await.map(drop),
                1..10 => self.append().await,
                _ => self.transfer().await,
            };
            self.host.pause(self.host.random(THINK)).await;
        }
    }

    /// Resolves all locks that clients at these places left, and reads all that is stored. A request that its client
    /// has given up may still come and leave a lock, so this goes on until there is none.
    pub async fn finish(self, places: Vec<Place>) {
        while !matches!(self.clear(&places).await, Ok(true)) {
            self.host.pause(THINK).await;
        }
    }

    /// Returns whether no key is locked after all locks were resolved.
    async fn clear(&self, places: &[Place]) -> Result<bool> {
        self.resolve_all(places).await?;
        self.read_all().await
    }

    /// Resolves all locks that clients at these places left.
    pub(crate) async fn resolve_all(&self, places: &[Place]) -> Result<()> {
        let now = self.transactions().timestamp().await?;
        for place in places {
            self.hold(*place, now).await?;
        }
        while self.collect_garbage().await? < now {}
        Ok(())
    }

    /// Removes all versions that are no longer readable.
    async fn collect_garbage(&self) -> Result<Timestamp> {
        let transactions = self.transactions();
        transactions.collect_garbage(transactions.timestamp().await?).await
    }

    async fn read_all(&self) -> Result<bool> {
        let mut txn = self.begin(false).await?;
        for key in LISTS {
            txn.read(key).await?;
        }
        txn.balances().await?;
        txn.commit().await?;
        for key in LISTS.iter().chain(&ACCOUNTS) {
            if self.transactions().versions(*key).await?.lock.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn transactions(&self) -> Transactions {
        Transactions::new(self.cluster.clone())
    }

    /// Holds a safe point for a client's reads until it sets a later one.
    async fn hold(&self, place: Place, safe_point: Timestamp) -> Result<()> {
        let hold = ServiceSafePoint { service: place.to_string(), safe_point, ttl_ms: u64::MAX };
        self.cluster.send(Request::Scheduler(SchedulerRequest::HoldSafePoint(hold))).await.map(drop)
    }

    /// Begins a transaction whose versions are kept until the client begins another one.
    async fn begin(&self, locks: bool) -> Result<Logged<'_>> {
        let logged = self.open(locks).await?;
        self.hold(self.place, logged.txn.start_ts()).await?;
        Ok(logged)
    }

    /// Begins a transaction without a safe point of its own.
    async fn open(&self, locks: bool) -> Result<Logged<'_>> {
        let begin = self.host.now();
        let commit = match self.host.random(4) {
            0 => CommitProtocol::TwoPhase,
            1 => CommitProtocol::Async,
            _ => CommitProtocol::OnePhase,
        };
        let isolation = match self.isolation {
            Some(isolation) => isolation,
            None if self.host.random(2) == 0 => Isolation::Serializable,
            None => Isolation::Snapshot,
        };
        let mut txn = self.transactions().begin_with(TxnOptions { isolation, commit }).await?;
        if locks && self.host.random(2) == 0 {
            txn.allow_memory_locks();
        }
        // A new timestamp as the lower bound of the commit would hide most reads that a leader has forgotten.
        if self.host.random(2) == 0 {
            txn.order_by_start();
        }
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        let (client, outcome, steps) = (self.place, Outcome::Aborted, Vec::new());
        let (is_serializable, end) = (isolation == Isolation::Serializable, Micros::MAX);
        log.push(Txn { client, begin, end, outcome, is_serializable, steps });
        Ok(Logged { txn, program: self, number: log.len() - 1, steps: Vec::new(), locks })
    }

    /// Reads some lists, and appends to some.
    async fn append(&self) -> Result<()> {
        let mut txn = self.begin(self.host.random(3) == 0).await?;
        for _ in 0..=self.host.random(4) {
            let key = LISTS[self.random_place()];
            match self.host.random(8) {
                0..3 => drop(txn.read(key).await?),
                3 if !txn.locks => txn.scan().await?,
                _ => txn.append(key).await?,
            }
        }
        txn.commit_in_public().await
    }

    /// Moves money from one account to another, after a look at all of them.
    async fn transfer(&self) -> Result<()> {
        let mut txn = self.begin(self.host.random(2) == 0).await?;
        if !txn.locks {
            txn.balances().await?;
        }
        let (from, to) = (self.random_place(), self.random_place());
        let amount = i64::try_from(self.host.random(3)).unwrap_or(0);
        for (account, change) in [(from, -amount), (to, amount)] {
            let key = ACCOUNTS[account];
            let balance = balance(txn.get(key).await?.as_ref()) + change;
            match balance {
                0 => txn.txn.delete(key),
                _ => txn.txn.put(key, balance.to_string()),
            }
        }
        if !txn.locks {
            txn.balances().await?;
        }
        txn.commit_in_public().await
    }

    fn random_place(&self) -> usize {
        usize::try_from(self.host.random(4)).unwrap_or(0)
    }
}

impl Logged<'_> {
    async fn get(&mut self, key: &'static str) -> Result<Option<Bytes>> {
        match self.locks {
            true => self.txn.get_for_update(key).await,
            false => self.txn.get(key).await,
        }
    }

    async fn read(&mut self, key: &'static str) -> Result<Option<Bytes>> {
        let value = self.get(key).await?;
        let (key, list) = (key.to_owned(), list(value.as_ref()));
        self.steps.push(Step::Read { key, list });
        Ok(value)
    }

    async fn append(&mut self, key: &'static str) -> Result<()> {
        let list = self.read(key).await?.unwrap_or_default();
        // The number of the transaction, and that of its step.
        let value = self.number as u64 * 100 + self.steps.len() as u64;
        self.steps.push(Step::Append { key: key.to_owned(), value });
        self.txn.put(key, [&list[..], format!("{value},").as_bytes()].concat());
        Ok(())
    }

    /// Reads all lists at once.
    async fn scan(&mut self) -> Result<()> {
        let pairs = self.txn.scan(LISTS[0], Some("listx".into()), 100).await?;
        let of = |key: &str| pairs.iter().find(|(its, _)| its == key).map(|(_, value)| value);
        let reads = LISTS.map(|key| Step::Read { key: key.to_owned(), list: list(of(key)) });
        self.steps.extend(reads);
        Ok(())
    }

    async fn balances(&mut self) -> Result<()> {
        let pairs = self.txn.scan(ACCOUNTS[0], Some("accountx".into()), 100).await?;
        let balances = pairs.iter().map(|(_, value)| balance(Some(value))).collect();
        self.steps.push(Step::Balances(balances));
        Ok(())
    }

    async fn commit(self) -> Result<()> {
        let Logged { txn, program, number, steps, locks } = self;
        let note = |outcome, steps| {
            let mut log = program.log.lock().unwrap_or_else(PoisonError::into_inner);
            let end = program.host.now();
            log[number] = Txn { end, outcome, steps, ..log[number].clone() };
        };
        // If it fails, its locks may have expired, and others have changed what it read under them.
        let is_sure = |step: &Step| !locks || matches!(step, Step::Append { .. });
        let sure: Vec<Step> = steps.iter().filter(|step| is_sure(step)).cloned().collect();
        note(Outcome::Unknown, sure.clone());
        let result = txn.commit().await;
        note(outcome(&result), if result.is_ok() { steps } else { sure });
        result.map(drop)
    }
}

fn outcome(result: &Result<Timestamp>) -> Outcome {
    match result {
        Ok(_) => Outcome::Committed,
        Err(Error::Undetermined { .. }) => Outcome::Unknown,
        Err(_) => Outcome::Aborted,
    }
}

fn balance(value: Option<&Bytes>) -> i64 {
    text(value).parse().unwrap_or(0)
}

fn list(value: Option<&Bytes>) -> Vec<u64> {
    text(value).split_terminator(',').map(|it| it.parse().unwrap_or(u64::MAX)).collect()
}

fn text(value: Option<&Bytes>) -> &str {
    value.and_then(|value| std::str::from_utf8(value).ok()).unwrap_or_default()
}
