//! Finds a region that takes most of a store's requests, and the key that would divide them: [`Heat`].
//!
//! A sample of the requests to led regions is judged once a period. A region is split only after it has been hot for
//! several periods, at the median key of an earlier one. So a load that moves on, such as ascending inserts, causes no
//! split, and neither does one hot key or requests that span the cut: two regions would serve them no better.
//!
//! A region with a fraction of that load is *busy*. It is kept from merges, which would only lead to the next split, and
//! its commands are counted for the scheduler, which moves leaders by them.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use proto::peer::RegionId;
use raftstore::KeySpan;

use crate::raw::measure::cut_before;

/// Ticks of a period.
const PERIOD_TICKS: u64 = 20;

/// Commands in a period from which on a region is hot: 3,000 a second, as in TiKV.
const HOT_COMMANDS: usize = 3000;

/// Periods for which a region must be hot before it is split.
const HOT_PERIODS: u32 = 10;

/// Commands in a period that make a region busy. The smaller part of a hot one has about twice as many.
const BUSY_COMMANDS: usize = HOT_COMMANDS / 8;

/// Ticks for which a region stays busy after such a period.
const BUSY_TICKS: u64 = 60 * PERIOD_TICKS;

/// Commands for each sample at first. It doubles whenever the samples of a period reach their limit.
const STRIDE: usize = 32;
const SAMPLES_MAX: usize = 1024;

/// The load of the regions that a store leads.
#[derive(Debug)]
pub(super) struct Heat {
    samples: Vec<(RegionId, KeySpan)>,
    stride: usize,
    /// Commands since the last sample.
    unsampled: usize,
    hot: Option<Hot>,
    /// The busy regions, each with the tick at which that ends.
    busy: BTreeMap<RegionId, u64>,
    /// Regions that have become busy, or have ceased to be.
    changed: Vec<RegionId>,
    /// Commands of busy regions in the periods that have ended since they were last taken.
    commands: BTreeMap<RegionId, u64>,
}

#[derive(Debug)]
struct Hot {
    region: RegionId,
    /// The median key of its first period.
    cut: Bytes,
    periods: u32,
}

impl Default for Heat {
    fn default() -> Heat {
        Heat {
            samples: Vec::new(),
            stride: STRIDE,
            unsampled: 0,
            hot: None,
            busy: BTreeMap::new(),
            changed: Vec::new(),
            commands: BTreeMap::new(),
        }
    }
}

impl Heat {
    /// Records a request of a number of commands.
    pub(super) fn record(&mut self, region: RegionId, keys: &KeySpan, commands: usize) {
        self.unsampled += commands;
        while self.unsampled >= self.stride {
            self.unsampled -= self.stride;
            self.samples.push((region, keys.clone()));
            if self.samples.len() == SAMPLES_MAX {
                self.samples = self.samples.drain(..).step_by(2).collect();
                self.stride *= 2;
            }
        }
    }

    /// Ends the period if that is due at tick `now`. Returns a region to split, with the key.
    pub(super) fn tick(&mut self, now: u64) -> Option<(RegionId, Bytes)> {
        if !now.is_multiple_of(PERIOD_TICKS) {
            return None;
        }
        let (before, hottest) = (self.hot.take(), self.end_period(now));
        let (region, mut spans) = hottest?;
        let stays = |hot: &Hot| hot.region == region && divides(&hot.cut, &spans);
        let hot = match before.filter(stays) {
            Some(hot) => Hot { periods: hot.periods + 1, ..hot },
            None => {
                spans.sort_unstable_by(|one, other| one.first.cmp(&other.first));
                Hot { region, cut: cut_before(&spans[spans.len() / 2].first), periods: 1 }
            }
        };
        if hot.periods == HOT_PERIODS {
            return Some((region, hot.cut));
        }
        self.hot = Some(hot);
        None
    }

    pub(super) fn is_busy(&self, region: RegionId) -> bool {
        self.busy.contains_key(&region)
    }

    /// Takes the regions that have become busy, or have ceased to be.
    pub(super) fn take_changed(&mut self) -> Vec<RegionId> {
        std::mem::take(&mut self.changed)
    }

