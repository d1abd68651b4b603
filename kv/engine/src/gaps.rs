//! Ranges in which all keys are deleted, so that a scan may seek past them: [`GapMap`].
//!
//! The map sorts the gaps and bounds their number. Its owner finds them, and cuts a key out before writing it again.
//!
//! ```text
//!   keys     live  D  D  D  D  D  D  D  D  D  D  D  D  D  D  live  live        D: deleted
//!   gaps          [───────────────────────)[───────)[──)                       the newer, the shorter
//! ```

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

use crate::Direction;

/// Number of gaps beyond which the lighter half is forgotten.
const GAPS_MAX: usize = 4096;

/// Maximum length of a gap's bound, in bytes.
const BOUND_BYTES_MAX: usize = 1024;

/// A range of keys.
pub type Span = std::ops::Range<Bytes>;

/// A range without live keys.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Gap {
    /// Its keys.
    pub span: Span,
    /// The timestamp or sequence number from which it is empty.
    pub from: u64,
    /// Estimated number of steps that a scan would take in it.
    pub weight: u64,
    /// The map's [clock](GapMap::clock) when the newest part of this gap was added.
    pub added: u64,
}

impl Gap {
    /// Creates a gap that is in no map yet.
    #[must_use]
    pub fn new(span: Span, from: u64, weight: u64) -> Gap {
        Gap { span, from, weight, added: 0 }
    }
}

/// Disjoint gaps. It may forget any of them.
#[derive(Debug, Default)]
pub struct GapMap {
    by_start: BTreeMap<Bytes, Gap>,
    clock: u64,
}

impl GapMap {
    /// Returns a number that each [`GapMap::add`] raises, by the weight that it adds.
    #[must_use]
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// Returns the gap of a key.
    #[must_use]
    pub fn containing(&self, key: &[u8]) -> Option<&Gap> {
        let (_, gap) = self.by_start.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < gap.span.end).then_some(gap)
    }

    /// Returns the gap that ends at a bound.
    #[must_use]
    pub fn ending_at(&self, bound: &Bytes) -> Option<&Gap> {
        let (_, gap) = self.by_start.range::<Bytes, _>(..bound).next_back()?;
        (gap.span.end == bound).then_some(gap)
    }

    /// Returns the gaps that have keys of a span, in order.
    pub fn overlapping(&self, span: &Span) -> impl DoubleEndedIterator<Item = &Gap> {
        let gaps = (!span.is_empty()).then(|| {
            let first = self.containing(&span.start).map_or(&span.start, |gap| &gap.span.start);
            self.by_start.range::<Bytes, _>((Included(first), Excluded(&span.end)))
        });
        gaps.into_iter().flatten().map(|(_, gap)| gap)
    }

    /// Divides a span at the first wanted gap that a pass meets. Returns the part before it, and the rest of the span after it.
    pub fn split(
        &self,
        span: Span,
        direction: Direction,
        is_wanted: impl Fn(&Gap) -> bool,
    ) -> (Span, Option<Span>) {
        let mut gaps = self.overlapping(&span).filter(|gap| is_wanted(gap));
        let first = if direction == Direction::Forward { gaps.next() } else { gaps.next_back() };
        let Some(gap) = first else { return (span.clone(), None) };
        let below = span.start.clone()..gap.span.start.clone();
        let above = gap.span.end.clone()..span.end.clone();
        match direction {
            Direction::Forward => (below, Some(above)),
            Direction::Backward => (above, Some(below)),
        }
    }

    /// Adds gaps that overlap no others, and joins old neighbours within `run`.
    ///
    /// A scan cannot use a gap that is newer than itself. So neighbours are joined only once their age has reached their weight:
    /// a run has O(log n) gaps, and an old scan steps over about twice the deletes that it predates.
    pub fn add(&mut self, found: Vec<Gap>, run: &Span) {
        self.clock += found.iter().map(|gap| gap.weight).sum::<u64>().max(1);
        found.into_iter().for_each(|gap| self.insert(Gap { added: self.clock, ..gap }));
        let mut gaps: Vec<Gap> = self.overlapping(run).cloned().collect();
        gaps.dedup_by(|next, gap| {
            let (weight, added) = (gap.weight + next.weight, gap.added.max(next.added));
            let joins = gap.span.end == next.span.start && weight <= self.clock - added;
            if joins {
                (gap.span.end, gap.weight, gap.added) = (next.span.end.clone(), weight, added);
                gap.from = gap.from.max(next.from);
                self.by_start.remove(&next.span.start);
                self.by_start.insert(gap.span.start.clone(), gap.clone());
            }
            joins
        });
    }

    /// Removes a span that lies within one gap. Each side gets half of the weight, and is forgotten if that is below a minimum.
    pub fn cut(&mut self, cut: &Span, weight_min: u64) {
        let start = self.containing(&cut.start).map(|gap| gap.span.start.clone());
        let Some(gap) = start.and_then(|start| self.by_start.remove(&start)) else { return };
        let weight = gap.weight.div_ceil(2);
        if weight >= weight_min {
            self.insert(Gap { span: gap.span.start..cut.start.clone(), weight, ..gap });
            self.insert(Gap { span: cut.end.clone()..gap.span.end, weight, ..gap });
        }
    }

    /// Replaces a gap of the map with a part of it, or with nothing.
    pub fn shrink(&mut self, gap: &Gap, part: Option<Gap>) {
        if let Some((part, _)) = part.zip(self.by_start.remove(&gap.span.start)) {
            self.insert(part);
        }
    }

    fn insert(&mut self, gap: Gap) {
        let Span { start, end } = &gap.span;
        if start >= end || start.len().max(end.len()) > BOUND_BYTES_MAX {
            return;
        }
        if self.by_start.len() >= GAPS_MAX {
            let mut gaps: Vec<_> = std::mem::take(&mut self.by_start).into_iter().collect();
            gaps.sort_by_key(|(_, gap)| (gap.weight, gap.added));
            self.by_start.extend(gaps.split_off(GAPS_MAX / 2));
        }
        // A slice would keep a whole block of the engine in memory.
        let span = Bytes::copy_from_slice(start)..Bytes::copy_from_slice(end);
        self.by_start.insert(span.start.clone(), Gap { span, ..gap });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(start: u32, end: u32) -> Span {
        start.to_be_bytes().to_vec().into()..end.to_be_bytes().to_vec().into()
    }

    #[test]
    fn a_growing_run_has_few_gaps_and_the_newest_are_short() {
        let (mut map, all) = (GapMap::default(), span(0, u32::MAX));
        for key in 0..3000 {
            map.add(vec![Gap::new(span(key, key + 1), key.into(), 1)], &all);
        }
        assert!(map.overlapping(&all).count() < 30);
        for age in [1, 10, 100, 1000] {
            let too_new = map.overlapping(&all).filter(|gap| gap.from >= 3000 - age);
            let lost: u64 = too_new.map(|gap| gap.weight).sum();
            assert!((age..=2 * age).contains(&lost), "{lost} at the age {age}");
        }
    }

    #[test]
    fn a_full_map_keeps_its_heavy_gaps() {
        let mut map = GapMap::default();
        for key in (0..6 * GAPS_MAX as u32).step_by(2) {
            let span = span(key, key + 1);
            map.add(vec![Gap::new(span.clone(), 0, if key == 0 { 9 } else { 1 })], &span);
        }
        assert!(map.by_start.len() <= GAPS_MAX && map.containing(&[0; 4]).is_some());
    }
}
