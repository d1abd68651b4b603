//! A request on its way through a store: [`Job`], and its forms [`RoutedWrite`] and [`Reader`].
//!
//! A job is moved, never referred to. So it waits in exactly one place, whose type holds the data of that state, and
//! whoever takes it out must pass it on or answer it.

use std::sync::Arc;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{EngineFailure, EngineFailureKind, RequestError, Time};
use proto::peer::{Epoch, RegionId, StoreId};
use proto::txn::Timestamp;
use proto::txn::changes::Query;

use super::split::Target;
use crate::raw::command::Chunk;
use crate::raw::hold::HoldStep;
use crate::raw::span::names_all_keys;
use crate::raw::ticket::Ticket;
use crate::raw::watch::changes_nothing;
use crate::read_task::ScanProgress;

/// A request in flight.
#[derive(Debug)]
#[must_use = "a job must be passed on or answered"]
pub(super) struct Job<R> {
    pub(super) work: Work,
    pub(super) origin: Origin<R>,
    pub(super) via: Via,
    /// The region that the client names, with the epoch that it knows.
    pub(super) named: Option<(RegionId, Epoch)>,
    pub(super) may_redirect: bool,
    /// Tick at which it is given up.
    pub(super) deadline: u64,
    /// Number in the order of arrival at this store, which no other life of the store uses.
    pub(super) arrival: u64,
    /// Whether it met data that this store cannot read.
    pub(super) met_damage: bool,
    /// Whether it met a held key, and so has to queue at the leader.
    pub(super) met_hold: bool,
    pub(super) tracking: Tracking,
    /// The query that the leader answers instead of the job's scan. It stays behind if the job is divided or forwarded.
    pub(super) query: Option<Box<Query>>,
}

/// Whether the outcome of a job can be found after its leader is lost.
#[derive(Debug)]
pub(super) enum Tracking {
    /// The job may get a ticket when it is forwarded.
    Allowed,
    /// The job gets no ticket, for example because a region has refused its first one.
    Off,
    On(Box<Ticket>),
}

impl Tracking {
    pub(super) fn is_on(&self) -> bool {
        matches!(self, Tracking::On(_))
    }

    /// Returns an encoded chunk with its ticket, if it has one.
    pub(super) fn attach(&self, chunk: Bytes) -> Bytes {
        match self {
            Tracking::On(ticket) => ticket.attach(&chunk),
            Tracking::Allowed | Tracking::Off => chunk,
        }
    }
}

/// Work of a job.
#[derive(Debug)]
pub(super) enum Work {
    /// Commands, with their encoding if they arrived encoded.
    Commands { chunk: Arc<Chunk>, encoded: Option<Bytes> },
    /// A scan, with the maximum number of regions that it reads at once.
    Scan { progress: Box<ScanProgress>, regions_max: usize },
    /// Number of keys in a column family.
    Count(Cf),
    /// A key of the engine, whose region the client asks for.
    Locate(Bytes),
}

/// Origin of a job, to which its outcome goes.
#[derive(Debug)]
pub(super) enum Origin<R> {
    /// A client of this store.
    Client(R),
    /// A request that was divided: this job is one part of it.
    Part { whole: u64, place: usize },
    /// Atomic chunks of clients that run as one, with the number of their group.
    Group(u64),
    /// Another store, with its number for the message.
    Store { store: StoreId, id: u64 },
    /// This store itself, which needs no outcome.
    Own,
}

/// The way by which a job came, which limits where it may go, so that it cannot travel in a circle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Via {
    /// It began on this store, and may go to the leader or to a relay.
    Direct,
    /// Another store takes this one for the leader. If that is wrong, the job is sent back.
    Store,
    /// It may go on to the leader, but to no relay: another store cannot reach the leader, or this one has divided the
    /// request. Other parts may be executed already, so the whole cannot be sent back.
    Relay,
}

/// A write whose keys are in one region that this store leads.
#[derive(Debug)]
#[must_use = "a job must be passed on or answered"]
pub(super) struct RoutedWrite<R> {
    pub(super) job: Job<R>,
    /// The commands of the job.
    pub(super) chunk: Arc<Chunk>,
    pub(super) target: Target,
}

/// A read that waits for the read index of a region.
#[derive(Debug)]
#[must_use = "a reader must be passed on or answered"]
pub(super) struct Reader<R> {
    pub(super) of: ReaderOf<R>,
    /// Version of the region's epoch: under another version the keys may be in another region.
    pub(super) version: u64,
    /// The largest timestamp at which it reads; zero if it needs no snapshot.
    pub(super) read_ts: Timestamp,
    /// Tick at which it is given up.
    pub(super) deadline: u64,
}

