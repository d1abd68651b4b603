//! Blocks: the units in which tables are written, read and checked.
//!
//! All numbers are little-endian.
//!
//! ```text
//!  0  crc      u32      CRC-32C of the rest of the block, masked with its place in the file
//!  4  len      u32      bytes behind the head
//!  8  raw_len  u32      bytes of the content; above `len` if it is compressed with lz4
//! 12  kind     u8       1 entries, 2 group, 3 meta
//! 13  cf       u8       the number of the column family
//! 14  zero     u16
//! 16  content
//! ```

use super::salt::Salt;
use crate::Cf;

/// Bytes before the content.
pub(super) const BLOCK_HEAD: usize = 16;

/// Contents below this are not compressed, in bytes: there is little to gain.
const COMPRESS_BYTES_MIN: usize = 256;

/// Content is stored compressed only if that saves about 1/`GAIN_PART` of its size or more.
const GAIN_PART: usize = 8;

/// The maximum expansion ratio of lz4 decompression.
const EXPANSION_MAX: usize = 255;

/// The type of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum BlockKind {
    /// Keys with their values.
    Entries = 1,
    /// The filter and the index of a group of blocks.
    Group = 2,
    /// Table metadata.
    Meta = 3,
}

/// Where a block is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) offset: u64,
    /// With its head, in bytes.
    pub(super) len: u32,
}

/// Appends a block that will stand at `offset` of its file.
pub(super) fn write(
    kind: BlockKind,
    cf: Cf,
    content: &[u8],
    compress: bool,
    salt: Salt,
    offset: u64,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    out.resize(start + BLOCK_HEAD, 0);
    if compress && content.len() >= COMPRESS_BYTES_MIN {
        let bound = lz4_flex::block::get_maximum_output_size(content.len());
        out.resize(start + BLOCK_HEAD + bound, 0);
        let packed = lz4_flex::block::compress_into(content, &mut out[start + BLOCK_HEAD..]);
        let most = content.len() - content.len() / GAIN_PART;
        let len = packed.ok().filter(|&len| len < most).unwrap_or(0);
        out.truncate(start + BLOCK_HEAD + len);
    }
    if out.len() == start + BLOCK_HEAD {
        out.extend_from_slice(content);
    }
    let len = (out.len() - start - BLOCK_HEAD) as u32;
    let block = &mut out[start..];
    block[4..8].copy_from_slice(&len.to_le_bytes());
    block[8..12].copy_from_slice(&(content.len() as u32).to_le_bytes());
    block[12] = kind as u8;
    block[13] = cf as u8;
    let crc = crc32c::crc32c(&block[4..]) ^ salt.mask(offset);
    block[..4].copy_from_slice(&crc.to_le_bytes());
}

/// Returns the block length declared by a header, header included; `None` if the header is invalid.
pub(super) fn claimed_len(head: &[u8]) -> Option<u64> {
    let head: &[u8; BLOCK_HEAD] = head.first_chunk()?;
    let word = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("4 bytes"));
    let known = (1..=3).contains(&head[12]) && usize::from(head[13]) < Cf::ALL.len();
    let fits = known && head[14..] == [0; 2] && word(8) >= word(4);
    fits.then(|| BLOCK_HEAD as u64 + u64::from(word(4)))
}

/// The kind and the column family of a block with a valid head.
pub(super) fn kind_of(head: &[u8]) -> Option<(BlockKind, Cf)> {
    let head: &[u8; BLOCK_HEAD] = head.first_chunk()?;
    let kinds = [BlockKind::Entries, BlockKind::Group, BlockKind::Meta];
    let kind = kinds.into_iter().find(|&kind| kind as u8 == head[12])?;
    Some((kind, Cf::from_number(head[13])?))
}

/// Checks a block of a kind that was read at `offset`, and returns its content.
pub(super) fn read(
    kind: BlockKind,
    mut block: Vec<u8>,
    salt: Salt,
    offset: u64,
) -> Result<Vec<u8>, &'static str> {
    if claimed_len(&block) != Some(block.len() as u64) {
        return Err("no block of this size starts here");
    }
    let word = |at: usize| u32::from_le_bytes(block[at..at + 4].try_into().expect("4 bytes"));
    if crc32c::crc32c(&block[4..]) ^ salt.mask(offset) != word(0) {
        return Err("the CRC of the block is wrong");
    }
    if block[12] != kind as u8 {
        return Err("a block of another kind");
    }
    let (len, raw_len) = (word(4) as usize, word(8) as usize);
    if raw_len == len {
        block.drain(..BLOCK_HEAD);
        return Ok(block);
    }
    if raw_len > len.saturating_mul(EXPANSION_MAX) + 64 {
        return Err("the block claims to be larger than it can be");
    }
    let mut content = vec![0; raw_len];
    match lz4_flex::block::decompress_into(&block[BLOCK_HEAD..], &mut content) {
        Ok(count) if count == raw_len => Ok(content),
        _ => Err("the block cannot be decompressed"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(content: &[u8], compress: bool) -> Vec<u8> {
        let mut out = b"before".to_vec();
        write(BlockKind::Entries, Cf::Lock, content, compress, Salt::new(1, 2), 77, &mut out);
        out.split_off(6)
    }

    #[test]
    fn contents_come_back() {
        let noise: Vec<u8> = (0..3_000).map(|i| super::super::salt::mix(i) as u8).collect();
        for content in [&b""[..], b"short", &[7; 10_000], &noise] {
            for compress in [false, true] {
                let block = written(content, compress);
                assert_eq!(claimed_len(&block), Some(block.len() as u64));
                assert!(!compress || content != [7; 10_000] || block.len() < 200);
                let found = read(BlockKind::Entries, block, Salt::new(1, 2), 77).unwrap();
                assert_eq!(found, content);
            }
        }
    }

    #[test]
    fn every_bit_counts_and_so_do_place_file_and_kind() {
        let block = written(&[7; 1_000], true);
        for bit in 0..block.len() * 8 {
            let mut block = block.clone();
            block[bit / 8] ^= 1 << (bit % 8);
            read(BlockKind::Entries, block, Salt::new(1, 2), 77).unwrap_err();
        }
        for (kind, salt, offset) in [
            (BlockKind::Group, Salt::new(1, 2), 77),
            (BlockKind::Entries, Salt::new(1, 3), 77),
            (BlockKind::Entries, Salt::new(2, 2), 77),
            (BlockKind::Entries, Salt::new(1, 2), 78),
        ] {
            read(kind, block.clone(), salt, offset).unwrap_err();
        }
        for len in 0..block.len() {
            read(BlockKind::Entries, block[..len].to_vec(), Salt::new(1, 2), 77).unwrap_err();
        }
    }
}
