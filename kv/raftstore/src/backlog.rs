//! Committed entries of followers that the applier gets later: [`Backlog`].
//!
//! Nobody waits for them. So a follower applies once per tick, with one applied state per region and one batch of the
//! engine, instead of once per append.

use proto::peer::RegionId;

use crate::collections::RegionIds;
use crate::machine::StateMachine;
use crate::task::Task;

/// Bytes of entries at which they are applied early: commands of clients would wait long behind more.
const BYTES_MAX: u64 = 64 << 10;

/// Tasks that are kept back.
#[derive(Debug)]
pub(crate) struct Backlog<M: StateMachine> {
    tasks: Vec<Task<M>>,
    regions: RegionIds,
    bytes: u64,
    /// Whether the next output keeps nothing back.
    pub(crate) is_due: bool,
}

impl<M: StateMachine> Default for Backlog<M> {
    fn default() -> Backlog<M> {
        Backlog { tasks: Vec::new(), regions: RegionIds::default(), bytes: 0, is_due: false }
    }
}

impl<M: StateMachine> Backlog<M> {
    pub(crate) fn has_due(&self) -> bool {
        self.is_due && !self.tasks.is_empty()
    }

    /// Takes the tasks that may wait out of an output, and adds those that may not any longer. Only commands of different
    /// regions pass each other.
    pub(crate) fn pass(&mut self, tasks: &mut Vec<Task<M>>, follows: impl Fn(RegionId) -> bool) {
        for task in std::mem::take(tasks) {
            match (task.commands_of(), &task) {
                (Some(region), Task::Apply { locals, .. })
                    if locals.is_empty() && follows(region) =>
                {
                    self.regions.insert(region);
                    self.bytes += task.size_bytes();
                    self.tasks.push(task);
                }
                (Some(region), _) if !self.regions.contains(&region) => tasks.push(task),
                _ => {
                    self.release(tasks);
                    tasks.push(task);
                }
            }
        }
        if std::mem::take(&mut self.is_due) || self.bytes >= BYTES_MAX {
            self.release(tasks);
        }
    }

    fn release(&mut self, tasks: &mut Vec<Task<M>>) {
        tasks.append(&mut self.tasks);
        self.regions.clear();
        self.bytes = 0;
    }
}
