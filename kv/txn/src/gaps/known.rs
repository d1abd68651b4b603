//! The recorded gaps: [`Known`].

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;
use engine::Direction;
use proto::txn::Timestamp;
use proto::txn::keys::split_key;

use super::GapsMoment;
use crate::keys::after_versions;

/// Number of gaps beyond which the shorter half is forgotten.
const GAPS_MAX: usize = 4096;

/// Maximum number of keys that a batch cuts out of one gap singly. With more, all between them is cut too, which saves seeks.
const CUTS_MAX: usize = 16;

/// Maximum length of a gap's bound, in bytes.
const BOUND_BYTES_MAX: usize = 1024;

/// A range of the engine's keys that divides the versions of no key.
pub(super) type Span = std::ops::Range<Bytes>;

/// A range without locks, in which no key has a value at `deleted_at` or later.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub(super) span: Span,
    pub(super) deleted_at: Timestamp,
    /// Estimated number of its records.
    pub(super) records: u64,
}

/// Disjoint gaps by their starts, each with the moment from which it holds.
#[derive(Debug, Default)]
pub(super) struct Known(BTreeMap<Bytes, (Gap, GapsMoment)>);

impl Known {
    /// Divides a span at the first wanted gap that a pass meets. Returns the part before it, and the rest of the span after it.
    pub(super) fn split(
        &self,
        span: Span,
        direction: Direction,
        is_wanted: impl Fn(&Gap, GapsMoment) -> bool,
    ) -> (Span, Option<Span>) {
        let mut gaps = self.overlapping(&span).filter(|(gap, since)| is_wanted(gap, *since));
        let first = if direction == Direction::Forward { gaps.next() } else { gaps.next_back() };
        let Some((gap, _)) = first else { return (span.clone(), None) };
        let below = span.start.clone()..gap.span.start.clone();
        let above = gap.span.end.clone()..span.end.clone();
        match direction {
            Direction::Forward => (below, Some(above)),
            Direction::Backward => (above, Some(below)),
        }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.containing(key).is_some()
    }

    pub(super) fn overlaps(&self, span: &Span) -> bool {
        self.overlapping(span).next().is_some()
    }

    /// Records new gaps, which form a run without holes together with known ones.
    ///
    /// A scan cannot use a gap that is newer than its timestamp or its view. So neighbours are joined only once they are as
    /// old as they are long: a run has O(log n) gaps, and an old scan steps over about twice the deletes that it predates.
    pub(super) fn add(&mut self, found: Vec<Gap>, run: &Span, now: GapsMoment) {
        found.into_iter().for_each(|gap| self.insert(gap, now));
        let mut gaps: Vec<_> = self.overlapping(run).cloned().collect();
        gaps.iter().for_each(|(gap, _)| drop(self.0.remove(&gap.span.start)));
        gaps.dedup_by(|(next, next_since), (gap, since)| {
            let (records, newer) = (gap.records + next.records, *since.max(next_since));
            let joins = gap.span.end == next.span.start && records <= now.0 - newer.0;
            if joins {
                (gap.span.end, gap.records, *since) = (next.span.end.clone(), records, newer);
                gap.deleted_at = gap.deleted_at.max(next.deleted_at);
            }
            joins
        });
        self.0.extend(gaps.into_iter().map(|it| (it.0.span.start.clone(), it)));
        self.evict();
    }

    /// Takes the user's keys of these engine keys out of their gaps. Returns the spans that it has removed.
    pub(super) fn cut<'a>(&mut self, keys: impl Iterator<Item = &'a Bytes>) -> Vec<Span> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let mut hits: Vec<_> = keys.filter_map(|key| Some((key, self.containing(key)?))).collect();
        hits.sort_unstable_by_key(|(key, _)| *key);
        let span = |least, greatest| split_key(least)..after_versions(&split_key(greatest));
        let mut cuts = Vec::new();
        for hits in hits.chunk_by(|one, next| one.1.span.start == next.1.span.start) {
            match hits {
                [(least, _), .., (greatest, _)] if hits.len() > CUTS_MAX => {
                    cuts.push(span(least, greatest));
                }
                _ => cuts.extend(hits.iter().map(|(key, _)| span(key, key))),
            }
        }
        cuts.iter().for_each(|cut| self.remove(cut));
        self.evict();
        cuts
    }

    /// Returns the gaps that end where a cut begins, and that begin where it ends.
    pub(super) fn beside(&self, cut: &Span) -> [Option<Gap>; 2] {
        let below = self.0.range::<Bytes, _>(..&cut.start).next_back().map(|(_, it)| &it.0);
        let above = self.0.get(&cut.end).map(|it| &it.0);
        [below.filter(|gap| gap.span.end == cut.start).cloned(), above.cloned()]
    }

    /// Replaces a gap with a part of it, or with nothing.
    pub(super) fn shrink(&mut self, gap: &Gap, part: Option<Gap>) {
        if let Some((part, (_, since))) = part.zip(self.0.remove(&gap.span.start)) {
            self.insert(part, since);
        }
    }

    /// Removes a span from the gap that contains it.
    fn remove(&mut self, cut: &Span) {
        let start = self.containing(&cut.start).map(|gap| gap.span.start.clone());
        let Some((gap, since)) = start.and_then(|start| self.0.remove(&start)) else { return };
        let records = gap.records.div_ceil(2);
        self.insert(Gap { span: gap.span.start..cut.start.clone(), records, ..gap }, since);
        self.insert(Gap { span: cut.end.clone()..gap.span.end, records, ..gap }, since);
    }

    fn insert(&mut self, gap: Gap, since: GapsMoment) {
        let Span { start, end } = &gap.span;
        if start < end && start.len().max(end.len()) <= BOUND_BYTES_MAX {
            // A slice would keep a whole block of the engine in memory.
            let span = Bytes::copy_from_slice(start)..Bytes::copy_from_slice(end);
            self.0.insert(span.start.clone(), (Gap { span, ..gap }, since));
        }
    }

    fn evict(&mut self) {
        if self.0.len() > GAPS_MAX {
            let mut gaps: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
            gaps.sort_by_key(|(_, (gap, since))| (gap.records, *since));
            self.0.extend(gaps.split_off(gaps.len() - GAPS_MAX / 2));
        }
    }

    fn containing(&self, key: &[u8]) -> Option<&Gap> {
        let (_, (gap, _)) = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < gap.span.end).then_some(gap)
    }

    fn overlapping(&self, span: &Span) -> impl DoubleEndedIterator<Item = &(Gap, GapsMoment)> {
        let gaps = (!span.is_empty()).then(|| {
            let first = self.containing(&span.start).map_or(&span.start, |gap| &gap.span.start);
            self.0.range::<Bytes, _>((Included(first), Excluded(&span.end)))
        });
        gaps.into_iter().flatten().map(|(_, gap)| gap)
    }
}
