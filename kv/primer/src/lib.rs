//! Project 0 of the course: a first key-value store, small enough to read in one sitting.
//!
//! ```text
//! 0a  Command -> Map                     values in memory
//! 0b  Command -> LoggedMap -> Log        every change is also appended to a file, and replayed at the start
//! 0c  Command -> Store -> Index, Log     values stay in the file; memory holds their offsets
//! 0d             Store::compact          a new file without the dead records
//! 0e             Store::recover          a start after a power loss
//! ```
//!
//! The three stores implement [`KeyValue`], and reach their files through [`Disk`]. The server does not use this
//! crate; `kv/bench` runs [`Store`] beside other engines.

mod checksum;
mod command;
mod disk;
mod error;
mod folder;
mod index;
mod key_value;
mod log;
mod logged_map;
mod map;
mod record;
mod store;

pub use checksum::crc32;
pub use command::{Command, run_lines};
pub use disk::Disk;
pub use error::{Error, Result};
pub use folder::Folder;
pub use key_value::KeyValue;
pub use logged_map::LoggedMap;
pub use map::Map;
pub use record::{Decoded, Record};
pub use store::{GARBAGE_BYTES_MIN, Store};
