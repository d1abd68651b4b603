//! The stores for whose answers nobody waits: [`Silent`].
//!
//! A store that misses an answer is dead or slow. A late message shows only that it lives, so it prompts a probe: an empty
//! question. The store is awaited again once it answers one in time.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::ANSWER_TIME;

/// The silent stores, each with the number and the deadline of its last probe. It reads no clock.
#[derive(Debug, Default)]
pub(super) struct Silent(BTreeMap<u64, Option<(u64, Instant)>>);

impl Silent {
    /// Returns those of some stores that are not silent.
    pub(super) fn awaited(&self, stores: &BTreeSet<u64>) -> BTreeSet<u64> {
        stores.iter().copied().filter(|it| !self.0.contains_key(it)).collect()
    }

    pub(super) fn missed(&mut self, stores: BTreeSet<u64>) {
        stores.into_iter().for_each(|store| _ = self.0.entry(store).or_default());
    }

    /// Takes a message of a store, with the number of the question that it answers, if any. Calls `probe` if one is to be
    /// sent, which returns its number.
    pub(super) fn heard(
        &mut self,
        store: u64,
        answered: Option<u64>,
        now: Instant,
        probe: impl FnOnce() -> u64,
    ) {
        let Some(last) = self.0.get_mut(&store) else { return };
        match last.filter(|(_, deadline)| now < *deadline) {
            Some((number, _)) if answered == Some(number) => drop(self.0.remove(&store)),
            Some(_) => {}
            None => *last = Some((probe(), now + ANSWER_TIME)),
        }
    }
}
