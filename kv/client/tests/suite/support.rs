//! Servers that tests play, and the real program.

pub(crate) mod local_cluster;
pub(crate) mod memory_server;
pub(crate) mod observed;
pub(crate) mod peer;
pub(crate) mod program;
pub(crate) mod resp_server;
