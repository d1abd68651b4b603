//! The schedule of garbage collection: [`Collector`].
//!
//! A collection is due every `gc_keep_ms`, and reaches up to the time of the previous one. That period is measured in
//! ticks, so a wall clock that jumps ahead ends no young transaction, and one that jumps back stalls nothing.

use std::collections::BTreeMap;

use proto::scheduler::Timestamp;

use crate::error::Error;
use crate::timestamps::Timestamps;

/// Time for which an open transaction is remembered, unless it is reported again.
const READER_MS: u64 = 30_000;

/// Longest time for which a transaction holds collection back.
const WAIT_MS_MAX: u64 = 24 * 3_600_000;

const READERS_MAX: usize = 100_000;

/// Time after which a collection that has not ended counts as stalled.
const RUN_MS_MAX: u64 = 3_600_000;

/// The collections of one leadership.
#[derive(Debug)]
pub(crate) struct Collector {
    period: Period,
    /// Open transactions by their start, with the times of their first and last report.
    readers: BTreeMap<Timestamp, (u64, u64)>,
    /// The safe point of the oldest collection that has not ended, and when it began.
    running: Option<(Timestamp, u64)>,
    /// Why the last collection fell short.
    failure: Option<String>,
}

/// The beginning of a period: in ticks, by the wall clock, and the last timestamp before it.
#[derive(Debug)]
struct Period {
    ms: u64,
    clock: Timestamp,
    issued: Timestamp,
}

impl Collector {
    pub(crate) fn new(timestamps: &Timestamps) -> Collector {
        let period = Period { ms: 0, clock: timestamps.now(), issued: timestamps.last() };
        Collector { period, readers: BTreeMap::new(), running: None, failure: None }
    }

    /// Records that a transaction is open. It is refused if collection does not wait for it, so that its client goes on to
    /// report the next oldest one.
    pub(crate) fn hold(
        &mut self,
        start_ts: Timestamp,
        collected: Timestamp,
        now_ms: u64,
    ) -> Result<(), Error> {
        if self.readers.len() >= READERS_MAX {
            self.forget_readers(now_ms);
        }
        if self.readers.len() >= READERS_MAX && !self.readers.contains_key(&start_ts) {
            return Err(Error::not_yet("too many transactions hold garbage collection back"));
        }
        let (since_ms, last_ms) = self.readers.entry(start_ts).or_insert((now_ms, now_ms));
        *last_ms = now_ms;
        match start_ts > collected && now_ms - *since_ms < WAIT_MS_MAX {
            true => Ok(()),
            false => Err(Error::invalid("garbage collection no longer waits for this transaction")),
        }
    }

    /// Returns the safe point of a collection that is due. There is none if no transaction began since `collected`:
    /// then nothing was overwritten, and idle regions stay asleep.
    pub(crate) fn due(
        &mut self,
        timestamps: &Timestamps,
        collected: Timestamp,
        keep_ms: u64,
        now_ms: u64,
    ) -> Option<Timestamp> {
        if keep_ms == 0 || now_ms - self.period.ms < keep_ms {
            return None;
        }
        let next = Period { ms: now_ms, clock: timestamps.now(), issued: timestamps.last() };
        let Period { clock, issued, .. } = std::mem::replace(&mut self.period, next);
        self.forget_readers(now_ms);
        // A transaction from before the safe point has failed already.
        let holds = |(start_ts, (since_ms, _)): &(&Timestamp, &(u64, u64))| {
            **start_ts > collected && now_ms - since_ms < WAIT_MS_MAX
        };
        let oldest = self.readers.iter().find(holds).map_or(u64::MAX, |(ts, _)| ts.0 - 1);
        let by_time = clock.min(timestamps.now().before_ms(keep_ms)).max(issued);
        let safe_point = by_time.min(Timestamp(oldest));
        // A collection that fell short is repeated, although it may have moved the safe point.
        let is_due = safe_point > collected && timestamps.last() > collected
            || self.failure.is_some() && safe_point >= collected;
        is_due.then(|| {
            self.running.get_or_insert((safe_point, now_ms));
            safe_point
        })
    }

    /// Records the end of a collection, with the safe point that it reached.
    pub(crate) fn ended(&mut self, result: Result<Timestamp, String>) {
        let wanted = self.running.take().map(|(safe_point, _)| safe_point);
        self.failure = match result {
            Ok(reached) if wanted.is_none_or(|wanted| reached >= wanted) => None,
            Ok(reached) => Some(format!("a service holds the safe point at {reached}")),
            Err(error) => Some(error),
        };
    }

    /// Returns why collection does not advance, if it does not.
    pub(crate) fn stall(&self, now_ms: u64) -> Option<String> {
        let is_stuck = self.running.is_some_and(|(_, since_ms)| now_ms - since_ms >= RUN_MS_MAX);
        self.failure.clone().or_else(|| is_stuck.then(|| "it has run for over an hour".to_owned()))
    }

    fn forget_readers(&mut self, now_ms: u64) {
        self.readers.retain(|_, (_, last_ms)| now_ms - *last_ms < READER_MS);
    }
}
