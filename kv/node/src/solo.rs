//! A stand-alone store: [`Solo`]. Requests are executed at once, writes in groups.
//!
//! ```text
//!  requests ──> group ──> one batch, one EngineWrite ──> Written ──> answers
//!     (requests that arrive meanwhile form the next group)
//! ```

mod eviction;
mod series;
mod watching;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use engine::{Batch, Cf, Durability, Engine};
use mark::mark;
use proto::outcome::{Outcome, RequestError, Time};
use proto::peer::{RegionError, StoreId};
use proto::{admin, backup};

use self::eviction::Eviction;
use self::series::{Group, SeriesFinder};
use crate::clock::conversion_ms;
use crate::memory::MemoryLimit;
use crate::pins::Pins;
use crate::raw::command::{Chunk, Command};
use crate::raw::error::{Error, engine_failure};
use crate::raw::format::{VALUE_BYTES_MAX, VERSION, encode_range};
use crate::raw::read_ahead::ReadAhead;
use crate::raw::sweep::{expiring, sweep};
use crate::raw::write::Writer;
use crate::read_task::{
    CommandsTask, Grant, ReadOp, ReadTask, ReadTo, ScanProgress, ScanTask, Source, TimedView,
};
use crate::ready::{EngineWrite, Notice, Ready, Report};
use crate::removals::{self, Cause, Listener, Removed};
use crate::request::{Op, Request, no_ring};

/// Maximum number of chunks in a group.
const GROUP_CHUNKS_MAX: usize = 4096;

/// State of a stand-alone store.
#[derive(Debug)]
pub struct Solo<R> {
    engine: Arc<dyn Engine>,
    durability: Durability,
    /// Which column families may hold a key that expires, by [`Cf::index`].
    may_expire: [bool; Cf::ALL.len()],
    now: Time,
    /// By how much `now` is ahead of the wall clock.
    ahead_ms: i64,
    /// Writes that have not been executed.
    queue: VecDeque<(Arc<Chunk>, R)>,
    /// Number of chunks at the front of `queue` that are executed one by one.
    alone: usize,
    series: SeriesFinder,
    read_ahead: ReadAhead,
    /// Batch in flight to the engine.
    writing: Option<Writing<R>>,
    /// Number of the last engine write.
    number: u64,
    /// Whether expired keys must be removed, and those beyond the limit.
    sweep_is_due: bool,
    backups: Arc<Backups>,
    eviction: Eviction,
    watching: watching::Watching,
    pub(crate) listener: Listener,
    /// The expired or evicted keys of the batch in flight.
    removing: Option<Removed>,
    halted: Option<String>,
    out: Ready<R>,
}

/// State of backups, which the node shares with the reads beside it.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    pins: Pins,
    /// By how much expiries are ahead of the wall clock.
    ahead_ms: AtomicI64,
}

/// A batch in flight to the engine.
#[derive(Debug)]
struct Writing<R> {
    number: u64,
    group: Group<R>,
    /// Whether a sweep left expired keys for the next one.
    has_more: bool,
}

impl<R> Solo<R> {
    /// Opens a store on the data of an engine.
    pub(crate) fn open(engine: Arc<dyn Engine>, durability: Durability) -> engine::Result<Solo<R>> {
        let may_expire = expiring(engine.view()?.as_ref())?;
        Ok(Solo {
            engine,
            durability,
            may_expire,
            now: Time::default(),
            ahead_ms: 0,
            queue: VecDeque::new(),
            alone: 0,
            series: SeriesFinder::default(),
            read_ahead: ReadAhead::default(),
            writing: None,
            number: 0,
            sweep_is_due: false,
            backups: Arc::default(),
            eviction: Eviction::default(),
            watching: watching::Watching::default(),
            listener: Listener::default(),
            removing: None,
            halted: None,
            out: Ready::default(),
        })
    }

    pub(crate) fn memory_limit(&self) -> Arc<MemoryLimit> {
        Arc::clone(&self.eviction.limit)
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.now = self.now.max(now);
    }

