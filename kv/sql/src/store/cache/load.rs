//! Reads the block around a key in the background: [`Load`].

use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use client::Page;
use expr::program::Program;
use futures_util::future::try_join;
use proto::txn::changes::Query;

use super::account::Account;
use super::block::Block;
use super::budget::{self, Budget};
use super::contents::Contents;
use super::mirror::Mirror;
use super::{RowCache, TABLES};

/// Minimum number of blocks that must fit in the cache. A larger block is discarded.
const BLOCKS_MIN: usize = 4;

/// The one load of a cache that may be under way.
pub(in crate::store) struct Load {
    cache: Arc<RowCache>,
    key: Bytes,
}

impl Load {
    pub(super) fn begin(cache: &Arc<RowCache>, key: Bytes) -> Option<Load> {
        let is_first = !cache.is_loading.swap(true, Ordering::Acquire);
        is_first.then(|| Load { cache: cache.clone(), key })
    }

    pub(in crate::store) async fn run(self) {
        let Some(budget) = self.cache.budget.get() else { return };
        budget.note_load();
        let Some(mirror) = self.mirror(budget).await else { return budget.note_refusal() };
        let block = match mirror.begin_load(&self.key) {
            Some(gap) => self.read(gap, budget).await.ok(),
            None => None,
        };
        budget.spend(budget::of_bytes(block.as_ref().map_or(0, Block::bytes)));
        self.cache.counts.loads.inc_by(block.is_some().into());
        let fits = |it: &Block| it.bytes() <= budget.bytes_max / BLOCKS_MIN && !it.range.is_empty();
        mirror.end_load(block.filter(fits));
        if mirror.is_empty() {
            self.cache.remove(&mirror);
        }
        self.cache.evict();
    }

    /// Returns the mirror of the key's region, which may begin now.
    async fn mirror(&self, budget: &Budget) -> Option<Arc<Mirror>> {
        let (cache, key) = (&self.cache, &self.key);
        if let Some(known) = cache.mirror_at(Bound::Included(key)) {
            return Some(known);
        }
        let changes = cache.ask(key, &Query::new(TABLES), None).await.ok()??;
        let changes = Some(changes).filter(|it| it.range.contains(key))?;
        let block_rows = 2 * budget.side_rows;
        let contents = Contents::new(changes.range.clone(), block_rows, cache.bytes.clone());
        // The rests of a tiny cache, as in a simulation, are as short as its blocks.
        let mirror = Arc::new(Mirror::new(changes, contents, Account::new(block_rows)));
        cache.insert(mirror.clone());
        Some(mirror)
    }

    /// Reads the rows on both sides of the key, within a range.
    async fn read(
        &self,
        Range { start, end }: Range<Bytes>,
        budget: &Budget,
    ) -> client::Result<Block> {
        let ts = self.cache.txns.timestamp().await?;
        let (snapshot, mut program) = (self.cache.txns.snapshot(ts), Program::default());
        // A scan with a program ends after a bounded number of records and bytes.
        program.has_keys = true;
        let (program, limit) = (program.encode(), budget.side_rows as u32);
        let side = async |start: &Bytes, end: &Bytes, is_reverse| match start < end {
            true => {
                let range = (start.clone(), Some(end.clone()));
                snapshot.page_with(range, limit, is_reverse, Some(&program)).await
            }
            false => Ok(Page::default()),
        };
        let key = &self.key;
        let (before, after) = try_join(side(&start, key, true), side(key, &end, false)).await?;
        let pairs: Vec<_> = before.pairs.into_iter().rev().chain(after.pairs).collect();
        let (start, end) = (before.next.unwrap_or(start), after.next.unwrap_or(end));
        Ok(Block::new(&start[..]..&end, ts, &pairs))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.cache.is_loading.store(false, Ordering::Release);
    }
}
