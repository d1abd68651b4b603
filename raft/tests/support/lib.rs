//! A cluster of raft nodes on a network that the test controls.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]
#![allow(missing_docs, reason = "only tests use it")]

pub mod cluster;
