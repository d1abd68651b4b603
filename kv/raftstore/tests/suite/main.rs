//! The tests of raft stores that belong to no stage of the course, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

mod founding;
mod intake;
mod merges;
mod new_regions;
mod proposals;
mod purges;
mod restarts;
mod script;
mod task_order;
