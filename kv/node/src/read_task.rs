//! Permitted reads: [`ReadTask`], an operation with the views that it reads from.
//!
//! The view is the permission: it was taken when the read index of its region was confirmed and
//! applied, so whatever is erased or written later, the answer is right. What has expired is decided
//! by the leader's time when it was asked: a later time would show keys as expired that were
//! overwritten in between. A task is run on any thread that may wait for the disk, or tried first on one
//! that may not.

mod changes;
mod kept;
mod look;
mod reduced;

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Engine, NoWait, Range, View};
use proto::outcome::{Failure, Outcome, RequestError, Response, Time};
use proto::peer::RegionId;
use proto::store::response_bytes;
use proto::txn::{Response as TxnResponse, Target};
use raftstore::KeySpan;

use crate::cluster::trial::{TrialTask, Tried};
use crate::pins::BackupTask;
use crate::raw::command::{Chunk, Command, Read};
use crate::raw::draft::RegionView;
use crate::raw::error::{Error, engine_failure};
use crate::raw::read::{self, ANSWER_BYTES_MAX};
use crate::raw::read_ahead;
use crate::raw::scan::{Scan, scan};
use crate::raw::span::names_all_keys;
use crate::raw::typed;
use crate::raw::write::GROUP_BYTES;

pub(crate) use changes::ChangesTask;
pub(crate) use kept::{GappedView, Settled, only_snapshot, snapshot_of};
pub use kept::{KeptRead, KeptViews};
pub(crate) use look::LookTask;

/// A permitted read.
#[derive(Debug)]
pub struct ReadTask<R> {
    pub(crate) to: ReadTo<R>,
    pub(crate) op: ReadOp,
}

/// Destination of a read's outcome.
#[derive(Debug)]
pub(crate) enum ReadTo<R> {
    /// A client.
    Client(R),
    /// A client, if this read of a [kept view](kept) succeeds. Otherwise the node routes the chunk.
    Tentative { reply: R, chunk: Arc<Chunk>, deadline_ticks: u32 },
    /// The node's job of this number.
    Node(u64),
}

/// Operation of a read.
#[derive(Debug)]
pub(crate) enum ReadOp {
    /// Read-only commands, executed on one source.
    Commands(CommandsTask),
    /// Parts of a range in scan order, each read from the view of its region.
    Scan(ScanTask),
    /// Number of keys in a column family.
    Count(Cf, Arc<dyn Engine>),
    /// Newest entries of a region's raft log.
    RaftLog(crate::cluster::raft_log::RaftLogTask),
    /// A request of a backup.
    Backup(BackupTask),
    /// A step of a transaction, executed without being applied.
    Trial(TrialTask),
    /// The keys of an atomic chunk in one region.
    Look(LookTask),
    /// The changes of a region.
    Changes(Box<ChangesTask>),
}

/// Read-only commands and their source.
#[derive(Debug)]
pub(crate) struct CommandsTask {
    pub(crate) chunk: Arc<Chunk>,
    pub(crate) source: Source,
    /// Tick until which another store may be asked if this one cannot read its data; `None` on a store
    /// that stands alone.
    pub(crate) deadline: Option<u64>,
    pub(crate) grant: Option<Grant>,
}

/// Permission to use the view of a task for further reads.
#[derive(Debug)]
pub(crate) enum Grant {
    /// For a draft's fetch, all the engine's keys for which the view is valid.
    Range(Box<Range>),
    /// For a transaction's read, all reads of its region at its timestamp.
    Settled(Box<Settled>),
}

/// Source of a read: the engine's present state or a view.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// As it is when the read is run.
    Engine(Arc<dyn Engine>),
    View(TimedView),
}

/// A view of an engine, and the time that decides what has expired in it.
#[derive(Clone, Debug)]
pub(crate) struct TimedView {
    pub(crate) view: Arc<dyn View>,
    pub(crate) time: Time,
}

/// The next step of a scan.
#[derive(Debug)]
pub(crate) struct ScanTask {
    /// The parts to read in this step, in scan order.
    pub(crate) parts: Vec<(Scan, TimedView)>,
    pub(crate) progress: ScanProgress,
    /// Tick at which the scan is given up, `u64::MAX` on a store that stands alone, and the maximum number
    /// of regions per step.
    pub(crate) deadline: u64,
    pub(crate) regions_max: usize,
}

