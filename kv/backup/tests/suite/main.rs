//! The tests of backups, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod world;

mod capture;
mod files;
mod recover;

use node_testkit::cluster;
