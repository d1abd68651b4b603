//! Copying past damaged frames of a segment.
//!
//! A merge reads a segment frame by frame, and a damaged frame breaks the chain. Its hint still names every record, so
//! the merge goes on where nothing is lost: if all values of the damaged frames that a reader can see are readable,
//! such as after the damaged ones were overwritten. The damaged file goes with the merge. A segment without a hint, or
//! with a value that is lost, stays as it is.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Moved;
use crate::Result;
use crate::bitcask::frame::{ALIGNMENT, Copy, Kind, Record, Seal};
use crate::bitcask::location::Location;
use crate::bitcask::run::{Item, Run};
use crate::bitcask::scan::Scanner;
use crate::bitcask::segment::Segment;
use crate::bitcask::{Shared, hint, read_value};
use crate::index::Horizon;

/// The merge that meets damage, and the damaged segment.
pub(super) struct Damaged<'a> {
    pub(super) inputs: &'a [Arc<Segment>],
    pub(super) segment: &'a Arc<Segment>,
    pub(super) horizon: &'a Horizon,
    pub(super) output: &'a Segment,
}

impl Shared {
    /// Copies what is needed of the damaged frames at the scanner's position to the end of `out`, which
    /// starts at `end` of the new segment, and moves the scanner behind them.
    ///
    /// # Errors
    /// `Corrupt` where something that is needed is lost.
    pub(super) fn copy_damaged(
        &self,
        of: &Damaged<'_>,
        scanner: &mut Scanner,
        moved: &mut Moved,
        (end, out): (u64, &mut Vec<u8>),
    ) -> Result<()> {
        let Damaged { inputs, segment, horizon, output } = *of;
        let at = scanner.at;
        let lost = || segment.corrupt(at, "the segment is damaged here");
        let (_, known) = hint::read(&self.folder, segment).ok_or_else(lost)?;
        let (next, _) = scanner.find(at + ALIGNMENT as u64)?.ok_or_else(lost)?;
        let mut items: Vec<&Item> = known.items.iter().collect();
        items.retain(|item| (at..next).contains(&u64::from(item.offset)));
        items.sort_unstable_by_key(|item| (item.seq, item.offset));
        let mut copy = Copy::default();
        for batch in items.chunk_by(|a, b| a.seq == b.seq) {
            let (start, seq) = (end + out.len() as u64, batch[0].seq);
            copy.clear();
            for item in batch {
                let (key, offset) = (known.key(item), item.offset);
                let mut record = Record { kind: item.kind, cf: item.cf, key, value: &[], offset };
                let value;
                if item.kind == Kind::Put {
                    if !self.is_put_needed(segment, u64::from(offset), seq, &record, horizon) {
                        continue;
                    }
                    let location = Location::new(segment.id, offset, item.value_len);
                    value = read_value(segment, location, seq, key, false)?;
                    record.value = &value;
                } else if !self.keeps_removal(inputs, output, seq) {
                    continue;
                }
                moved.copied(&record, start + u64::from(copy.push(&record)), (&**segment, seq));
            }
            self.finish_copy(output, &mut copy, (start, seq), out);
        }
        self.copy_ranges(of, &known, moved, (end, out));
        scanner.at = next;
        Ok(())
    }

    /// Copies all removed ranges of a segment that are needed. The hint does not tell which of them are in
    /// damaged frames; to have one twice changes nothing.
    fn copy_ranges(
        &self,
        of: &Damaged<'_>,
        known: &Run,
        moved: &mut Moved,
        (end, out): (u64, &mut Vec<u8>),
    ) {
        let mut copy = Copy::default();
        for removed in &known.ranges {
            if !self.keeps_removal(of.inputs, of.output, removed.seq) {
                continue;
            }
            let (key, value) = removed.record();
            let (kind, cf) = (Kind::DeleteRange, removed.cf);
            let record = Record { kind, cf, key, value: &value, offset: 0 };
            let start = end + out.len() as u64;
            copy.clear();
            moved.copied(
                &record,
                start + u64::from(copy.push(&record)),
                (&**of.segment, removed.seq),
            );
            self.finish_copy(of.output, &mut copy, (start, removed.seq), out);
        }
    }

    /// Completes a frame of the new segment, unless it is empty.
    pub(super) fn finish_copy(
        &self,
        output: &Segment,
        copy: &mut Copy,
        (offset, seq): (u64, u64),
        out: &mut Vec<u8>,
    ) {
        if !copy.is_empty() {
            copy.finish(Seal { salt: output.salt, offset, seq, durable: seq }, out);
            output.last_seq.fetch_max(seq, Ordering::Relaxed);
        }
    }
}
