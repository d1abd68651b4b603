//! Backups: the keys of a store or cluster at one moment, and the files that keep them.
//!
//! ```text
//!  running stores ──── capture ──┐
//!                                ├──> Image ──> Records ──> Repository ──> Records ──> a new store or cluster
//!  folders of survivors ─ recover┘
//! ```
//!
//! - [`capture`](mod@capture): views of all stores at one moment. [`recover`](mod@recover): what stopped stores have.
//! - [`cover`]: which store has the newest copy of each range. [`views`]: reading those copies as one key space.
//! - [`image`], [`committed`], [`objects`]: from the pairs of engines to the [`record`]s that users see.
//! - [`repository`], [`file`](mod@file): full and incremental backups in a folder.
//!
//! A backup has no regions, stores, locks or old versions, so it fits a cluster of any size and engine. Everything is
//! a sorted [`stream`]: memory does not grow with the data. Nothing here knows a socket or a clock.

mod capture;
mod committed;
mod cover;
mod error;
mod file;
mod image;
mod objects;
mod record;
mod recover;
mod repository;
mod stream;
mod views;

pub use capture::{Stores, capture};
pub use error::{Error, Result};
pub use file::Manifest;
pub use image::Image;
pub use record::{Consistency, Key, Records, Space, Totals, Value};
pub use recover::{Finding, Loss, Survivor, recover};
pub use repository::{Repository, WriteOptions};
pub use stream::align;
