//! Tests of the SQL server through its public API, on a cluster in memory.

#![cfg(test)]

mod answers;
mod auto_increment;
mod charsets;
mod claims;
mod contention;
mod costs;
mod ctes;
mod equivalents;
mod flags;
mod foreign_keys;
mod histories;
mod inserts;
mod json_keys;
mod large;
mod limits;
mod lists;
mod load;
mod many_tables;
mod named_locks;
mod nesting;
mod pages;
mod plain_way;
mod plan_cache;
mod plans;
mod protocol;
mod pushdown;
mod reports;
mod row_cache;
mod schema_change;
mod scripts;
mod shapes;
mod show;
mod sizes;
mod spellings;
mod star_joins;
mod stored;
mod write_lease;

use sql_testkit::cluster;
