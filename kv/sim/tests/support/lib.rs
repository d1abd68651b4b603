//! Scripted and seeded worlds, for the suites of the stages and of the simulator.

#![allow(missing_docs, reason = "only tests use it")]

pub mod cluster;
pub mod leaderless;
pub mod lone;
pub mod siblings;
pub mod stages;