/// Pairs that a scan has collected, and its remaining range and limits.
#[derive(Debug)]
pub(crate) struct ScanProgress {
    /// Collected pairs.
    pub(crate) pairs: Vec<(Bytes, Bytes)>,
    /// Bytes of keys and values in `pairs`.
    bytes: usize,
    pairs_max: usize,
    bytes_max: usize,
    /// Remaining range after the parts that are being read.
    pub(crate) rest: Option<Scan>,
}

impl ScanProgress {
    /// Creates the progress of a scan that has not begun.
    pub(crate) fn new(scan: Scan) -> ScanProgress {
        let Scan { pairs_max, bytes_max, .. } = scan;
        ScanProgress { pairs: Vec::new(), bytes: 0, pairs_max, bytes_max, rest: Some(scan) }
    }

    /// Returns a part of the scan, bounded by the remaining limits.
    pub(crate) fn limited(&self, part: Scan) -> Scan {
        let pairs_max = self.pairs_max.saturating_sub(self.pairs.len());
        Scan { pairs_max, bytes_max: self.bytes_max.saturating_sub(self.bytes), ..part }
    }

    /// Adds the pairs of a part.
    pub(crate) fn add(&mut self, pairs: Vec<(Bytes, Bytes)>) {
        self.bytes += pairs.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        self.pairs.extend(pairs);
    }

    /// Takes the collected pairs as a page.
    pub(crate) fn take_page(&mut self, has_more: bool) -> Outcome {
        let pairs = std::mem::take(&mut self.pairs);
        Ok(vec![Response::Page { pairs, has_more }])
    }
}

/// Result of a read task.
#[derive(Debug)]
pub enum ReadDone<R> {
    /// An outcome for a client.
    Answer(R, Outcome),
    /// A result for [`Report::Read`](crate::Report::Read).
    Report(ReadResult<R>),
}

/// Result of a read that goes back to the node.
#[derive(Debug)]
pub struct ReadResult<R>(pub(crate) Reported<R>);

#[derive(Debug)]
pub(crate) enum Reported<R> {
    Outcome(u64, Outcome),
    /// Result of the trial with this tag.
    Tried(u64, Option<Tried>),
    /// The parts were read, and the scan continues in other regions.
    Scanned {
        to: ReadTo<R>,
        progress: ScanProgress,
        deadline: u64,
        regions_max: usize,
    },
    /// A kept view has not answered a client's read.
    Returned {
        reply: R,
        chunk: Arc<Chunk>,
        deadline_ticks: u32,
    },
    /// Kept views have served this number of reads, of which the last had these keys.
    Sample {
        region: RegionId,
        keys: KeySpan,
        reads: usize,
    },
    /// Data of this store cannot be read: another store has to answer.
    Unreadable {
        to: ReadTo<R>,
        read: UnreadableRead,
        deadline: u64,
        error: engine::Error,
    },
}

/// A read that met data which cannot be read.
#[derive(Debug)]
pub(crate) enum UnreadableRead {
    Commands(Arc<Chunk>),
    /// A scan, whose remaining range begins with what cannot be read.
    Scan(ScanProgress),
}

impl<R> ReadTask<R> {
    /// Returns the reply, if the outcome goes to a client.
    pub fn client(&self) -> Option<&R> {
        match &self.to {
            ReadTo::Client(reply) | ReadTo::Tentative { reply, .. } => Some(reply),
            ReadTo::Node(_) => None,
        }
    }

    /// Returns the reply, to change what it answers, if the outcome goes to a client.
    pub fn client_mut(&mut self) -> Option<&mut R> {
        match &mut self.to {
            ReadTo::Client(reply) | ReadTo::Tentative { reply, .. } => Some(reply),
            ReadTo::Node(_) => None,
        }
    }

    /// Whether it reads only keys that it names, and no range or whole collection.
    pub fn is_short(&self) -> bool {
        match &self.op {
            ReadOp::Commands(task) => task.chunk.commands.iter().all(is_short),
            op => matches!(op, ReadOp::Look(_)),
        }
    }

    /// Returns its view, if it is the fetch of a [`Draft`](crate::Draft).
    pub fn region_view(&self) -> Option<RegionView> {
        let ReadOp::Commands(task) = &self.op else { return None };
        let (Source::View(timed), Some(Grant::Range(range))) = (&task.source, &task.grant) else {
            return None;
        };
        let range = Range::clone(range);
        Some(RegionView { view: Arc::clone(&timed.view), time: timed.time, range })
    }

