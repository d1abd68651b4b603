//! A scheduler with its storage, and simulated stores around it.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]
#![allow(missing_docs, reason = "only tests use it")]

pub mod history;
pub mod shell;
pub mod world;
