//! The id of a store's cluster, which travels as a further field of its [`Hello`].

use bytes::BytesMut;
use serde::{Deserialize, Serialize};

use crate::frame::{self, Frame, FrameError, Kind, SizeLimits};
use crate::message::{Hello, encode_payload, read_whole};

#[derive(Serialize)]
struct Greeting<'a> {
    #[serde(flatten)]
    hello: &'a Hello,
    cluster: u64,
}

#[derive(Deserialize)]
struct Cluster {
    cluster: u64,
}

/// Appends the greeting of a store of `cluster` to `out`, as the answer to request `id`.
///
/// # Errors
/// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then as it was before.
pub fn encode(
    hello: &Hello,
    cluster: u64,
    id: u64,
    limits: SizeLimits,
    out: &mut BytesMut,
) -> Result<(), FrameError> {
    frame::encode_cut(Kind::Hello, id, limits, out, |out| {
        encode_payload(&Greeting { hello, cluster }, out)
    })
}

/// Returns the cluster that the frame of a greeting names.
#[must_use]
pub fn cluster_of(frame: &Frame) -> Option<u64> {
    read_whole::<Cluster>(&frame.payload).ok().map(|it| it.cluster)
}
