//! Copies of the rows and index entries that a server reads often: [`RowCache`].
//!
//! ```text
//!  plain read ──> in a block? ── yes ──> region refreshed for this snapshot? ── yes ──> key unchanged since? ──> answer
//!                    │ no                   │ no                                            │ no
//!                    │                      └─> ask its leader for the changes, and retry   │
//!                    └─> read from the stores, and now and then load a block <──────────────┘ (without a load)
//! ```
//!
//! The cache returns exactly what the stores would, and relies on no clock. Each region has a [`Mirror`], which follows the
//! [changes](proto::txn::changes) that its leader reports. One such request serves all reads of the region by all sessions that
//! began before it, so a transaction needs one for each region instead of one for each read.
//!
//! The holder of the [write lease](super::write_lease) also skips that request, except for the keys of its [`own`] commits.
//!
//! A [`Budget`], and an [`account`] for each region, limit the work that is spent on copies which save nothing.

mod account;
mod block;
mod budget;
mod contents;
mod load;
mod mirror;
mod own;
mod written;

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use client::{Cluster, Timestamp, Transactions};
use parking_lot::{Mutex, RwLock};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use proto::Response;
use proto::txn::changes::{Changes, Query};
use proto::txn::{Read, ReadPoint};

use crate::codec::key::TEMPORARY_KEYS;
use budget::Budget;
use contents::Unserved;
pub(super) use contents::{CachedRead, Extent};
use load::Load;
pub(super) use mirror::Moment;
use mirror::{Found, Mirror, VOUCHED_MS};
use own::OwnWrites;
pub(super) use own::{Exclusive, Writing};

/// The keys that may be cached: those of tables.
const TABLES: Range<Bytes> = Bytes::from_static(b"t")..Bytes::from_static(TEMPORARY_KEYS);

pub(crate) struct RowCache {
    cluster: Arc<dyn Cluster>,
    txns: Transactions,
    /// Unset if the cache is off.
    budget: OnceLock<Budget>,
    /// By the starts of their ranges, which do not overlap.
    mirrors: RwLock<BTreeMap<Bytes, Arc<Mirror>>>,
    /// The memory of all blocks.
    bytes: Arc<AtomicUsize>,
    /// The number of refreshes that have begun.
    refreshes: AtomicU64,
    /// The number of reads, [also by writers](RowCache::may_serve_writer), since [`RowCache::was_busy`].
    reads: AtomicU64,
    pub(super) own: OwnWrites,
    is_loading: AtomicBool,
    /// The hand of the clock algorithm: the key at which eviction continues.
    hand: Mutex<Bytes>,
    pub(crate) counts: Counts,
}

#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    refreshes: Counter,
    loads: Counter,
    drops: Counter,
    pub(super) lease_waits: Counter,
}

/// The result of a read from the cache.
pub(super) enum Lookup<T> {
    Hit(T),
    /// It may be a hit at a new timestamp, if the write lease covers that.
    Unconfirmed,
    /// It may be a hit after a [refresh](RowCache::refresh).
    Stale(Arc<Mirror>),
    Miss,
    /// A miss, with a load that the caller should run in the background.
    Load(Load),
}

impl RowCache {
    /// Creates a cache that is off.
    pub(super) fn new(cluster: Arc<dyn Cluster>, txns: Transactions) -> RowCache {
        RowCache {
            cluster,
            txns,
            budget: OnceLock::new(),
            mirrors: RwLock::default(),
            bytes: Arc::default(),
            refreshes: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            own: OwnWrites::default(),
            is_loading: AtomicBool::new(false),
            hand: Mutex::default(),
            counts: Counts::default(),
        }
    }

