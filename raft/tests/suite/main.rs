//! The tests of the raft core in one program: the claims of the paper and the guarantees of its
//! figure 3, peers that break the rules, scripts, and the simulator.

#![expect(clippy::unwrap_used, reason = "a test wants to fail at the place of the surprise")]

mod appointment;
mod hostile_peer;
mod paper;
mod safety;
mod scripts;
mod simulation;

use raft_testkit::cluster;
