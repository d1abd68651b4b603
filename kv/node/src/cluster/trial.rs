//! Execution of a transaction's step on a view, without applying it: [`try_step`].

use std::sync::Arc;

use engine::View;
use proto::outcome::Response;
use proto::txn::Timestamp;

use crate::raw::command::{Chunk, Command, Write};
use crate::raw::read::too_old;
use crate::raw::read_ahead;

/// Result of a step that was executed and not applied.
#[derive(Debug)]
pub(crate) struct Tried {
    pub(super) response: Response,
    /// Whether its batch is empty.
    pub(super) changes_nothing: bool,
}

/// A trial that needs the disk, for another thread.
#[derive(Debug)]
pub(crate) struct TrialTask {
    tag: u64,
    view: Arc<dyn View>,
    chunk: Arc<Chunk>,
}

impl TrialTask {
    pub(super) fn new(tag: u64, view: Arc<dyn View>, chunk: Arc<Chunk>) -> TrialTask {
        TrialTask { tag, view, chunk }
    }

    /// Returns the tag under which the write waits for the result.
    pub(crate) fn tag(&self) -> u64 {
        self.tag
    }

    pub(crate) fn run(&self) -> Option<Tried> {
        read_ahead::load(&self.view, &self.chunk);
        try_step(&*self.view, &self.chunk)
    }
}

/// Returns the step of a transaction, if a chunk consists of exactly one.
pub(super) fn only_step(chunk: &Chunk) -> Option<&txn::Command> {
    match &chunk.commands[..] {
        [Command::Write(Write::Txn(step))] => Some(step),
        _ => None,
    }
}

/// Executes the only step of a chunk. `None` means that only the applier can decide: the engine failed, or the step
/// may be older than the safe point of its region.
pub(super) fn try_step(view: &dyn View, chunk: &Chunk) -> Option<Tried> {
    let step = only_step(chunk)?;
    let read_ts = step.write.read_ts();
    if read_ts != Timestamp::default() {
        // A view has the largest safe point of all regions, which may be later than that of this one.
        let safe_point = Timestamp(raftstore::format::horizon(view).ok()?);
        if too_old(read_ts, safe_point).is_some() {
            return None;
        }
    }
    let txn::Executed { batch, response } = txn::execute(view, step).ok()?;
    Some(Tried { response: Response::Txn(Box::new(response)), changes_nothing: batch.is_empty() })
}
