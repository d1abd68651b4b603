//! The segment header: identity and origin.

use std::num::NonZeroU32;

/// The origin of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// Batches were appended to it in the order of their sequence numbers.
    Log,
    /// A merge wrote it.
    Merged,
}

/// A segment as the manifest lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) id: NonZeroU32,
    pub(super) origin: Origin,
}

/// Bytes before the first frame.
pub(super) const SEGMENT_HEAD: usize = 64;

const MAGIC: [u8; 8] = *b"tkvseg\r\n";
const VERSION: u32 = 1;

/// The head of a segment.
///
/// ```text
///  0  magic      8 bytes  "tkvseg\r\n"
///  8  version    u32      1
/// 12  origin     u32      0 log, 1 merged
/// 16  uid        u64      of the folder
/// 24  id         u64      the number of the segment
/// 32  first_seq  u64      log: of its first batch; merged: the smallest in it
/// 40  clean_seq  u64      no record in it was overwritten by a batch up to this one
/// 48  durable    u64      the newest batch known to be durable when the segment was made
/// 56  zero       u32
/// 60  crc        u32      CRC-32C of bytes 0..60
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHead {
    pub(super) uid: u64,
    pub(super) listed: Listed,
    pub(super) first_seq: u64,
    pub(super) clean_seq: u64,
    pub(super) durable: u64,
}

impl SegmentHead {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEAD] {
        let mut bytes = [0; SEGMENT_HEAD];
        let origin = u32::from(self.listed.origin == Origin::Merged);
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[12..16].copy_from_slice(&origin.to_le_bytes());
        let numbers = [
            self.uid,
            u64::from(self.listed.id.get()),
            self.first_seq,
            self.clean_seq,
            self.durable,
        ];
        for (place, number) in bytes[16..56].as_chunks_mut().0.iter_mut().zip(numbers) {
            *place = number.to_le_bytes();
        }
        let crc = crc32c::crc32c(&bytes[..60]);
        bytes[60..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8; SEGMENT_HEAD]) -> std::result::Result<SegmentHead, String> {
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"));
        if bytes[..8] != MAGIC {
            return Err("this is not a segment: its first bytes are wrong".to_owned());
        }
        if crc32c::crc32c(&bytes[..60]) != u32_at(60) {
            return Err("the CRC of the segment's head is wrong".to_owned());
        }
        if u32_at(8) != VERSION {
            return Err(format!("the segment has format version {}, not {VERSION}", u32_at(8)));
        }
        let id = u32::try_from(u64_at(24)).ok().and_then(NonZeroU32::new);
        let origin = if u32_at(12) == 0 { Origin::Log } else { Origin::Merged };
        Ok(SegmentHead {
            uid: u64_at(16),
            listed: Listed { id: id.ok_or("the segment has no number")?, origin },
            first_seq: u64_at(32),
            clean_seq: u64_at(40),
            durable: u64_at(48),
        })
    }
}
