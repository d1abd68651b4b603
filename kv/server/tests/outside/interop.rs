//! Comparison with redis, and the clients of others. They must be installed: `make test-interop`.

mod acl;
mod browser;
mod commands;
mod connection;
mod differential;
mod dump;
mod programs;
mod prometheus;
mod redis;
