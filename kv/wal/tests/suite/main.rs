//! The write-ahead log through its public API: against a model, through every crash, with damaged
//! sectors, failing operations, and the bugs that other logs shipped.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod arbitrary;
#[path = "../../fuzz/src/body.rs"]
mod body;
mod cases;
mod crash;
mod errors;
mod faults;
mod fs_contract;
mod model;
mod notes;
mod purge;
mod random;
mod reads;
mod regressions;
mod restarts;
mod threads;
mod tools;
