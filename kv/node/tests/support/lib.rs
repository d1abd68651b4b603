//! Nodes that a test drives by hand: alone, or as a cluster.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]
#![allow(missing_docs, reason = "only tests use it")]

pub mod cluster;
pub mod raft_store;
pub mod solo;
