//! Connections between processes, with identities and encryption.

mod stream;
pub mod tls;

pub use stream::Stream;
