//! A seeded world around stores, and the checkers that judge what clients saw. Never ships.
//!
//! - [`history`]: what clients asked and were told, as data and as JSON lines.
//! - [`linear`]: whether such a history is linearizable.
//! - [`txn`]: clients with transactions, and whether these are isolated.

pub mod history;
pub mod linear;

pub mod clock;
pub mod disk;
pub mod network;
pub mod queue;
pub mod random;

pub mod ask;
pub mod fault;
pub mod process;
pub mod scenario;

mod draw;

pub mod client;
pub mod corpus;
#[cfg(feature = "transactions")]
pub mod counts;
pub mod invariants;
pub mod marks;
pub mod outcome;
pub mod trace;

pub mod bundle;
pub mod picture;
pub mod shrink;
pub mod store;
pub mod txn;
mod world;

pub use world::run;
pub use world::script::Script;
