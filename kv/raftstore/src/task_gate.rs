//! Tasks that wait until the logs of new peers are durable: [`TaskGate`].
//!
//! A store does not start with a region that its engine has and its log has not, unless the region is just as a split has
//! left it. A peer's own entries are applied only once they are durable, and its log with them. But a snapshot and the
//! last entries of a merge come from elsewhere, and the engine may sync them while the wal is still writing.
//!
//! A removal waits too. It may be that of a split's peer which a new one has replaced. Without the new one's log, the next
//! start would begin the old peer with what is left of its keys.

use std::collections::VecDeque;

use mark::mark;

use crate::machine::StateMachine;
use crate::task::Task;

/// Such tasks, and all later ones, since the applier needs them in order.
#[derive(Debug)]
pub(crate) struct TaskGate<M: StateMachine> {
    /// Number of the last log write that begins the log of a peer.
    begun: u64,
    /// Each with the number of the write that it waits for.
    waiting: VecDeque<(u64, Task<M>)>,
}

impl<M: StateMachine> Default for TaskGate<M> {
    fn default() -> TaskGate<M> {
        TaskGate { begun: 0, waiting: VecDeque::new() }
    }
}

impl<M: StateMachine> TaskGate<M> {
    /// Records that the write with this number begins the log of a peer.
    pub(crate) fn log_begins(&mut self, number: u64) {
        self.begun = number;
    }

    /// Whether a task may go on, now that the writes up to `durable` are.
    pub(crate) fn has_due(&self, durable: u64) -> bool {
        self.waiting.front().is_some_and(|(number, _)| *number <= durable)
    }

    /// Takes the tasks that must wait out of an output, and adds those that need not any longer.
    pub(crate) fn pass(&mut self, tasks: &mut Vec<Task<M>>, durable: u64) {
        if self.waiting.is_empty() && self.begun <= durable {
            return;
        }
        for task in tasks.drain(..) {
            let needs_log =
                matches!(task, Task::Install { .. } | Task::Finish { .. } | Task::Destroy { .. });
            if needs_log && self.begun > durable {
                mark!("a task waits until the log of a new peer is durable");
            }
            self.waiting.push_back((if needs_log { self.begun } else { 0 }, task));
        }
        while let Some((_, task)) = self.waiting.pop_front_if(|(number, _)| *number <= durable) {
            tasks.push(task);
        }
    }
}
