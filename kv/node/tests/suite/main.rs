//! The tests of a node, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod groups;
mod heap;

mod changes;
mod cold;
mod collected;
mod commands;
mod commit_ts;
mod elsewhere;
mod forwarding;
mod hibernation;
mod hold_queue;
mod holds;
mod hot;
mod issued;
mod kept_views;
mod large;
mod large_steps;
mod leaderless;
mod links;
mod lock_queue;
mod lost_leader;
mod machine;
mod many_regions;
mod pages;
mod peeks;
mod proofs;
mod reports;
mod room;
mod series;
mod shards;
mod slow_disk;
mod trials;
mod vouching;
mod wide;

use node_testkit::{cluster, raft_store, solo};
