//! MySQL's [client/server protocol][protocol], over any stream of bytes: [`serve`].
//!
//! ```text
//!  packet      framing, with limits
//!  wire        integers and strings within a payload
//!  request     payloads of clients   \  pure functions, which
//!  response    payloads of servers   /  no input can make panic
//!  login       greeting, TLS, password
//!  connection  commands, prepared statements, results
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

pub(crate) use connection::refuse;
pub use connection::serve;
pub use packet::Transport;
