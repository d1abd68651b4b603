//! Bytes at the end of a log that are written again before it is used: [`Rewrites`].
//!
//! - After a failed sync the system may still show a block, and never write it. So no block counts as durable by a
//!   sync alone.
//! - A purge copies entries without waiting for the disk. If a power loss tears such a copy, the entry that it was
//!   made of is still there, and completes it.

use super::assemble::{Kept, KeptBlock};
use super::scan::{BadEntry, Scan};
use crate::dir::SegmentFile;
use crate::error::{Error, Result};
use crate::index::Index;
use crate::record::entry_crc;

/// The writes that recovery leaves to whoever opens the log.
#[derive(Debug, Default)]
pub(crate) struct Rewrites {
    /// The blocks that no later one calls durable, each with its offset and length.
    unsure: Vec<(SegmentFile, u64, usize)>,
    /// The bytes of torn copies in them, each with its offset.
    mended: Vec<(SegmentFile, u64, Vec<u8>)>,
}

impl Rewrites {
    /// Finds them. An entry that they mend no longer counts as bad in `kept`.
    pub(super) fn find(scans: &[Scan], kept: &mut Kept) -> Rewrites {
        let place = |block: &KeptBlock| {
            let header = &block.header;
            (file_of(scans, block.seq).clone(), header.offset, header.total_len as usize)
        };
        let unsure = kept.blocks.range(kept.horizon.next()..).map(|(_, block)| place(block));
        let mut rewrites = Rewrites { unsure: unsure.collect(), mended: Vec::new() };
        if kept.blocks.values().all(|block| block.durable || block.bad.is_empty()) {
            return rewrites;
        }
        let mut before = Index::default();
        for block in kept.blocks.values_mut() {
            for bad in std::mem::take(&mut block.bad) {
                match original(scans, &before, block, &bad).filter(|_| !block.durable) {
                    Some(bytes) => {
                        rewrites.mended.push((file_of(scans, block.seq).clone(), bad.at, bytes))
                    }
                    None => block.bad.push(bad),
                }
            }
            before.apply(&block.items, block.seq, block.header.payload_offset());
        }
        rewrites
    }

    /// Makes them durable. A crash in between leaves them to the next recovery.
    pub(crate) fn write(self) -> Result<()> {
        let failed =
            |segment: &SegmentFile| Error::io(format!("write {}", segment.id.name().display()));
        for (segment, at, bytes) in &self.mended {
            segment.file.write_all_at(bytes, *at).map_err(failed(segment))?;
        }
        for blocks in self.unsure.chunk_by(|one, next| one.0.id == next.0.id) {
            for (segment, at, len) in blocks {
                let mut bytes = vec![0; *len];
                // What cannot be read is reported as damaged.
                if segment.file.read_exact_at(&mut bytes, *at).is_ok() {
                    segment.file.write_all_at(&bytes, *at).map_err(failed(segment))?;
                }
            }
            blocks[0].0.file.sync_data().map_err(failed(&blocks[0].0))?;
        }
        Ok(())
    }
}

/// Returns the bytes of the entry that a bad one replaces, if the bad one's checksum proves it a copy.
fn original(scans: &[Scan], before: &Index, block: &KeptBlock, bad: &BadEntry) -> Option<Vec<u8>> {
    let (.., slot) =
        before.group(bad.group)?.places(bad.index..bad.index.saturating_add(1)).next()?;
    if slot.len() != bad.stored.len {
        return None;
    }
    let mut bytes = vec![0; slot.len() as usize];
    file_of(scans, slot.seq).file.read_exact_at(&mut bytes, slot.offset.into()).ok()?;
    (entry_crc(block.header.uid, bad.group, bad.index, &bytes) == bad.stored.crc).then_some(bytes)
}

fn file_of(scans: &[Scan], seq: u32) -> &SegmentFile {
    let place = scans.binary_search_by_key(&seq, |scan| scan.segment.id.seq);
    &scans[place.expect("a kept block is in a segment that was scanned")].segment
}