/// The request on whose behalf a reader waits.
#[derive(Debug)]
pub(super) enum ReaderOf<R> {
    /// A job with these read-only commands.
    Commands(Box<Job<R>>, Arc<Chunk>),
    /// One region of a scan or a count.
    Part(Slot),
    /// One region of another store's request for read indexes.
    Index(Slot),
}

/// A place in a request that has one for each region.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) whole: u64,
    pub(super) place: usize,
}

/// The clocks of a store.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Now {
    pub(super) ticks: u64,
    pub(super) time: Time,
    /// Milliseconds by which `time` is ahead of the wall clock.
    pub(super) ahead_ms: i64,
}

/// Ascending numbers that no other life of the store uses.
#[derive(Debug)]
pub(super) struct Numbers(u64);

impl Numbers {
    /// Begins at a number whose upper 32 bits are the store's `life`.
    pub(super) fn new(life: u32) -> Numbers {
        Numbers(u64::from(life) << 32)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

impl Now {
    /// Returns the ticks until a deadline, at least 1.
    pub(super) fn ticks_until(self, deadline: u64) -> u32 {
        u32::try_from(deadline.saturating_sub(self.ticks)).unwrap_or(u32::MAX).max(1)
    }

    /// Returns the deadline after a number of ticks, at least one.
    pub(super) fn after(self, ticks: u32) -> u64 {
        self.ticks + u64::from(ticks.max(1))
    }
}

impl Work {
    /// Returns the work of executing a chunk, or its first commands if a raft entry of at most
    /// `entry_bytes_max` may not have room for all: the client requests the others again.
    pub(super) fn commands(
        chunk: Arc<Chunk>,
        encoded: Option<Bytes>,
        entry_bytes_max: usize,
    ) -> Work {
        // Half, since the encoding takes more bytes than keys and values.
        match chunk.first_part(entry_bytes_max / 2) {
            Some(part) => Work::from(part),
            None => Work::Commands { chunk, encoded },
        }
    }

    /// Returns the work of continuing a scan, one region at a time at first.
    pub(super) fn scan(progress: ScanProgress) -> Work {
        Work::Scan { progress: Box::new(progress), regions_max: 1 }
    }
}

impl From<Chunk> for Work {
    fn from(chunk: Chunk) -> Work {
        Work::Commands { chunk: Arc::new(chunk), encoded: None }
    }
}

impl<R> Reader<R> {
    /// Whether its job asks for the changes of its region.
    pub(super) fn has_query(&self) -> bool {
        matches!(&self.of, ReaderOf::Commands(job, _) if job.query.is_some())
    }
}

impl Via {
    /// Returns the way of the parts into which this store divides a job.
    pub(super) fn of_parts(self) -> Via {
        match self {
            Via::Direct => Via::Direct,
            Via::Store | Via::Relay => Via::Relay,
        }
    }
}

impl<R> Job<R> {
    /// Whether one of its commands touches a range of keys.
    pub(super) fn has_range(&self) -> bool {
        matches!(&self.work, Work::Commands { chunk, .. } if !chunk.commands.iter().all(names_all_keys))
    }

    /// Whether executing it twice does no harm, so that it is retried if its outcome is unknown.
    pub(super) fn is_repeatable(&self) -> bool {
        let Work::Commands { chunk, .. } = &self.work else { return true };
        match &self.tracking {
            Tracking::On(ticket) => ticket.is_inquiry,
            _ => chunk.step().is_some_and(HoldStep::is_cleanup) || changes_nothing(chunk),
        }
    }

    /// Returns the error of a job that missed its deadline without being executed.
    pub(super) fn late(&self) -> RequestError {
        if !self.met_damage {
            return RequestError::NoLeader;
        }
        let message = "data is damaged, and no other store could be asked in time".to_owned();
        RequestError::Engine(EngineFailure { kind: EngineFailureKind::Corrupt, message })
    }
}

#[cfg(test)]
impl RoutedWrite<()> {
    pub(super) fn of(arrival: u64, chunk: Chunk) -> Box<RoutedWrite<()>> {
        let job = Job {
            work: Work::from(chunk.clone()),
            origin: Origin::Own,
            via: Via::Direct,
            named: None,
            may_redirect: false,
            deadline: 100,
            arrival,
            met_damage: false,
            met_hold: false,
            tracking: Tracking::Off,
            query: None,
        };
        let target = Target {
            region: RegionId(1),
            epoch: Epoch::FIRST,
            keys: raftstore::KeySpan::of(Bytes::new()),
        };
        Box::new(RoutedWrite { job, chunk: Arc::new(chunk), target })
    }
}
