//! Writes sorted versions into new tables, dropping obsolete ones.
//!
//! A flush rewrites a memtable; a merge rewrites tables of two levels.
//!
//! # Which versions are dropped
//!
//! - A version goes if no reader may see it: every open view, and the newest moment, sees a later
//!   version of the key, or a removal of a range around it.
//! - A removal goes if in addition every reader sees it, and nothing older of the key lies below.
//! - A removed range goes by pieces, under the same conditions.
//! - A put that every reader sees, with nothing older below, gets the number 0: that is shorter, and
//!   the same for all.
//!
//! # Invariants
//!
//! - All versions of a key go into one table.
//! - A removed range is cut where the tables are cut: of each table, keys and ranges are between
//!   the end of the one before and the start of the next one.

use std::sync::Arc;

use bytes::Bytes;

use super::cache::Cache;
use super::memtable::{MemCursor, Memtable};
use super::merger::Merger;
use super::ranges::{Piece, Ranges};
use super::source::{LevelCursor, Source, Tables};
use super::table::{Blocks, Layout, Table, TableWriter};
use super::version::{LEVELS, Tree, first_reaching};
use crate::folder::Folder;
use crate::index::Horizon;
use crate::{Cf, Direction, Result};

/// Where the new tables go, and how large they become.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) folder: Folder,
    pub(super) uid: u64,
    pub(super) cf: Cf,
    pub(super) layout: Layout,
    /// A table is ended once it has this many bytes.
    pub(super) table_bytes: u64,
    /// A key at which a new table must begin.
    pub(super) cut: Option<Bytes>,
    /// The cache to warm with the new tables, if their data is being read.
    pub(super) cache: Option<Arc<Cache>>,
}

/// The inputs of a rewrite.
#[derive(Debug)]
pub(super) enum Inputs {
    /// A column family of a memtable.
    Mem(Arc<Memtable>, Cf),
    /// Series of tables that do not overlap, each ascending.
    Tables(Vec<Vec<Arc<Table>>>),
}

impl Inputs {
    fn open(self) -> Result<Merger> {
        let mut sources = Vec::new();
        match self {
            Inputs::Mem(mem, cf) => sources.push(Source::Mem(MemCursor::forward(mem, cf, &[]))),
            Inputs::Tables(series) => {
                for tables in series {
                    let tables = Tables::List(tables);
                    let blocks = Blocks { cache: None, may_wait: true };
                    let cursor = LevelCursor::forward(tables, blocks, &[], None)?;
                    sources.push(Source::Level(cursor));
                }
            }
        }
        Ok(Merger::new(sources, Direction::Forward))
    }
}

/// The tables that may hold older versions than the inputs: those of `level` and deeper.
#[derive(Clone, Debug)]
pub(super) struct Below {
    pub(super) tree: Arc<Tree>,
    pub(super) level: usize,
}

impl Below {
    fn is_empty(&self) -> bool {
        (self.level..LEVELS).all(|level| self.tree.level(level).is_empty())
    }

    fn overlaps(&self, piece: &Piece) -> bool {
        let (low, high) = (&piece.start[..], piece.end.as_deref());
        (self.level..LEVELS).any(|level| self.tree.overlapping(level, low, high).next().is_some())
    }

    fn may_hold(&self, key: &[u8]) -> bool {
        (self.level..LEVELS).any(|level| {
            let tables = self.tree.level(level);
            let first = if level == 0 { 0 } else { first_reaching(tables, key) };
            let count = if level == 0 { tables.len() } else { tables.len().min(first + 1) };
            tables[first..count]
                .iter()
                .any(|table| table.facts.low <= *key && table.facts.reaches(key))
        })
    }
}

/// A rewrite that is under way.
#[derive(Debug)]
pub(super) struct Rewrite {
    target: Target,
    /// The inputs; `None` once opened.
    inputs: Option<Inputs>,
    merger: Merger,
    /// All removed ranges of what is rewritten, and those of them that stay.
    ranges: Ranges,
    kept: Ranges,
    horizon: Arc<Horizon>,
    below: Below,
    writer: Option<TableWriter>,
    /// Where the next table may begin; `None` if it is the first one.
    from: Option<Bytes>,
    key: Vec<u8>,
    /// Approximate bytes of the versions of that key so far.
    read_bytes: usize,
    tables: Vec<Arc<Table>>,
}

impl Rewrite {
    /// Begins to rewrite `inputs`, with these removed ranges.
    pub(super) fn new(
        target: Target,
        inputs: Inputs,
        ranges: Ranges,
        horizon: Horizon,
        below: Below,
    ) -> Rewrite {
        let oldest = horizon.oldest();
        let kept = ranges.retained(|piece| {
            // Those that some reader does not see, and the newest of the others for what is below.
            let unseen = piece.seqs.partition_point(|&seq| seq > oldest);
            let last = usize::from(unseen < piece.seqs.len() && below.overlaps(piece));
            piece.seqs[..unseen + last].to_vec()
        });
        Rewrite {
            target,
            inputs: Some(inputs),
            merger: Merger::new([], Direction::Forward),
            ranges,
            kept,
            horizon: Arc::new(horizon),
            below,
            writer: None,
            from: None,
            key: Vec::new(),
            read_bytes: 0,
            tables: Vec::new(),
        }
    }

