//! What the suites share: servers in this process and as programs, clusters of them, and clients.

pub(crate) mod cluster;
pub(crate) mod events;
pub(crate) mod http;
pub(crate) mod members;
pub(crate) mod ours;
pub(crate) mod process;
pub(crate) mod program;
pub(crate) mod proxy;
pub(crate) mod resp;
pub(crate) mod start;
pub(crate) mod timestamps;
pub(crate) mod wall_clock;
pub(crate) mod writers;
