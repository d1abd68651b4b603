//! Stores of regions in one thread, whose messages, ticks and appliers a test controls.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]
#![allow(missing_docs, reason = "only tests use it")]

mod host;
mod machine;
mod net;

pub use host::{Host, open_store};
pub use machine::Pairs;
pub use net::{Net, REGION, region};
