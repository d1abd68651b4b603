//! Keeps the copies of one region current: [`Mirror`].
//!
//! One refresh is in flight at a time, and the next one serves all readers that came meanwhile. The reader that sends it may be
//! interrupted, and then another one takes over.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use client::Timestamp;
use parking_lot::RwLock;
use proto::txn::ReadPoint;
use proto::txn::changes::{Changes, Newest, Position, Query};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::TABLES;
use super::account::Account;
use super::block::Block;
use super::budget::{self, CHANGED_KEY, Cost, REQUEST};
use super::contents::{CachedRead, Contents, Unserved};

/// Maximum cost of the changes that are kept for a block that is being loaded.
const OVERTAKING_MAX: Cost = 1024 * REQUEST;

/// Milliseconds after a refresh for which the write lease stands in for the next one. That bounds the harm of a client that writes
/// rows without a SQL server.
pub(super) const VOUCHED_MS: u64 = 1000;

/// The same while keys are pending, which only a refresh makes readable again.
const VOUCHED_PENDING_MS: u64 = 50;

/// The state that a read must see.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) enum Moment {
    /// A snapshot.
    At(Timestamp),
    /// The newest state. Any refresh with a higher number than this one serves it.
    After(u64),
}

/// The conditions under which a mirror has missed no commit but those whose keys it lists.
#[derive(Clone, Copy)]
pub(super) struct Voucher {
    /// The mirror must have been refreshed for this snapshot.
    pub(super) since: Timestamp,
    /// Its last refresh must have a higher number than this one.
    pub(super) refreshes: u64,
    /// The snapshot of the read, or a recent timestamp.
    pub(super) now: Timestamp,
}

/// The result of a read whose rows are there.
pub(super) enum Found<T> {
    Hit(T),
    /// The write lease would make it a hit, if the read had a timestamp.
    Unconfirmed,
    /// It needs a refresh first.
    Stale,
}

pub(in crate::store) struct Mirror {
    pub(super) range: Range<Bytes>,
    /// The error of its last refresh, if that got no answer.
    pub(super) outage: OnceLock<client::Error>,
    state: RwLock<State>,
    is_refreshing: AtomicBool,
    refreshed: Notify,
    /// The latest snapshot for which a reader has waited.
    wanted: AtomicU64,
    account: Account,
}

struct State {
    contents: Contents,
    /// `None` once the mirror is dropped.
    position: Option<Position>,
    /// The latest timestamp of its refreshes, and the number of the last one.
    settled: Timestamp,
    refresh: u64,
    /// The changes since the load of a block began, with their cost; `None` if there is no load, or it is given up.
    overtaking: Option<(Vec<Newest>, Cost)>,
}

/// The right to refresh a mirror.
pub(super) struct Turn<'a>(&'a Mirror);

impl Moment {
    pub(super) fn snapshot(self) -> Option<Timestamp> {
        if let Moment::At(ts) = self { Some(ts) } else { None }
    }
}

impl Mirror {
    /// Creates a mirror from the answer to a first query.
    pub(super) fn new(
        Changes { range, position, pending, .. }: Changes,
        mut contents: Contents,
        account: Account,
    ) -> Mirror {
        contents.pending = pending;
        let (position, settled) = (Some(position), Timestamp::default());
        Mirror {
            range,
            state: RwLock::new(State { contents, position, settled, refresh: 0, overtaking: None }),
            outage: OnceLock::new(),
            is_refreshing: AtomicBool::new(false),
            refreshed: Notify::new(),
            wanted: AtomicU64::new(0),
            account,
        }
    }

    /// Reads from its blocks. A read that would be unserved even after a refresh does not wait for one.
    pub(super) fn read<R: CachedRead>(
        &self,
        read: &R,
        at: Moment,
        voucher: Option<Voucher>,
    ) -> Result<Found<R::Output>, Unserved> {
        let (state, snapshot) = (self.state.read(), at.snapshot());
        let is_refreshed = state.serves(at);
        let is_vouched = !is_refreshed && voucher.is_some_and(|it| state.honours(it, read));
        if !is_refreshed && !is_vouched && self.account.turns_away(snapshot) {
            return Err(Unserved::Unfit);
        }
        let output = read.run(&state.contents, snapshot.unwrap_or(ReadPoint::LATEST))?;
        if is_refreshed || is_vouched && snapshot.is_some() {
            self.account.note_hit(budget::of_read(R::rows(&output)));
            return Ok(Found::Hit(output));
        }
        Ok(if is_vouched { Found::Unconfirmed } else { Found::Stale })
    }

    /// Whether this server has written a key of a read since the last refresh.
    pub(super) fn lists(&self, read: &impl CachedRead) -> bool {
        read.touches(self.state.read().contents.written().keys())
    }

    /// Lists keys that this server has written, and that a number of refreshes may have missed.
    pub(super) fn note_written(&self, keys: &[Bytes], refreshes: u64) {
        let mut state = self.state.write();
        if state.position.is_some() {
            state.contents.change_written(|it| keys.iter().for_each(|key| it.add(key, refreshes)));
        }
    }

