//! Drivers of the node: threads, disks and sockets. One thread at a time owns it.
//!
//! - [`solo`]: a stand-alone store. Groups of writes are executed on the write thread or on a worker.
//! - [`raft`]: a store of a cluster. The raft thread owns the node and the connections to the other
//!   stores; the log's writer, the [`apply`] thread and the pool execute what may wait for a disk.
//! - [`scheduled`]: registration with a scheduler, and heartbeats.
//! - [`leaderless`]: a store of a leaderless cluster, which the raft thread drives too; its writes are made
//!   durable by the thread of [`mod@write`].
//! - [`backend`], [`open`]: opening of engine and log. [`scrub`]: checks of the log at run time.

mod apply;
pub(crate) mod backend;
#[cfg(test)]
mod faulty;
mod inbox;
pub(crate) mod leaderless;
mod metrics;
pub(crate) mod open;
mod pulse;
pub(crate) mod raft;
pub(crate) mod roster;
pub(crate) mod scheduled;
mod scrub;
mod shards;
pub(crate) mod solo;
mod write;

pub(crate) use inbox::{Detail, Inspection};
pub(crate) use raft::Cluster;
pub(crate) use solo::{SoloDrive, WriteThread};

use std::sync::Arc;

/// The driver of a store, for inspection and shutdown.
///
/// It must not contain the node. The compiler walks every type that the doors' `Context` contains again for each future
/// that must be `Send`, and with the node that takes a third of the time to compile this crate.
#[derive(Debug)]
pub(crate) enum Mode {
    Solo,
    Cluster(Arc<Cluster>),
}
