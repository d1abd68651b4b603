//! Shared test support: in-process servers, server processes, clusters, and clients.

pub(crate) mod cluster;
pub(crate) mod events;
pub(crate) mod http;
pub(crate) mod members;
pub(crate) mod ours;
pub(crate) mod process;
pub(crate) mod program;
pub(crate) mod proxy;
pub(crate) mod resp;
pub(crate) mod rot;
pub(crate) mod start;
pub(crate) mod timestamps;
pub(crate) mod user;
pub(crate) mod wall_clock;
pub(crate) mod writers;
