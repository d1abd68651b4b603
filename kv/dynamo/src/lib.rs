//! A leaderless store in the manner of Dynamo, without IO (DeCandia et al., "Dynamo: Amazon's highly available
//! key-value store", 2007).
//!
//! Every store takes writes, whatever else is down, and no acknowledged write is lost: concurrent ones become
//! siblings, which the next client merges, or types whose merge is defined (counters, sets, hashes).
//!
//! # Driving it
//!
//! A [`Store`] is a state machine with one owner. Inputs are calls, output is a [`Ready`]; nothing here knows a
//! socket, a clock, a thread or a logger.
//!
//! ```text
//!   set_time, tick, step(message), request(tag, ..)        inputs
//!        |
//!   Store::ready() -> Ready { messages, write, answers, stop }
//!        |-- messages   send now, in any order; they may be lost
//!        |-- write      apply to the engine with Durability::Always, in order; then written(number)
//!        |-- answers    tell the client: each tag once
//!        `-- stop       end the process
//! ```
//!
//! `Node` in `kv/node`, of which it is the third mode, has the same contract:
//!
//! | `Node` | here |
//! |---|---|
//! | `set_time`, `tick`, `has_ready`, `has_requests` | the same |
//! | `request(Request { op, deadline_ticks, reply, .. })` | [`Store::request`], with a number in place of the reply |
//! | `step(from, StoreMessage)` | [`Store::step`]: `StoreMessage` gets a variant with [`proto::dynamo::Message`] |
//! | `Report::Written(number, Ok(()))` | [`Store::written`] |
//! | `Report::Unsent(store, messages)` | [`Store::unsent`] |
//! | `Ready::write`: `EngineWrite` | [`Ready::write`] |
//!
//! Objects are read from the engine on the thread that drives the store, as in `Node::Solo`.
//!
//! # Where things are
//!
//! | question | file |
//! |---|---|
//! | Who has seen which write? | `version.rs` |
//! | What does a key hold, and how do replicas merge? | `object.rs`, `update.rs` |
//! | Which stores hold a key? | `ring.rs`, `claim.rs` |
//! | Who is a member, and alive? | `members.rs`, `store/gossip.rs`, `store/admin.rs` |
//! | How is a request coordinated? | `store/requests.rs`, `store/reads.rs`, `store/search.rs`, `store/writes.rs` |
//! | How do replicas become equal again? | `store/exchange.rs`, `store/fill.rs`, `store/handoff.rs` |
//! | When does a tombstone go? | `store/reap.rs` |
//!
//! # Invariants
//!
//! - What leaves a store is durable there: confirmations, objects, and the names of new writes.
//! - The name of a write is never used again, not even after the loss of a disk.
//! - An object is removed from a store only if all stores of its partition have it, or all have agreed to forget
//!   its tombstone.
//! - A write is executed at most once. If its outcome is not known, the client is told so.
//! - Replicas with the same history are equal, byte by byte.

mod claim;
mod error;
mod hash;
mod members;
mod object;
mod options;
mod ready;
mod request;
mod ring;
mod storage;
mod store;
mod tree;
mod update;
mod version;

pub use claim::{Claim, claim};
pub use error::{Error, Result};
pub use object::{Kind, Object};
pub use options::{Options, Start};
pub use ready::{Ready, Write};
pub use request::{Level, Op, Quorum, Reply, Request, Seen};
pub use ring::key_of;
pub use storage::stored_object;
pub use store::{Plan, Refusal, Status, Store};
pub use update::{Event, Update};
pub use version::{Actor, Dot, VersionVector};
