//! Resolution of other transactions' locks, and renewal of this client's own.

use std::time::Duration;

use bytes::Bytes;
use proto::scheduler;
use proto::txn::{
    CheckTxnStatus, KeyError, LockInfo, LockKind, ReadPoint, Response, StatusAction, Timestamp,
    TxnStatus, WaitFor, Write,
};
use tokio::sync::oneshot;

use super::async_commit::Decision;
use super::requests::{Transactions, failed, unexpected};
use crate::error::{Error, Result};

/// Longest time for which a request waits for other transactions' locks.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(10);

/// Shortest limit of that time.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// Time to live of locks in milliseconds. A transaction that takes longer renews them.
pub(super) const LOCK_TTL_MS: u64 = 3000;

/// Time in milliseconds after which the scheduler is told again that a transaction still waits.
const WAIT_KNOWN_MS: u64 = 1000;

/// Time in milliseconds for which a request waits in a store's queue before it asks whether the holder is alive.
const TRUST_MS: u64 = 250;

/// Time in milliseconds for which a reader lets a commit validate its reads.
const VALIDATION_MS: u64 = 2000;

/// Maximum number of keys that one request locks, commits or rolls back.
pub(super) const STEP_KEYS: usize = 1024;

/// Minimum number of locks for resolving them in batches per transaction.
const MANY_LOCKS: usize = 16;

/// Returns the `min_commit_ts` by which readers know a commit that validates its reads: the second least that is possible, since
/// TiKV's clients choose the least. A lock that has it by chance costs a reader only a wait.
pub(super) fn validating(start_ts: Timestamp, for_update_ts: Timestamp) -> Timestamp {
    start_ts.max(for_update_ts).next().next()
}

/// State of a transaction, as its primary key shows it.
enum Fate {
    Committed(Timestamp),
    RolledBack,
    /// It will be committed after the timestamp of the reader.
    Later,
    Alive,
    /// The lock is a pessimistic one that has expired, and its transaction has chosen another primary key since.
    Left,
}

/// Backoff of a request that waits for the locks of other transactions.
#[derive(Default)]
pub(super) struct Patience {
    /// The writing transaction; `None` for a read, which blocks no other transaction.
    waiter: Option<Timestamp>,
    /// The lock holder last reported to the scheduler, and the time of that report.
    told: Option<(Timestamp, Timestamp)>,
    /// Timestamp at which it met the first lock.
    since: Option<Timestamp>,
    /// Pauses so far.
    pauses: u32,
    /// Whether the request waits in the queue of a store instead of being sent again and again.
    is_queued: bool,
    /// Time in milliseconds for which the next request waits although nobody has checked the holder.
    trust_ms: Option<u64>,
    /// The holder of the last lock that it met.
    holder: Option<Timestamp>,
    /// Time in milliseconds until a lock that it met expires.
    expires_ms: u64,
    /// Longest wait; `None` means [`WAIT_MAX`].
    limit: Option<Duration>,
    /// See [`Patience::of_reader`].
    lets_validate: bool,
    /// Locks of transactions from before this timestamp count as expired.
    expires_before: Timestamp,
}

impl Patience {
    pub(super) fn new(waiter: Option<Timestamp>) -> Patience {
        Patience { waiter, ..Patience::default() }
    }

    /// Creates the backoff of a write that can wait in a store's lock queue.
    pub(super) fn in_queue(waiter: Timestamp) -> Patience {
        Patience { is_queued: true, ..Patience::new(Some(waiter)) }
    }

    /// Creates the backoff of a plain read, which at first waits for a commit that validates its reads. Pushing that commit
    /// would make it validate again at a later timestamp, so a stream of readers would starve it.
    pub(super) fn of_reader() -> Patience {
        Patience { lets_validate: true, ..Patience::default() }
    }

    /// Creates the backoff of one who rolls back the transactions from before a timestamp, even if they are alive.
    pub(super) fn exhausted(expires_before: Timestamp) -> Patience {
        Patience { expires_before, ..Patience::default() }
    }

    /// Whether a read at `read_ts` has the transaction of a lock commit later, instead of waiting for it.
    fn may_push(&self, lock: &LockInfo, read_ts: Timestamp, now: Timestamp) -> bool {
        let is_validating = lock.min_commit_ts == validating(lock.start_ts, lock.for_update_ts);
        let is_early = self.since.is_none_or(|since| since.ms_until(now) < VALIDATION_MS);
        !(self.lets_validate && is_validating && is_early) || read_ts == ReadPoint::LATEST
    }

    /// Limits the wait. Locks that are met first are resolved in any case: their transactions may have ended.
    pub(super) fn at_most(self, limit: Duration) -> Patience {
        Patience { limit: Some(limit.max(WAIT_MIN)), ..self }
    }

