//! The view of the engine that the requests of one round share: [`RoundView`].
//!
//! It is taken before the tasks of the same round reach the applier, so it contains everything that these tasks remove.
//!
//! The raft thread looks into it only for locks, holds and trials of steps, and reads no value that may be on the disk alone.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Engine, View};
use txn::{Gaps, GapsMoment};

use crate::raw::command::Chunk;
use crate::raw::hold::steps::{held_key, indexed_holds};
use crate::raw::hold::{HoldId, Key, hold_of};
use crate::raw::read::Source;
use crate::read_task::GappedView;

/// Maximum number of held keys that a round lists.
const LISTED_MAX: usize = 256;

/// A view that is taken on first use.
#[derive(Debug)]
pub(super) struct RoundView {
    engine: Arc<dyn Engine>,
    taken: Option<Holds>,
    /// The gaps of the engine, with their moment before the last view was taken.
    gaps: Option<(Arc<Gaps>, GapsMoment)>,
}

/// The held keys of a view, as a source in which all others are absent. A held key was written moments ago, so its value
/// is in memory.
#[derive(Debug)]
struct Holds {
    view: Arc<dyn View>,
    /// Engine's keys that may be held in some column family; `None` if they are too many to list.
    keys: Option<HashSet<Bytes>>,
}

impl Source for Holds {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        match self.keys.as_ref().is_none_or(|keys| keys.contains(key)) {
            true => self.view.get(cf, key),
            false => Ok(None),
        }
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        Ok(f(&*self.view))
    }
}

impl RoundView {
    pub(super) fn new(engine: Arc<dyn Engine>) -> RoundView {
        RoundView { engine, taken: None, gaps: None }
    }

    pub(super) fn skip_gaps(&mut self, gaps: Arc<Gaps>) {
        let moment = gaps.moment();
        (self.gaps, self.taken) = (Some((gaps, moment)), None);
    }

    /// Returns the view with its gaps.
    pub(super) fn gapped(&mut self) -> engine::Result<GappedView> {
        let whole = Arc::clone(self.get()?);
        Ok(GappedView { whole, gaps: self.gaps.clone() })
    }

    /// Returns the view.
    pub(super) fn get(&mut self) -> engine::Result<&Arc<dyn View>> {
        self.take().map(|holds| &holds.view)
    }

    /// Whether any key is held for an atomic chunk.
    pub(super) fn has_holds(&mut self) -> bool {
        self.holds().is_some()
    }

    /// Returns a key of a chunk that is held for another one. The request itself will report a read error.
    pub(super) fn held_key(&mut self, chunk: &Chunk) -> Option<Key> {
        held_key(self.holds()?, chunk).ok()?
    }

    /// Returns the atomic chunk that holds an engine's key.
    pub(super) fn holder(&mut self, (cf, key): &Key) -> Option<HoldId> {
        let value = self.get().ok()?.get(*cf, key).ok()??;
        hold_of(&value).map(|hold| hold.id)
    }

    /// Returns the lock of a key; `None` also if only the disk could tell. A waiter is then executed again, for which
    /// the applier reads the lock.
    pub(super) fn lock(&mut self, key: &[u8]) -> Option<txn::Lock> {
        txn::Reader::new(&**self.get().ok()?).cached_lock(key)
    }

    /// Drops the view, since the round is over or more entries are applied.
    pub(super) fn release(&mut self) {
        self.taken = None;
    }

    fn holds(&mut self) -> Option<&Holds> {
        self.take().ok().filter(|holds| holds.keys.as_ref().is_none_or(|keys| !keys.is_empty()))
    }

    fn take(&mut self) -> engine::Result<&Holds> {
        let taken = match self.taken.take() {
            Some(taken) => taken,
            None => {
                if let Some((gaps, moment)) = &mut self.gaps {
                    *moment = gaps.moment();
                }
                let view = self.engine.view()?;
                let keys = indexed_holds(&*view, LISTED_MAX + 1)?;
                let keys = (keys.len() <= LISTED_MAX).then(|| keys.into_iter().collect());
                Holds { view, keys }
            }
        };
        Ok(self.taken.insert(taken))
    }
}
