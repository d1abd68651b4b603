//! Tests of the scheduler's interface, one module a subject.
#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod balance;
mod by_hand;
mod faults;
mod health;
mod laggards;
mod leading;
mod lookups;
mod members;
mod merge;
mod repair;
mod safe_points;
mod timestamps;
mod trash;

use scheduler_testkit::{shell, world};
