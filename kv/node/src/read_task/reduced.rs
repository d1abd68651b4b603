//! Scans of transactions whose pairs pass through a client's program: see [`proto::txn::pushdown`].

use std::sync::Arc;

use engine::{NoWait, View};
use proto::outcome::{Outcome, Response};
use proto::txn::pushdown::Reducer;
use proto::txn::{Read, Response as TxnResponse, Timestamp};

use super::{CommandsTask, ReadDone, ReadOp, ReadTask, Source};
use crate::raw::read::too_old;

/// Number of records after which a piece of a scan ends, so that it holds a thread for some milliseconds only.
const RECORDS_MAX: usize = 32 << 10;

/// The same on a thread that serves other clients.
const NOWAIT_RECORDS_MAX: usize = 512;

impl<R> ReadTask<R> {
    /// Returns the outcome of a transaction's scan through a reducer, which may wait for the disk. `None` means that the
    /// task has to be [run](ReadTask::run) as it is.
    pub fn reduce(&self, reducer: &mut dyn Reducer) -> Option<Outcome> {
        let (view, read) = self.txn_read()?;
        reduce(&**view, read, reducer, RECORDS_MAX).map(outcome)
    }

    /// The same if the whole range is short and in memory. After `None` the reducer is spent.
    pub fn reduce_nowait(&self, reducer: &mut dyn Reducer) -> Option<Outcome> {
        let (view, read) = self.txn_read()?;
        let response = NoWait::run(view, |view| reduce(view, read, reducer, NOWAIT_RECORDS_MAX))??;
        (!matches!(response, TxnResponse::Pairs { next: Some(_), .. })).then(|| outcome(response))
    }

    /// Ends the task with the outcome of a reducer.
    pub fn finish(self, outcome: Outcome) -> ReadDone<R> {
        self.to.done(outcome)
    }

    fn txn_read(&self) -> Option<(&Arc<dyn View>, &Read)> {
        let ReadOp::Commands(CommandsTask { chunk, source: Source::View(timed), .. }) = &self.op
        else {
            return None;
        };
        let [command] = &chunk.commands[..] else { return None };
        Some((&timed.view, command.txn_read()?))
    }
}

/// Leaves errors and reads before the safe point to the plain scan, which reports them.
fn reduce(
    view: &dyn View,
    read: &Read,
    reducer: &mut dyn Reducer,
    records_max: usize,
) -> Option<TxnResponse> {
    let safe_point = Timestamp(raftstore::format::horizon(view).ok()?);
    if too_old(read.read_ts(), safe_point).is_some() {
        return None;
    }
    txn::reduce(view, read, reducer, records_max).ok()?
}

fn outcome(response: TxnResponse) -> Outcome {
    Ok(vec![Response::Txn(Box::new(response))])
}
