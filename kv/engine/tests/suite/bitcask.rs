//! Bitcask's guarantees when disks, processes and threads misbehave.
//!
//! Everything here goes through the public API, on the file systems of `wal` that crash and fail.
//! `CRASH_STATES`, `FAULT_BITS`, `CASES` and `SEED` make the suites larger or different; each suite
//! says in its first lines which of them it reads.

#![expect(clippy::print_stdout, reason = "the suites tell how much they have tried")]

mod bounds;
#[path = "disk/crash.rs"]
mod crash;
#[path = "disk/errors.rs"]
mod errors;
#[path = "disk/faults.rs"]
mod faults;
#[path = "disk/full.rs"]
mod full;
#[path = "disk/fuzz.rs"]
mod fuzz;
#[path = "disk/history.rs"]
mod history;
#[path = "disk/model.rs"]
mod model;
#[path = "disk/script.rs"]
mod script;
mod store;
#[path = "disk/views.rs"]
mod views;
