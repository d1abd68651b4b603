//! The right to be the only server that commits rows: [`WriteLease`].
//!
//! Its holder knows all changes, so its [cache](super::cache) need not ask for them. A busy server claims it if it is free:
//!
//! ```text
//!  record    Absent ── Held ──────────────────────────────── Held, contested ───────────── Ended
//!  holder              claims ── notice ── relies on it, up to LEASE_MS after each check ─┤
//!  another   commits ................... ┤                   wants to commit ── LEASE_MS ── commits
//! ```
//!
//! Each server checks the record together with the version of the catalog, and acts on it at timestamps up to [`LEASE_MS`] later.
//! Only timestamps are compared, so no stall and no clock can make a read stale. A server that never writes leaves the lease alone.
//!
//! Invariant: another server commits in a term only after it has seen the record replaced. So a holder that finds its term
//! unchanged has missed no commit, however long ago it last looked.

mod record;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, Pending, Timestamp, Transaction, Transactions, TxnOptions};
use parking_lot::Mutex;

use super::cache::{Exclusive, RowCache, Writing};
use super::schema::LEASE_MS;
use crate::catalog::WRITER_KEY;
use record::{Record, Term};

/// Milliseconds over which a server counts its reads, to decide whether it is busy.
const SAMPLE_MS: u64 = 250;

/// Pause after a change of the record that the cluster has not executed, as when its disks are full.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct WriteLease {
    cluster: Arc<dyn Cluster>,
    txns: Transactions,
    cache: Arc<RowCache>,
    state: Mutex<State>,
    /// Held while this server changes the record.
    changing: tokio::sync::Mutex<()>,
    /// Held by the one task that does so in the background.
    background: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    /// The newest known record, and a timestamp at which it was current.
    record: Record,
    checked: Timestamp,
    /// The `from` of this server's last claim.
    own: Option<Timestamp>,
    /// The `from` of its term, and the timestamp from which it may rely on that.
    reliable: Option<(Timestamp, Timestamp)>,
    /// The last record with which it has ended the term of another.
    ended: Option<Record>,
    /// The value of `checked` at its last commit.
    last_commit: Option<Timestamp>,
    /// The start of the present count of reads.
    sampled: Timestamp,
}

impl WriteLease {
    pub(super) fn new(cluster: Arc<dyn Cluster>, txns: Transactions, cache: Arc<RowCache>) -> Self {
        let (state, changing, background) = Default::default();
        WriteLease { cluster, txns, cache, state, changing, background }
    }

    /// Records the value that its key has at a timestamp, and returns it decoded.
    pub(super) fn note(&self, stored: Option<Bytes>, ts: Timestamp) -> Record {
        let (record, mut state) = (Record::decode(stored), self.state.lock());
        if state.checked < ts {
            (state.record, state.checked) = (record, ts);
            self.cache.own.set_lease(state.exclusive());
        }
        record
    }

    /// Claims or renews the lease if this server is busy, or objects to a claim that would delay it.
    pub(super) fn tend(self: &Arc<Self>) -> Option<impl Future<Output = ()> + use<>> {
        let mut state = self.state.lock();
        let elapsed_ms = state.sampled.ms_until(state.checked);
        let mut is_busy = false;
        if elapsed_ms >= SAMPLE_MS {
            (state.sampled, is_busy) = (state.checked, self.cache.was_busy(elapsed_ms));
        }
        let is_delayed = |term: Term| state.last_commit.is_some_and(|it| term.would_delay(it));
        let objects = state.of_another().is_some_and(is_delayed);
        let claims = is_busy && state.next_term(state.record, state.checked).is_some();
        drop(state);
        (objects || claims).then(|| self.in_background(objects))?
    }

    /// Objects to the claim or the term of another server, if there is one.
    pub(super) fn object(self: &Arc<Self>) -> Option<impl Future<Output = ()> + use<>> {
        self.state.lock().of_another()?;
        self.in_background(true)
    }

    /// Keeps the commit of a transaction out of the terms of other servers, and after the cached reads that have missed it.
    /// `keys` returns those that it writes, in order; `None` stands for any.
    pub(super) fn admit(
        self: &Arc<Self>,
        txn: &mut Transaction,
        keys: impl FnOnce() -> Option<Vec<Bytes>>,
    ) -> Writing {
        let mut state = self.state.lock();
        let (checked, is_own) = (state.checked, state.reliable.is_some());
        let until = state.last_allowed(state.record, checked);
        state.last_commit = Some(checked);
        drop(state);
        let writing = Writing::begin(&self.cache, is_own.then(keys).flatten(), until);
        let lease = Arc::clone(self);
        let extend =
            move |commit_ts| Box::pin(Arc::clone(&lease).allow(commit_ts)) as Pending<'_, _>;
        txn.commit_between(checked.max(writing.after), until, extend);
        writing
    }

    /// Checks the record at the timestamp of a commit, and returns the last one that is allowed. If that is earlier, this also
    /// ends the term that is in the way.
    async fn allow(self: Arc<Self>, commit_ts: Timestamp) -> client::Result<Timestamp> {
        let record = self.note(self.txns.snapshot(commit_ts).get(WRITER_KEY).await?, commit_ts);
        let until = self.state.lock().last_allowed(record, commit_ts);
        if until < commit_ts {
            self.cache.counts.lease_waits.inc();
            unless_overtaken(self.end().await)?;
        }
        Ok(until)
    }

