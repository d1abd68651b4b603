//! Whether the known regions cover all keys, without a look at all of them.
//!
//! A region is *joined* if the next one begins where it ends, or if it has no end. Regions do not overlap, so
//! all keys are covered if the first region begins at the empty key and each is joined.

use bytes::Bytes;
use proto::peer::Region;
use proto::scheduler::KeyRange;

use super::Regions;

impl Regions {
    /// Whether every key is in a region.
    pub(crate) fn cover_all(&self) -> bool {
        self.by_start.contains_key(&Bytes::new()) && self.joined == self.by_start.len()
    }

    /// Returns the first ranges of keys that are in no region.
    pub(crate) fn uncovered(&self, count_max: usize) -> Vec<KeyRange> {
        let mut gaps = Vec::new();
        if self.cover_all() {
            return gaps;
        }
        // All keys before this are judged; `None` means that all are.
        let mut next = Some(Bytes::new());
        for region in self.from(&[]).map(super::Known::region) {
            if gaps.len() == count_max {
                return gaps;
            }
            if let Some(start) = next.filter(|next| *next < region.start) {
                gaps.push(KeyRange { start, end: region.start.clone() });
            }
            next = Some(region.end.clone()).filter(|end| !end.is_empty());
        }
        if let Some(start) = next.filter(|_| gaps.len() < count_max) {
            gaps.push(KeyRange { start, end: Bytes::new() });
        }
        gaps
    }

    /// Returns how many regions are joined because of a region, which need not be among them: itself, and the
    /// one before it.
    pub(super) fn joined_by(&self, region: &Region) -> usize {
        let to_next = region.end.is_empty() || self.by_start.contains_key(&region.end);
        let before = self.by_start.range::<Bytes, _>(..&region.start).next_back();
        let before = before.and_then(|(_, id)| self.by_id.get(id));
        let from_last = before.is_some_and(|before| before.region().end == region.start);
        usize::from(to_next) + usize::from(from_last)
    }
}
