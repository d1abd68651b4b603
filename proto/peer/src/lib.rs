//! Regions, and the messages between their peers.
//!
//! These are the only wire types that `kv/raftstore` needs. They have a crate of their own so that it builds without
//! the codecs of `proto`, which are slow to compile. `proto` re-exports both modules, and encodes the messages.

pub mod link;
pub mod peer;
