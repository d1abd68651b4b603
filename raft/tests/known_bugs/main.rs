//! Bugs that other libraries have shipped, each as the smallest scenario that shows it.
//!
//! Each is in the list `raft/mutants.toml`: `make mutants ARGS='-p tinykv-raft'` demands that a test
//! notices, and prints which; `make sim-raft-mutants` prints the seed with which the simulator does. Scenarios
//! that a learner must pass are in the suites of the stages instead.

mod damage;
mod elections;
mod leases_and_reads;
mod membership;
mod relay;
mod replication;
mod restarts;
mod transfers;

use raft_testkit::cluster;
