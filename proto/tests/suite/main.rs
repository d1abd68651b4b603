//! The tests of messages and codecs, one module a subject, in one program. What is allocated is
//! counted for a whole process, by `allocation.rs`.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

/// The bodies of the fuzz targets.
#[path = "../../fuzz/src/lib.rs"]
pub mod bodies;

mod extensions;
mod frames;
mod messages;
mod packets;
mod peer_frames;
mod peer_messages;
mod regions;
mod resp_reply;
mod resp_request;
mod scheduler_messages;
mod streams;