    /// Waits without checking the holders, if no lock has expired, and they are either the first that it meets or have
    /// changed hands since. Most end within moments, and the store reports the wait itself. Returns whether it does so.
    pub(super) fn trust(&mut self, errors: &[KeyError], now: Timestamp) -> bool {
        let fresh_holder = |it: &KeyError| match it {
            KeyError::Locked(lock) if !lock.is_expired(now) => Some(lock.start_ts),
            _ => None,
        };
        let before = std::mem::replace(&mut self.holder, errors.first().and_then(fresh_holder));
        let has_moved = before.zip(self.holder).is_some_and(|(old, new)| old != new);
        self.trust_ms = match self.since {
            _ if self.never_waits() || errors.iter().any(|it| fresh_holder(it).is_none()) => None,
            None => Some(TRUST_MS),
            Some(_) => has_moved.then_some(WAIT_KNOWN_MS),
        };
        // Beyond its limit, the check of the holder reports the timeout.
        self.trust_ms = self.trust_ms.filter(|_| self.check(now).is_ok());
        self.trust_ms.is_some()
    }

    /// Whether it has the least limit, which only lets a commit in progress finish.
    pub(super) fn never_waits(&self) -> bool {
        self.limit == Some(WAIT_MIN)
    }

    /// Returns the time in milliseconds for which a store should let the next request wait. Unless it
    /// [trusts](Patience::trust) the holder, that is 0 until the scheduler knows of the wait, and ends when the lock may
    /// have expired.
    pub(super) fn wait_ms(&mut self) -> u64 {
        let limit_ms = self.limit.unwrap_or(WAIT_MAX).as_millis() as u64;
        match (self.trust_ms, self.told) {
            (Some(trust_ms), _) => trust_ms.min(limit_ms),
            (None, None) => 0,
            (None, Some(_)) => {
                let pause_ms = self.next_pause().as_millis() as u64;
                self.expires_ms.clamp(pause_ms, WAIT_KNOWN_MS).min(limit_ms)
            }
        }
    }

    /// Starts or continues the wait.
    ///
    /// # Errors
    /// [`Error::LockTimeout`] if it has waited too long.
    pub(super) fn check(&mut self, now: Timestamp) -> Result<()> {
        let waited = Duration::from_millis(self.since.get_or_insert(now).ms_until(now));
        let limit = self.limit.unwrap_or(WAIT_MAX);
        if waited < limit { Ok(()) } else { Err(Error::LockTimeout { after: limit }) }
    }

    /// Returns the longest time of the next pause: it doubles from 2 to 100 ms.
    pub(super) fn next_pause(&mut self) -> Duration {
        self.pauses += 1;
        Duration::from_millis(100.min(1 << self.pauses.min(7)))
    }
}

impl Transactions {
    /// Resolves the locks that a write has met, and waits for those of transactions that are alive.
    ///
    /// # Errors
    /// The first of `errors` that is not a lock.
    pub(super) async fn resolve(
        &self,
        errors: Vec<KeyError>,
        patience: &mut Patience,
    ) -> Result<()> {
        match self.resolve_for(&mut ReadPoint::default(), errors, patience).await {
            Err(Error::Conflict { source: KeyError::Deadlock { key, cycle } })
                if Box::pin(self.is_broken(&key, &cycle)).await =>
            {
                patience.check(self.timestamp().await?)?;
                self.cluster.sleep(patience.next_pause()).await;
                Ok(())
            }
            resolved => resolved,
        }
    }

    /// Checks the locks of the cycle that a wait for `key` would close, and returns whether one is gone.
    ///
    /// The scheduler keeps a wait for a while after its
    /// holder has given the key up, and that holder may then wait itself. Such a wait is withdrawn.
    async fn is_broken(&self, key: &Bytes, cycle: &[WaitFor]) -> bool {
        let closing = cycle.first().zip(cycle.last()).map(|(first, last)| WaitFor {
            waiter: last.holder,
            holder: first.waiter,
            key: key.clone(),
        });
        for WaitFor { waiter, holder, key } in cycle.iter().cloned().chain(closing) {
            let found = self.locks(key.clone(), Some([&key, &[0][..]].concat().into()), 1).await;
            if found.is_ok_and(|locks| locks.iter().all(|it| it.start_ts != holder)) {
                self.withdraw_wait(waiter, key).await;
                return true;
            }
        }
        false
    }

    /// Removes an edge from the scheduler's wait-for graph. If that fails, the edge expires.
    pub(super) async fn withdraw_wait(&self, waiter: Timestamp, key: Bytes) {
        let wait = WaitFor::withdrawal(waiter, key);
        drop(self.ask_scheduler(scheduler::Request::Wait(wait)).await);
    }

