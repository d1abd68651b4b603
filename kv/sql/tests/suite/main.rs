//! Tests of the SQL server through its public API, on a cluster in memory.

#![cfg(test)]

#[path = "../support/cluster.rs"]
mod cluster;

mod answers;
mod auto_increment;
mod charsets;
mod limits;
mod plans;
mod protocol;
mod schema_change;
mod scripts;
mod stored;
