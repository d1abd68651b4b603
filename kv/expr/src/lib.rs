//! MySQL's values, functions and expressions. The SQL server and the stores share them, so a condition means the same
//! wherever it is evaluated.
//!
//! Each module uses only those below it:
//!
//! ```text
//!  reducer    runs a program in a store
//!  program    the part of a plan that is sent with a scan
//!  evaluator  computes expressions
//!  expr       trees of expressions
//!  function   scalar and aggregate functions
//!  row        the stored form of rows
//!  value      values and types as the users of `tinykv-sql` see them
//!  datum      types, comparisons and conversions
//!  awaited    ends long calls that nobody waits for
//! ```
//!
//! Nothing here does IO. The crate is a part of the servers; programs use what `tinykv-sql` re-exports.

mod awaited;
mod error;
#[expect(missing_docs, reason = "the names are those of SQL")]
pub mod operator;

#[expect(missing_docs, reason = "internal to the servers")]
pub mod datum;
#[expect(missing_docs, reason = "internal to the servers")]
pub mod row;
#[expect(missing_docs, reason = "internal to the servers")]
pub mod value;

mod evaluator;
#[expect(missing_docs, reason = "internal to the servers")]
mod expr;
#[expect(missing_docs, reason = "internal to the servers")]
pub mod function;

pub mod program;
mod reducer;

pub use awaited::{Awaited, Waiter};
pub use error::{Cause, Error, Kind, Result};
pub use evaluator::{Evaluator, connect};
pub use expr::{Column, Expr, Nested, Slot};
pub use reducer::reduce;