    /// Waits until the caller has to send a refresh for a moment. Returns `None` once that is unnecessary.
    pub(super) async fn await_turn(&self, at: Moment) -> Option<Turn<'_>> {
        if let Moment::At(ts) = at {
            self.wanted.fetch_max(ts.0, Ordering::SeqCst);
        }
        loop {
            let refreshed = self.refreshed.notified();
            if self.needs_no_refresh(at) {
                return None;
            }
            if !self.is_refreshing.swap(true, Ordering::SeqCst) {
                let turn = Turn(self);
                // The other sessions of this round of the event loop share the request.
                if Handle::try_current().is_ok() {
                    tokio::task::yield_now().await;
                }
                return Some(turn);
            }
            refreshed.await;
        }
    }

    fn needs_no_refresh(&self, at: Moment) -> bool {
        let state = self.state.read();
        state.position.is_none() || state.serves(at)
    }

    /// Begins to keep the changes for a block around a key. Returns the range that the block may take.
    pub(super) fn begin_load(&self, key: &Bytes) -> Option<Range<Bytes>> {
        let mut state = self.state.write();
        state.overtaking = state.position.map(|_| (Vec::new(), 0));
        state.contents.gap_around(key)
    }

    /// Ends a load. Its block must have been read at a timestamp that was taken after [`Mirror::begin_load`]: then it has
    /// all commits that the refreshes before that have reported.
    pub(super) fn end_load(&self, block: Option<Block>) {
        let mut state = self.state.write();
        if let Some(((changes, _), block)) = state.overtaking.take().zip(block) {
            // A new mirror pays for all changes of its region before it has enough blocks for hits, so each block earns an advance.
            self.account.earn(budget::of_load(block.bytes()));
            let range = block.range.clone();
            state.contents.insert(block);
            let missed = changes.into_iter().filter(|it| range.contains(&it.key));
            missed.for_each(|row| state.contents.set(row));
        }
    }

    pub(super) fn evict_from(&self, key: &Bytes) -> Bytes {
        self.state.write().contents.evict_from(key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.read().contents.is_empty()
    }

    /// Drops all its rows for good. Returns its balance.
    pub(super) fn close(&self) -> Cost {
        let mut state = self.state.write();
        (state.position, state.overtaking) = (None, None);
        state.contents.clear();
        self.account.balance()
    }
}

impl State {
    fn serves(&self, at: Moment) -> bool {
        match at {
            Moment::At(ts) => ts <= self.settled,
            Moment::After(refreshes) => refreshes < self.refresh,
        }
    }

    /// Whether a voucher stands in for a refresh of the keys of a read.
    fn honours(&self, Voucher { since, refreshes, now }: Voucher, read: &impl CachedRead) -> bool {
        let written = self.contents.written();
        let ms = if self.contents.pending.is_empty() { VOUCHED_MS } else { VOUCHED_PENDING_MS };
        self.serves(Moment::At(since))
            && self.serves(Moment::After(refreshes))
            && now <= self.settled.after_ms(ms)
            && written.is_complete_after(self.refresh)
            && !read.touches(written.keys())
    }
}

impl Turn<'_> {
    /// Returns the query of the refresh, and its timestamp if a reader needs one. That is at least `earliest`.
    pub(super) fn query(&self, earliest: Option<Timestamp>) -> (Query, Option<Timestamp>) {
        let (state, mut query) = (self.0.state.read(), Query::new(TABLES));
        (query.since, query.pending) = (state.position, state.contents.pending.clone());
        let wanted =
            Timestamp(self.0.wanted.load(Ordering::SeqCst)).max(earliest.unwrap_or_default());
        (query, (wanted > state.settled).then_some(wanted))
    }

    /// Applies the answer to refresh `number`. Returns whether the mirror is worth keeping.
    pub(super) fn apply(&self, changes: Changes, ts: Option<Timestamp>, number: u64) -> bool {
        let Changes { position, pending, versions, .. } = changes;
        let bytes = versions.iter().filter_map(|it| it.value.as_ref()).map(Bytes::len).sum();
        let keys = (versions.len() + pending.len()) as Cost;
        let cost = keys * CHANGED_KEY + budget::of_bytes(bytes);
        let state = &mut *self.0.state.write();
        if state.position.is_none() {
            return false;
        }
        if let Some((changes, total)) = &mut state.overtaking {
            changes.extend_from_slice(&versions);
            *total += cost;
        }
        state.overtaking.take_if(|it| it.1 > OVERTAKING_MAX);
        versions.into_iter().for_each(|row| state.contents.set(row));
        state.contents.change_written(|it| it.forget(number));
        (state.contents.pending, state.position, state.refresh) = (pending, Some(position), number);
        state.settled = state.settled.max(ts.unwrap_or_default());
        self.0.account.note_refresh(cost)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.is_refreshing.store(false, Ordering::SeqCst);
        self.0.refreshed.notify_waiters();
    }
}
