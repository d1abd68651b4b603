//! The client library of tinykv.
//!
//! ```no_run
//! # async fn example() -> tinykv_client::Result<()> {
//! use tinykv_client::{Client, Options};
//!
//! let client = Client::connect("127.0.0.1:20160", Options::default()).await?;
//! let raw = client.raw();
//! raw.put("key", "value").await?;
//! assert_eq!(raw.get("key").await?.as_deref(), Some(&b"value"[..]));
//! # Ok(())
//! # }
//! ```
//!
//! A [`Transaction`] changes many keys at once, wherever they are:
//!
//! ```no_run
//! # async fn example(client: tinykv_client::Client) -> tinykv_client::Result<()> {
//! let mut txn = client.begin().await?;
//! if txn.get("alice").await?.is_none() {
//!     txn.put("alice", "100");
//!     txn.put("bob", "0");
//! }
//! txn.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! In a cluster, the client routes a request to the leader of its key's region. A program that does its own routing,
//! such as a proxy, names the region of each request and handles region errors:
//!
//! ```no_run
//! # async fn example(client: tinykv_client::Client) -> tinykv_client::Result<()> {
//! use tinykv_client::{Error, Refusal};
//!
//! let located = client.locate("key").await?;
//! let mut raw = client.raw().in_region(located.region.named());
//! if let Some(address) = located.leader.and_then(|leader| leader.address) {
//!     raw = raw.at(address);
//! }
//! match raw.get("key").await {
//!     Err(Error::Region { refusal, .. }) => match *refusal {
//!         Refusal::NotLeader { leader, .. } => println!("ask {leader:?}"),
//!         Refusal::EpochNotMatch { current } => println!("now there are {current:?}"),
//!         Refusal::RegionNotFound { .. } | Refusal::KeyNotInRegion { .. } => println!("locate it"),
//!     },
//!     result => println!("{:?}", result?),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A request passes through these modules:
//!
//! ```text
//!  raw         makes a typed request, checks the type of the answer
//!  client      deadline, retries
//!  regions     which server leads the region of the key
//!  servers     which server is in charge, which of its connections
//!  channel     (re)connects, with exponential backoff and jitter
//!  connection  ids, requests in flight, many frames in one write, answers in any order
//!  connect     TCP, TLS, or a pipe in tests
//! ```
//!
//! Invariants: an error tells whether the request may have been executed ([`Error::Undetermined`]); a request is
//! retried automatically only if it certainly was not executed, or is idempotent; no input from a server causes a
//! panic, or is accepted beyond [`Options::frame_bytes_max`] and [`Options::message_bytes_max`].
//!
//! Left out: routing of multi-key requests. Any store accepts and forwards them.

mod bulk;
mod channel;
mod client;
mod connect;
mod connection;
mod error;
mod leaders;
mod open_transactions;
mod options;
mod password;
mod raw;
mod regions;
mod ring;
mod servers;
mod timestamps;
mod txn;

pub use client::Client;
pub use connect::{Connect, Connecting, Stream, Tcp};
pub use error::{Cause, Error, Result};
pub use net::tls::{Tls, TlsError, TlsFiles};
pub use open_transactions::VersionHold;
pub use options::Options;
pub use password::read_password;
pub use proto::admin::{Request as AdminRequest, Response as AdminResponse};
pub use proto::raw::Ttl;
pub use proto::refusal::Refusal;
pub use proto::region::{EpochInfo, Located, NamedRegion, PeerInfo, RegionLeader, RegionRange};
pub use proto::ring::{Change, Content, Level, Member, Object, Plan, Seen, Status, Update};
pub use proto::txn::{KeyError, LockInfo, Timestamp, Version, Versions};
pub use proto::{Credentials, Password};
pub use raw::{Pages, Pair, Raw, Scan, Swapped};
pub use ring::Ring;
pub use txn::{
    Cluster, CommitProtocol, Isolation, LargeCommit, Lease, Page, Pending, Snapshot, Transaction,
    Transactions, TxnOptions,
};