    /// Rewrites about this many bytes. Returns whether there is more. A new table gets its number from
    /// `number`.
    pub(super) fn step(&mut self, bytes: usize, number: &impl Fn() -> u64) -> Result<bool> {
        if let Some(inputs) = self.inputs.take() {
            self.merger = inputs.open()?;
        }
        let mut done = 0;
        while self.merger.is_valid() {
            if done >= bytes {
                return Ok(true);
            }
            if let Some(cut) = self.target.cut.take_if(|cut| **cut <= *self.merger.key()) {
                self.end_before(Some(cut), number)?;
            }
            let mut key = std::mem::take(&mut self.key);
            key.clear();
            key.extend_from_slice(self.merger.key());
            self.next_key(&key, number)?;
            done += std::mem::take(&mut self.read_bytes);
            self.key = key;
        }
        if let Some(cut) = self.target.cut.take() {
            self.end_before(Some(cut), number)?;
        }
        self.end_before(None, number)?;
        Ok(false)
    }

    /// The tables that were written, once all are.
    pub(super) fn finish(self) -> Vec<Arc<Table>> {
        self.tables
    }

    /// The tables that were written so far.
    pub(super) fn written(&self) -> &[Arc<Table>] {
        &self.tables
    }

    fn create(&self, id: u64) -> Result<TableWriter> {
        let Target { folder, uid, cf, layout, cache, .. } = &self.target;
        Ok(TableWriter::create(folder, *uid, id, *cf, *layout)?.warming(cache.clone()))
    }

    /// Ends the current table with the removed ranges before `end`, where the next table begins.
    fn end_before(&mut self, end: Option<Bytes>, number: &impl Fn() -> u64) -> Result<()> {
        let ranges = self.kept.clipped(self.from.as_deref(), end.as_deref());
        self.from = end;
        if self.writer.is_none() && !ranges.is_empty() {
            self.writer = Some(self.create(number())?);
        }
        if let Some(writer) = self.writer.take() {
            self.tables.push(Arc::new(writer.finish(ranges)?));
        }
        Ok(())
    }

    /// Consumes all versions of `key`, at which the merger stands, and writes those that are still
    /// needed. Move on with `advance`.
    ///
    /// If the current table has reached `table_bytes`, call `end_before` first: a key's versions
    /// must stay in one table. `create` a table only when there is a version to `push`.
    ///
    /// Ask one `Horizon::needed` about the versions from newest to oldest. Before each, also give
    /// it the newer range tombstones of the key (`self.ranges.of`), which hide the version from
    /// their readers. Drop a needed tombstone too if it is at or below `Horizon::oldest` and not
    /// `Below::may_hold`.
    ///
    /// Write a version with its `stored_seq`.
    fn next_key(&mut self, key: &[u8], number: &impl Fn() -> u64) -> Result<()> {
        // stage 1e
        if self.writer.as_ref().is_some_and(|writer| writer.bytes() >= self.target.table_bytes) {
            self.end_before(Some(Bytes::copy_from_slice(key)), number)?;
        }
        let oldest = self.horizon.oldest();
        let removals = self.ranges.of(key).to_vec();
        let mut newer = removals.iter().peekable();
        let horizon = Arc::clone(&self.horizon);
        let mut needed = horizon.needed();
        while self.merger.is_valid() && self.merger.key() == key {
            let seq = self.merger.seq();
            // A removal serves the readers that see it and nothing later.
            while let Some(removed) = newer.next_if(|&&removed| removed > seq) {
                needed.is_needed(*removed);
            }
            let value = self.merger.value();
            if needed.is_needed(seq) {
                let goes = value.is_none() && seq <= oldest && !self.below.may_hold(key);
                if !goes {
                    let seq = self.stored_seq(seq, oldest, &removals);
                    if self.writer.is_none() {
                        self.writer = Some(self.create(number())?);
                    }
                    let writer = self.writer.as_mut().expect("it was just made");
                    writer.push(key, seq, value.as_deref())?;
                }
            }
            self.advance(value.as_deref())?;
        }
        Ok(())
    }

    /// Returns 0, which compresses better, for a version that all readers see and that nothing lies
    /// below; otherwise `seq`. `removals` are the key's range tombstones.
    fn stored_seq(&self, seq: u64, oldest: u64, removals: &[u64]) -> u64 {
        let is_last = seq <= oldest && self.below.is_empty();
        if is_last && removals.is_empty() { 0 } else { seq }
    }

    /// Moves the merger past its version, whose value this is, and counts the bytes.
    fn advance(&mut self, value: Option<&[u8]>) -> Result<()> {
        self.read_bytes += self.merger.key().len() + value.map_or(0, <[u8]>::len) + 1;
        self.merger.advance()
    }
}
