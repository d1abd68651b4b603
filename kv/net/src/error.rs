//! Errors of the message layer: [`Error`].

use std::io;

/// Result of the message layer.
pub type Result<T> = std::result::Result<T, Error>;

/// Error of the message layer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Two handlers are registered for one opcode.
    #[error("{first} and {second} both have the opcode {opcode}")]
    DuplicateOpcode {
        /// The opcode.
        opcode: u16,
        /// The type that was registered first.
        first: &'static str,
        /// The other one.
        second: &'static str,
    },
    /// Options, a key or a message are invalid. Nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The node is down, or too much is queued for it. Nothing was sent: it is safe to try again.
    #[error("node {0} is down, or does not keep up")]
    Unavailable(u64),
    /// A request was not answered. It may have been handled.
    #[error("no answer: {0}")]
    Unanswered(String),
    /// The other node has no handler for a request, or the handler failed.
    #[error("the request failed at the other node: {0}")]
    Failed(String),
    /// The listener cannot be used.
    #[error("cannot listen")]
    Listen(#[from] io::Error),
}

impl Error {
    pub(crate) fn invalid(reason: impl ToString) -> Error {
        Error::Invalid(reason.to_string())
    }
}
