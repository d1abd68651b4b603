//! The rows, requests and time of each operator, for `EXPLAIN ANALYZE`: [`Profile`].

use std::collections::HashMap;
use std::fmt;
use std::ptr;
use std::time::{Duration, Instant};

use super::{Consumer, Executor};
use crate::error::Result;
use crate::plan::Plan;

/// Totals by the address of a plan.
pub(super) type Profile = HashMap<*const Plan, Totals>;

/// The work of an operator with its inputs, but without its consumers.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    runs: u64,
    rows: u64,
    requests: u64,
    time: Duration,
}

impl<'a> Executor<'a> {
    pub(super) fn run_profiled(&mut self, plan: &Plan, consume: Consumer<'_, 'a>) -> Result<bool> {
        let now =
            |executor: &Self| (Instant::now(), executor.txn.as_ref().map_or(0, |it| it.requests));
        let (mut own, mut since) = (Totals::default(), now(self));
        let wants_more = self.run_plain(plan, &mut |executor| {
            own.add(since, now(executor), 1);
            let wants_more = consume(executor);
            since = now(executor);
            wants_more
        });
        own.add(since, now(self), 0);
        let totals = self.profile.get_or_insert_default().entry(ptr::from_ref(plan)).or_default();
        (totals.runs, totals.rows) = (totals.runs + 1, totals.rows + own.rows);
        (totals.requests, totals.time) = (totals.requests + own.requests, totals.time + own.time);
        wants_more
    }
}

impl Totals {
    fn add(&mut self, (start, before): (Instant, u64), (end, after): (Instant, u64), rows: u64) {
        self.rows += rows;
        self.requests += after - before;
        self.time += end - start;
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Totals { runs, rows, requests, time } = self;
        match runs {
            0 => f.write_str("(never run)"),
            _ => write!(
                f,
                "(rows={rows} requests={requests} time={:.3}ms loops={runs})",
                time.as_secs_f64() * 1e3
            ),
        }
    }
}
