//! The interface between a script and the server that runs it.

use bytes::Bytes;
use proto::resp::{Value, Version};

/// The server, as a script sees it.
pub trait Host {
    /// Executes a command of at least one word, and replies in the given RESP version.
    ///
    /// # Errors
    ///
    /// [`Stop`] ends the script at once; `pcall` cannot catch it. An error reply is `Ok(Value::Error)`.
    fn call(&mut self, words: Vec<Bytes>, version: Version) -> Result<Value, Stop>;

    /// Checks whether the user may execute a command, for `redis.acl_check_cmd`.
    ///
    /// # Errors
    ///
    /// The text of an error to raise in the script.
    fn may_call(&mut self, words: Vec<Bytes>) -> Result<bool, String>;

    /// Writes a message of `redis.log`. Levels range from 0 (debug) to 3 (warning).
    fn log(&mut self, level: u8, message: &[u8]);

    /// Returns true to end the script with [`Stop`].
    ///
    /// Polled every 2,000 instructions, and more often if the script holds much memory.
    fn is_stopped(&mut self) -> bool;
}

/// The host ended the script before it returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stop;
