//! Tests of the public API.

mod commands;
mod harness;
mod limits;
mod recorded;
mod sandbox;
