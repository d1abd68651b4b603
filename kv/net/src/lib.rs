//! Connections between processes, with identities and encryption.

mod backoff;
mod stream;
pub mod tls;
pub mod transport;

pub use backoff::Backoff;
pub use stream::Stream;