    /// Resolves the locks that a read has met, or finds out that it can ignore them.
    ///
    /// # Errors
    /// The first of `errors` that is not a lock.
    pub(super) async fn resolve_for(
        &self,
        point: &mut ReadPoint,
        errors: Vec<KeyError>,
        patience: &mut Patience,
    ) -> Result<()> {
        let locks = errors.into_iter().map(|error| match error {
            KeyError::Locked(lock) => Ok(lock),
            error => Err(Error::from(error)),
        });
        let locks = locks.collect::<Result<Vec<LockInfo>>>()?;
        let (mut is_alive, now) = (false, self.timestamp().await?);
        patience.check(now)?;
        let is_pessimistic = |it: &LockInfo| it.kind == LockKind::Pessimistic;
        let is_same = |a: &LockInfo, b: &LockInfo| {
            (a.start_ts, &a.primary, is_pessimistic(a))
                == (b.start_ts, &b.primary, is_pessimistic(b))
        };
        for same in locks.chunk_by(|a, b| locks.len() >= MANY_LOCKS && is_same(a, b)) {
            let (lock, keys) = (&same[0], same.iter().map(|it| it.key.clone()).collect());
            let (key, start_ts) = (lock.key.clone(), lock.start_ts);
            let expires_ms = lock.ttl_ms.saturating_sub(start_ts.ms_until(now));
            let current_ts =
                if start_ts < patience.expires_before { ReadPoint::LATEST } else { now };
            let may_push = patience.may_push(lock, point.ts, now);
            match self.fate(lock, (point.ts, may_push), current_ts).await? {
                Fate::Committed(commit_ts) => {
                    let is_seen = commit_ts <= point.ts;
                    if is_seen { &mut point.committed } else { &mut point.ignored }.push(start_ts);
                    self.step(Write::Commit { keys, start_ts, commit_ts }).await?;
                }
                Fate::RolledBack if !is_pessimistic(lock) => {
                    point.ignored.push(start_ts);
                    self.roll_back(keys, start_ts).await?;
                }
                // A pessimistic lock may name a former primary. Its transaction may still prewrite the key, and commit.
                Fate::RolledBack | Fate::Left => {
                    let for_update_ts =
                        same.iter().fold(start_ts, |ts, it| ts.max(it.for_update_ts));
                    self.step(Write::PessimisticRollback { keys, start_ts, for_update_ts }).await?;
                }
                Fate::Later => point.ignored.push(start_ts),
                // Reporting a wait that does not take place could make another transaction the victim of a deadlock.
                Fate::Alive if patience.never_waits() && lock.kind == LockKind::Pessimistic => {
                    return Err(Error::LockTimeout { after: WAIT_MIN });
                }
                Fate::Alive => {
                    is_alive = true;
                    patience.expires_ms = expires_ms;
                    self.tell_wait(key, start_ts, (patience, now)).await?;
                }
            }
        }
        if !is_alive {
            // The next request must not wait for a further lock that its holder has left.
            patience.told = None;
        } else if !patience.is_queued {
            self.cluster.sleep(patience.next_pause()).await;
        }
        Ok(())
    }

    /// Reports a wait-for edge to the scheduler.
    ///
    /// # Errors
    /// [`KeyError::Deadlock`] if the edge closes a cycle.
    async fn tell_wait(
        &self,
        key: Bytes,
        holder: Timestamp,
        (patience, now): (&mut Patience, Timestamp),
    ) -> Result<()> {
        let is_known = |(known, at): (Timestamp, Timestamp)| {
            known == holder && at.ms_until(now) < WAIT_KNOWN_MS
        };
        let Some(waiter) = patience.waiter.filter(|_| !patience.told.is_some_and(is_known)) else {
            return Ok(());
        };
        let wait = WaitFor { waiter, holder, key: key.clone() };
        match self.ask_scheduler(scheduler::Request::Wait(wait)).await? {
            scheduler::Response::Deadlock(cycle) => Err(KeyError::Deadlock { key, cycle }.into()),
            _ => {
                patience.told = Some((holder, now));
                Ok(())
            }
        }
    }

