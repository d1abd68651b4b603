//! A cluster in memory for SQL sessions.

#![allow(missing_docs, reason = "only tests use it")]

pub mod cluster;
pub mod stepped;
