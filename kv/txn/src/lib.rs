//! Transactions with snapshot isolation, as functions: a [`View`](engine::View) of an engine in, a
//! [`Batch`](engine::Batch) and a [`Response`](proto::txn::Response) out.
//!
//! The protocol is that of Percolator, with TiKV's pessimistic, asynchronous and one-phase commits;
//! [`proto::txn`] has its requests and a picture. Here is what one region does with them:
//!
//! - [`keys`]: where locks, records and values are; [`lock`], [`record`]: their encodings.
//! - [`mvcc`]: reading and changing them. [`read`](fn@read), [`scan`]: reads that respect locks.
//! - [`command`]: the writes, with a shorter way for many keys. [`describe_changes`]: their results, for clients that keep copies of keys.
//! - [`Gaps`]: a cache of where keys are deleted, which scans skip. It is the only part with lasting state.
//! - [`WrittenKeys`]: the part of an unwritten batch that a command has to see. [`join_unlocks`] shortens the finished batch.
//!
//! # How a region runs it
//!
//! A [`Command`] is replicated in the region's log. Every replica calls [`execute`] for each command in the
//! order of the log, on a view with the writes of all commands before it, and applies the batch. The result
//! depends on the command and that state alone, not on a clock or on randomness.
//!
//! So there are no latches. TiKV needs them to keep commands on the same key apart, since it reads and decides
//! before it replicates. Here the order of the log does that.
//!
//! - The leader wraps a [`Write`](proto::txn::Write) in a command, and answers with the response once the
//!   entry is applied. [`Write::target`](proto::txn::Write::target) has the keys, which must be in the region.
//! - If [`execute`] returns an empty batch on a view that is valid for a linearizable read, the response holds
//!   like that of a read. `kv/node` answers conflicts, status checks and repeated steps this way, without an entry.
//!   The view must include the commands in flight on the same keys, and the command counts as a read under the rules
//!   below.
//! - A leader may answer a request for pessimistic locks from such a view too, and propose it later, but ahead of any
//!   other command on its keys. If the request is lost, only its transaction fails. That excludes a request that
//!   [takes the newest version](proto::txn::PessimisticLock::takes_newest), whose result depends on when it is executed.
//! - Garbage is collected up to a safe point of the scheduler. Reads and transactions that began before it must
//!   be refused by the caller, which knows the safe point of the region.
//! - A region may be split only at keys that [`proto::txn::keys::split_key`] returns.
//!
//! # Commits without the scheduler
//!
//! The region chooses the timestamp of an asynchronous or one-phase commit: later than every read that may
//! have missed its locks. So the leader keeps the largest [`read_ts`](proto::txn::Read::read_ts) of all
//! requests as `max_read_ts`, by these rules:
//!
//! 1. A read raises `max_read_ts` before its read index is chosen, also if a follower serves it.
//! 2. A command carries the `max_read_ts` of the moment at which it is proposed. A read of its keys with a greater
//!    timestamp must see the command: it waits until the prewrite is applied.
//! 3. A leader does not know the reads of former ones, nor those of a region that was merged into its own. So it
//!    requests a timestamp from the scheduler in its own term, and after each change of the region's range. That
//!    raises `max_read_ts`; until then it proposes prewrites with `None`, and their commits have two phases.

mod arena;
mod changes;
mod command;
mod error;
mod gaps;
mod keys;
mod lock;
mod long_values;
mod lookups;
mod mvcc;
mod prefetch;
mod read;
mod record;
mod reduce;
mod scan;
mod sorted_keys;
mod unlocked;
mod unwanted;
mod vacancies;
mod versions;
mod visibility;
mod written;

pub use changes::describe_changes;
pub use command::{Command, Executed, execute, execute_on};
pub use gaps::{Gaps, GapsMoment};
pub use keys::version_key;
pub use lock::{Lock, SHORT_VALUE_BYTES_MAX};
pub use lookups::KeyLookup;
pub use mvcc::{MvccTxn, Reader};
pub use read::read;
pub use record::Record;
pub use reduce::reduce;
pub use unlocked::join_unlocks;
pub use unwanted::execute_lean;
pub use written::WrittenKeys;
