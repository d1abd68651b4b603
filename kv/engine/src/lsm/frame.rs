//! Frames: what the log is made of.
//!
//! A frame is one batch; it is applied whole or not at all. All numbers are little-endian.
//!
//! ```text
//! head    0  magic    8 bytes  "tkvlog\r\n"
//!         8  version  u32      1
//!        12  zero     u32
//!        16  uid      u64      of the folder
//!        24  id       u64      the number of the log
//!        32  zero     28 bytes
//!        60  crc      u32      CRC-32C of bytes 0..60
//! frame   0  head_crc u32   CRC-32C of bytes 4..24, masked with the frame's place in the file
//!         4  body_len u32   bytes of the records
//!         8  seq      u64   the sequence number of the batch; without records, of the last one
//!        16  lag      u32   seq minus the newest batch known to be durable when this was written
//!        20  body_crc u32   CRC-32C of the records, masked with the seq
//!        24  records        body_len bytes, then zeros up to a multiple of 8
//! record  kind      u8      0 delete, 1 put, 2 delete a range
//!         cf        u8      the number of the column family
//!         key_len   varint
//!         value_len varint  of a range: 0 if it has no end, else 1 more than the length of the end
//!         key, value        of a range: its start and its end
//! ```
//!
//! A mask depends on the salt of the file, so that bytes of another log, or of another place in this one, never look
//! valid.

use bytes::Bytes;

use super::salt::Salt;
use super::varint;
use crate::plan::{Plan, Point};
use crate::{Cf, Error, Range, Result};

/// Bytes before the first frame of a log.
pub(super) const LOG_HEAD: usize = 64;

/// Bytes before the records of a frame.
pub(super) const FRAME_HEAD: usize = 24;

/// Frames start at multiples of this.
pub(super) const ALIGNMENT: usize = 8;

/// Maximum number of bytes that a batch takes, on disk or in memory.
const BATCH_BYTES_MAX: usize = 3 << 29;

/// Bytes that a record takes in a memtable, on average, besides those that it takes on disk.
pub(super) const NODE_BYTES: usize = 48;

const MAGIC: [u8; 8] = *b"tkvlog\r\n";
const VERSION: u32 = 1;

const DELETE: u8 = 0;
const PUT: u8 = 1;
const DELETE_RANGE: u8 = 2;

/// The head of the log `id` of the folder `uid`.
pub(super) fn log_head(uid: u64, id: u64) -> [u8; LOG_HEAD] {
    let mut bytes = [0; LOG_HEAD];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[16..24].copy_from_slice(&uid.to_le_bytes());
    bytes[24..32].copy_from_slice(&id.to_le_bytes());
    let crc = crc32c::crc32c(&bytes[..60]);
    bytes[60..].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Why these bytes are not the head of the log `id` of the folder `uid`.
pub(super) fn check_log_head(
    bytes: &[u8; LOG_HEAD],
    uid: u64,
    id: u64,
) -> std::result::Result<(), String> {
    if bytes[..8] != MAGIC {
        return Err("this is not a log: its first bytes are wrong".to_owned());
    }
    if crc32c::crc32c(&bytes[..60]) != u32_at(bytes, 60) {
        return Err("the CRC of the log's head is wrong".to_owned());
    }
    if u32_at(bytes, 8) != VERSION {
        return Err(format!("the log has format version {}, not {VERSION}", u32_at(bytes, 8)));
    }
    match *bytes == log_head(uid, id) {
        true => Ok(()),
        false => Err("the log belongs to another folder or place".to_owned()),
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// A batch and its frame, complete except for the fields known only at write time.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) plan: Plan,
    bytes: Vec<u8>,
    body_crc: u32,
}

impl Draft {
    /// Encodes a batch.
    pub(super) fn new(plan: Plan) -> Result<Draft> {
        let mut bytes = Vec::with_capacity(frame_len_max(&plan));
        bytes.resize(FRAME_HEAD, 0);
        for (cf, range) in &plan.ranges {
            bytes.extend_from_slice(&[DELETE_RANGE, *cf as u8]);
            varint::put(&mut bytes, range.start.len() as u64);
            varint::put(&mut bytes, range.end.as_ref().map_or(0, |end| end.len() as u64 + 1));
            bytes.extend_from_slice(&range.start);
            bytes.extend_from_slice(range.end.as_deref().unwrap_or_default());
        }
        for point in &plan.points {
            let kind = if point.value.is_some() { PUT } else { DELETE };
            let value = point.value.as_deref().unwrap_or_default();
            bytes.extend_from_slice(&[kind, point.cf as u8]);
            varint::put(&mut bytes, point.key.len() as u64);
            varint::put(&mut bytes, value.len() as u64);
            bytes.extend_from_slice(&point.key);
            bytes.extend_from_slice(value);
        }
        let body_len = bytes.len() - FRAME_HEAD;
        let memory = body_len + plan.points.len() * NODE_BYTES;
        if memory > BATCH_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the batch takes {memory} bytes in memory, more than {BATCH_BYTES_MAX}: split it"
            )));
        }
        let body_crc = crc32c::crc32c(&bytes[FRAME_HEAD..]);
        Ok(Draft { plan, bytes, body_crc })
    }

    /// The size of the frame on disk in bytes.
    pub(super) fn len(&self) -> u64 {
        self.bytes.len().next_multiple_of(ALIGNMENT) as u64
    }

    /// Whether it only removes.
    pub(super) fn only_removes(&self) -> bool {
        self.plan.points.iter().all(|point| point.value.is_none())
    }

    /// Appends the complete frame to `out`.
    pub(super) fn finish(&self, stamp: Stamp, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        out.resize(start + self.len() as usize, 0);
        let body_len = (self.bytes.len() - FRAME_HEAD) as u32;
        stamp.head(&mut out[start..], body_len, self.body_crc);
    }
}

