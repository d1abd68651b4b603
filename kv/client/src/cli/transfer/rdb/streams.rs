//! The streams in a dump of Redis: [`Tape`].
//!
//! The decoder skips them, so they are read from a copy of the bytes that it has passed. The key and the expiry of each
//! go through a decoder again, as a small dump of their own.

use anyhow::{Context, bail};
use rdb::{Filter, RdbDecoder, RdbValue};
use types::rdb::Input;
use types::rows::Row;

const STRING: u8 = 0;

/// The bytes that the decoder has read for one item, with the streams that it has skipped on the way.
#[derive(Default)]
pub(super) struct Tape {
    pub(super) bytes: Vec<u8>,
    /// For each stream, the places of its encoding and of its value.
    pub(super) streams: Vec<(usize, usize)>,
}

/// The key of a stream, its expiry, and its rows.
pub(super) type Stream = (Vec<u8>, Option<u64>, Vec<Row>);

impl Tape {
    pub(super) fn streams(self) -> anyhow::Result<Vec<Stream>> {
        let (mut start, mut streams) = (0, Vec::new());
        for (encoding, value) in self.streams {
            let head =
                [&self.bytes[start..encoding], &[STRING], &self.bytes[encoding + 1..value], &[0]];
            let RdbValue::String { key, expiry, .. } = decode(&head.concat())? else {
                bail!("a stream has no key")
            };
            let mut input = Input::new(&self.bytes[value..], usize::MAX);
            streams.push((
                key,
                expiry,
                input.stream(self.bytes[encoding]).context("a stream is damaged")?,
            ));
            start = self.bytes.len() - input.rest().len();
        }
        Ok(streams)
    }
}

/// Decodes the first string among some bytes of a dump, with its key and its expiry.
fn decode(bytes: &[u8]) -> anyhow::Result<RdbValue> {
    let dump = std::io::Read::chain(&b"REDIS0011"[..], bytes);
    Ok(RdbDecoder::new(dump, Strings)?.next().context("it is cut off")??)
}

/// Skips the keys of other types.
struct Strings;

impl Filter for Strings {
    fn matches_type(&self, encoding: u8) -> bool {
        encoding == STRING
    }
}
