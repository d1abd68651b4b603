//! Gets rid of damaged tables while the engine runs.
//!
//! ```text
//!   a read fails ─> a survey finds the holes ─> the owner removes their ranges ─> patched ─> rewritten
//! ```
//!
//! A table holds keys of many regions, and a store fetches only those again that have lost some. Nothing is given up until
//! durable range tombstones hide it from every reader.

use std::sync::Arc;

use super::pick::{Pick, all_of_level0};
use super::table::Table;
use super::version::{Tree, Version};
use super::{Options, Shared};
use crate::{Cf, Range};

impl Shared {
    /// Returns the parts of the known holes that have not been removed.
    pub(super) fn lost_ranges(&self) -> Vec<(Cf, Range)> {
        let version = self.version.load();
        let mut lost = Vec::new();
        for table in damaged(&version) {
            let (cf, removed) = (table.facts.cf, version.removed_ranges(table.facts.cf));
            for hole in table.holes() {
                let parts = removed.untouched_since(hole, table.facts.newest);
                lost.extend(parts.into_iter().map(|part| (cf, part)));
            }
        }
        lost
    }

    /// Surveys the damaged tables, and patches those whose holes no reader can see.
    pub(super) fn patch_tables(&self) {
        // Before the log has begun, recovered batches are not known to be durable.
        if self.log.get().is_none() {
            return;
        }
        let version = self.version.load_full();
        for table in damaged(&version) {
            table.survey();
            let (holes, removed) = (table.holes(), version.removed_ranges(table.facts.cf));
            let seen = table.facts.newest + 1..=self.horizon().oldest();
            let is_hidden = |hole: &Range| removed.cover(&hole.start, hole.end.as_deref(), &seen);
            // A failed sync has poisoned the engine.
            if !holes.is_empty() && holes.iter().all(is_hidden) && self.sync_all().is_ok() {
                table.patch(holes.len());
            }
        }
    }
}

fn damaged(version: &Version) -> impl Iterator<Item = &Arc<Table>> {
    let tables = version.trees.iter().flat_map(|tree| tree.tables());
    tables.map(|(_, table)| table).filter(|table| table.is_damaged())
}

/// Returns a merge that rewrites a patched table: patches are in memory only.
pub(super) fn pick_patched(tree: &Tree, options: &Options) -> Option<Pick> {
    let mut patched = tree.tables().filter(|(_, table)| table.is_free() && table.is_patched());
    patched.find_map(|(level, table)| match level {
        0 => all_of_level0(tree, options),
        _ => Some(Pick::new(vec![Arc::clone(table)], level)),
    })
}
