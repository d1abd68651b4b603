//! Stores that answer the others late, because of their network or for lack of CPU: [`Laggards`].
//!
//! Such a store wins elections and sends its heartbeats, but each request of a region that it leads waits for it, while a
//! quorum does without it as a follower. It cannot tell its own delay from that of the others, so they testify in their pulses.

use std::collections::BTreeMap;

use proto::peer::StoreId;

/// A store's score rises by the time for which a majority names it, and falls at this part of that pace otherwise. So delays
/// that come and go add up.
const RECOVERY_PART: u64 = 3;

/// The score from which a store lags until it is 0 again. A single pause ends a connection before that.
const LAGS_MS: u64 = 4000;

/// The highest score, from which recovery takes 30 s.
const SCORE_MS_MAX: u64 = 10_000;

/// The stores that were named lately.
#[derive(Debug, Default)]
pub(crate) struct Laggards(BTreeMap<StoreId, Score>);

#[derive(Debug, Default)]
struct Score {
    ms: u64,
    lags: bool,
}

impl Laggards {
    /// Lets time pass, given the stores that each heard store names.
    pub(crate) fn tick<'a>(
        &mut self,
        elapsed_ms: u64,
        witnesses: impl Iterator<Item = &'a [StoreId]>,
    ) {
        let (mut heard, mut named) = (0, BTreeMap::<StoreId, usize>::new());
        for stores in witnesses {
            heard += 1;
            stores.iter().for_each(|store| *named.entry(*store).or_default() += 1);
        }
        // More than half of the other stores.
        named.retain(|_, count| 2 * *count >= heard);
        for store in named.keys() {
            let score = self.0.entry(*store).or_default();
            score.ms = SCORE_MS_MAX.min(score.ms + elapsed_ms);
            score.lags |= score.ms >= LAGS_MS;
        }
        self.0.retain(|store, score| {
            if !named.contains_key(store) {
                score.ms = score.ms.saturating_sub(elapsed_ms.div_ceil(RECOVERY_PART));
            }
            score.ms > 0
        });
    }

    pub(crate) fn contains(&self, store: StoreId) -> bool {
        self.0.get(&store).is_some_and(|it| it.lags)
    }
}
