//! A store without sockets, threads or clocks: it decides everything that a client can notice.
//!
//! [`Node`] is driven like a raft core. Requests, messages of other stores, ticks and reports of
//! disk work go in as calls; a [`Ready`] lists what to send, write, apply, read and answer:
//!
//! ```text
//!   request, step, tick, report ──> Node ──> Ready ──> driver: threads, disks, sockets
//!                                    ^                    │
//!                                    └────── Report <─────┘
//! ```
//!
//! The server and the simulator drive the same object, and only through these calls.
//!
//! - [`Solo`](Node::Solo): a stand-alone store. [`Raft`](Node::Raft): a store of a cluster.
//!   [`Dynamo`](Node::Dynamo): a store of a leaderless cluster.
//! - [`Request`], [`Op`]: what a client asks. [`Outcome`]: what the request resulted in.
//! - [`ReadTask`]: a permitted read, with the view that it reads from.
//! - [`KeptViews`]: views from which a driver serves a transaction's later reads itself.
//! - [`SteadyClock`]: the clock that drivers pass to [`Node::set_time`].
//! - [`mod@format`]: the layout of the raw API in an engine.
//!
//! Invariants: every request comes back once, as an answer or in a read task; the same inputs produce
//! the same output, so that a seed decides a simulation; nothing here reads a clock; a command that
//! fails changes nothing; an expired key is never seen, whether or not it has been removed.

mod clock;
mod cluster;
#[cfg(shares_generics)]
mod instance;
mod leaderless;
mod memory;
mod node;
mod pins;
mod raw;
mod read_task;
mod ready;
mod removals;
mod request;
mod solo;
mod version;

pub use clock::{Reading, SteadyClock};
pub use cluster::{
    Asks, ClusterOptions, ClusterStatus, Counts, HOW_TO_REPLACE, Raft, describe, disk_reserve,
};
pub use leaderless::{Leaderless, Siblings};
pub use memory::{EvictionPolicy, MemoryLimit};
pub use node::{DirectReads, Node};
pub use pins::read_page;
pub use proto::outcome::{Failure, Outcome, RequestError, Response, Time, Ttl};
pub use raw::codec::{decode_chunk, encode_chunk};
pub use raw::command::{Chunk, Command, Condition, Expiry, Read, When, Write};
pub use raw::draft::{Draft, RegionView};
pub use raw::error::engine_failure;
pub use raw::format;
pub use raw::hold::settled_value;
pub use raw::machine::RawMachine;
pub use raw::measure::{MeasureTask, Measured, RegionLimits};
pub use raw::scan::Scan;
pub use raw::sweep::{Due, SWEEP_KEYS_MAX, SweepTask};
pub use raw::typed::Called;
pub use raw::walk::{Cursor, Walk, end_of_prefix};
pub use raw::watch::Watch;
pub use read_task::{KeptRead, KeptViews, ReadDone, ReadResult, ReadTask};
pub use ready::{EngineWrite, LogWrite, Notice, Ready, Report, RoomReport, Work};
pub use removals::{Cause, Removed};
pub use request::{Op, Request};
pub use solo::Solo;
pub use txn::Gaps;
pub use types::decimal::is_float;
pub use version::{VERSION_FILE, check_version};
