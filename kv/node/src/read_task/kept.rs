//! Reads of transactions that bypass the node: [`KeptViews`].
//!
//! A timestamp is *settled* in a region once every transaction that commits there at that timestamp or before has left its
//! commit or its lock in the applied log. Any later view of the region then answers reads at that timestamp, whoever leads
//! and however old the view has become. So the thread that runs a transaction's reads keeps such a view, and serves the
//! following reads from it.
//!
//! ```text
//!  read 1 ──> node: read index ──────────────────> task
//!  read 2 ──> node: the timestamp is settled ────> task with a grant ──> KeptViews::keep
//!  read 3 ──> KeptViews::read ───────────────────> task ──> a lock, or an error? ──> back to the node
//! ```
//!
//! A kept view still shows locks that are gone. Only a successful read is therefore answered from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use engine::View;
use proto::outcome::Time;
use proto::peer::Region;
use proto::txn::{Read as TxnRead, Timestamp};
use raft::Index;
use txn::{Gaps, GapsMoment};

use super::{
    CommandsTask, Grant, ReadOp, ReadResult, ReadTask, ReadTo, Reported, Source, TimedView,
};
use crate::raw::command::{Chunk, Command};
use crate::raw::span::span_of;
use crate::request::{Op, Request};

/// Maximum number of views, and of timestamps for each. A view keeps old versions in the engine.
const VIEWS_MAX: usize = 64;
const TIMESTAMPS_MAX: usize = 1024;

/// The node hears of one read in this many, so that it can still find a hot region.
const SAMPLED_READS: usize = 64;

/// The newest view of each region in which transactions have read repeatedly.
///
/// A driver [clears](KeptViews::clear) it about once a tick, so that the engine can drop old versions.
#[derive(Debug, Default)]
pub struct KeptViews {
    /// By the first key of the region.
    regions: BTreeMap<Bytes, Kept>,
    /// Reads since the last sample.
    unsampled: usize,
}

#[derive(Debug)]
struct Kept {
    newest: Box<Settled>,
    /// The timestamps that are settled in that view.
    timestamps: BTreeSet<Timestamp>,
}

/// A view of a region in which a timestamp is settled.
#[derive(Debug)]
pub(crate) struct Settled {
    pub(crate) ts: Timestamp,
    pub(crate) region: Region,
    /// An index that is applied in the view.
    pub(crate) applied: Index,
    pub(crate) view: GappedView,
    pub(crate) time: Time,
}

/// A view, with the engine's gaps and their moment before it was taken.
#[derive(Debug)]
pub(crate) struct GappedView {
    pub(crate) whole: Arc<dyn View>,
    pub(crate) gaps: Option<(Arc<Gaps>, GapsMoment)>,
}

/// A request that a [`KeptViews`] serves.
#[derive(Debug)]
#[non_exhaustive]
pub struct KeptRead<R> {
    /// The read. It may end with a report, by which the node takes the request over.
    pub task: ReadTask<R>,
    /// A sample of the load, for [`Report::Read`](crate::Report::Read).
    pub sample: Option<ReadResult<R>>,
}

impl KeptViews {
    /// Keeps the view of a task that the node has handed out, if that may serve further reads.
    pub fn keep<R>(&mut self, task: &mut ReadTask<R>) {
        let ReadOp::Commands(CommandsTask { grant, .. }) = &mut task.op else { return };
        let Some(Grant::Settled(new)) = grant.take_if(|it| matches!(it, Grant::Settled(_))) else {
            return;
        };
        let has_room = self.regions.len() < VIEWS_MAX;
        match self.regions.get_mut(&new.region.start) {
            Some(kept) => kept.add(new),
            None if has_room => drop(self.regions.insert(new.region.start.clone(), Kept::new(new))),
            None => {}
        }
    }

    /// Serves a request from a kept view.
    ///
    /// # Errors
    /// The request itself, if it must go to the node. That includes each one that names its region, since its client
    /// relies on region errors.
    #[expect(clippy::result_large_err, reason = "the request comes back, for the node")]
    pub fn read<R>(&mut self, request: Request<R>) -> Result<KeptRead<R>, Request<R>> {
        let chunk = match &request.op {
            Op::Commands(chunk) if request.region.is_none() && !self.is_empty() => chunk,
            _ => return Err(request),
        };
        let Some(ts) = only_snapshot(chunk) else { return Err(request) };
        let keys = span_of(chunk.commands.iter(), &Region::default());
        let kept = self.regions.range::<Bytes, _>(..=&keys.first).next_back().map(|it| it.1);
        let covers = |it: &&Kept| keys.outside(&it.newest.region).is_none();
        let Some(kept) = kept.filter(|it| it.timestamps.contains(&ts)).filter(covers) else {
            return Err(request);
        };
        let Settled { region, view, time, .. } = &*kept.newest;
        self.unsampled = (self.unsampled + 1) % SAMPLED_READS;
        let sample = (self.unsampled == 0).then(|| {
            ReadResult(Reported::Sample { region: region.id, keys, reads: SAMPLED_READS })
        });
        let (chunk, Request { reply, deadline_ticks, .. }) = (Arc::clone(chunk), request);
        let source = Source::View(TimedView { view: view.for_chunk(&chunk), time: *time });
        let to = ReadTo::Tentative { reply, chunk: Arc::clone(&chunk), deadline_ticks };
        let op = ReadOp::Commands(CommandsTask { chunk, source, deadline: None, grant: None });
        Ok(KeptRead { task: ReadTask { to, op }, sample })
    }

    /// Whether it has no view.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.regions.is_empty()
    }

    /// Drops all views.
    pub fn clear(&mut self) {
        self.regions.clear();
    }
}

impl Kept {
    fn new(newest: Box<Settled>) -> Kept {
        Kept { timestamps: [newest.ts].into(), newest }
    }

    /// Adds a timestamp of a region with the same first key. Tasks may arrive in any order.
    fn add(&mut self, new: Box<Settled>) {
        let range = |it: &Settled| (it.region.id, it.region.epoch.version);
        if range(&new) != range(&self.newest) || self.timestamps.len() == TIMESTAMPS_MAX {
            *self = Kept::new(new);
            return;
        }
        self.timestamps.insert(new.ts);
        if new.applied >= self.newest.applied {
            self.newest = new;
        }
    }
}

impl GappedView {
    /// Returns the view for a chunk. If the chunk is a transaction's scan, the view skips deleted keys.
    pub(crate) fn for_chunk(&self, chunk: &Chunk) -> Arc<dyn View> {
        let view = Arc::clone(&self.whole);
        let ([command], Some((gaps, moment))) = (&chunk.commands[..], &self.gaps) else {
            return view;
        };
        match command.txn_read() {
            Some(TxnRead::Scan { point, .. }) => gaps.skip(view, *moment, point.ts),
            _ => view,
        }
    }
}

/// Returns the timestamp of a read whose result depends on nothing later.
pub(crate) fn snapshot_of(command: &Command) -> Option<Timestamp> {
    let read = command.txn_read()?;
    // Clients with signed timestamps ask for the newest state with their largest one.
    let is_fixed = (1..i64::MAX.unsigned_abs()).contains(&read.read_ts().0);
    (is_fixed && !matches!(read, TxnRead::ScanLocks { .. })).then(|| read.read_ts())
}

/// The same for a chunk that consists of one such read.
pub(crate) fn only_snapshot(chunk: &Chunk) -> Option<Timestamp> {
    match &chunk.commands[..] {
        [command] => snapshot_of(command),
        _ => None,
    }
}
