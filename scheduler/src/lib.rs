//! The scheduler of a cluster: placement of regions, ids, timestamps and safe points, without any IO.
//!
//! A cluster has 1, 3 or 5 scheduler processes. One of them leads; the others hold an idle [`Scheduler`]. Here is no
//! socket, thread, clock or file: a shell calls the inputs, and does the work that [`Scheduler::ready`] returns.
//!
//! ```text
//!   request(tag, Request)     set_time, tick     saved, confirmed     lead, resign
//!          └──────────────────────┴──────┬───────────────┴─────────────────┘
//!                                        v
//!   Scheduler::ready() -> Ready { save, confirm, answers, notices }
//!        |-- save      replace the stored value, if it is still the expected one; then saved(..)
//!        |-- confirm   find out by a linearizable read whether this process still leads; then confirmed(..)
//!        |-- answers   send each to whoever sent the request of its tag
//!        `-- notices   write to the log
//! ```
//!
//! | module | what it has |
//! |---|---|
//! | `scheduler`, `ready`, `options`, `error` | the interface |
//! | `leadership` | what a leader knows, and how it answers each request |
//! | `state`, `saving` | the durable state: one value, and the answers that wait for it |
//! | `ids`, `timestamps`, `safe_points` | numbers that never repeat or fall |
//! | `garbage` | when old versions are collected, and up to where |
//! | `deadlocks` | transactions that wait for each other |
//! | `stores`, `liveness`, `places`, `regions` | the cluster, as the stores report it |
//! | `placement`, `operator`, `operators` | what is to be moved, and the steps to it |
//!
//! # Example
//!
//! A scheduler that is alone, with a variable instead of a disk.
//!
//! ```
//! use proto::outcome::Time;
//! use proto::scheduler::{Request, Response};
//! use tinykv_scheduler::{Options, Scheduler};
//!
//! let mut stored = None;
//! let mut scheduler = Scheduler::new(Options::default(), 7);
//! scheduler.set_time(Time(1_700_000_000_000));
//! scheduler.lead(stored.clone())?;
//! scheduler.request(1, Request::Timestamps { count: 10 });
//!
//! let mut answers = Vec::new();
//! while scheduler.has_ready() {
//!     let ready = scheduler.ready();
//!     if let Some(save) = ready.save {
//!         let is_ours = stored == save.before;
//!         if is_ours {
//!             stored = Some(save.after);
//!         }
//!         scheduler.saved(save.number, is_ours);
//!     }
//!     if let Some(number) = ready.confirm {
//!         // Nobody else could lead.
//!         scheduler.confirmed(number, true);
//!     }
//!     answers.extend(ready.answers);
//! }
//! assert!(matches!(answers[..], [(1, Ok(Response::Timestamps { count: 10, .. }))]));
//! # Ok::<(), tinykv_scheduler::DecodeError>(())
//! ```
//!
//! # Invariants
//!
//! - Every request is answered once.
//! - No answer leaves before everything that had changed until then is saved. So the next leader knows all that
//!   anybody has been told.
//! - Equal inputs give equal outputs: chance comes from the seed, and nothing depends on the order of a hash map.
//! - A heartbeat costs what it reports, and a tick a bounded number of regions.
//!
pub(crate) use mark::mark;

mod deadlocks;
mod error;
mod garbage;
mod ids;
mod laggards;
mod leadership;
mod liveness;
mod operator;
mod operators;
mod options;
mod placement;
mod places;
mod ready;
mod recent;
mod regions;
mod safe_points;
mod saving;
mod scheduler;
mod state;
mod stores;
mod timestamps;

pub use error::{DecodeError, Error};
pub use options::Options;
pub use ready::{Collect, Notice, Ready, Save};
pub use scheduler::Scheduler;
