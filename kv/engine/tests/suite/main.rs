//! The suites of the engines in one program: the conformance suite on each of them, and what bitcask,
//! lsm and RocksDB promise beyond it.
//!
//! The suites in `disk` know no engine. They are modules of `bitcask` and of `lsm`, and take the engine
//! from the `store` beside them.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]
#![expect(clippy::duplicate_mod, reason = "the suites of disks run on two engines")]

mod allocator;
mod bitcask;
mod conformance;
mod content;
mod lsm;
mod register;
#[cfg(feature = "rocksdb")]
mod rocksdb;
mod walk;
