//! User-defined messages: [`Message`], [`Request`].

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};

/// Maximum size of an encoded message or answer, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// A type that nodes send to each other. It travels as MessagePack with the names of its fields, so that a
/// later version can add fields with `#[serde(default)]`.
pub trait Message: Serialize + DeserializeOwned + 'static {
    /// Its number on the wire, unique within a protocol.
    const OPCODE: u16;
}

/// A message that is answered.
pub trait Request: Message {
    /// The answer.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Whether it is also accepted from processes that are no nodes, which [`call`](crate::call).
    const FROM_STRANGERS: bool = false;
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Bytes> {
    let bytes = rmp_serde::to_vec_named(value).map_err(Error::invalid)?;
    match bytes.len() {
        ..=MESSAGE_BYTES_MAX => Ok(bytes.into()),
        size => Err(Error::Invalid(format!(
            "a message of {size} bytes is larger than the limit of {MESSAGE_BYTES_MAX}"
        ))),
    }
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    // Bounds the recursion that hostile input can cause.
    deserializer.set_max_depth(64);
    T::deserialize(&mut deserializer).map_err(Error::invalid)
}
