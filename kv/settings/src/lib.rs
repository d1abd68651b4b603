//! Configuration files whose keys are the flags of a program.
//!
//! The flags are the only definition of a program's settings. A file is [read] into flags that precede those of the
//! command line, which therefore override it, and [`print()`] writes parsed flags as such a file.

mod error;
mod file;
mod print;

pub use error::ConfigError;
pub use file::{Setting, names, read};
pub use print::print;
