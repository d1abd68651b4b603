//! Ranges in which nothing is stored: [`Vacant`].

use std::ops::Range;

/// Sorted ranges of keys. A step among stored keys finds one for each of its own, so all bounds share one buffer.
#[derive(Default)]
pub(super) struct Vacant {
    bytes: Vec<u8>,
    /// Where the start and the end of each range are in `bytes`, in the order of the starts.
    bounds: Vec<[Range<usize>; 2]>,
}

impl Vacant {
    /// Returns the position of the range that contains a key or ends at it, or else the position for a new one.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let starts_before = |[start, _]: &[Range<usize>; 2]| &self.bytes[start.clone()] <= key;
        let after = match self.bounds.last() {
            Some(last) if starts_before(last) => self.bounds.len(),
            _ => self.bounds.partition_point(starts_before),
        };
        after.checked_sub(1).filter(|at| self.end(*at) >= key).ok_or(after)
    }

    pub(super) fn end(&self, at: usize) -> &[u8] {
        let [_, end] = &self.bounds[at];
        &self.bytes[end.clone()]
    }

    pub(super) fn insert(&mut self, at: usize, range: Range<&[u8]>) {
        let bounds = [range.start, range.end].map(|key| {
            self.bytes.extend_from_slice(key);
            self.bytes.len() - key.len()..self.bytes.len()
        });
        self.bounds.insert(at, bounds);
    }
}
