//! The doors: the protocols that clients speak, on connections that belong to workers.
//!
//! A door translates requests to operations of the node, and outcomes to its protocol; it never learns
//! the mode of the store.
//!
//! - [`listener`], [`worker`], [`connection`], [`tls`], [`stream`]: connections and their limits.
//! - [`socket`] batches the system calls of connections, and [`pacer`] their wake-ups.
//! - [`gate`], [`demands`]: the user of a connection, and the permissions that requests need. [`slow_log`].
//! - [`console`]: the activity that the console shows, and who may see it.
//! - [`hub`]: how the Redis clients of all stores reach each other.
//! - [`stamper`]: timestamps for clients that leave them to the store.
//! - [`resp`]: the protocol of Redis. [`native`]: ours. [`grpc`]: that of TiKV and PD.

mod connection;
mod console;
mod context;
mod demands;
mod gate;
mod grpc;
mod hub;
mod listener;
mod native;
mod overflow;
mod pacer;
mod resp;
mod slow_log;
mod socket;
mod stamper;
mod statistics;
mod stream;
mod tls;
mod user_gossip;
mod user_local;
mod user_sync;
mod worker;

pub(crate) use connection::Door;
pub(crate) use console::{Remote, admit_viewer, sample};
pub(crate) use context::Context;
pub(crate) use listener::Listener;
pub(crate) use resp::{COMMANDS, OPERATIONS};
pub(crate) use user_sync::UserSync;
pub(crate) use worker::Worker;

#[cfg(test)]
mod tests;
