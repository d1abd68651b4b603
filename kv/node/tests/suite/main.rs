//! The tests of a node, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

#[path = "../support/cluster.rs"]
mod cluster;
#[path = "../support/heap.rs"]
mod heap;
#[path = "../support/raft.rs"]
mod raft_store;
#[path = "../support/solo.rs"]
mod solo;

mod commands;
mod commit_ts;
mod elsewhere;
mod forwarding;
mod hibernation;
mod large;
mod leaderless;
mod lock_queue;
mod machine;
mod reports;
mod room;
