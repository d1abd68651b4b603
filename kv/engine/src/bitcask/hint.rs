//! Hint files: the keys of a sealed segment and the [prefixes](crate::Prefix) of its values, for a fast start.
//!
//! ```text
//!  0  magic     8 bytes  "tkvhint\n"
//!  8  version   u32      2, or 1 without prefixes
//! 12  seal      u32      the first four bytes of the frame that seals the segment
//! 16  end       u64      where that frame starts
//! 24  last_seq  u64      the newest batch in the segment
//! 32  count     u32      items
//! 36  zero      u32
//! 40  items, ascending by column family and key, newest first; ranges last
//!     crc       u32      CRC-32C of everything before
//!
//! item   0  cf         u8
//!        1  kind       u8     as in a record
//!        2  key_len    u16
//!        4  value_len  u32
//!        8  offset     u32    where the record starts in the segment
//!       12  seq        u64
//!       20  key; then the first ten bytes of the value, or all of a shorter one and of a range's
//! ```
//!
//! A hint is a copy: a missing or damaged one costs time, nothing else. It is trusted if its CRC is right and the
//! segment ends with the very frame that it names.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use wal::{File, OpenMode};

use super::frame::{ALIGNMENT, FRAME_HEAD, Head, Kind, RECORD_HEAD, Record};
use super::location::Location;
use super::run::Run;
use super::scan::{End, Scan, Scanner};
use super::segment::Segment;
use crate::Result;
use crate::folder::Folder;
use crate::index::Index;

const MAGIC: [u8; 8] = *b"tkvhint\n";
const VERSION: u32 = 2;

/// The version of earlier releases, and of a damaged segment.
const VERSION_WITHOUT_PREFIXES: u32 = 1;

const HEAD: usize = 40;

/// Number of items that are written at once. A whole hint of small records is nearly as large as its segment.
const PIECE_ITEMS: usize = 4096;

/// The bytes of the seal at the end of a segment.
fn read_seal(segment: &Segment, end: u64) -> Option<[u8; FRAME_HEAD]> {
    let mut seal = [0; FRAME_HEAD];
    segment.file.read_exact_at(&mut seal, end).ok()?;
    let head = Head::parse(&seal, segment.salt, end)?;
    head.body_len.is_none().then_some(seal)
}

/// Writes the hint of a sealed segment, durably but for its name.
pub(super) fn write(folder: &Folder, segment: &Segment, run: &Run) -> Result<()> {
    let path = folder.hint(segment.id);
    let end = segment.end.load(Ordering::Relaxed);
    let Some(seal) = read_seal(segment, end) else {
        return Err(segment.corrupt(end, "the segment has lost its last frame"));
    };
    let mut bytes = Vec::new();
    bytes.extend_from_slice(&MAGIC);
    let version = if run.lacks_prefixes { VERSION_WITHOUT_PREFIXES } else { VERSION };
    bytes.extend_from_slice(&version.to_le_bytes());
    bytes.extend_from_slice(&seal[..4]);
    bytes.extend_from_slice(&end.to_le_bytes());
    bytes.extend_from_slice(&segment.last_seq.load(Ordering::Relaxed).to_le_bytes());
    bytes.extend_from_slice(&((run.items.len() + run.ranges.len()) as u32).to_le_bytes());
    bytes.extend_from_slice(&[0; 4]);
    let staged = folder.stage_with(&path, |file| fill(file, bytes, run))?;
    folder.promote(&staged, &path)?;
    segment.hinted.store(true, Ordering::Relaxed);
    Ok(())
}

/// Writes the head that is in `bytes`, the items and the CRC.
fn fill(file: &dyn File, mut bytes: Vec<u8>, run: &Run) -> io::Result<()> {
    let (mut offset, mut crc) = (0, 0);
    let (pieces, rest) = run.items.as_chunks::<PIECE_ITEMS>();
    for items in pieces {
        run.encode_items(items, &mut bytes);
        file.write_all_at(&bytes, offset)?;
        (offset, crc) = (offset + bytes.len() as u64, crc32c::crc32c_append(crc, &bytes));
        bytes.clear();
    }
    run.encode_items(rest, &mut bytes);
    run.encode_ranges(&mut bytes);
    bytes.extend_from_slice(&crc32c::crc32c_append(crc, &bytes).to_le_bytes());
    file.write_all_at(&bytes, offset)
}

