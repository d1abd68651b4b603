//! Which tables are merged next.
//!
//! The last level takes all that there is, and each level above has a tenth of the one below, up to
//! the first level, which has a fixed size; levels above that one stay empty, and level 0 goes
//! directly into it (as RocksDB's dynamic level sizes). So about nine tenths of all bytes are in
//! the last level, and hardly anything is there twice.
//!
//! An oversized level merges down the table with the least overlap below, relative to its size, and the most
//! tombstones. A table that overlaps nothing moves down as it is.
//!
//! On a disk that is short of space, removals go down at once ([`reclaim`]), in merges that fit ([`fit`]).

use std::sync::Arc;

use bytes::Bytes;

use super::Options;
use super::table::Table;
use super::version::{LEVELS, Tree};
use crate::Range;

/// On a disk that is short of space, the levels above the last one may hold this fraction of its size.
const UNMERGED_PART: u64 = 32;

/// Tables to be merged into a level.
#[derive(Clone, Debug)]
pub(super) struct Pick {
    pub(super) inputs: Vec<Arc<Table>>,
    pub(super) to: usize,
    /// Whether the inputs can move there as they are.
    pub(super) moves: bool,
    /// The urgency; 1 or more.
    pub(super) score: f64,
    /// A key at which a new table must begin.
    pub(super) cut: Option<Bytes>,
}

impl Pick {
    /// Creates a plain merge of the lowest urgency.
    pub(super) fn new(inputs: Vec<Arc<Table>>, to: usize) -> Pick {
        Pick { inputs, to, moves: false, score: 1.0, cut: None }
    }

    /// Returns an estimate of the space that the merge needs, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        if self.moves { 0 } else { self.inputs.iter().map(|table| table.len).sum() }
    }
}

/// Sizes that the levels should have, and the level that level 0 goes into.
fn targets(tree: &Tree, options: &Options) -> (usize, [u64; LEVELS]) {
    let mut targets = [0; LEVELS];
    let last = LEVELS - 1;
    targets[last] = u64::MAX;
    let mut size = tree.bytes(last);
    let mut base = last;
    while size > options.level_bytes && base > 1 {
        base -= 1;
        size /= options.level_ratio;
        targets[base] = size.max(options.level_bytes / options.level_ratio).max(1);
    }
    (base, targets)
}

/// The most urgent merge of a column family, if there is one.
pub(super) fn pick(tree: &Tree, options: &Options) -> Option<Pick> {
    let deepest = tree.deepest()?;
    let (base, targets) = targets(tree, options);
    let mut found = level0(tree, options, base, deepest);
    for (level, &target) in targets.iter().enumerate().take(LEVELS - 1).skip(1) {
        let bytes = tree.bytes(level);
        if bytes == 0 {
            continue;
        }
        // Of a level that should be empty, all goes.
        let score = if target == 0 { 2.0 } else { bytes as f64 / target as f64 };
        let least = found.as_ref().map_or(1.0, |pick| pick.score);
        if score > least
            && let Some(pick) = downward(tree, level, deepest, score, |_| true)
        {
            found = Some(pick);
        } else if found.is_none() && level < deepest {
            found = downward(tree, level, deepest, 1.0, removes_much);
        }
    }
    found
}

/// Returns a merge that may free space. Every reader sees the batches up to `oldest`.
pub(super) fn reclaim(tree: &Tree, options: &Options, oldest: u64) -> Option<Pick> {
    let (last, deepest) = (LEVELS - 1, tree.deepest()?);
    // Such a table has kept versions for views that are closed by now.
    let is_stale = |table: &&Arc<Table>| {
        table.is_free() && !table.facts.is_clean() && table.facts.newest <= oldest
    };
    if let Some(table) = tree.level(last).iter().find(is_stale) {
        return Some(Pick::new(vec![Arc::clone(table)], last));
    }
    let unmerged: u64 = (0..last).map(|level| tree.bytes(level)).sum();
    let may_overwrite_much = unmerged > tree.bytes(last) / UNMERGED_PART;
    let wanted = |table: &Table| may_overwrite_much || !table.facts.is_clean();
    let lowest = (1..last).rev().find_map(|level| downward(tree, level, deepest, 1.0, wanted));
    if lowest.is_some() || !tree.level(0).iter().any(|table| wanted(table)) {
        return lowest;
    }
    all_of_level0(tree, options)
}

/// Returns the merge of level 0, however few tables it has.
pub(super) fn all_of_level0(tree: &Tree, options: &Options) -> Option<Pick> {
    let eager = Options { level0_tables: 1, ..options.clone() };
    level0(tree, &eager, targets(tree, options).0, tree.deepest()?)
}

/// Replaces a merge that needs more than `room` bytes by a step towards it.
///
/// Its oldest upper table goes down alone. If that is still too much, the table is cut in two, each of which overlaps
/// half of the tables below. In the end a merge needs room for two tables.
pub(super) fn fit(pick: Pick, tree: &Tree, room: u64) -> Pick {
    if pick.bytes() <= room {
        return pick;
    }
    let is_upper = |table: &&Arc<Table>| tree.level(pick.to).iter().all(|it| it.id != table.id);
    let Some(upper) = pick.inputs.iter().rfind(is_upper) else { return pick };
    let upper = std::slice::from_ref(upper);
    let below = overlapping(tree, pick.to, upper);
    let alone = Pick::new([upper, &below].concat(), pick.to);
    // Level 0 is ordered by the numbers of its tables, so only flushes add to it.
    if alone.bytes() <= room || below.len() < 2 || pick.to == 1 {
        return alone;
    }
    let cut = Some(below[below.len() / 2].facts.low.clone());
    Pick { cut, ..Pick::new(upper.to_vec(), pick.to - 1) }
}