    /// Takes the number of commands that each busy region has served.
    pub(super) fn take_commands(&mut self) -> BTreeMap<RegionId, u64> {
        std::mem::take(&mut self.commands)
    }

    /// Takes the samples of a period, and updates the busy regions. Returns the samples of a hot region that has over two
    /// thirds of them: while a store's load comes from several regions, moving them spreads it.
    fn end_period(&mut self, now: u64) -> Option<(RegionId, Vec<KeySpan>)> {
        let (all, stride) = (self.samples.len(), std::mem::replace(&mut self.stride, STRIDE));
        let mut by_region: BTreeMap<RegionId, Vec<KeySpan>> = BTreeMap::new();
        for (region, keys) in self.samples.drain(..) {
            by_region.entry(region).or_default().push(keys);
        }
        // Under a high load, one or two samples may be chance.
        for (region, _) in
            by_region.iter().filter(|it| it.1.len() > 2 && it.1.len() * stride >= BUSY_COMMANDS)
        {
            if self.busy.insert(*region, now + BUSY_TICKS).is_none() {
                self.changed.push(*region);
            }
        }
        self.changed.extend(self.busy.extract_if(.., |_, end| *end <= now).map(|it| it.0));
        self.commands.retain(|region, _| self.busy.contains_key(region));
        for (region, spans) in by_region.iter().filter(|it| self.busy.contains_key(it.0)) {
            *self.commands.entry(*region).or_default() += (spans.len() * stride) as u64;
        }
        let is_hot = |count: usize| count * stride >= HOT_COMMANDS && 3 * count > 2 * all;
        by_region.into_iter().find(|(_, spans)| is_hot(spans.len()))
    }
}

/// Whether at least a quarter of the requests is on each side of a cut, and at most a tenth on both.
fn divides(cut: &Bytes, spans: &[KeySpan]) -> bool {
    let ends_before = |span: &&KeySpan| match &span.last {
        Bound::Included(last) => last < cut,
        Bound::Excluded(end) => end <= cut,
        Bound::Unbounded => false,
    };
    let left = spans.iter().filter(ends_before).count();
    let right = spans.iter().filter(|span| span.first >= cut).count();
    4 * left.min(right) >= spans.len() && 10 * (left + right) >= 9 * spans.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Bytes {
        Bytes::from(format!("r{number:08}"))
    }

    /// Runs 15 periods of `count` requests, which `request` makes from a running number. Returns the first split.
    fn split(count: usize, request: impl Fn(usize) -> (u64, usize, usize)) -> Option<(u64, Bytes)> {
        let mut heat = Heat::default();
        (1..=15).find_map(|period| {
            for number in (period - 1) * count..period * count {
                let (region, first, last) = request(number);
                let keys = KeySpan { first: key(first), last: Bound::Included(key(last)) };
                heat.record(RegionId(region), &keys, 1);
            }
            heat.tick(period as u64 * PERIOD_TICKS).map(|(_, cut)| (period as u64, cut))
        })
    }

    fn spread(number: usize) -> usize {
        number * 7919 % 1009
    }

    #[test]
    fn a_hot_region_is_split_in_the_middle_of_its_load() {
        for count in [4000, 100_000] {
            let (period, cut) = split(count, |it| (1, spread(it), spread(it))).expect("it is hot");
            assert_eq!(period, 10);
            assert!((key(400)..key(600)).contains(&cut), "{cut:?}");
        }
    }

    #[test]
    fn a_split_that_would_not_help_is_not_made() {
        assert_eq!(split(2000, |it| (1, spread(it), spread(it))), None, "little load");
        assert_eq!(split(9000, |_| (1, 7, 7)), None, "one key");
        assert_eq!(split(9000, |it| (1, it, it)), None, "ascending keys");
        assert_eq!(split(9000, |it| (1, spread(it), spread(it) + 300)), None, "wide requests");
        assert_eq!(
            split(20_000, |it| (it as u64 % 3, spread(it), spread(it))),
            None,
            "several regions"
        );
    }
}
