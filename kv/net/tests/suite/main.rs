//! The tests of the message layer, one module a subject, in one program.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

mod endpoint;
mod examples;
mod keyring;
mod node;
mod stress;
mod tls;
mod transport;
mod wycheproof;

mod support;
