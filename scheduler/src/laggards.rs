//! Stores that answer the others late, because of their network or for lack of CPU: [`Laggards`].
//!
//! Such a store wins elections and sends its heartbeats, but each request of a region that it leads waits for it, while a
//! quorum does without it as a follower. No store can tell its own delay from that of the others, so all report their round
//! trips. A store's *distance* is the median of those between it and the others, and it stands out against the median distance.
//! So fewer than half of the stores can stand out.

use std::collections::BTreeMap;

use proto::peer::StoreId;

/// A store stands out if its distance is this much more than twice the median one.
const LAG_MS: u64 = 100;

/// Time between two samples: that between two pulses.
const SAMPLE_MS: u64 = 1000;

/// A sample in which a store stands out adds this to its score, and any other subtracts 1. So delays that come and go add up.
const PENALTY: u32 = 3;

/// The score from which a store lags until it is 0 again. A single pause ends its connections before that.
const LAGS: u32 = 4 * PENALTY;

/// The highest score, from which recovery takes 30 s.
const SCORE_MAX: u32 = 30;

/// A store with the round trips of its last pulse, in milliseconds. Those that it leaves out count as 0.
type Witness<'a> = (StoreId, &'a [(StoreId, u64)]);

/// The stores that have stood out lately.
#[derive(Debug, Default)]
pub(crate) struct Laggards {
    sampled_ms: u64,
    scores: BTreeMap<StoreId, Score>,
}

#[derive(Debug, Default)]
struct Score {
    points: u32,
    lags: bool,
}

impl Laggards {
    /// Takes a sample of the stores that are heard, if one is due. Returns those that have begun or ceased to lag.
    pub(crate) fn tick<'a>(
        &mut self,
        now_ms: u64,
        heard: impl Iterator<Item = Witness<'a>>,
    ) -> Vec<StoreId> {
        let mut changed = Vec::new();
        if now_ms < self.sampled_ms + SAMPLE_MS {
            return changed;
        }
        self.sampled_ms = now_ms;
        let mut distances = distances(&heard.collect());
        let usual_ms = median(distances.values().copied().collect(), distances.len());
        distances.retain(|_, ms| *ms >= usual_ms.saturating_mul(2).saturating_add(LAG_MS));
        self.scores.retain(|store, score| {
            score.points -= u32::from(!distances.contains_key(store));
            changed.extend((score.points == 0 && score.lags).then_some(*store));
            score.points > 0
        });
        for store in distances.keys() {
            let score = self.scores.entry(*store).or_default();
            score.points = SCORE_MAX.min(score.points + PENALTY);
            if score.points >= LAGS && !score.lags {
                score.lags = true;
                changed.push(*store);
            }
        }
        changed
    }

    pub(crate) fn contains(&self, store: StoreId) -> bool {
        self.scores.get(&store).is_some_and(|it| it.lags)
    }
}

/// Returns the distance of each store. Two stores time different connections, and a request needs both, so the longer counts.
fn distances(heard: &BTreeMap<StoreId, &[(StoreId, u64)]>) -> BTreeMap<StoreId, u64> {
    let mut times: BTreeMap<StoreId, BTreeMap<StoreId, u64>> = BTreeMap::new();
    for (from, round_trips) in heard {
        for (to, ms) in round_trips.iter().filter(|(to, _)| heard.contains_key(to)) {
            for (one, other) in [(from, to), (to, from)] {
                let longest = times.entry(*one).or_default().entry(*other).or_default();
                *longest = (*ms).max(*longest);
            }
        }
    }
    let distance = |store: &StoreId| {
        let times = times.remove(store).unwrap_or_default();
        (*store, median(times.into_values().collect(), heard.len() - 1))
    };
    heard.keys().map(distance).collect()
}

/// Returns the lower median of `count` times, of which those that are not listed are 0.
fn median(mut times: Vec<u64>, count: usize) -> u64 {
    times.sort_unstable();
    times.into_iter().nth_back(count / 2).unwrap_or(0)
}