/// Maximum number of bytes that the frame of a batch takes.
fn frame_len_max(plan: &Plan) -> usize {
    const RECORD: usize = 12;
    let ranges = plan
        .ranges
        .iter()
        .map(|(_, range)| RECORD + range.start.len() + range.end.as_ref().map_or(0, Bytes::len));
    let points = plan
        .points
        .iter()
        .map(|point| RECORD + point.key.len() + point.value.as_ref().map_or(0, Bytes::len));
    FRAME_HEAD + ranges.sum::<usize>() + points.sum::<usize>()
}

/// The frame fields known only at write time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    pub(super) salt: Salt,
    /// Where the frame starts in its file.
    pub(super) offset: u64,
    pub(super) seq: u64,
    /// The newest batch known to be durable.
    pub(super) durable: u64,
}

impl Stamp {
    fn head(&self, frame: &mut [u8], body_len: u32, body_crc: u32) {
        let lag = u32::try_from(self.seq - self.durable.min(self.seq)).unwrap_or(u32::MAX);
        let body_crc = body_crc ^ self.salt.mask(self.seq);
        frame[4..8].copy_from_slice(&body_len.to_le_bytes());
        frame[8..16].copy_from_slice(&self.seq.to_le_bytes());
        frame[16..20].copy_from_slice(&lag.to_le_bytes());
        frame[20..24].copy_from_slice(&body_crc.to_le_bytes());
        let crc = crc32c::crc32c(&frame[4..FRAME_HEAD]) ^ self.salt.mask(!self.offset);
        frame[..4].copy_from_slice(&crc.to_le_bytes());
    }

    /// A frame without records; `seq` is that of the last batch.
    pub(super) fn empty_frame(&self) -> [u8; FRAME_HEAD] {
        let mut frame = [0; FRAME_HEAD];
        self.head(&mut frame, 0, 0);
        frame
    }
}

/// The head of a frame that was read, with a valid CRC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) body_len: u32,
    pub(super) seq: u64,
    /// The newest batch that was known to be durable when the frame was written.
    pub(super) durable: u64,
    body_crc: u32,
}

impl Head {
    /// Reads the head of the frame at `offset` of a file; `None` if its CRC is wrong.
    pub(super) fn parse(bytes: &[u8], salt: Salt, offset: u64) -> Option<Head> {
        let bytes = bytes.get(..FRAME_HEAD)?;
        let crc = crc32c::crc32c(&bytes[4..]) ^ salt.mask(!offset);
        if crc != u32_at(bytes, 0) {
            return None;
        }
        let seq = u64_at(bytes, 8);
        Some(Head {
            body_len: u32_at(bytes, 4),
            seq,
            durable: seq.saturating_sub(match u32_at(bytes, 16) {
                u32::MAX => u64::MAX,
                lag => u64::from(lag),
            }),
            body_crc: u32_at(bytes, 20),
        })
    }

    /// The size of the whole frame in bytes.
    pub(super) fn frame_len(&self) -> u64 {
        (FRAME_HEAD as u64 + u64::from(self.body_len)).next_multiple_of(ALIGNMENT as u64)
    }

