//! The regions of a store: many raft groups that share one log and one engine, without IO.
//!
//! A [`Store`] is a state machine with one owner. Inputs are calls, output is a [`Ready`]; nothing
//! here knows a socket, a clock, a thread or a logger.
//!
//! ```text
//!   tick, step(PeerMessage), propose, read, ...            inputs
//!        |
//!   Store::ready() -> Ready { messages, logs, tasks, answers, reads, .. }
//!        |-- messages   send now, in any order
//!        |-- logs       write to the wal, in order; sync if must_sync; then persisted(number)
//!        |-- reads      take a view of the engine, now, and read from it
//!        |-- tasks      give to the Applier, in order; its results back to applied(..)
//!        |-- chunks     run anywhere; the results back to chunk_read(..)
//!        `-- answers    tell the client: each tag once
//! ```
//!
//! Messages that depend on a write, such as votes and acknowledgements, are held back until
//! `persisted` reports that the write is durable, and leave in a later `Ready`. So the driver can send
//! every message at once.
//!
//! The [`Applier`] is an object of its own, which may live on another thread: it executes committed
//! entries on the engine, through the one trait [`StateMachine`].
//!
//! With a [`Sharding`], the raft groups of a large round and their commands run on several threads.
//!
//! The leader can have the data of all peers compared: [`Store::compare_peers`].
//!
//! A region of which nothing is asked hibernates: [`Store::tick`] visits only the others. With
//! [`Store::open_links`], heartbeats and the confirmation of reads go by pair of stores instead of by region.
//!
//! # Durable state
//!
//! | what | where |
//! |---|---|
//! | entries, hard state, truncated index, tombstones of peers | the wal, one group per region |
//! | applied index, region, membership | the engine, `Cf::Raft`, in the batch of the data |
//!
//! The engine's writes are not synced one by one: the log has them. Before the log is truncated, the
//! engine is flushed ([`Task::Flush`]). See [`mod@format`] for the layouts.
//!
//! # Invariants
//!
//! - Each tag comes back once, as an answer or as a permitted read.
//! - Data and applied index change in one batch, so an entry is applied once.
//! - The log is never truncated beyond the durable state of the engine.
//! - A peer's id is never reused; a removed peer leaves a tombstone, and messages for it or for older
//!   ids are ignored.

// The types keep the paths that they have in all other crates.
extern crate peerproto as proto;

mod applier;
mod backlog;
mod change;
mod clock;
mod collections;
mod config;
mod consistency;
mod entry;
mod envelope;
mod error;
pub mod format;
mod hibernation;
mod links;
mod log_read;
mod machine;
mod merge;
mod notices;
mod open;
mod peer;
mod peers;
mod proposals;
mod quota;
mod reads;
mod ready;
mod repair;
mod replay;
mod rounds;
mod shard;
mod sharding;
mod snapshot;
mod split;
mod stall;
mod status;
mod storage;
mod store;
mod task;
mod task_gate;

pub use applier::{Applier, BulkJob, BulkResult};
pub use change::PeerChange;
pub use clock::Offset;
pub use config::Config;
pub use consistency::Comparison;
pub use entry::LogEntry;
pub use error::{Error, Result};
pub use log_read::{LogRead, LogReadDone};
pub use machine::{Executed, StateMachine, Timed, range_of};
pub use open::is_begun;
pub use quota::Intake;
pub use ready::{Alarm, Answer, DataState, PermittedRead, Ready};
pub use replay::{Replayed, replay, replay_among};
pub use sharding::{ShardJob, Sharding, Threads};
pub use snapshot::{ChunkRead, ChunkTask};
pub use split::{NewRegion, Split};
pub use status::{Metrics, RegionStatus};
pub use store::{KeySpan, Proposal, Store};
pub use task::{Applied, Done, Task, Written, key_hash};
