//! Output of a scheduler: what its shell has to do.

use std::fmt;

use bytes::Bytes;
use proto::peer::StoreId;
use proto::scheduler::{OperatorInfo, Response, StoreState, Timestamp};

use crate::error::Error;

/// An answer, with the tag of its request.
pub(crate) type Answer = (u64, Result<Response, Error>);

/// Work for the shell. All of it can begin at once, in any order.
#[derive(Debug, Default)]
pub struct Ready {
    /// A value to save. There is no second one before [`Scheduler::saved`](crate::Scheduler::saved) has
    /// reported the result of the first.
    pub save: Option<Save>,
    /// Number of a question whether this process still leads. The shell answers it by a linearizable read
    /// that begins now, and reports the result by [`Scheduler::confirmed`](crate::Scheduler::confirmed).
    pub confirm: Option<u64>,
    /// Answers, each with the tag of its request. Every request is answered once.
    pub answers: Vec<(u64, Result<Response, Error>)>,
    /// Old versions to remove from the stores. It may take long, and may fail.
    pub collect: Option<Collect>,
    /// Events for the log.
    pub notices: Vec<Notice>,
}

/// A garbage collection that is due: see
/// [`Config::gc_keep_ms`](proto::scheduler::Config::gc_keep_ms).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collect {
    /// Versions that were overwritten before it may go, unless a service still needs them.
    pub safe_point: Timestamp,
    /// The `HOST:PORT` of each store, for clients.
    pub stores: Vec<String>,
}

/// A value to save: the whole durable state of the scheduler.
///
/// It is a compare-and-swap against `before`. If the stored value differs, another scheduler leads. No two saves have
/// the same `after`, so a shell that did not learn the outcome can read the value and compare, or retry the save.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Save {
    /// Number for the report.
    pub number: u64,
    /// The value that must be stored now; `None` if there must be none.
    pub before: Option<Bytes>,
    /// The new value.
    pub after: Bytes,
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// This process leads, and its first save is done.
    Leads {
        /// Number of the leadership.
        generation: u64,
    },
    /// This process leads no longer.
    Resigned,
    /// A store was registered for the first time.
    StoreJoined {
        /// Its new id.
        store: StoreId,
        /// Where other stores reach it.
        address: String,
    },
    /// The state of a store has changed.
    StoreState {
        /// The store.
        store: StoreId,
        /// Its new state.
        state: StoreState,
    },
    /// A store has begun to answer the others late, or has recovered.
    Laggard {
        /// The store.
        store: StoreId,
        /// Whether it answers late now.
        lags: bool,
    },
    /// The reports of the stores cover all keys, so that regions can be moved.
    Plans,
    /// An operator began or ended.
    Operator(Box<OperatorInfo>),
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Leads { generation } => {
                write!(f, "this scheduler leads, in generation {generation}")
            }
            Notice::Resigned => f.write_str("this scheduler does not lead any more"),
            Notice::StoreJoined { store, address } => {
                write!(f, "store {store} joined the cluster, at {address}")
            }
            Notice::StoreState { store, state } => write!(f, "store {store} is {state}"),
            Notice::Laggard { store, lags: true } => {
                write!(f, "store {store} is slow to answer the others")
            }
            Notice::Laggard { store, lags: false } => {
                write!(f, "store {store} is no longer slow to answer")
            }
            Notice::Plans => f.write_str("all regions are known: placement begins"),
            Notice::Operator(operator) => {
                let OperatorInfo { id, region, reason, end, .. } = &**operator;
                write!(f, "operator {id} of region {region} ({reason}) ")?;
                match end {
                    None => f.write_str("began"),
                    Some(end) => write!(f, "ended: {end}"),
                }
            }
        }
    }
}
