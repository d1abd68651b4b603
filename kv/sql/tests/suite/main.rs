//! Tests of the SQL server through its public API, on a cluster in memory.

#![cfg(test)]

mod answers;
mod auto_increment;
mod charsets;
mod limits;
mod plans;
mod protocol;
mod schema_change;
mod scripts;
mod stored;

use sql_testkit::cluster;
