//! The unreadable blocks of a table: [`Holes`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::super::block::{BlockKind, Place};
use super::super::entries::EntriesBuilder;
use super::super::filter;
use super::super::group::Group;
use super::super::index::IndexBuilder;
use super::Table;
use crate::{Error, Range, Result};

/// The known holes of a table.
#[derive(Debug, Default)]
pub(super) struct Holes {
    by_offset: BTreeMap<u64, Hole>,
    /// Whether no read has failed elsewhere since the last survey.
    is_complete: bool,
}

/// An unreadable block of entries, or all blocks of an unreadable group.
#[derive(Debug)]
struct Hole {
    /// The last key of the block before, whose versions may continue here.
    first: Bytes,
    last: Bytes,
    is_patched: bool,
}

impl Hole {
    fn range(&self) -> Range {
        Range::new(self.first.clone(), [&self.last[..], &[0]].concat())
    }

    /// Returns content to read instead. No block is empty, so it has a tombstone for the last key.
    fn patch(&self, kind: BlockKind, place: Place) -> Vec<u8> {
        if matches!(kind, BlockKind::Group) {
            // Reading this place as entries fails too, and so leads to the other patch.
            let mut index = IndexBuilder::default();
            index.push(&self.last, place);
            return Group::encode(vec![filter::hash(&self.last)], &mut index);
        }
        let mut entries = EntriesBuilder::default();
        entries.push(&self.last, 0, None);
        entries.finish(<[u8]>::to_vec)
    }
}

impl Table {
    /// Handles a failed read: returns the block's patch, or records the damage.
    pub(super) fn read_failed(
        &self,
        kind: BlockKind,
        place: Place,
        error: Error,
    ) -> Result<Vec<u8>> {
        let mut holes = self.holes.lock();
        match holes.by_offset.get(&place.offset) {
            Some(hole) if hole.is_patched => return Ok(hole.patch(kind, place)),
            None if matches!(error, Error::Corrupt { .. }) => {
                holes.is_complete = false;
                self.damaged.store(true, Ordering::Relaxed);
            }
            _ => {}
        }
        Err(error)
    }

    /// Reads the whole table to find its holes, unless they are known.
    pub(in super::super) fn survey(&self) {
        if self.holes.lock().is_complete {
            return;
        }
        let (mut found, mut before) = (Vec::new(), self.facts.low.clone());
        let Ok(()) = self.read_blocks::<!>(|place, last, read| {
            let first = std::mem::replace(&mut before, Bytes::copy_from_slice(last));
            if read.is_err() {
                found.push((place.offset, Hole { first, last: before.clone(), is_patched: false }));
            }
            Ok(())
        });
        let mut holes = self.holes.lock();
        for (offset, hole) in found {
            holes.by_offset.entry(offset).or_insert(hole);
        }
        holes.is_complete = true;
    }

    /// Returns the ranges that contain the keys of the known holes.
    pub(in super::super) fn holes(&self) -> Vec<Range> {
        self.holes.lock().by_offset.values().map(Hole::range).collect()
    }

    /// Makes the table readable without the keys of its holes, unless it has more than `count` by now.
    pub(in super::super) fn patch(&self, count: usize) {
        let mut holes = self.holes.lock();
        if holes.is_complete && holes.by_offset.len() == count {
            holes.by_offset.values_mut().for_each(|hole| hole.is_patched = true);
            // If a merge still fails, the table is surveyed again.
            holes.is_complete = false;
            self.damaged.store(false, Ordering::Relaxed);
        }
    }

    pub(in super::super) fn is_patched(&self) -> bool {
        self.holes.lock().by_offset.values().any(|hole| hole.is_patched)
    }
}