    /// Checks the records of the frame, and returns them as a batch.
    pub(super) fn plan(&self, body: &[u8], salt: Salt) -> std::result::Result<Plan, &'static str> {
        if crc32c::crc32c(body) ^ salt.mask(self.seq) != self.body_crc {
            return Err("the CRC of the frame's records is wrong");
        }
        parse(body).ok_or("a record of the frame is malformed")
    }
}

fn parse(mut body: &[u8]) -> Option<Plan> {
    let mut plan = Plan::default();
    while let [kind, cf, rest @ ..] = body {
        body = rest;
        let cf = Cf::from_number(*cf)?;
        let key_len = usize::try_from(varint::take(&mut body)?).ok()?;
        let value_len = usize::try_from(varint::take(&mut body)?).ok()?;
        let has_end = *kind == DELETE_RANGE && value_len > 0;
        let value_len = value_len - usize::from(has_end);
        let (key, rest) = body.split_at_checked(key_len)?;
        let (value, rest) = rest.split_at_checked(value_len)?;
        body = rest;
        let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        match *kind {
            DELETE => plan.points.push(Point { cf, key, value: None }),
            PUT => plan.points.push(Point { cf, key, value: Some(value) }),
            DELETE_RANGE => {
                plan.ranges.push((cf, Range { start: key, end: has_end.then_some(value) }));
            }
            _ => return None,
        }
    }
    body.is_empty().then_some(plan)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Batch;

    fn frame() -> (Vec<u8>, Stamp) {
        let mut batch = Batch::new();
        batch.delete_range(Cf::Lock, Range { start: "a".into(), end: None });
        batch.delete_range(Cf::Lock, Range::new("b", "c")).put(Cf::Default, "key", "value");
        batch.put(Cf::Default, "", "").delete(Cf::Write, "gone");
        let draft = Draft::new(Plan::new(batch).unwrap()).unwrap();
        let stamp = Stamp { salt: Salt::new(1, 2), offset: 88, seq: 50, durable: 47 };
        let mut out = Vec::new();
        draft.finish(stamp, &mut out);
        assert_eq!(out.len() as u64, draft.len());
        assert!(!draft.only_removes());
        (out, stamp)
    }

    fn read(bytes: &[u8], stamp: Stamp) -> Option<Plan> {
        let head = Head::parse(bytes, stamp.salt, stamp.offset)?;
        let body = bytes.get(FRAME_HEAD..FRAME_HEAD + head.body_len as usize)?;
        head.plan(body, stamp.salt).ok()
    }

    #[test]
    fn a_batch_comes_back() {
        let (bytes, stamp) = frame();
        let head = Head::parse(&bytes, stamp.salt, 88).unwrap();
        assert_eq!((head.seq, head.durable, head.frame_len()), (50, 47, bytes.len() as u64));
        let plan = read(&bytes, stamp).unwrap();
        assert_eq!(plan.ranges.len(), 2);
        assert_eq!(plan.ranges[0].1.end, None);
        assert_eq!(plan.ranges[1].1, Range::new("b", "c"));
        let points: Vec<_> =
            plan.points.iter().map(|p| (p.cf, &p.key[..], p.value.as_deref())).collect();
        let wanted = [
            (Cf::Default, &b""[..], Some(&b""[..])),
            (Cf::Default, b"key", Some(b"value")),
            (Cf::Write, b"gone", None),
        ];
        assert_eq!(points, wanted);
    }

    #[test]
    fn every_bit_counts_and_so_do_file_and_place() {
        let (bytes, stamp) = frame();
        let end = bytes.len() - bytes.len() % 8;
        for bit in 0..(end - 8) * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&bytes, stamp).is_none(), "bit {bit}");
        }
        assert!(read(&bytes, Stamp { offset: 96, ..stamp }).is_none());
        assert!(read(&bytes, Stamp { salt: Salt::new(1, 3), ..stamp }).is_none());
    }

    #[test]
    fn a_log_head_knows_its_place() {
        let head = log_head(7, 9);
        assert_eq!(check_log_head(&head, 7, 9), Ok(()));
        assert!(check_log_head(&head, 7, 8).is_err());
        assert!(check_log_head(&head, 6, 9).is_err());
        for at in 0..LOG_HEAD {
            let mut head = head;
            head[at] ^= 8;
            assert!(check_log_head(&head, 7, 9).is_err(), "byte {at}");
        }
    }
}
