//! Tests of the SQL server through its public API, on a cluster in memory.

#![cfg(test)]

mod limits;
mod plans;
mod protocol;
mod schema_change;
mod scripts;

use sql_testkit::cluster;