    pub(crate) fn set_ahead(&mut self, ms: i64) {
        self.ahead_ms = ms;
        self.backups.ahead_ms.store(conversion_ms(ms), Ordering::Relaxed);
    }

    /// Returns what reads beside the node need.
    pub(crate) fn shared(&self) -> (Arc<dyn Engine>, Arc<Backups>) {
        (Arc::clone(&self.engine), Arc::clone(&self.backups))
    }

    pub(crate) fn request(&mut self, request: Request<R>) {
        let Request { op, region, reply, .. } = request;
        if self.halted.is_some() {
            return self.out.answers.push((reply, Err(RequestError::Stopped)));
        }
        if let Some((region, _)) = region {
            // A stand-alone store has no regions.
            let error = RegionError::RegionNotFound { region };
            return self.out.answers.push((reply, Err(RequestError::Region(error))));
        }
        match op {
            Op::Commands(chunk) if !chunk.is_read() => {
                let chunk = chunk.later(conversion_ms(self.ahead_ms)).map_or(chunk, Arc::new);
                self.queue.push_back((chunk, reply));
            }
            op => match read_task((&self.engine, self.now), &self.backups, op, reply) {
                Ok(task) => self.out.reads.push(task),
                Err((reply, error)) => self.out.answers.push((reply, Err(error))),
            },
        }
    }

    pub(crate) fn tick(&mut self) {
        self.backups.pins.expire(self.now);
        let may_remove = self.may_expire.contains(&true) || self.eviction.limit.bytes_max() > 0;
        self.sweep_is_due = may_remove && self.halted.is_none();
    }

    pub(crate) fn report(&mut self, report: Report<R>) {
        match report {
            Report::Written(number, result) => {
                self.eviction.is_suspended = result.is_err();
                if let Some(removed) = self.removing.take().filter(|_| result.is_ok()) {
                    self.listener.tell(removed);
                }
                self.written(number, result);
            }
            Report::Failed(reason) => self.halt(reason),
            _ => {}
        }
    }

    pub(crate) fn has_requests(&self) -> bool {
        !self.queue.is_empty() || self.writing.is_some()
    }

    pub(crate) fn has_ready(&self) -> bool {
        let has_write = self.writing.is_none() && (!self.queue.is_empty() || self.sweep_is_due);
        has_write || !self.out.is_empty()
    }

    pub(crate) fn ready(&mut self) -> Ready<R> {
        if self.writing.is_none() {
            match self.queue.is_empty() {
                false if self.make_room() => {
                    self.read_ahead();
                    self.begin_watched_group();
                }
                true if self.sweep_is_due => self.begin_sweep(),
                _ => {}
            }
        }
        std::mem::take(&mut self.out)
    }

    /// Loads what the next group will read.
    fn read_ahead(&mut self) {
        let count = if self.alone == 0 { GROUP_CHUNKS_MAX } else { 1 };
        let chunks = self.queue.iter().take(count).map(|(chunk, _)| &**chunk);
        let bytes = chunks.clone().map(Chunk::bytes).sum();
        self.read_ahead.prepare((&*self.engine, self.may_expire), bytes, chunks);
    }

