//! Walks over the versions of a table.

use std::sync::Arc;

use bytes::Bytes;

use super::super::cache::Cache;
use super::super::entries::{Entries, EntriesCursor, Flaw};
use super::super::group::Group;
use super::{Access, Table};
use crate::folder::corrupt;
use crate::{Direction, Result};

/// The [`Access`] of a cursor to its blocks.
#[derive(Clone, Debug)]
pub(in super::super) struct Blocks {
    pub(in super::super) cache: Option<Arc<Cache>>,
    pub(in super::super) may_wait: bool,
}

/// A cursor. After an error it is not valid.
#[derive(Debug)]
pub(in super::super) struct TableCursor {
    table: Arc<Table>,
    blocks: Blocks,
    direction: Direction,
    /// Where it stands; `None` behind the last version.
    spot: Option<Spot>,
}

#[derive(Debug)]
struct Spot {
    number: usize,
    group: Arc<Group>,
    /// The block in the group.
    block: usize,
    entries: EntriesCursor,
}

impl TableCursor {
    /// A cursor at the first version that is not before a key.
    pub(in super::super) fn forward(
        table: Arc<Table>,
        blocks: Blocks,
        start: &[u8],
    ) -> Result<TableCursor> {
        let mut cursor = TableCursor { table, blocks, direction: Direction::Forward, spot: None };
        let number = cursor.table.groups.search(start);
        if number < cursor.table.groups.len() {
            let group = cursor.group(number)?;
            let block = group.index.search(start);
            // Of the last key of a group one is not before the key.
            let block = block.min(group.index.len() - 1);
            let seek = |entries: Entries| EntriesCursor::seek(entries, start, u64::MAX);
            let entries = cursor.block(&group, block, seek)?;
            cursor.spot = Some(Spot { number, group, block, entries });
            cursor.settle()?;
        }
        Ok(cursor)
    }

    /// A cursor at the last version whose key is below `end`.
    pub(in super::super) fn backward(
        table: Arc<Table>,
        blocks: Blocks,
        end: Option<&[u8]>,
    ) -> Result<TableCursor> {
        let mut cursor = TableCursor { table, blocks, direction: Direction::Backward, spot: None };
        let groups = cursor.table.groups.len();
        let number = end.map_or(groups, |end| cursor.table.groups.search(end));
        if number == groups {
            cursor.spot = match groups.checked_sub(1) {
                Some(last) => Some(cursor.last_of(last)?),
                None => None,
            };
            return Ok(cursor);
        }
        let end = end.unwrap_or_default();
        let group = cursor.group(number)?;
        let block = group.index.search(end).min(group.index.len() - 1);
        let seek = |entries: Entries| EntriesCursor::seek(entries, end, u64::MAX);
        let entries = cursor.block(&group, block, seek)?;
        cursor.spot = Some(Spot { number, group, block, entries });
        cursor.back()?;
        Ok(cursor)
    }

    fn access(&self) -> Access<'_> {
        let Blocks { cache, may_wait } = &self.blocks;
        Access { cache: cache.as_deref(), may_wait: *may_wait, verifies: false }
    }

    fn group(&self, number: usize) -> Result<Arc<Group>> {
        self.table.group(self.access(), number)
    }

    /// Opens a block of a group at the place that `seek` finds.
    fn block(
        &self,
        group: &Group,
        block: usize,
        seek: impl FnOnce(Entries) -> std::result::Result<EntriesCursor, Flaw>,
    ) -> Result<EntriesCursor> {
        let place = group.index.place(block);
        let entries = self.table.entries(self.access(), place)?;
        self.table.sound(place, seek(entries))
    }

    /// The last version of a group.
    fn last_of(&self, number: usize) -> Result<Spot> {
        let group = self.group(number)?;
        let block = group.index.len() - 1;
        let entries = self.block(&group, block, EntriesCursor::last)?;
        Ok(Spot { number, group, block, entries })
    }

    /// Advances to the next block where one ended.
    fn settle(&mut self) -> Result<()> {
        let Some(spot) = &self.spot else { return Ok(()) };
        if spot.entries.is_valid() {
            return Ok(());
        }
        let (number, block) = (spot.number, spot.block + 1);
        let spot = self.spot.take().expect("it was looked at");
        if block < spot.group.index.len() {
            let entries = self.block(&spot.group, block, EntriesCursor::first)?;
            self.spot = Some(Spot { block, entries, ..spot });
        } else if number + 1 < self.table.groups.len() {
            let group = self.group(number + 1)?;
            let entries = self.block(&group, 0, EntriesCursor::first)?;
            self.spot = Some(Spot { number: number + 1, group, block: 0, entries });
        }
        Ok(())
    }

    /// Goes back by one version.
    fn back(&mut self) -> Result<()> {
        let Some(mut spot) = self.spot.take() else { return Ok(()) };
        let moved = spot.entries.previous();
        if self.table.sound(spot.group.index.place(spot.block), moved)? {
            self.spot = Some(spot);
        } else if let Some(block) = spot.block.checked_sub(1) {
            let entries = self.block(&spot.group, block, EntriesCursor::last)?;
            self.spot = Some(Spot { block, entries, ..spot });
        } else if let Some(number) = spot.number.checked_sub(1) {
            self.spot = Some(self.last_of(number)?);
        }
        Ok(())
    }

    /// Advances by one version in its direction.
    #[inline]
    pub(in super::super) fn advance(&mut self) -> Result<()> {
        let Direction::Forward = self.direction else { return self.back() };
        let Some(spot) = &mut self.spot else { return Ok(()) };
        if let Err(reason) = spot.entries.next() {
            let offset = spot.group.index.place(spot.block).offset;
            self.spot = None;
            return Err(corrupt(&self.table.path, offset, reason));
        }
        if spot.entries.is_valid() {
            return Ok(());
        }
        self.settle()
    }

    pub(in super::super) fn is_valid(&self) -> bool {
        self.spot.is_some()
    }

    #[inline]
    fn entries(&self) -> &EntriesCursor {
        &self.spot.as_ref().expect("the cursor is valid").entries
    }

    #[inline]
    pub(in super::super) fn key(&self) -> &[u8] {
        self.entries().key()
    }

    pub(in super::super) fn key_bytes(&self) -> Bytes {
        self.entries().key_bytes()
    }

    #[inline]
    pub(in super::super) fn seq(&self) -> u64 {
        self.entries().seq()
    }

    pub(in super::super) fn is_put(&self) -> bool {
        self.entries().is_put()
    }

    pub(in super::super) fn value(&self) -> Option<Bytes> {
        self.entries().value()
    }

    pub(in super::super) fn value_slice(&self) -> &[u8] {
        self.entries().value_slice()
    }
}
