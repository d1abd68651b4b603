//! Decoding of the pairs of a scan into blocks that they share.
//!
//! An allocation for each key and value, and another one at its first clone, cost a SQL server more than joining the row.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Deserializer};

/// Size of a block in bytes. A caller that keeps one key of many keeps no more than this.
const BLOCK_BYTES: usize = 2 << 10;

/// A key or a value, within the message if the format allows that.
#[derive(Deserialize)]
#[serde(transparent)]
struct Part<'a>(#[serde(borrow)] Cow<'a, [u8]>);

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<(Bytes, Bytes)>, D::Error> {
    // Such a format has bytes as lists of numbers.
    if from.is_human_readable() {
        return Vec::deserialize(from);
    }
    let pairs = Vec::<(Part<'de>, Part<'de>)>::deserialize(from)?;
    let mut left: usize = pairs.iter().map(|(key, value)| key.0.len() + value.0.len()).sum();
    let mut block = BytesMut::new();
    let mut copy = |Part(bytes): &Part<'_>| {
        let block_bytes = BLOCK_BYTES.min(left);
        left -= bytes.len();
        if bytes.is_empty() || bytes.len() > block_bytes / 2 {
            return Bytes::copy_from_slice(bytes);
        }
        if block.capacity() < bytes.len() {
            block = BytesMut::with_capacity(block_bytes);
        }
        block.extend_from_slice(bytes);
        block.split().freeze()
    };
    Ok(pairs.iter().map(|(key, value)| (copy(key), copy(value))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::Response;

    #[test]
    fn pairs_of_any_length_arrive_whole_and_short_ones_share_a_block() {
        let part = |len: usize| Bytes::from(vec![len as u8; len]);
        let pairs = (0..3000).step_by(7).map(|len| (part(len % 40), part(len))).collect();
        let sent = Response::Pairs { pairs, next: None };
        let json: Response = serde_json::from_slice(&serde_json::to_vec(&sent).unwrap()).unwrap();
        let packed = rmp_serde::from_slice(&rmp_serde::to_vec_named(&sent).unwrap()).unwrap();
        assert_eq!([&json, &packed], [&sent; 2]);
        let Response::Pairs { pairs, .. } = packed else { unreachable!() };
        assert_eq!(pairs[1].1.as_ptr_range().end, pairs[2].0.as_ptr());
    }
}