    /// Executes queued chunks in order as one group, and hands its batch to `begin_write`.
    ///
    /// Use one `Writer` for the whole group, so that each command sees the writes before it. Run
    /// each chunk with `Writer::execute_chunk` and `Writer::execute`; a command's error becomes its
    /// response (`Error::into_response`). Stop after `GROUP_CHUNKS_MAX` chunks or when the writer
    /// `is_full`. While `self.alone` is above zero, take a single chunk and count it down.
    ///
    /// Copy the writer's `may_expire` back. Answer nobody here. Calling `self.series.take` before each chunk
    /// is optional: it only makes the collections of Redis faster.
    fn begin_group(&mut self) {
        // stage 1b
        let count = match self.alone {
            0 => self.queue.len().min(GROUP_CHUNKS_MAX),
            _ => 1,
        };
        self.alone = self.alone.saturating_sub(1);
        let mut writer = Writer::new(&*self.engine, self.now, self.may_expire, VALUE_BYTES_MAX);
        let mut group = Vec::with_capacity(count);
        while group.len() < count && !writer.is_full() {
            if self.series.take(&mut self.queue, &mut writer, &mut group, count) {
                continue;
            }
            let Some((chunk, reply)) = self.queue.pop_front() else { break };
            let run = |writer: &mut Writer<'_>, command: &Command| {
                Ok::<_, !>(writer.execute(command).unwrap_or_else(Error::into_response))
            };
            let Ok(responses) = writer.execute_chunk(&chunk, run);
            group.push((chunk, reply, responses));
        }
        self.may_expire = writer.may_expire;
        let batch = writer.overlay.batch;
        self.begin_write(batch, self.durability, group, false);
    }

    /// Removes a bounded number of expired keys.
    fn begin_sweep(&mut self) {
        self.sweep_is_due = false;
        let slice = match self.engine.view().and_then(|view| sweep(&*view, self.now)) {
            Ok(slice) => slice,
            Err(error) => {
                return self.out.notices.push(Notice::SweepFailed(error.to_string()));
            }
        };
        if slice.batch.is_empty() {
            // A column family in which no key expires needs no lookup before writes.
            if let Ok(may_expire) = self.engine.view().and_then(|view| expiring(&*view)) {
                self.may_expire = may_expire;
            }
            self.make_room();
            return;
        }
        self.begin_removal(Cause::Expired, slice.batch, slice.has_more);
    }

    /// Removes expired or evicted keys, without a sync: no client waits for that, and a lost removal is repeated.
    fn begin_removal(&mut self, cause: Cause, batch: Batch, has_more: bool) {
        let durability = match self.durability {
            Durability::Always | Durability::Interval => Durability::Interval,
            Durability::Never => Durability::Never,
        };
        self.removing = Some((cause, removals::keys_of(&batch)));
        self.begin_write(batch, durability, Vec::new(), has_more);
    }

    /// Asks the driver to write a batch, and holds the group's responses until it reports back.
    ///
    /// Give the write the next `self.number`, remember it in `self.writing`, and put an
    /// `EngineWrite` into `self.out`. An empty batch needs no write: call `written` at once.
    fn begin_write(
        &mut self,
        batch: Batch,
        durability: Durability,
        group: Group<R>,
        has_more: bool,
    ) {
        // stage 1b
        self.number += 1;
        let number = self.number;
        self.writing = Some(Writing { number, group, has_more });
        if batch.is_empty() {
            return self.written(number, Ok(()));
        }
        self.out.write = Some(EngineWrite { number, batch, durability });
    }

    /// Handles the result of the engine write `number`; ignores any but the one in `self.writing`.
    ///
    /// - Success: answer each chunk with its responses in `self.out.answers`. If a sweep
    ///   `has_more`, the next one is due.
    /// - `DiskFull` for several chunks: put them back at the front of the queue, in order, and add
    ///   their number to `self.alone`. A removal may still fit on its own.
    /// - Any other failure: answer each chunk with `RequestError::Engine` (`engine_failure`). After
    ///   `Io` or `Poisoned`, also `halt`.
    ///
    /// Every reply is answered exactly once.
    fn written(&mut self, number: u64, result: engine::Result<()>) {
        // stage 1b
        let Some(writing) = self.writing.take_if(|it| it.number == number) else { return };
        let error = match result {
            Ok(()) => {
                self.sweep_is_due |= writing.has_more;
                let answers = writing.group.into_iter();
                return self
                    .out
                    .answers
                    .extend(answers.map(|(_, to, responses)| (to, Ok(responses))));
            }
            Err(error) => error,
        };
        // The engine still accepts removals, so each chunk is retried on its own.
        if matches!(error, engine::Error::DiskFull { .. }) && writing.group.len() > 1 {
            mark!("writes are tried one by one on a full disk");
            self.alone += writing.group.len();
            for (chunk, to, _) in writing.group.into_iter().rev() {
                self.queue.push_front((chunk, to));
            }
            return;
        }
        let failure = engine_failure(&error);
        let told: Outcome = Err(RequestError::Engine(failure));
        let answers = writing.group.into_iter().map(|(_, to, _)| (to, told.clone()));
        self.out.answers.extend(answers);
        if matches!(error, engine::Error::Io { .. } | engine::Error::Poisoned(_)) {
            let source = std::error::Error::source(&error);
            let source = source.map(|it| format!(": {it}")).unwrap_or_default();
            self.halt(format!("a write failed: {error}{source}"));
        }
    }

    fn halt(&mut self, reason: String) {
        if self.halted.is_some() {
            return;
        }
        mark!("a store that stands alone stops");
        self.halted = Some(reason.clone());
        self.out.stop = Some(reason);
        let waiting = self.queue.drain(..).map(|(_, to)| (to, Err(RequestError::Stopped)));
        self.out.answers.extend(waiting);
        let lost = self.writing.take().into_iter().flat_map(|writing| writing.group);
        self.out.answers.extend(lost.map(|(_, to, _)| (to, Err(RequestError::lost()))));
    }
}

