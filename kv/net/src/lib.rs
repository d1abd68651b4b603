//! Messages between processes: connections, handlers, identities and encryption.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use tinykv_net::{Message, Node, Options, Request, Router};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Add(u64);
//!
//! impl Message for Add {
//!     const OPCODE: u16 = 1;
//! }
//!
//! impl Request for Add {
//!     type Answer = u64;
//! }
//!
//! # async fn example() -> tinykv_net::Result<()> {
//! let router = Router::default().on_request(|sum: &mut u64, _context, _from, Add(n)| {
//!     *sum += n;
//!     *sum
//! });
//! let members = [(1, "127.0.0.1:7001".to_owned()), (2, "127.0.0.1:7002".to_owned())];
//! let listener = std::net::TcpListener::bind("127.0.0.1:7001")?;
//! let node = Node::start(listener, Options::new(1, members.into()), 0, router)?;
//! assert_eq!(node.request(2, &Add(5)).await?, 5);
//! # Ok(())
//! # }
//! ```
//!
//! Each layer uses only those below it:
//!
//! ```text
//!  node | simulation   drive an endpoint: by sockets and a clock | from a seed
//!  endpoint            handlers, requests, heartbeats, replay protection; no IO
//!  keyring             signatures and encryption of single packets
//!  transport           one connection per node and direction, frames, bounded lanes    <- stores, schedulers
//!  stream, tls         TCP or TLS; certificates, their reload and revocation           <- doors, clients
//! ```
//!
//! Left out: retransmission, which a protocol knows better, and changes of the members of a running [`Node`].

mod backoff;
mod bounded;
mod buffer;
mod contact;
mod context;
mod endpoint;
mod error;
mod file_limit;
mod keyring;
mod keys;
mod message;
mod node;
mod options;
mod packet;
mod router;
mod simulation;
mod stream;
pub mod tls;
pub mod transport;

pub use backoff::Backoff;
pub use bounded::{Bounded, Timed};
pub use buffer::reserve_for_read;
pub use context::{Context, Counters};
pub use endpoint::Endpoint;
pub use error::{Error, Result};
pub use file_limit::raise_file_limit;
pub use keyring::{Keyring, Signatures};
pub use keys::{Cipher, Scheme, SharedKey, SigningKey, VerifyingKey};
pub use message::{MESSAGE_BYTES_MAX, Message, Request};
pub use node::{Node, call};
pub use options::Options;
pub use packet::Packet;
pub use router::{Event, Router};
pub use simulation::{Faults, Simulation};
pub use stream::Stream;