/// Reads the hint of a segment; `None` if it is missing or invalid.
pub(super) fn read(folder: &Folder, segment: &Segment) -> Option<(Scan, Run)> {
    let path = folder.hint(segment.id);
    let file = folder.fs.open(&path, OpenMode::Read).ok()?;
    let mut bytes = vec![0; usize::try_from(file.len().ok()?).ok()?];
    file.read_exact_at(&mut bytes, 0).ok()?;
    let believed = decode(segment, bytes);
    if believed.is_none() {
        log::warn!("a hint file is of no use: reading its segment"; "file" => path.display().to_string());
    }
    segment.hinted.store(believed.is_some(), Ordering::Relaxed);
    believed
}

fn decode(segment: &Segment, mut bytes: Vec<u8>) -> Option<(Scan, Run)> {
    let crc_at = bytes.len().checked_sub(4).filter(|&at| at >= HEAD)?;
    let right = crc32c::crc32c(&bytes[..crc_at]).to_le_bytes() == bytes[crc_at..];
    if !right {
        return None;
    }
    bytes.truncate(crc_at);
    let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
    let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"));
    let (version, end, last_seq, count) = (u32_at(8), u64_at(16), u64_at(24), u32_at(32));
    let seal = read_seal(segment, end)?;
    let len = segment.file.len().ok()?;
    if bytes[..8] != MAGIC
        || !matches!(version, VERSION | VERSION_WITHOUT_PREFIXES)
        || bytes[12..16] != seal[..4]
        || len != end + FRAME_HEAD as u64
    {
        return None;
    }
    let run = Run::decode(bytes, HEAD, count as usize, version == VERSION_WITHOUT_PREFIXES)?;
    let durable = segment.head.durable;
    Some((Scan { end, last_seq, durable, after: 0, how: End::Sealed }, run))
}

/// Writes the hint of a sealed segment from its data. Damaged records are named as the index has them;
/// `sync` then makes durable what overwrote the others, before the hint leaves them out.
pub(super) fn make(
    folder: &Folder,
    segment: &Arc<Segment>,
    index: &Index<Location>,
    sync: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let mut run = Run::default();
    let mut scanner = Scanner::new(Arc::clone(segment))?;
    let (mut last_seq, mut is_damaged) = (segment.head.first_seq.saturating_sub(1), false);
    loop {
        let head = scanner.next(|at, head, record| {
            run.add(&record, at + u64::from(record.offset), head.seq);
        })?;
        match head {
            Some(head) => last_seq = head.seq,
            None if scanner.is_sealed()? => break,
            None => {
                is_damaged = true;
                add_damaged(&mut scanner, segment, last_seq + 1, index, &mut run)?;
            }
        }
    }
    if is_damaged {
        run.lacks_prefixes = true;
        sync()?;
    }
    run.sort();
    write(folder, segment, &run)
}

/// Adds the records of the damaged frame at the scanner's position, and moves the scanner behind it.
///
/// A record with a wrong CRC is added if the index points to it: reads of its key must go on to fail.
/// Otherwise it is left out if it is a put, since that was overwritten. It cannot be left out if it may
/// be a removal, which hides older puts.
fn add_damaged(
    scanner: &mut Scanner,
    segment: &Segment,
    next_seq: u64,
    index: &Index<Location>,
    run: &mut Run,
) -> Result<()> {
    let at = scanner.at;
    let lost = || segment.corrupt(at, "the segment is damaged here, and its keys are not known");
    let head = scanner.head_at(at)?.and_then(|head| Some((head, u64::from(head.body_len?))));
    let (seq, end, next) = match head {
        Some((head, body_len)) => {
            (head.seq, at + FRAME_HEAD as u64 + body_len, at + head.frame_len())
        }
        None => {
            let (next, _) = scanner.find(at + ALIGNMENT as u64)?.ok_or_else(lost)?;
            (next_seq, next, next)
        }
    };
    let mut place = at + FRAME_HEAD as u64;
    while place + RECORD_HEAD as u64 <= end {
        let bytes = scanner.record_at(place)?.ok_or_else(lost)?;
        if let Ok(record) = Record::parse(bytes, segment.salt, seq) {
            run.add(&record, place, seq);
            place += record.len();
            continue;
        }
        let record = Record::parse_unchecked(bytes).map_err(|_| lost())?;
        let value_len = record.value.len() as u32;
        let here =
            |found: &(u64, Location)| found.1 == Location::new(segment.id, place as u32, value_len);
        match index.get(record.cf, record.key).filter(here) {
            Some((seq, _)) => run.add(&record, place, seq),
            None if record.kind == Kind::Put && value_len > 0 => {}
            None => return Err(lost()),
        }
        place += record.len();
    }
    if place > next || next - place >= ALIGNMENT as u64 {
        // The lengths in the frame are damaged.
        return Err(lost());
    }
    scanner.at = next;
    Ok(())
}
