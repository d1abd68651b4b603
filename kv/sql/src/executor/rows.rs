//! Rows in memory that take no allocation each: [`Rows`], and their keys: [`Key`].

use smallvec::SmallVec;

use crate::datum::Value;

/// Number of rows of a block. A single vector would need twice its memory whenever it grows.
const BLOCK_ROWS: usize = 256;

/// A [transient](crate::codec::key::transient) key in a hash map. Up to two integers lie in the map itself.
pub(super) type Key = SmallVec<u8, 24>;

/// Rows of one width, which are numbered in the order of their arrival.
pub(super) struct Rows {
    width: usize,
    len: usize,
    blocks: Vec<Vec<Value>>,
}

impl Rows {
    pub(super) fn new(width: usize) -> Rows {
        Rows { width, len: 0, blocks: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a row, and returns it.
    pub(super) fn push(&mut self, row: impl Iterator<Item = Value>) -> &[Value] {
        if self.len.is_multiple_of(BLOCK_ROWS) {
            // Most tables have few rows, so the first block grows with them.
            self.blocks.push(Vec::with_capacity(self.width * self.len.clamp(1, BLOCK_ROWS)));
        }
        let block = &mut self.blocks[self.len / BLOCK_ROWS];
        let start = block.len();
        block.extend(row);
        assert_eq!(block.len() - start, self.width, "rows have one width");
        self.len += 1;
        &block[start..]
    }

    pub(super) fn get(&self, number: usize) -> &[Value] {
        &self.blocks[number / BLOCK_ROWS][number % BLOCK_ROWS * self.width..][..self.width]
    }

    /// Moves the values out of a row, and leaves nulls.
    pub(super) fn take(&mut self, number: usize) -> impl Iterator<Item = Value> {
        let values = &mut self.blocks[number / BLOCK_ROWS][number % BLOCK_ROWS * self.width..];
        values[..self.width].iter_mut().map(std::mem::take)
    }
}
