//! `tinysql-server`: a MySQL server that keeps everything in the transactions of a cluster, so that any number of
//! servers can stand in front of the same stores.
//!
//! Each module uses only those below it:
//!
//! ```text
//!  server     sockets, event loops, status pages, stopping
//!  mysql      the protocol: packets, logins, prepared statements, rows as text or binary
//!  session    variables, the open transaction, SHOW, information_schema
//!  instance   what sessions share: parsed statements, plans, process list, metrics
//!  output     the way of rows to a client
//!  ddl        changes of the catalog, while other servers go on
//!  executor   runs a plan
//!  store      transactions made of statements, on kv/client; the schema lease
//!  planner    names, types, privileges, indexes, the order of joins
//!  plan       the operators
//!  syntax     from text to a tree
//!  catalog    databases, tables, users
//!  codec      from rows to keys and values
//!  mode       the variable sql_mode
//!  spill      temporary files
//!  memory_pool  the memory that sessions share
//!  fiber      blocking code on an event loop
//! ```
//!
//! Values, functions and the evaluation of expressions are in `tinykv-expr`, which the stores use too.

mod error;

use expr::{datum, function, value};

mod fiber;
mod memory_pool;
mod mode;
mod spill;

pub mod codec;

mod catalog;
mod syntax;

mod plan;
mod planner;

mod store;

mod executor;

mod ddl;
mod instance;
mod output;
mod result;
mod session;

mod mysql;
mod server;

pub use error::Kind;
pub use error::public::{Error, Result};
pub use fiber::Fiber;
pub use instance::{Instance, Options};
pub use mysql::{Transport, serve};
pub use result::{Done, ResultColumn, Rows, Sink};
pub use server::{Discovery, Server};
pub use session::Session;
pub use syntax::{Parsed, Script};
pub use value::{Collation, Length, Type, Value};