    /// Runs it if that needs no disk. `now` is the time for what is read without a view.
    ///
    /// # Errors
    /// The task itself, if it may need the disk.
    #[expect(clippy::result_large_err, reason = "the task comes back, to be run elsewhere")]
    pub fn run_nowait(self, now: Time) -> Result<ReadDone<R>, ReadTask<R>> {
        let outcome = match &self.op {
            ReadOp::Commands(task) => commands_nowait(&task.chunk, &task.source, now),
            ReadOp::Changes(task) => task.run_nowait().map(|it| vec![it]),
            ReadOp::Count(..) | ReadOp::Backup(BackupTask::Answer(_)) => return Ok(self.run(now)),
            ReadOp::Scan(_)
            | ReadOp::RaftLog(_)
            | ReadOp::Backup(_)
            | ReadOp::Trial(_)
            | ReadOp::Look(_) => None,
        };
        match outcome {
            Some(responses) => Ok(self.to.done(Ok(responses))),
            None => Err(self),
        }
    }

    /// Runs it, on a thread that may wait for the disk. `now` is the time for what is read without a
    /// view.
    pub fn run(self, now: Time) -> ReadDone<R> {
        match self.op {
            ReadOp::Commands(task) => task.run(self.to, now),
            ReadOp::Count(cf, engine) => {
                let keys = engine.stats().cfs[cf.index()].keys;
                self.to.done(Ok(vec![Response::Count(keys)]))
            }
            ReadOp::Scan(task) => task.run(self.to),
            ReadOp::RaftLog(task) => self.to.done(task.run()),
            ReadOp::Backup(task) => self.to.done(task.run()),
            ReadOp::Look(task) => self.to.done(Ok(vec![task.run()])),
            ReadOp::Changes(task) => self.to.done(Ok(vec![task.run()])),
            ReadOp::Trial(task) => {
                ReadDone::Report(ReadResult(Reported::Tried(task.tag(), task.run())))
            }
        }
    }
}

impl<R> From<TrialTask> for ReadTask<R> {
    fn from(task: TrialTask) -> ReadTask<R> {
        ReadTask { to: ReadTo::Node(task.tag()), op: ReadOp::Trial(task) }
    }
}

impl<R> ReadTo<R> {
    /// Returns the result of a read with this outcome.
    pub(crate) fn done(self, outcome: Outcome) -> ReadDone<R> {
        match self {
            ReadTo::Tentative { reply, chunk, deadline_ticks } if !has_read(&outcome) => {
                ReadDone::Report(ReadResult(Reported::Returned { reply, chunk, deadline_ticks }))
            }
            ReadTo::Client(reply) | ReadTo::Tentative { reply, .. } => {
                ReadDone::Answer(reply, outcome)
            }
            ReadTo::Node(name) => ReadDone::Report(ReadResult(Reported::Outcome(name, outcome))),
        }
    }

    fn unreadable(self, read: UnreadableRead, deadline: u64, error: engine::Error) -> ReadDone<R> {
        ReadDone::Report(ReadResult(Reported::Unreadable { to: self, read, deadline, error }))
    }
}

/// Whether a transaction's read has met neither a lock nor an error.
fn has_read(outcome: &Outcome) -> bool {
    matches!(outcome.as_deref(), Ok([Response::Txn(it)]) if !matches!(**it, TxnResponse::Failed(_)))
}

/// Whether a command reads only keys that it names, and no range or whole collection.
fn is_short(command: &Command) -> bool {
    match command.txn_read() {
        Some(read) => matches!(read.target(), Target::Keys(_)),
        None => names_all_keys(command) || command.typed().is_some() && typed::is_short(command),
    }
}