/// Returns the task of a read that needs no read index.
///
/// # Errors
/// The reply with the reason, if the operation cannot be executed.
pub(crate) fn read_task<R>(
    (engine, time): (&Arc<dyn Engine>, Time),
    backups: &Backups,
    op: Op,
    reply: R,
) -> Result<ReadTask<R>, (R, RequestError)> {
    let view = || match engine.view() {
        Ok(view) => Ok(TimedView { view, time }),
        Err(error) => Err(RequestError::Engine(engine_failure(&error))),
    };
    let op = match op {
        Op::Commands(chunk) => {
            // Several keys are read from one view.
            let source = match is_single(&chunk) {
                true => Ok(Source::Engine(Arc::clone(engine))),
                false => view().map(Source::View),
            };
            let grant = chunk.is_fetch().then(|| Grant::Range(Box::new(encode_range(b"", None))));
            source.map(|source| {
                ReadOp::Commands(CommandsTask { chunk, source, deadline: None, grant })
            })
        }
        Op::Scan(scan) => view().map(|view| {
            let mut progress = ScanProgress::new(scan);
            let parts = progress.rest.take().into_iter().map(|scan| (scan, view.clone()));
            let (parts, deadline, regions_max) = (parts.collect(), u64::MAX, usize::MAX);
            ReadOp::Scan(ScanTask { parts, progress, deadline, regions_max })
        }),
        Op::Count(cf) => Ok(ReadOp::Count(cf, Arc::clone(engine))),
        Op::Admin(admin::Request::Backup(request)) => {
            let status = || backup::Status {
                format: VERSION,
                store: StoreId(0),
                others: Vec::new(),
                mode: backup::Mode::Solo { ahead_ms: backups.ahead_ms.load(Ordering::Relaxed) },
            };
            Ok(ReadOp::Backup(backups.pins.execute(request, (&**engine, time), status)))
        }
        Op::Admin(_) => {
            let text = "this store stands alone, and is no part of a cluster";
            Err(RequestError::Refused(text.to_owned()))
        }
        Op::Ring(_) => Err(no_ring()),
    };
    match op {
        Ok(op) => Ok(ReadTask { to: ReadTo::Client(reply), op }),
        Err(error) => Err((reply, error)),
    }
}

/// Whether a chunk consists of one read of one key.
fn is_single(chunk: &Chunk) -> bool {
    use crate::raw::command::{Command, Read};
    match chunk.commands.as_slice() {
        [Command::Read(Read::Get { .. } | Read::Ttl { .. })] => true,
        [Command::Read(Read::GetMany { keys, .. } | Read::Exists { keys, .. })] => keys.len() == 1,
        _ => false,
    }
}
