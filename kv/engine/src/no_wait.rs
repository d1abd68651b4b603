//! Reads on a thread that must not wait for the disk: [`NoWait`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use crate::engine::walk::{Visitor, Walk};
use crate::{Cf, Direction, Entries, Error, Lookup, Pairs, Range, Result, Sizes, View};

/// A view whose reads fail instead of waiting for the disk.
#[derive(Debug)]
pub struct NoWait {
    view: Arc<dyn View>,
    would_block: AtomicBool,
}

impl NoWait {
    /// Runs a function on a view. Returns `None` if one of its reads may need the disk: then run it on the view itself,
    /// where blocking is allowed.
    pub fn run<T>(view: &Arc<dyn View>, read: impl FnOnce(&dyn View) -> T) -> Option<T> {
        let view = NoWait { view: Arc::clone(view), would_block: AtomicBool::new(false) };
        let result = read(&view);
        (!view.would_block.into_inner()).then_some(result)
    }

    fn refuse<T>(&self) -> Result<T> {
        self.would_block.store(true, Ordering::Relaxed);
        Err(Error::would_block())
    }
}

impl View for NoWait {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        match self.view.get_nowait(cf, key)? {
            Lookup::Ready(value) => Ok(value),
            Lookup::MayBlock => self.refuse(),
        }
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        self.view.get_nowait(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let pairs = self.view.iter_nowait(cf, range, direction);
        Box::new(pairs.map(|pair| pair.or_else(|_| self.refuse())))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        match self.view.has_keys_in_memory() {
            true => self.view.keys(cf, range, direction),
            false => Box::new(self.iter(cf, range, direction).map(|pair| Ok(pair?.0))),
        }
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        self.view.indexed_sizes(cf, range, direction)
    }

    fn prefetch(&self, cf: Cf, keys: &[&[u8]]) {
        self.view.prefetch(cf, keys);
    }

    fn has_keys_in_memory(&self) -> bool {
        true
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        let is_whole = self.view.walk(Walk { may_block: false, ..walk }, visitor)?;
        if is_whole { Ok(true) } else { self.refuse() }
    }
}
