//! Merges that scans ask for.
//!
//! A scan steps over the tombstones in its range, except for the long runs that a memtable has noted. Merges are otherwise
//! driven by writes, so after mass deletes scans could stay slow for ever. Once they have skipped as many versions as an early
//! flush and merge of level 0 would rewrite, these are done. The extra work is thus no more than what scans have wasted.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Shared;
use super::pick::{Pick, all_of_level0};
use super::version::{LEVELS, Version};
use crate::Cf;

/// Fewer skipped versions than this start nothing: a flush also costs several syncs.
const SKIPPED_MIN: u64 = 1 << 17;

/// Tombstones must be this fraction of the newest data, or the merge would not help.
const TOMBSTONES_PART: u64 = 4;

/// Deleted versions that scans have skipped since level 0 was last merged, by column family.
#[derive(Debug, Default)]
pub(super) struct Skipped([AtomicU64; Cf::ALL.len()]);

impl Skipped {
    pub(super) fn reset(&self, cf: Cf) {
        self.0[cf.index()].store(0, Ordering::Relaxed);
    }
}

impl Shared {
    /// Counts the deleted versions that a scan has skipped.
    pub(super) fn count_skipped(&self, cf: Cf, count: u64) {
        let before = self.skipped.0[cf.index()].fetch_add(count, Ordering::Relaxed);
        if before / SKIPPED_MIN != (before + count) / SKIPPED_MIN {
            self.signal.work();
        }
    }

    /// Starts a flush if tombstones in the memtable have cost scans enough.
    pub(super) fn flush_for_scans(&self) {
        let version = self.version.load();
        let hinders = |cf| {
            let counts = version.mems[0].counts(cf);
            is_mostly_deletes(counts.puts, counts.deletes) && self.has_paid(&version, cf)
        };
        if version.mems.len() == 1 && Cf::ALL.into_iter().any(hinders) {
            // The next call tries again.
            let _ = self.rotate_now();
        }
    }

    /// Returns the merge of level 0 if its tombstones have cost scans enough.
    pub(super) fn pick_for_scans(&self, version: &Version, cf: Cf) -> Option<Pick> {
        let tree = version.tree(cf);
        let hinders =
            tree.level(0).iter().any(|it| is_mostly_deletes(it.facts.puts, it.facts.deletes));
        (hinders && self.has_paid(version, cf)).then(|| all_of_level0(tree, &self.options))?
    }

    /// Whether scans have skipped as many versions as the memtables, level 0 and the level below it hold. All column
    /// families count, since a flush brings the merge of each one nearer.
    fn has_paid(&self, version: &Version, cf: Cf) -> bool {
        let versions = |cf: Cf| -> u64 {
            let tree = version.tree(cf);
            let below = (1..LEVELS).map(|level| tree.level(level)).find(|it| !it.is_empty());
            let tables = tree.level(0).iter().chain(below.unwrap_or_default());
            let in_tables = tables.map(|table| table.facts.puts + table.facts.deletes);
            let in_memory = version.mems.iter().map(|mem| mem.counts(cf));
            in_tables.chain(in_memory.map(|counts| counts.puts + counts.deletes)).sum()
        };
        let skipped = self.skipped.0[cf.index()].load(Ordering::Relaxed);
        skipped >= SKIPPED_MIN && skipped >= Cf::ALL.into_iter().map(versions).sum()
    }
}

fn is_mostly_deletes(puts: u64, deletes: u64) -> bool {
    deletes * TOMBSTONES_PART > puts + deletes
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use wal::MemFs;

    use crate::lsm::{Options, open};
    use crate::{Batch, Cf, Direction, Durability, Engine, Range};

    #[test]
    fn scans_over_tombstones_get_them_merged_away() {
        let options = Options { background: false, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        let (mut puts, mut deletes) = (Batch::new(), Batch::new());
        for number in 0..10_000_u32 {
            puts.put(Cf::Lock, number.to_be_bytes().to_vec(), "value");
            // The runs are too short to be noted as gaps.
            if number % 10 != 0 {
                deletes.delete(Cf::Lock, number.to_be_bytes().to_vec());
            }
        }
        engine.write(puts, Durability::Never).unwrap();
        engine.rotate().unwrap();
        engine.write(deletes, Durability::Never).unwrap();
        let merges_after = |scans: usize| {
            for _ in 0..scans {
                let view = engine.view().unwrap();
                assert_eq!(view.keys(Cf::Lock, Range::all(), Direction::Forward).count(), 1000);
            }
            while engine.step().unwrap() {}
            engine.stats().extra.iter().find(|(name, _)| *name == "merges").unwrap().1
        };
        assert_eq!(merges_after(1), 0, "one scan does not pay for a merge");
        assert_eq!(merges_after(10), 1);
        let version = engine.shared.version.load();
        let left = version.tree(Cf::Lock).tables().map(|(_, it)| it.facts.puts + it.facts.deletes);
        assert_eq!(left.sum::<u64>(), 1000);
        assert_eq!(merges_after(10), 1);
    }
}
