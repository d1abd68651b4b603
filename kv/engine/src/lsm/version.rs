//! The engine's state at one moment: memtables, and tables on disk by level.
//!
//! ```text
//!   tables in memory    newest first; the first is written to
//!   level 0             one or more tables for each that was in memory, newest first; they overlap
//!   level 1 to 6        tables that do not overlap, ascending; each level is larger than the one above
//! ```
//!
//! A version is immutable, and holds everything published before a reader took it. Newer data for a key lies above
//! older data, and is searched first.

use std::sync::Arc;

use bytes::Bytes;

use super::filter;
use super::memtable::{Memtable, Probe};
use super::ranges::Ranges;
use super::table::{Access, Table};
use crate::{Cf, Result};

/// Number of levels.
pub(super) const LEVELS: usize = 7;

/// The tables of one column family.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    levels: [Vec<Arc<Table>>; LEVELS],
    /// Whether a table of the level has removed ranges.
    ranged: [bool; LEVELS],
}

impl Tree {
    /// Returns the tables that span a key, newest first: any of level 0, and one at most of each deeper level.
    fn tables_of(&self, key: &[u8]) -> impl Iterator<Item = &Arc<Table>> {
        let newest = self.level(0).iter().filter(move |table| table.facts.reaches(key));
        let deeper = (1..LEVELS).map(|level| self.level(level));
        let deeper = deeper.filter_map(move |tables| tables.get(first_reaching(tables, key)));
        newest.chain(deeper).filter(move |table| table.facts.low <= *key)
    }

    pub(super) fn level(&self, level: usize) -> &[Arc<Table>] {
        &self.levels[level]
    }

    /// Whether a table of a level has removed ranges.
    pub(super) fn is_ranged(&self, level: usize) -> bool {
        self.ranged[level]
    }

    /// The tables of a level that may have a part of the keys from `low` to `high`.
    pub(super) fn overlapping(
        &self,
        level: usize,
        low: &[u8],
        high: Option<&[u8]>,
    ) -> impl Iterator<Item = &Arc<Table>> {
        let tables = &self.levels[level];
        let first = if level == 0 { 0 } else { first_reaching(tables, low) };
        let is_behind = move |table: &&Arc<Table>| {
            level > 0 && high.is_some_and(|high| table.facts.low >= *high)
        };
        let tables = tables[first..].iter().take_while(move |table| !is_behind(table));
        tables.filter(move |table| table.facts.overlaps(low, high))
    }

    /// All tables, with their levels.
    pub(super) fn tables(&self) -> impl Iterator<Item = (usize, &Arc<Table>)> {
        let levels = self.levels.iter().enumerate();
        levels.flat_map(|(level, tables)| tables.iter().map(move |table| (level, table)))
    }

    /// Bytes of the tables of a level.
    pub(super) fn bytes(&self, level: usize) -> u64 {
        self.levels[level].iter().map(|table| table.len).sum()
    }

    /// The deepest level that has tables.
    pub(super) fn deepest(&self) -> Option<usize> {
        (0..LEVELS).rev().find(|&level| !self.levels[level].is_empty())
    }

    /// A tree without some tables, and with others in these levels.
    pub(super) fn edited(&self, remove: &[u64], add: &[(usize, Arc<Table>)]) -> Tree {
        let mut tree = self.clone();
        for level in &mut tree.levels {
            level.retain(|table| !remove.contains(&table.id));
        }
        for (level, table) in add {
            tree.levels[*level].push(Arc::clone(table));
        }
        tree.levels[0].sort_by_key(|table| std::cmp::Reverse(table.id));
        for level in &mut tree.levels[1..] {
            level.sort_by(|a, b| a.facts.low.cmp(&b.facts.low));
        }
        for (level, ranged) in tree.levels.iter().zip(&mut tree.ranged) {
            *ranged = level.iter().any(|table| !table.facts.ranges.is_empty());
        }
        tree
    }

    /// Whether the tables of each level but the first follow each other.
    pub(super) fn is_ordered(&self) -> bool {
        let follows = |pair: &[Arc<Table>]| {
            pair[0].facts.high.as_ref().is_some_and(|high| *high <= pair[1].facts.low)
        };
        self.levels[1..].iter().all(|level| level.windows(2).all(follows))
    }
}

/// The first of the ascending tables that reaches up to a key.
pub(super) fn first_reaching(tables: &[Arc<Table>], key: &[u8]) -> usize {
    tables.partition_point(|table| !table.facts.reaches(key))
}

/// All tables.
#[derive(Clone, Debug)]
pub(super) struct Version {
    /// Newest first; one at least.
    pub(super) mems: Vec<Arc<Memtable>>,
    pub(super) trees: [Arc<Tree>; Cf::ALL.len()],
}

/// The target of a lookup.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted<'a> {
    pub(super) cf: Cf,
    pub(super) key: &'a [u8],
    /// Up to which sequence number.
    pub(super) seq: u64,
}

impl Version {
    pub(super) fn tree(&self, cf: Cf) -> &Tree {
        &self.trees[cf.index()]
    }

    /// Returns the range tombstones of all memtables and tables of a column family.
    pub(super) fn removed_ranges(&self, cf: Cf) -> Ranges {
        let mems: Vec<_> = self.mems.iter().map(|mem| mem.ranges(cf)).collect();
        let tables = self.tree(cf).tables().map(|(_, table)| &*table.facts.ranges);
        Ranges::merged(tables.chain(mems.iter().map(|ranges| &***ranges)))
    }

    /// Returns the value of a key as of `wanted.seq`; `None` if it is absent or deleted.
    ///
    /// Search from newest to oldest: the memtables, then `Tree::tables_of`. `Memtable::may_hold`
    /// and `Table::get` take the key's `filter::hash`.
    ///
    /// The first place with a version or a covering range tombstone (`Ranges::newest`, 0 if none)
    /// decides. A tombstone ends the search with `None`. A range tombstone hides only versions with
    /// a lower sequence number, not a put of its own batch. Pass values from tables through `lean`.
    pub(super) fn get(&self, wanted: Wanted<'_>, access: Access<'_>) -> Result<Option<Bytes>> {
        // stage 1e
        let Wanted { cf, key, seq } = wanted;
        // Data hidden by a range tombstone is in the same table as the tombstone, or below it.
        let judge = |removed: u64, found: Option<(u64, Option<Bytes>)>| match found {
            Some((seq, value)) => Some(value.filter(|_| seq >= removed)),
            None => (removed > 0).then_some(None),
        };
        let hash = filter::hash(key);
        let mut probe = None;
        for mem in &self.mems {
            let removed = mem.ranges(cf).newest(key, seq);
            let mut find = || mem.get(cf, probe.get_or_insert_with(|| Probe::new(key)), seq);
            let found = if mem.may_hold(cf, hash) { find() } else { None };
            if let Some(answer) = judge(removed, found) {
                return Ok(answer);
            }
        }
        for table in self.tree(cf).tables_of(key) {
            let removed = table.facts.ranges.newest(key, seq);
            if let Some(answer) = judge(removed, table.get(access, key, hash, seq)?) {
                return Ok(answer.map(lean));
            }
        }
        Ok(None)
    }
}

/// Values up to this size are copied out of their blocks, in bytes.
const COPY_BYTES_MAX: usize = 1 << 10;

/// A value that does not hold a whole block in memory.
fn lean(value: Bytes) -> Bytes {
    match value.len() {
        0..=COPY_BYTES_MAX => Bytes::copy_from_slice(&value),
        _ => value,
    }
}
