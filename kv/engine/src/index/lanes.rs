//! Leaves that are loaded together, so that their cache misses overlap: [`Lanes`].
//!
//! A key is four dependent loads away from its chunk: the place, the leaf, its table, and the key itself. Each pass over the
//! lanes starts one of those loads for all of them. Loading a place takes an atomic instruction, which waits for earlier
//! page walks, so it gets a pass of its own.

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};

use super::leaf::Leaf;
use crate::prefetch;

/// Maximum number of leaves. `ArcSwap` has eight cheap guards for a thread, and the caller needs one.
pub(super) const LANES: usize = 7;

/// The leaves of a few places, in order.
pub(super) struct Lanes<V>([Option<Guard<Arc<Leaf<V>>>>; LANES]);

impl<V> Lanes<V> {
    /// Loads the first [`LANES`] places, and prefetches their leaves.
    pub(super) fn load<'a>(
        mut places: impl Iterator<Item = &'a ArcSwap<Leaf<V>>> + Clone,
    ) -> Lanes<V>
    where
        V: 'a,
    {
        places.clone().for_each(prefetch);
        let lanes = Lanes(std::array::from_fn(|_| places.next().map(ArcSwap::load)));
        lanes.leaves().for_each(prefetch);
        lanes
    }

    pub(super) fn leaves(&self) -> impl Iterator<Item = &Leaf<V>> {
        self.0.iter().map_while(|guard| guard.as_ref().map(|leaf| &***leaf))
    }
}
