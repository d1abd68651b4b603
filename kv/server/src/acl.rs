//! Access control: users, their passwords, permissions and quotas, in the ACL language of Redis 7.
//!
//! ```text
//!  Users ── name ──> Account ──> User ──> Selector, ...: commands and key patterns
//!                       ^  └───> Usage: connections, requests and bytes against the user's Quota
//!  connection ──────> Login
//! ```
//!
//! A door describes each request as a [`Demand`], so all protocols share one set of rules. A request of a
//! user without restrictions is not described: it costs one atomic load.
//!
//! In a cluster, a [`Replica`] keeps them equal to those of the other processes. Only hashes of their passwords are kept.

mod account;
mod catalog;
mod demand;
mod denials;
mod file;
mod quota;
mod replica;
mod selector;
mod user;
mod users;

pub(crate) use account::Login;
pub(crate) use catalog::{CATEGORIES, Operation};
pub(crate) use demand::{Demand, Denial, KeyAccess, Target};
pub(crate) use denials::{DeniedAttempt, Scope};
pub(crate) use replica::{Replica, Versions};
pub(crate) use selector::Selector;
pub(crate) use users::Users;
