//! The view of the engine that the requests of one round share: [`RoundView`].
//!
//! It is taken before the tasks of the same round reach the applier, so it contains everything that these tasks remove.

use std::sync::Arc;

use engine::{Engine, View};

use crate::raw::command::Chunk;
use crate::raw::hold::steps::{has_held, held_key};
use crate::raw::hold::{HoldId, Key, hold_of};

/// A view that is taken on first use.
#[derive(Debug)]
pub(super) struct RoundView {
    engine: Arc<dyn Engine>,
    /// The view, and whether keys are held in it.
    taken: Option<(Arc<dyn View>, bool)>,
}

impl RoundView {
    pub(super) fn new(engine: Arc<dyn Engine>) -> RoundView {
        RoundView { engine, taken: None }
    }

    /// Returns the view.
    pub(super) fn get(&mut self) -> engine::Result<&Arc<dyn View>> {
        self.take().map(|(view, _)| view)
    }

    /// Whether any key is held for an atomic chunk.
    pub(super) fn has_holds(&mut self) -> bool {
        self.take().is_ok_and(|(_, has_holds)| *has_holds)
    }

    /// Returns a key of a chunk that is held for another one. The request itself will report a read error.
    pub(super) fn held_key(&mut self, chunk: &Chunk) -> Option<Key> {
        let (view, _) = self.take().ok().filter(|(_, has_holds)| *has_holds)?;
        held_key(&**view, chunk).ok()?
    }

    /// Returns the atomic chunk for whose hold another one has to wait.
    pub(super) fn holder(&mut self, chunk: &Chunk) -> Option<HoldId> {
        let (cf, key) = self.held_key(chunk)?;
        let value = self.get().ok()?.get(cf, &key).ok()??;
        hold_of(&value).map(|hold| hold.id)
    }

    /// Drops the view, since the round is over or more entries are applied.
    pub(super) fn release(&mut self) {
        self.taken = None;
    }

    fn take(&mut self) -> engine::Result<&(Arc<dyn View>, bool)> {
        let taken = match self.taken.take() {
            Some(taken) => taken,
            None => {
                let view = self.engine.view()?;
                let has_holds = has_held(&*view)?;
                (view, has_holds)
            }
        };
        Ok(self.taken.insert(taken))
    }
}
