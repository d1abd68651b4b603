//! Errors of a RESP stream.

/// The stream is not RESP, or breaks a limit. Either way it is lost: a server sends the error
/// (its text is the reply's, in the words of redis 7.0 where redis has the error) and closes the
/// connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The number of elements is no number, or above the limit.
    #[error("ERR Protocol error: invalid multibulk length")]
    MultibulkLength,
    /// The number of bytes of a bulk string is no number, or above the limit.
    #[error("ERR Protocol error: invalid bulk length")]
    BulkLength,
    /// A client that has not authenticated sends more words than a login has.
    #[error("ERR Protocol error: unauthenticated multibulk length")]
    UnauthenticatedMultibulkLength,
    /// A client that has not authenticated sends a longer word than a login has.
    #[error("ERR Protocol error: unauthenticated bulk length")]
    UnauthenticatedBulkLength,
    /// An argument of a command does not start as a bulk string does.
    #[error("ERR Protocol error: expected '$', got '{}'", printable(*.0))]
    ExpectedBulk(u8),
    /// An inline command exceeds the limit of a line.
    #[error("ERR Protocol error: too big inline request")]
    InlineTooBig,
    /// The line with the number of elements exceeds the limit of a line.
    #[error("ERR Protocol error: too big mbulk count string")]
    MultibulkCountTooBig,
    /// The line with the number of bytes exceeds the limit of a line.
    #[error("ERR Protocol error: too big bulk count string")]
    BulkCountTooBig,
    /// A quote in an inline command is not closed, or not followed by a space.
    #[error("ERR Protocol error: unbalanced quotes in request")]
    UnbalancedQuotes,
    /// A line or a bulk string does not end in CRLF where it must. Redis does not look.
    #[error("ERR Protocol error: expected CRLF")]
    ExpectedCrlf,
    /// A request or a reply is larger than the limit as a whole. Redis closes the connection
    /// without an error.
    #[error("ERR Protocol error: too big request")]
    TooBig,
    /// A reply starts with the byte of no type.
    #[error("Protocol error, got '{}' as reply type byte", printable(*.0))]
    UnknownType(u8),
    /// A line of a reply exceeds the limit of a line.
    #[error("Protocol error: too big line in reply")]
    LineTooBig,
    /// A reply's number, boolean, null or verbatim string is not written as its type demands.
    #[error("Protocol error: malformed value of type '{}'", printable(*.0))]
    Malformed(u8),
    /// A reply is nested too deeply.
    #[error("Protocol error: reply is nested deeper than the limit")]
    TooDeep,
}

/// Returns a byte as a character of an error line: a line end becomes a space, as in redis, and a
/// non-ASCII byte a question mark.
fn printable(byte: u8) -> char {
    match byte {
        b'\r' | b'\n' => ' ',
        b if b.is_ascii() => char::from(b),
        _ => '?',
    }
}
