//! MySQL's [client/server protocol][protocol], over any stream of bytes: [`serve`].
//!
//! ```text
//!  packet      framing, with limits
//!  wire        integers and strings within a payload
//!  request     payloads of clients   \  pure functions, which
//!  response    payloads of servers   /  no input can make panic
//!  login       greeting, TLS, password
//!  statements  prepared statements
//!  results     columns and rows
//!  connection  commands
//! ```
//!
//! Left out: compression, replication, and cursors. A client that asks for a cursor gets all rows.
//!
//! [protocol]: https://dev.mysql.com/doc/dev/mysql-server/latest/PAGE_PROTOCOL.html

mod packet;
mod wire;

mod request;
mod response;

mod connection;
mod login;
mod results;
mod statements;

pub use connection::serve;
pub(crate) use connection::{Client, refuse};
pub use packet::Transport;
