//! The server of tinykv: a shell of threads, sockets and disks around [`node::Node`].
//!
//! [`Server::start`] takes a [`Config`](config::Config) and returns a [`Running`] server;
//! `tinykv-server` is that with a command line and signals around it.
//!
//! ```text
//!  program      what the programs do around a server
//!  start        builds everything once
//!  observe      /live, /ready, /health, /metrics, /status, the console
//!  doors        RESP and the native protocol  <->  operations and outcomes of the node
//!  acl          users, their permissions and quotas
//!  scheduling   the scheduler, in a process that is one
//!  drive        one thread at a time that owns the node; disks and pools around it
//!  service      requests on their way to the node, and outcomes back to their connections
//!  peer         conditions for connections between stores
//!  link         the way to the schedulers
//!  pool, config, clock, descriptors, events, glob, halt, history, key_sample, metrics
//! ```
//!
//! Each folder uses only those below it.

mod acl;
mod addresses;
mod clock;
pub mod config;
mod control;
mod descriptors;
mod doors;
mod drive;
mod error;
mod events;
mod halt;
mod histogram;
mod history;
mod key_sample;
mod link;
mod metrics;
mod observe;
mod peer;
pub mod pool;
pub mod program;
mod scheduling;
mod service;
mod small_file;
mod start;

pub use addresses::Addresses;
pub use error::StartError;
pub use node::HOW_TO_REPLACE;
pub use start::{Running, Server};
