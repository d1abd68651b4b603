//! The storage engines of tinykv behind one trait.
//!
//! An engine keeps sorted key-value pairs in named column families. A [`Batch`] changes any number
//! of them atomically, a [`View`] reads all of them as they were at one moment.
//!
//! There are three engines. [`Memory`] and [`bitcask`] stand on one ordered, multi-version index in
//! memory; bitcask keeps the values on disk. [`lsm`] keeps sorted tables on disk, for data whose keys
//! do not fit in memory, and for scans. The feature `rocksdb` adds a fourth.

mod batch;
pub mod bitcask;
mod cf;
#[cfg(feature = "conformance")]
pub mod conformance;
mod damage;
mod engine;
mod error;
mod folder;
pub mod gaps;
mod index;
mod key;
mod key_order;
pub mod lsm;
mod memory;
#[cfg(feature = "conformance")]
mod mirror;
mod no_wait;
mod peek;
mod plan;
mod prefetch;
mod queue;
mod range;
#[cfg(feature = "rocksdb")]
pub mod rocksdb;
mod scrub;
mod usage;
mod zeros;

pub use batch::{Batch, Write};
pub use cf::Cf;
pub use damage::{Damage, Severity};
pub use engine::walk::{Next, Visitor, Walk};
pub use engine::{
    CfStats, Direction, Durability, Engine, Entries, Lookup, Pairs, Sizes, Stats, View,
};
pub use error::{Error, Result};
pub use key::shared_len;
pub use key_order::{KeyList, KeyOrder};
pub use memory::Memory;
#[cfg(feature = "conformance")]
pub use mirror::Mirror;
pub use no_wait::NoWait;
pub use peek::{Peek, Prefix};
pub use plan::{BATCH_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX};
pub use prefetch::prefetch;
pub use range::Range;
pub use scrub::{Scrub, ScrubPosition, Unreadable, scrub};