/// Returns the merge that brings all of a range into the last level; `None` if it would change nothing.
pub(super) fn whole_range(tree: &Tree, range: &Range) -> Option<Pick> {
    let (mut inputs, mut is_merged) = (Vec::new(), true);
    for level in 0..LEVELS {
        let mut found: Vec<_> =
            tree.overlapping(level, &range.start, range.end.as_deref()).cloned().collect();
        // No table may pass an older one with the same keys on its way down.
        if level > 0 {
            found = overlapping(tree, level, &[&inputs[..], &found].concat());
        } else if !found.is_empty() {
            found = tree.level(0).into();
        }
        is_merged &= found.iter().all(|table| level == LEVELS - 1 && table.facts.is_clean());
        inputs.append(&mut found);
    }
    (!is_merged).then(|| Pick::new(inputs, LEVELS - 1))
}

/// Whether a table is worth merging because of its tombstones.
fn removes_much(table: &Table) -> bool {
    let facts = &table.facts;
    !facts.ranges.is_empty() || facts.deletes * 2 > facts.puts + facts.deletes
}

/// Returns the compaction of level 0, if one is due.
///
/// It is due at `level0_tables` tables. `below_level0` gives the target level and the overlapping
/// tables there. Returns `None` unless all inputs `are_free`. The inputs are all of level 0, in
/// order, and then those below; the score is `level0_score`.
///
/// The tables can move without being rewritten if they overlap neither each other nor anything
/// below, and `may_move` agrees.
fn level0(tree: &Tree, options: &Options, base: usize, deepest: usize) -> Option<Pick> {
    // stage 1e
    let tables = tree.level(0);
    let (to, below) = below_level0(tree, base);
    if tables.len() < options.level0_tables || !are_free(tables) || !are_free(&below) {
        return None;
    }
    let disjoint = tables.iter().enumerate().all(|(i, table)| {
        let (low, high) = (&table.facts.low, table.facts.high.as_deref());
        tables[..i].iter().all(|other| !other.facts.overlaps(low, high))
    });
    let moves = disjoint && below.is_empty() && may_move(tables, to, deepest);
    let mut inputs = tables.to_vec();
    inputs.extend(below);
    Some(Pick { moves, score: level0_score(tables, options), ..Pick::new(inputs, to) })
}

/// Returns how urgent the compaction of level 0 is beside those of other levels.
fn level0_score(tables: &[Arc<Table>], options: &Options) -> f64 {
    tables.len() as f64 / options.level0_tables as f64
}

/// The level that level 0 is merged into, and the tables there that overlap with it.
fn below_level0(tree: &Tree, base: usize) -> (usize, Vec<Arc<Table>>) {
    let filled = (1..LEVELS).find(|&level| !tree.level(level).is_empty());
    let to = filled.map_or(base, |level| level.min(base));
    (to, overlapping(tree, to, tree.level(0)))
}

/// Whether a damaged table keeps level 0 from being merged, so that it can only grow.
pub(super) fn is_stuck(tree: &Tree, options: &Options) -> bool {
    let (base, _) = targets(tree, options);
    let (_, below) = below_level0(tree, base);
    tree.level(0).iter().chain(&below).any(|table| table.is_damaged())
}

fn are_free(tables: &[Arc<Table>]) -> bool {
    tables.iter().all(|table| table.is_free())
}

/// Whether moving loses nothing that rewriting would gain.
fn may_move(tables: &[Arc<Table>], to: usize, deepest: usize) -> bool {
    to < deepest || tables.iter().all(|table| table.facts.is_clean())
}

/// Returns the tables of a level that overlap the whole span of `tables`, gaps between them
/// included.
///
/// The span runs from the lowest `facts.low` to the highest `facts.high`, where `None` means
/// unbounded. Ask `Tree::overlapping`. No tables have no span.
fn overlapping(tree: &Tree, level: usize, tables: &[Arc<Table>]) -> Vec<Arc<Table>> {
    // stage 1e
    let Some(low) = tables.iter().map(|table| &table.facts.low).min() else { return Vec::new() };
    let has_end = tables.iter().all(|table| table.facts.high.is_some());
    let high = tables.iter().filter_map(|table| table.facts.high.as_deref()).max();
    tree.overlapping(level, low, high.filter(|_| has_end)).map(Arc::clone).collect()
}

/// The table of a level that is best merged into the next one.
fn downward(
    tree: &Tree,
    level: usize,
    deepest: usize,
    score: f64,
    wanted: impl Fn(&Table) -> bool,
) -> Option<Pick> {
    let mut best: Option<(f64, Pick)> = None;
    for table in tree.level(level).iter().filter(|table| table.is_free() && wanted(table)) {
        let below = overlapping(tree, level + 1, std::slice::from_ref(table));
        if !are_free(&below) {
            continue;
        }
        let facts = &table.facts;
        let overlap: u64 = below.iter().map(|below| below.len).sum();
        let removals = facts.deletes as f64 / (facts.puts + facts.deletes).max(1) as f64;
        let cost = overlap as f64 / table.len as f64 * (1.0 - removals);
        if best.as_ref().is_none_or(|(least, _)| cost < *least) {
            let moves =
                below.is_empty() && may_move(std::slice::from_ref(table), level + 1, deepest);
            let mut inputs = vec![Arc::clone(table)];
            inputs.extend(below);
            best = Some((cost, Pick { moves, score, ..Pick::new(inputs, level + 1) }));
        }
    }
    best.map(|(_, pick)| pick)
}
