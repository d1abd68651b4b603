//! Tests of a simulated cluster beyond the stages of the course, and of the simulator itself.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

mod histories;
mod toy;

mod atomic;
mod campaign;
mod clocks;
mod collections;
mod consistency;
mod corpus;
mod counts;
mod crashes;
mod damage;
mod history;
mod hostile;
mod leaderless;
mod leaders;
mod lease;
mod linear;
mod members;
mod merge;
mod one_region;
mod regions;
mod room;
mod stage_faults;
mod wide;
mod world;

use sim_testkit::{cluster, stages};
