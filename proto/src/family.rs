//! Native requests and responses that [`Message`](crate::Message) has no variant for: [`Family`].

use bytes::{BufMut, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::message::{encode_payload, read_whole};

/// A family of messages, given by the first bytes of their payloads: a MessagePack map of one entry, and its key.
pub(crate) struct Family(pub(crate) &'static [u8]);

impl Family {
    /// Appends a message of this family to `out`.
    pub(crate) fn encode(
        &self,
        (kind, content): (Kind, &impl Serialize),
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        frame::encode_cut(kind, id, limits, out, |out| {
            out.put_slice(self.0);
            encode_payload(content, out)
        })
    }

    /// Decodes a frame; `None` if it is of another kind or family, or holds no valid `T`.
    pub(crate) fn decode<T: DeserializeOwned>(&self, frame: &Frame, kind: Kind) -> Option<T> {
        let content = frame.payload.strip_prefix(self.0).filter(|_| frame.kind == kind)?;
        read_whole(content).ok()
    }
}