    pub(crate) fn enable(&self, bytes_max: usize) {
        if bytes_max > 0 {
            self.budget.get_or_init(|| Budget::new(bytes_max));
        }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.budget.get().is_some()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether this server held the write lease at its last check.
    pub(crate) fn is_leased(&self) -> bool {
        self.own.lease().is_some()
    }

    /// Whether the reads since the last call, which was some milliseconds ago, are worth the write lease.
    pub(super) fn was_busy(&self, elapsed_ms: u64) -> bool {
        let rate = self.reads.swap(0, Ordering::Relaxed) * 1000 / elapsed_ms;
        self.budget.get().is_some_and(|it| it.is_busy(rate))
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        let Counts { hits, misses, refreshes, loads, drops, lease_waits } = &self.counts;
        for (name, help, counter) in [
            ("hits", "Reads that the row cache has answered", hits),
            ("misses", "Reads that it has left to the stores", misses),
            ("refreshes", "Its requests for the changes of a region", refreshes),
            ("loads", "Blocks of rows that it has loaded", loads),
            ("drops", "Regions of which it has dropped all rows", drops),
            (
                "lease_waits",
                "Commits that have had to end another server's write lease",
                lease_waits,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
        registry.register("bytes", "Its memory", ConstGauge::new(self.bytes() as u64));
        let is_leased = ConstGauge::new(u64::from(self.is_leased()));
        registry.register("leased", "1 while this server holds the write lease", is_leased);
    }

    /// Returns the moment for a read of the newest state.
    pub(super) fn now(&self) -> Moment {
        Moment::After(self.refreshes.load(Ordering::SeqCst))
    }

    /// Whether a read of a writing statement may be a hit. That has a snapshot of its own, so it would need a refresh of its own
    /// too, unless the write lease covers its keys.
    pub(super) fn may_serve_writer(&self, read: &impl CachedRead, at: Moment) -> bool {
        let is_written = || self.mirror_at(read.first()?).map(|it| it.lists(read));
        let may_serve = self.own.vouch(read, at).is_some() && is_written() != Some(true);
        self.reads.fetch_add((!may_serve).into(), Ordering::Relaxed);
        may_serve
    }

    /// Whether the write lease shows that no other server has written a key between a recent read and `now`. That counts as a read.
    pub(super) fn is_unchanged(&self, key: &Bytes, read_at: Timestamp, now: Timestamp) -> bool {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let voucher = self.own.vouch(&std::slice::from_ref(key), Moment::At(now));
        voucher.is_some_and(|it| it.since <= read_at) && now <= read_at.after_ms(VOUCHED_MS)
    }

    pub(super) fn read<R: CachedRead>(self: &Arc<Self>, read: &R, at: Moment) -> Lookup<R::Output> {
        let (Some(budget), Some(first)) = (self.budget.get(), read.first()) else {
            return Lookup::Miss;
        };
        self.reads.fetch_add(1, Ordering::Relaxed);
        let unserved = match self.mirror_at(first) {
            None => Unserved::absent(first),
            Some(mirror) => match mirror.read(read, at, self.own.vouch(read, at)) {
                Ok(Found::Hit(output)) => {
                    self.counts.hits.inc();
                    budget.note_hit();
                    return Lookup::Hit(output);
                }
                Ok(Found::Unconfirmed) => return Lookup::Unconfirmed,
                Ok(Found::Stale) => return Lookup::Stale(mirror),
                Err(unserved) => unserved,
            },
        };
        if matches!(&unserved, Unserved::Absent(key) if !TABLES.contains(key)) {
            return Lookup::Miss;
        }
        self.counts.misses.inc();
        match unserved {
            Unserved::Absent(key) if budget.note_miss() => {
                Load::begin(self, key).map_or(Lookup::Miss, Lookup::Load)
            }
            _ => Lookup::Miss,
        }
    }

    /// Waits until a mirror serves a moment, or is dropped. Fails if its region has not answered in time: the caller's own read
    /// would wait as long again.
    pub(super) async fn refresh(&self, mirror: &Arc<Mirror>, at: Moment) -> client::Result<()> {
        if let Some(turn) = mirror.await_turn(at).await {
            let number = self.refreshes.fetch_add(1, Ordering::SeqCst) + 1;
            let (query, ts) = turn.query(self.own.lease().map(|it| it.checked));
            let answer = self.ask(&mirror.range.start, &query, ts).await;
            let changes = answer.unwrap_or_else(|error| {
                mirror.outage.get_or_init(|| error);
                None
            });
            if !changes.is_some_and(|changes| turn.apply(changes, ts, number)) {
                self.remove(mirror);
            }
            drop(turn);
            self.evict();
        }
        mirror.outage.get().cloned().map_or(Ok(()), Err)
    }

    /// Lists the sorted keys of a commit that has ended in their mirrors. Returns the number of refreshes that may have missed it.
    fn note_written(&self, mut keys: &[Bytes]) -> u64 {
        let refreshes = self.refreshes.load(Ordering::SeqCst);
        while let [first, later @ ..] = keys {
            keys = match self.mirror_at(Bound::Included(first)) {
                Some(mirror) => {
                    let (own, rest) =
                        keys.split_at(keys.partition_point(|it| *it < mirror.range.end));
                    mirror.note_written(own, refreshes);
                    rest
                }
                None => later,
            };
        }
        refreshes
    }

    /// Sends a query to the leader of a key. Returns `None` if the store does not tell the changes.
    async fn ask(
        &self,
        key: &Bytes,
        query: &Query,
        ts: Option<Timestamp>,
    ) -> client::Result<Option<Changes>> {
        self.counts.refreshes.inc();
        let (start, end) = (key.clone(), Some([key, &[0][..]].concat().into()));
        let point = ReadPoint::at(ts.unwrap_or(ReadPoint::LATEST));
        let scan = Read::Scan { start, end, limit: 1, reverse: false, keys_only: true, point };
        match self.cluster.send_with(scan, query.to_program()).await {
            Ok(Response::Txn(response)) => Ok(Changes::of_response(&response)),
            Ok(_) | Err(client::Error::Rejected(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the mirror that contains an included key, or the keys just before an excluded one.
    fn mirror_at(&self, bound: Bound<&Bytes>) -> Option<Arc<Mirror>> {
        let mirrors = self.mirrors.read();
        let (_, mirror) = mirrors.range::<Bytes, _>((Bound::Unbounded, bound)).next_back()?;
        block::reaches(&mirror.range.end, bound).then(|| mirror.clone())
    }

    /// Adds a mirror in place of those that it overlaps, whose regions have changed.
    fn insert(&self, mirror: Arc<Mirror>) {
        let (mut mirrors, Range { start, end }) = (self.mirrors.write(), &mirror.range);
        let overlapped = mirrors.extract_if(..end.clone(), |_, it| start < &it.range.end);
        overlapped.for_each(|(_, it)| self.close(&it));
        mirrors.insert(start.clone(), mirror);
    }

    fn remove(&self, mirror: &Arc<Mirror>) {
        let start = &mirror.range.start;
        let mut mirrors = self.mirrors.write();
        if mirrors.get(start).is_some_and(|it| Arc::ptr_eq(it, mirror)) {
            mirrors.remove(start);
            drop(mirrors);
            self.close(mirror);
        }
    }

    fn close(&self, mirror: &Mirror) {
        self.counts.drops.inc();
        let balance = mirror.close();
        self.budget.get().into_iter().for_each(|it| it.spend(-balance.min(0)));
    }

    /// Drops blocks that were not read since the last round of the hand, until the others fit.
    fn evict(&self) {
        let is_full = || self.budget.get().is_some_and(|it| self.bytes() > it.bytes_max);
        let Some(mut hand) = is_full().then(|| self.hand.try_lock()).flatten() else { return };
        // Other threads could keep marking the blocks of a tiny cache.
        let mut rounds = 0;
        while is_full() && rounds < 3 {
            let mirror = self.mirror_at(Bound::Included(&hand)).or_else(|| {
                let mirrors = self.mirrors.read();
                let next = mirrors.range(hand.clone()..).next();
                rounds += usize::from(next.is_none());
                next.or(mirrors.first_key_value()).map(|it| it.1.clone())
            });
            let Some(mirror) = mirror else { return };
            let from = if mirror.range.contains(&*hand) { &hand } else { &mirror.range.start };
            *hand = mirror.evict_from(from);
            if mirror.is_empty() {
                self.remove(&mirror);
            }
        }
    }
}
