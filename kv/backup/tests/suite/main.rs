//! The tests of backups, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

extern crate node as tinykv_node;

#[expect(dead_code, reason = "the tests of the node use the rest")]
#[path = "../../../node/tests/support/cluster.rs"]
mod cluster;
mod world;

mod capture;
mod files;
mod recover;
