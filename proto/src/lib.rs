//! Every type that travels between processes, and the codecs that carry it, without any IO.
//!
//! The protocols of the two doors and between stores, one module each:
//!
//! - [`frame`]: the native protocol. A [`Frame`](frame::Frame) carries a [`Message`] with a
//!   request id, so that a connection can be pipelined and answered out of order.
//!   [`region`], [`refusal`]: regions that clients name, and the errors that they get for that.
//! - [`resp`]: the protocol of Redis, versions 2 and 3.
//! - [`peer_frame`]: frames between stores, with a checksum; [`packet`]: their contents;
//!   [`store`], [`link`]: messages between stores; [`peer`]: messages between peers of a region, and region errors.
//! - [`ring`]: the API of a leaderless cluster; [`dynamo`]: messages between its stores.
//! - [`scheduler`]: what stores report to the scheduler, and what it has them do.
//! - [`monitor`]: the health and the activity of a cluster.
//! - [`keys`]: keys of clients, and those of engines and regions.
//! - [`txn`]: the transactional API, and its keys.
//! - [`outcome`]: outcomes of requests and their errors, which every door translates.
//!
//! The codecs are sans-IO: bytes go in through a `BytesMut`, values come out, and nothing here
//! knows a socket. Invariants of all of them: feeding a byte at a time yields what feeding all
//! at once yields; no byte is examined twice because of a split; no input panics; nothing is
//! allocated for a length that was announced but not sent.
//!
//! Rules of compatibility: see [`message`].

pub mod admin;
pub mod admin_answer;
pub mod backup;
mod credentials;
pub mod doors;
pub mod dynamo;
pub mod error;
mod family;
pub mod frame;
pub mod greeting;
pub mod issued;
pub mod keys;
pub mod message;
pub mod monitor;
pub mod outcome;
pub mod packet;
pub mod peer_frame;
pub mod raw;
pub mod refusal;
pub mod region;
pub mod resp;
pub mod ring;
pub mod scheduler;
pub mod store;
pub mod text;
pub mod txn;

pub use credentials::{Credentials, DEFAULT_USER, Password};
pub use error::{Action, Error, ErrorCode};
pub use message::{Hello, InRegion, Message, Request, Response};
#[doc(inline)]
pub use peerproto::{link, peer};
