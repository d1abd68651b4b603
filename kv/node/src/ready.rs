//! Work that a node hands to its driver, and the driver's reports: [`Ready`], [`Report`].
//!
//! ```text
//!  request, step, tick ──> Node ──> Ready ──> messages, writes, tasks, reads, answers
//!                           ^                    │
//!                           └───── Report <──────┘  what was written, applied, read, measured
//! ```

use engine::{Batch, Durability};
use proto::outcome::{Outcome, Shortage};
use proto::peer::{Region, RegionId, StoreId};
use proto::scheduler;
use proto::store::StoreMessage;
use raftstore::{ChunkRead, ChunkTask, Done, LogEntry, Task};
use wal::{GroupId, LogBatch};

use crate::raw::machine::RawMachine;
use crate::raw::measure::{MeasureTask, Measured};
use crate::raw::sweep::{Due, SweepTask};
use crate::read_task::{ReadResult, ReadTask};

/// One portion of work. Each list is executed in order; the lists are independent of each other.
#[must_use = "the work in a Ready must be done, or it is lost"]
#[derive(Debug)]
pub struct Ready<R> {
    /// Messages to send now; what they promise is durable. A lost message is repeated by the node;
    /// a failure to send is reported by [`Report::Unsent`].
    pub messages: Vec<(StoreId, StoreMessage)>,
    /// Batches for the log, reported by [`Report::Persisted`].
    pub log: Option<LogWrite>,
    /// A batch for the engine, reported by [`Report::Written`].
    pub write: Option<EngineWrite>,
    /// Tasks of the applier, reported by [`Report::Applied`].
    pub tasks: Vec<Task<RawMachine>>,
    /// Whether the applier must retry the tasks that a full disk stopped.
    pub retry_tasks: bool,
    /// Snapshot chunks to read on any thread, reported by [`Report::ChunkRead`].
    pub chunks: Vec<ChunkTask>,
    /// Reads to execute on any thread.
    pub reads: Vec<ReadTask<R>>,
    /// Requests with their outcomes.
    pub answers: Vec<(R, Outcome)>,
    /// A request to the scheduler. Its answer, or that there is none, is reported by [`Report::Scheduler`].
    pub scheduler: Option<scheduler::Request>,
    /// Maintenance work for any thread.
    pub work: Vec<Work>,
    /// Events for the program's log output.
    pub notices: Vec<Notice>,
    /// Reason why the store must stop, if it must.
    pub stop: Option<String>,
}

/// Batches to append to the log.
#[derive(Debug)]
pub struct LogWrite {
    /// Number for the report.
    pub number: u64,
    /// The batches in order, each to be written atomically.
    pub batches: Vec<LogBatch<LogEntry>>,
    /// Whether the last batch must be synced before the report.
    pub must_sync: bool,
}

/// A batch for the engine of a store without raft.
#[derive(Debug)]
pub struct EngineWrite {
    /// Number for the report.
    pub number: u64,
    /// The batch.
    pub batch: Batch,
    /// Durability that it must have before the report.
    pub durability: Durability,
}

/// Maintenance work that may wait for a disk.
#[derive(Debug)]
pub enum Work {
    /// Purge the log. Reported by [`Report::Purged`].
    Purge,
    /// Measure the free space of the disk. Reported by [`Report::Room`].
    MeasureRoom,
    /// Find expired keys. Reported by [`Report::Swept`].
    Sweep(SweepTask),
    /// Measure a region. Reported by [`Report::Measured`].
    Measure(MeasureTask),
}

/// Report of a driver to its node.
#[derive(Debug)]
pub enum Report<R> {
    /// The log write of this number and all earlier ones have the requested durability.
    Persisted(u64),
    /// The engine write of this number finished with this result.
    Written(u64, engine::Result<()>),
    /// Results of tasks, in order.
    Applied(Vec<Done<<RawMachine as raftstore::StateMachine>::Response>>),
    /// The applier found the disk full and keeps its remaining tasks.
    ApplyStalled,
    /// A chunk of a snapshot was read.
    ChunkRead(ChunkRead),
    /// The log was purged; these groups keep its oldest segments in use.
    Purged(Vec<(GroupId, u32)>),
    /// The free space of the disk was measured.
    Room(RoomReport),
    /// A check of the engine found keys that cannot be read.
    Unreadable(Vec<engine::Unreadable>),
    /// A check of the whole engine found every value readable.
    Sound,
    /// The search for expired keys finished with this result.
    Swept(engine::Result<Due>),
    /// A region was measured with this result; `None` if it was not.
    Measured(Option<engine::Result<Measured>>),
    /// The scheduler answered the last request; `None` if it did not.
    Scheduler(Option<scheduler::Response>),
    /// A read whose result goes back to the node, or a part of a read, finished.
    Read(ReadResult<R>),
    /// A connection to a store was established.
    Connected {
        /// The store.
        store: StoreId,
        /// The `HOST:PORT` where its clients reach it; `None` if it has no such address.
        native: Option<String>,
        /// The `HOST:PORT` where other stores reach it.
        peer: String,
    },
    /// The connection to a store was lost, with the messages in flight.
    Disconnected(StoreId),
    /// These messages were not sent: the connection is down or its queue is full.
    Unsent(StoreId, Vec<StoreMessage>),
    /// The store must stop for this reason.
    Failed(String),
}

/// Free space of a store's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoomReport {
    /// Size and free space of the disk in bytes; `None` if the system does not tell.
    pub disk: Option<(u64, u64)>,
    /// Size in bytes of the tasks that the applier has not finished.
    pub unapplied_bytes: u64,
    /// Whether the log holds back writes for want of space.
    pub log_is_full: bool,
}

/// An event for the program's log output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The known leader of a region changed.
    Leader(RegionId, Option<StoreId>),
    /// The range or the peers of a region changed; `None` means that it is not on this store.
    Region {
        /// Its id.
        id: RegionId,
        /// The region before the change.
        before: Option<Box<Region>>,
        /// The region after the change.
        after: Option<Box<Region>>,
    },
    /// These stores have peers of a region that is here: they are members of the cluster.
    Members(Vec<StoreId>),
    /// This store is a member of a leaderless cluster, and is reached at this `HOST:PORT`.
    Address(StoreId, String),
    /// The disk runs out of space.
    RoomShort(Shortage),
    /// The disk has enough space again.
    RoomAgain,
    /// A condition of a region that an operator should look at.
    Alarm(RegionId, String),
    /// A part of a region's data on this store cannot be read, for this reason. It is fetched from
    /// another store, if there is one.
    Damaged(RegionId, String),
    /// Damaged data of a region was replaced by that of another store.
    Repaired(RegionId),
    /// Expired keys could not be removed.
    SweepFailed(String),
    /// Leadership of a region could not be transferred.
    NotHandedOver(RegionId, String),
}

impl<R> Default for Ready<R> {
    fn default() -> Ready<R> {
        Ready {
            messages: Vec::new(),
            log: None,
            write: None,
            tasks: Vec::new(),
            retry_tasks: false,
            chunks: Vec::new(),
            reads: Vec::new(),
            answers: Vec::new(),
            scheduler: None,
            work: Vec::new(),
            notices: Vec::new(),
            stop: None,
        }
    }
}

impl<R> Ready<R> {
    /// Whether it contains no work.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.log.is_none()
            && self.write.is_none()
            && self.tasks.is_empty()
            && !self.retry_tasks
            && self.chunks.is_empty()
            && self.reads.is_empty()
            && self.answers.is_empty()
            && self.scheduler.is_none()
            && self.work.is_empty()
            && self.notices.is_empty()
            && self.stop.is_none()
    }
}