    /// Checks the status of a lock's transaction at its primary key, rolling it back if it has expired.
    async fn fate(
        &self,
        lock: &LockInfo,
        (read_ts, may_push): (Timestamp, bool),
        current_ts: Timestamp,
    ) -> Result<Fate> {
        let question = CheckTxnStatus {
            primary: lock.primary.clone(),
            start_ts: lock.start_ts,
            caller_ts: if may_push { read_ts } else { Timestamp::default() },
            current_ts,
            rollback_if_absent: lock.is_expired(current_ts),
            ..CheckTxnStatus::default()
        };
        let force_two_phase = CheckTxnStatus { force_two_phase: true, ..question.clone() };
        let mut response = self.step(question.into()).await?;
        if let Response::Status { status: TxnStatus::Locked { lock, secondaries }, .. } = &response
            && lock.is_async
            && lock.is_expired(current_ts)
        {
            let (primary, secondaries) = (Some(lock.clone()), secondaries.clone());
            response = match self.decide(lock.start_ts, primary, secondaries).await? {
                Decision::Committed(commit_ts) => return Ok(Fate::Committed(commit_ts)),
                Decision::RolledBack => return Ok(Fate::RolledBack),
                Decision::TwoPhase => self.step(force_two_phase.into()).await?,
            };
        }
        match response {
            Response::Status { status: TxnStatus::Committed { commit_ts }, .. } => {
                Ok(Fate::Committed(commit_ts))
            }
            Response::Status { status: TxnStatus::RolledBack, .. } => Ok(Fate::RolledBack),
            Response::Status { action: StatusAction::MinCommitTsPushed, .. } => Ok(Fate::Later),
            // Another read has pushed it already.
            Response::Status { status: TxnStatus::Locked { lock, .. }, .. }
                if !may_push && lock.min_commit_ts > read_ts =>
            {
                Ok(Fate::Later)
            }
            Response::Status { .. } => Ok(Fate::Alive),
            // The request that locks its primary may still be in flight.
            Response::Failed(errors) if matches!(errors[..], [KeyError::TxnNotFound { .. }]) => {
                Ok(Fate::Alive)
            }
            Response::Failed(errors)
                if lock.kind == LockKind::Pessimistic
                    && matches!(errors[..], [KeyError::PrimaryMismatch(_)]) =>
            {
                Ok(if lock.is_expired(current_ts) { Fate::Left } else { Fate::Alive })
            }
            // A prewritten lock names the true primary, so a pessimistic one there is from an earlier request.
            Response::Failed(ref errors)
                if let [KeyError::PrimaryMismatch(stale)] = &errors[..]
                    && stale.kind == LockKind::Pessimistic =>
            {
                if stale.is_expired(current_ts) {
                    let LockInfo { start_ts, for_update_ts, .. } = *stale;
                    let keys = vec![stale.key.clone()];
                    self.step(Write::PessimisticRollback { keys, start_ts, for_update_ts }).await?;
                }
                Ok(Fate::Alive)
            }
            Response::Failed(errors) => Err(failed(errors)),
            _ => Err(unexpected()),
        }
    }
}

/// Renews the locks of a transaction until it is dropped.
#[derive(Debug)]
pub(super) struct KeepAlive(
    #[expect(dead_code, reason = "its drop ends the task")] oneshot::Sender<()>,
);

impl KeepAlive {
    /// Runs [`Transactions::renew_locks`] in the background.
    pub(super) fn start(
        txns: &Transactions,
        primary: Bytes,
        start: (Timestamp, Option<Duration>),
    ) -> KeepAlive {
        let (end, ended) = oneshot::channel();
        let txns = txns.clone();
        let cluster = txns.cluster.clone();
        cluster.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                never = txns.renew_locks(&primary, start) => never,
            }
        }));
        KeepAlive(end)
    }
}

impl Transactions {
    /// Renews the locks of a transaction until it is dropped. `begun` is the [clock](super::Cluster::clock) at the start of the
    /// transaction. With it, locks outlast an outage of the scheduler.
    pub(super) async fn renew_locks(
        &self,
        primary: &Bytes,
        (start_ts, begun): (Timestamp, Option<Duration>),
    ) -> ! {
        loop {
            self.cluster.sleep(Duration::from_millis(LOCK_TTL_MS / 3)).await;
            // Most transactions have ended by now, so their futures need no room for this.
            Box::pin(self.renew_once(primary, start_ts, self.time_since(begun))).await;
        }
    }

    async fn renew_once(&self, primary: &Bytes, start_ts: Timestamp, age: Option<Duration>) {
        // The scheduler's time may have jumped, so its timestamp is preferred.
        let age_ms = tokio::select! {
            biased;
            now = self.timestamp() => now.ok().map(|now| start_ts.ms_until(now)),
            () = self.cluster.sleep(Duration::from_millis(LOCK_TTL_MS / 6)), if age.is_some() => None,
        };
        if let Some(age_ms) = age_ms.or(age.map(|it| it.as_millis() as u64)) {
            let (primary, ttl_ms) = (primary.clone(), LOCK_TTL_MS + age_ms);
            // If renewal keeps failing, the locks expire.
            let _ = self.step(Write::Heartbeat { primary, start_ts, ttl_ms }).await;
        }
    }
}
