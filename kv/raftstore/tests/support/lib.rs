//! Stores of regions in one thread, whose messages, ticks and appliers a test controls, by hand or through a seed.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]
#![allow(missing_docs, reason = "only tests use it")]

mod cluster;
mod host;
mod machine;
mod net;
mod scenario;

pub use cluster::{Cluster, Request};
pub use host::{Host, open_store};
pub use machine::Pairs;
pub use net::{Net, REGION, region};
pub use scenario::Scenario;
