//! The Lua 5.1 scripts of Redis 7.0's `EVAL`, and the functions of its `FCALL`.
//!
//! An [`Interpreter`] runs a [`Script`], or a function of a [`Library`], against a [`Host`], which
//! executes its commands and decides when it must stop. The crate has no clock and does no IO.
//!
//! The parser, the virtual machine and the collector come from `rilua`, which trusts its scripts.
//! This crate adds the code generator, the libraries of Redis and the following bounds:
//!
//! | resource | bound | file |
//! |---|---|---|
//! | time | instructions and native loops poll [`Host::is_stopped`] | `run.rs` |
//! | memory | live data is measured after each collection; large results are reserved first | `memory.rs` |
//! | native stack | nesting is limited in sources, calls, patterns and encodings | `compile/nesting.rs` |
//! | shared state | scripts see globals and libraries through read-only proxies | `read_only.rs` |
//!
//! Left out: Redis' debugger, and replication modes other than `REPL_ALL`.

mod compile;
mod failure;
mod function;
mod host;
mod interpreter;
mod library;
mod machine;
mod memory;
mod native;
mod number;
mod read_only;
mod reply;
mod run;
mod script;
mod values;

pub use function::{Function, Library};
pub use host::{Host, Stop};
pub use interpreter::{Interpreter, STACK_BYTES};
pub use script::Script;
