//! Work that a store hands to its driver: [`Ready`].

use proto::peer::{PeerMessage, Region, RegionError, RegionId};
use wal::LogBatch;

use crate::entry::LogEntry;
use crate::machine::StateMachine;
use crate::snapshot::ChunkTask;
use crate::task::Task;

/// One portion of work. The crate's page has the order of its execution.
#[must_use = "the work in a Ready must be done, or it is lost"]
#[derive(Debug)]
pub struct Ready<M: StateMachine> {
    /// Number for [`crate::Store::persisted`] once `logs` are written; 0 if there are none.
    pub number: u64,
    /// Messages to send now; what they promise is durable.
    pub messages: Vec<PeerMessage>,
    /// Batches to write in order, each atomically.
    pub logs: Vec<LogBatch<LogEntry>>,
    /// Whether to sync after the last of `logs`, before [`crate::Store::persisted`].
    pub must_sync: bool,
    /// Tasks of the applier, in order.
    pub tasks: Vec<Task<M>>,
    /// Snapshot chunks to read on any thread.
    pub chunks: Vec<ChunkTask>,
    /// Results of commands, each tag once.
    pub answers: Vec<Answer<M::Response>>,
    /// Results of membership changes, each tag once, with the region afterwards.
    pub changes: Vec<Answer<Region>>,
    /// Permitted reads: each reads from a view that is taken before `tasks` are handed to the applier, and
    /// gets no other answer.
    pub reads: Vec<PermittedRead>,
    /// Regions that were created or removed, or whose range or members changed.
    pub region_changes: Vec<RegionId>,
    /// Regions whose known leader changed.
    pub leader_changes: Vec<RegionId>,
    /// Regions whose data in the engine was found damaged, with the reason, or was repaired.
    pub damage: Vec<(RegionId, DataState)>,
    /// Conditions that an operator should look at.
    pub alarms: Vec<Alarm>,
}

/// A read whose read index is confirmed and applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PermittedRead {
    /// The caller's tag of the read.
    pub tag: u64,
    /// Time of the region at which it reads: not before that of any command answered before it began.
    pub time: u64,
}

/// Result of a command.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer<R> {
    /// The caller's tag of the command.
    pub tag: u64,
    /// Response of the state machine, or the reason why the command was not executed.
    pub result: Result<R, RegionError>,
}

/// State of a region's data in the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataState {
    /// A part cannot be read, for this reason.
    Damaged(String),
    /// A snapshot of the leader replaced all of it.
    Repaired,
}

/// A condition that an operator should look at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The region.
    pub region: RegionId,
    /// Description for people.
    pub message: String,
    /// Whether the store must stop: this or another store has lost what it promised, so that answers
    /// could be wrong.
    pub must_stop: bool,
}

impl<M: StateMachine> Default for Ready<M> {
    fn default() -> Ready<M> {
        Ready {
            number: 0,
            messages: Vec::new(),
            logs: Vec::new(),
            must_sync: false,
            tasks: Vec::new(),
            chunks: Vec::new(),
            answers: Vec::new(),
            changes: Vec::new(),
            reads: Vec::new(),
            region_changes: Vec::new(),
            leader_changes: Vec::new(),
            damage: Vec::new(),
            alarms: Vec::new(),
        }
    }
}

impl<M: StateMachine> Ready<M> {
    /// Adds the work of another one, which has no number yet.
    pub(crate) fn append(&mut self, other: Ready<M>) {
        let Ready {
            number: _,
            messages,
            logs,
            must_sync,
            tasks,
            chunks,
            answers,
            changes,
            reads,
            region_changes,
            leader_changes,
            damage,
            alarms,
        } = other;
        self.must_sync |= must_sync;
        self.messages.extend(messages);
        self.logs.extend(logs);
        self.tasks.extend(tasks);
        self.chunks.extend(chunks);
        self.answers.extend(answers);
        self.changes.extend(changes);
        self.reads.extend(reads);
        self.region_changes.extend(region_changes);
        self.leader_changes.extend(leader_changes);
        self.damage.extend(damage);
        self.alarms.extend(alarms);
    }

    /// Whether it contains no work.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.logs.is_empty()
            && self.tasks.is_empty()
            && self.chunks.is_empty()
            && self.answers.is_empty()
            && self.changes.is_empty()
            && self.reads.is_empty()
            && self.region_changes.is_empty()
            && self.leader_changes.is_empty()
            && self.damage.is_empty()
            && self.alarms.is_empty()
    }
}
