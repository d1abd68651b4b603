//! Sources of versions, ordered in one direction: a memtable, a table, or a level.

use std::sync::Arc;

use bytes::Bytes;

use super::memtable::MemCursor;
use super::table::{Blocks, Table, TableCursor};
use super::version::{Tree, first_reaching};
use crate::{Direction, Result};

/// A series of versions: ascending by key and, of a key, from new to old; or all of it backward.
#[derive(Debug)]
pub(super) enum Source {
    Mem(MemCursor),
    Table(TableCursor),
    Level(LevelCursor),
}

impl Source {
    pub(super) fn is_valid(&self) -> bool {
        match self {
            Source::Mem(cursor) => cursor.is_valid(),
            Source::Table(cursor) => cursor.is_valid(),
            Source::Level(cursor) => cursor.table.is_some(),
        }
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        match self {
            Source::Mem(cursor) => cursor.key(),
            Source::Table(cursor) => cursor.key(),
            Source::Level(cursor) => cursor.here().key(),
        }
    }

    pub(super) fn key_bytes(&self) -> Bytes {
        match self {
            Source::Mem(cursor) => Bytes::copy_from_slice(cursor.key()),
            Source::Table(cursor) => cursor.key_bytes(),
            Source::Level(cursor) => cursor.here().key_bytes(),
        }
    }

    #[inline]
    pub(super) fn seq(&self) -> u64 {
        match self {
            Source::Mem(cursor) => cursor.seq(),
            Source::Table(cursor) => cursor.seq(),
            Source::Level(cursor) => cursor.here().seq(),
        }
    }

    pub(super) fn is_put(&self) -> bool {
        match self {
            Source::Mem(cursor) => cursor.is_put(),
            Source::Table(cursor) => cursor.is_put(),
            Source::Level(cursor) => cursor.here().is_put(),
        }
    }

    /// The value; `None` if the version is a tombstone.
    pub(super) fn value(&self) -> Option<Bytes> {
        match self {
            Source::Mem(cursor) => cursor.value(),
            Source::Table(cursor) => cursor.value(),
            Source::Level(cursor) => cursor.here().value(),
        }
    }

    /// Lends the key and the value of a put.
    pub(super) fn lend<T>(&self, take: impl FnOnce(&[u8], &[u8]) -> T) -> T {
        match self {
            Source::Mem(cursor) => take(cursor.key(), &cursor.value().unwrap_or_default()),
            Source::Table(cursor) => take(cursor.key(), cursor.value_slice()),
            Source::Level(cursor) => take(cursor.here().key(), cursor.here().value_slice()),
        }
    }

    #[inline]
    pub(super) fn advance(&mut self) -> Result<()> {
        match self {
            Source::Mem(cursor) => {
                cursor.advance();
                Ok(())
            }
            Source::Table(cursor) => cursor.advance(),
            Source::Level(cursor) => cursor.advance(),
        }
    }
}

/// Ascending tables that do not overlap.
#[derive(Clone, Debug)]
pub(super) enum Tables {
    /// All of a level.
    Level(Arc<Tree>, usize),
    /// Some of one.
    List(Vec<Arc<Table>>),
}

impl Tables {
    #[inline]
    fn all(&self) -> &[Arc<Table>] {
        match self {
            Tables::Level(tree, level) => tree.level(*level),
            Tables::List(tables) => tables,
        }
    }
}

/// Walks over the tables of a level.
#[derive(Debug)]
pub(super) struct LevelCursor {
    tables: Tables,
    /// Tables from here on, in the direction of the walk, are not opened.
    bound: Option<Bytes>,
    blocks: Blocks,
    direction: Direction,
    /// Which table is read.
    at: usize,
    /// Its cursor, which is valid; `None` at the end.
    table: Option<TableCursor>,
}

impl LevelCursor {
    /// A cursor at the first version of tables that is not before `start`. Tables from `end` on are
    /// left alone.
    pub(super) fn forward(
        tables: Tables,
        blocks: Blocks,
        start: &[u8],
        end: Option<Bytes>,
    ) -> Result<LevelCursor> {
        let at = first_reaching(tables.all(), start);
        let direction = Direction::Forward;
        let mut cursor = LevelCursor { tables, bound: end, blocks, direction, at, table: None };
        if let Some(table) = cursor.table_at(at) {
            cursor.table = Some(TableCursor::forward(table, cursor.blocks.clone(), start)?);
            cursor.settle()?;
        }
        Ok(cursor)
    }

    /// A cursor at the last version of tables whose key is below `end`. Tables below `start` are
    /// left alone.
    pub(super) fn backward(
        tables: Tables,
        blocks: Blocks,
        start: Bytes,
        end: Option<&[u8]>,
    ) -> Result<LevelCursor> {
        let all = tables.all();
        let below = |end: &[u8]| all.partition_point(|table| table.facts.low < *end);
        let at = end.map_or(all.len(), below).wrapping_sub(1);
        let direction = Direction::Backward;
        let bound = Some(start);
        let mut cursor = LevelCursor { tables, bound, blocks, direction, at, table: None };
        if let Some(table) = cursor.table_at(at) {
            cursor.table = Some(TableCursor::backward(table, cursor.blocks.clone(), end)?);
            cursor.settle()?;
        }
        Ok(cursor)
    }

    /// A table, unless it is behind the bound.
    fn table_at(&self, at: usize) -> Option<Arc<Table>> {
        let table = self.tables.all().get(at)?;
        let is_behind = self.bound.as_ref().is_some_and(|bound| match self.direction {
            Direction::Forward => table.facts.low >= bound,
            Direction::Backward => !table.facts.reaches(bound),
        });
        (!is_behind).then(|| Arc::clone(table))
    }

    /// Advances to the next table where one ended.
    fn settle(&mut self) -> Result<()> {
        while self.table.as_ref().is_some_and(|table| !table.is_valid()) {
            self.table = None;
            let next = match self.direction {
                Direction::Forward => self.at + 1,
                Direction::Backward => self.at.wrapping_sub(1),
            };
            let Some(table) = self.table_at(next) else { break };
            self.at = next;
            let blocks = self.blocks.clone();
            self.table = Some(match self.direction {
                Direction::Forward => TableCursor::forward(table, blocks, &[])?,
                Direction::Backward => TableCursor::backward(table, blocks, None)?,
            });
        }
        Ok(())
    }

    #[inline]
    fn here(&self) -> &TableCursor {
        self.table.as_ref().expect("the cursor is valid")
    }

    #[inline]
    fn advance(&mut self) -> Result<()> {
        let Some(table) = &mut self.table else { return Ok(()) };
        match table.advance() {
            Ok(()) if table.is_valid() => Ok(()),
            Ok(()) => self.settle(),
            Err(error) => {
                self.table = None;
                Err(error)
            }
        }
    }
}
