//! The transactional API: reads at a timestamp, and the steps of a transaction's commit.
//!
//! A transaction reads at its start timestamp and buffers its writes. To commit, it locks all its keys,
//! and then replaces the locks by records of its commit timestamp. The lock of one key, its primary,
//! decides for all:
//!
//! ```text
//!  client                                     regions of the keys
//!    | Write::Prewrite, primary p ---------->  locks with the new values; a conflict is found here
//!    | a commit timestamp from the scheduler
//!    | Write::Commit of p ------------------>  from now on the transaction is committed
//!    | Write::Commit of the other keys ----->  in the background
//!
//!  another client that meets the lock of a dead one
//!    | Write::CheckTxnStatus of p ---------->  committed, rolled back, or still alive
//!    | Write::Commit or Write::Rollback ---->  the same for the lock that it met
//! ```
//!
//! A [`Read`] is answered from a view of a region. A [`Write`] is replicated; it may be sent again, with the
//! same result. Either names keys of one region. See "Large-scale Incremental Processing Using Distributed
//! Transactions and Notifications" (Percolator), and the design of TiKV, which names things alike.

pub mod changes;
mod error;
pub mod keys;
mod lock;
mod pairs;
pub mod pushdown;
mod read;
mod response;
pub mod stamped;
mod write;

pub use crate::scheduler::{Timestamp, WaitFor};
pub use error::{ConflictReason, KeyError};
pub use lock::{LockInfo, LockKind};
pub use read::{Read, ReadPoint};
pub use response::{
    RecordKind, Response, SecondaryStatus, StatusAction, TxnStatus, Version, Versions,
};
pub use write::{
    Assertion, CheckTxnStatus, CommitMode, Mutation, Op, PessimisticLock, Prewrite, Target, Write,
};