fn run_on(view: &(dyn View + 'static), command: &Command, time: Time) -> Result<Response, Error> {
    match command {
        Command::Read(read) => read::run(view, read, time),
        Command::Write(_) => typed::read(view, command, time),
    }
}

impl Source {
    fn run(&self, command: &Command, now: Time) -> Result<Response, Error> {
        match (self, command) {
            (Source::Engine(engine), Command::Read(read)) => read::run(&**engine, read, now),
            (Source::Engine(engine), _) => typed::read(&*engine.view()?, command, now),
            (Source::View(TimedView { view, time }), _) => run_on(&**view, command, *time),
        }
    }

    fn run_nowait(&self, command: &Command, now: Time) -> Option<Response> {
        match (self, command) {
            (Source::Engine(engine), Command::Read(read)) => read::run_nowait(&**engine, read, now),
            (Source::View(TimedView { view, .. }), Command::Read(Read::Txn(read))) => {
                read::txn_nowait(view, read)
            }
            (Source::View(TimedView { view, time }), Command::Read(read)) => {
                read::run_nowait(&**view, read, *time)
            }
            (Source::View(TimedView { view, time }), _) => typed::read_nowait(view, command, *time),
            (Source::Engine(_), Command::Write(_)) => None,
        }
    }
}

impl CommandsTask {
    fn run<R>(self, to: ReadTo<R>, now: Time) -> ReadDone<R> {
        if let Some(responses) = self.answer_or_load() {
            return to.done(Ok(responses));
        }
        let CommandsTask { chunk, source, deadline, .. } = self;
        let run = |read: &Command| match (source.run(read, now), deadline) {
            (Err(Error::Engine(error)), Some(deadline)) if error.is_unreadable() => {
                Err((deadline, error))
            }
            (response, _) => Ok(response.unwrap_or_else(Error::into_response)),
        };
        match answers(&chunk, run) {
            Ok(responses) => to.done(Ok(responses)),
            Err((deadline, error)) => {
                to.unreadable(UnreadableRead::Commands(chunk), deadline, error)
            }
        }
    }

    /// Answers reads of several keys if all are in memory. Otherwise it loads them together, and returns `None`.
    fn answer_or_load(&self) -> Option<Vec<Response>> {
        let (Source::View(TimedView { view, time }), chunk) = (&self.source, &self.chunk) else {
            return None;
        };
        if !read_ahead::may_help(&**view, chunk) {
            return None;
        }
        // A long read would be repeated.
        let tried = chunk.commands.iter().all(is_short).then(|| {
            NoWait::run(view, |view| answers(chunk, |command| run_on(view, command, *time)))
        });
        match tried.flatten() {
            Some(answered) => answered.ok(),
            None => {
                read_ahead::load(view, chunk);
                None
            }
        }
    }
}

fn commands_nowait(chunk: &Chunk, source: &Source, now: Time) -> Option<Vec<Response>> {
    answers(chunk, |read| source.run_nowait(read, now).ok_or(())).ok()
}

/// Runs the reads of a chunk; the last ones are not run once the answers are large. Those of an atomic
/// chunk fail instead, much later. Ends with the first error of `run`.
fn answers<E>(
    chunk: &Chunk,
    run: impl Fn(&Command) -> Result<Response, E>,
) -> Result<Vec<Response>, E> {
    let (mut responses, mut bytes) = (Vec::with_capacity(chunk.commands.len()), 0);
    for read in chunk.commands.iter().filter(|it| it.is_read()) {
        if bytes >= GROUP_BYTES && !chunk.is_atomic {
            break;
        }
        let response = match bytes >= ANSWER_BYTES_MAX {
            true => Response::Failed(Failure::TooMuch { limit: ANSWER_BYTES_MAX }),
            false => run(read)?,
        };
        bytes += response_bytes(&response);
        responses.push(response);
    }
    Ok(responses)
}

impl ScanTask {
    fn run<R>(self, to: ReadTo<R>) -> ReadDone<R> {
        let ScanTask { parts, mut progress, deadline, regions_max } = self;
        let mut parts = parts.into_iter();
        while let Some((part, TimedView { view, time })) = parts.next() {
            match scan(&*view, &progress.limited(part.clone()), time) {
                Ok(page) => {
                    progress.add(page.pairs);
                    if page.has_more {
                        return to.done(progress.take_page(true));
                    }
                }
                Err(Error::Engine(error)) if error.is_unreadable() && deadline != u64::MAX => {
                    let rest = progress.rest.take().or_else(|| parts.next_back().map(|it| it.0));
                    progress.rest = Some(part.joined(rest));
                    return to.unreadable(UnreadableRead::Scan(progress), deadline, error);
                }
                Err(Error::Engine(error)) => {
                    return to.done(Err(RequestError::Engine(engine_failure(&error))));
                }
                Err(error) => return to.done(Ok(vec![error.into_response()])),
            }
        }
        match progress.rest {
            None => to.done(progress.take_page(false)),
            Some(_) => {
                let scanned = Reported::Scanned { to, progress, deadline, regions_max };
                ReadDone::Report(ReadResult(scanned))
            }
        }
    }
}
