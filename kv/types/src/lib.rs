//! The data types of Redis: hashes, sets, lists, sorted sets, streams and HyperLogLogs, and the commands on bits.
//!
//! A command is a function from a [`View`] to [`Changes`] and a reply:
//!
//! ```text
//!   Call (database, seed, words) ──> execute ──> Executed (reply, changes)
//!                                       │
//!                                      View: the values of keys, and the elements of collections
//! ```
//!
//! It reads no clock, and takes random numbers from the seed of its call, so every replica comes to the same result. A
//! command that fails changes nothing. [`layout`] describes how a collection lies in raw keys.

mod arena;
mod args;
mod bits;
mod call;
mod changes;
pub mod decimal;
mod dump;
pub mod events;
mod float;
pub mod glob;
mod hash;
mod hyperloglog;
mod keys;
pub mod layout;
mod lcs;
mod list;
mod members;
mod memory;
mod names;
mod peeked;
pub mod rdb;
mod reply;
pub mod rows;
mod series;
mod set;
mod sort;
mod spec;
mod stream;
mod string;
mod subkey;
mod table;
mod view;
mod words;
mod workspace;
mod zset;

pub use call::{Call, Executed, Waiting};
pub use changes::{Changes, ElementWrites, Layered, Patch};
pub use names::Names;
pub use reply::format_double;
pub use series::Series;
pub use sort::has_pattern as sort_has_pattern;
pub use spec::{Group, Keys, Spec};
pub use table::COMMANDS;
pub use view::{Element, Span, Stored, Unavailable, View};