    fn in_background(self: &Arc<Self>, objects: bool) -> Option<impl Future<Output = ()> + use<>> {
        let (lease, turn) = (Arc::clone(self), Arc::clone(&self.background).try_lock_owned().ok()?);
        Some(async move {
            let changed = if objects { lease.end().await } else { lease.claim().await };
            if unless_overtaken(changed).is_err() {
                lease.cluster.sleep(RETRY_PAUSE).await;
            }
            drop(turn);
        })
    }

    /// Claims the lease, or renews it.
    async fn claim(&self) -> client::Result<()> {
        let _changing = self.changing.lock().await;
        let (txn, record) = self.read().await?;
        let term = {
            let mut state = self.state.lock();
            let Some(term) = state.next_term(record, txn.start_ts()) else { return Ok(()) };
            state.own = Some(term.from);
            term
        };
        replace(txn, Record::Held(term)).await.map(drop)
    }

    /// Ends the term of another server, if there is one.
    async fn end(&self) -> client::Result<()> {
        let _changing = self.changing.lock().await;
        let (txn, record) = self.read().await?;
        let Some(term) = self.state.lock().foreign(record) else { return Ok(()) };
        if term.until < txn.start_ts() {
            // A full disk still allows a delete.
            return self.finish(txn, Record::Absent).await;
        }
        let contested = Record::Held(Term { is_contested: true, ..term });
        let seen = if term.is_contested { txn.start_ts() } else { replace(txn, contested).await? };
        // The holder relies only on checks within its term.
        if term.from <= seen {
            self.sleep_past(seen.after_ms(LEASE_MS).min(term.until)).await?;
        }
        let (txn, record) = self.read().await?;
        if record != contested {
            return Ok(());
        }
        let ended = term.ended(txn.start_ts());
        self.state.lock().ended = Some(ended);
        self.finish(txn, ended).await
    }

    /// Replaces the record, and checks it again, so that this server's next commits take one phase.
    async fn finish(&self, txn: Transaction, record: Record) -> client::Result<()> {
        replace(txn, record).await?;
        self.read().await.map(drop)
    }

    async fn sleep_past(&self, end: Timestamp) -> client::Result<()> {
        loop {
            let now = self.txns.timestamp().await?;
            if end < now {
                return Ok(());
            }
            self.cluster.sleep(Duration::from_millis(now.ms_until(end) + 5)).await;
        }
    }

    /// Begins a transaction, and returns it with the record.
    async fn read(&self) -> client::Result<(Transaction, Record)> {
        let txn = self.txns.begin_with(TxnOptions::default()).await?;
        let record = self.note(txn.get(WRITER_KEY).await?, txn.start_ts());
        Ok((txn, record))
    }
}

impl State {
    /// Returns the term of a record, if it is that of another server.
    fn foreign(&self, record: Record) -> Option<Term> {
        let Record::Held(term) = record else { return None };
        (self.own != Some(term.from)).then_some(term)
    }

    fn of_another(&self) -> Option<Term> {
        self.foreign(self.record)
    }

    /// Returns the term of a record, if it is that of this server and nobody contests it.
    fn undisputed(&self, record: Record) -> Option<Term> {
        let Record::Held(term) = record else { return None };
        (self.own == Some(term.from) && !term.is_contested).then_some(term)
    }

    /// Returns the term with which this server may replace a record now.
    fn next_term(&self, record: Record, now: Timestamp) -> Option<Term> {
        match self.undisputed(record) {
            Some(term) => term.renewed(now),
            None => record.claimed(now, self.ended == Some(record)),
        }
    }

    /// Returns the last timestamp at which this server may commit after it has checked a record.
    fn last_allowed(&self, record: Record, checked: Timestamp) -> Timestamp {
        let expiry = checked.after_ms(LEASE_MS);
        self.foreign(record).map_or(expiry, |it| expiry.min(Timestamp(it.from.0.saturating_sub(1))))
    }

    /// Returns the timestamps at which only this server commits, after a new check.
    fn exclusive(&mut self) -> Option<Exclusive> {
        let (known, checked) = (self.reliable.take(), self.checked);
        let (term, expiry) = (self.undisputed(self.record)?, checked.after_ms(LEASE_MS));
        // Others may have checked the record just before the claim was committed.
        let first = (term.from, term.from.max(expiry.next()));
        let (_, from) =
            *self.reliable.insert(known.filter(|it| it.0 == term.from).unwrap_or(first));
        let until = term.until.min(expiry);
        (from..=until).contains(&checked).then_some(Exclusive { from, checked, until })
    }
}

async fn replace(mut txn: Transaction, record: Record) -> client::Result<Timestamp> {
    match record.encode() {
        Some(stored) => txn.put(WRITER_KEY, stored),
        None => txn.delete(WRITER_KEY),
    }
    txn.commit().await
}

/// Drops the error of a change that another server has got ahead of.
fn unless_overtaken(changed: client::Result<()>) -> client::Result<()> {
    changed
        .or_else(|it| if matches!(it, client::Error::Conflict { .. }) { Ok(()) } else { Err(it) })
}
