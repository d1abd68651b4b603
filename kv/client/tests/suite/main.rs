//! The tests of the library and of `tinykv`, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod admin;
mod anomalies;
mod backup;
mod bench;
mod cli;
mod client;
mod cluster;
mod folder;
mod hostile;
mod large_commits;
mod lazy;
mod locking;
mod raw;
mod regions;
mod shell;
mod stamping;
mod transactions;
mod transfer;
mod wal;

mod support;
