//! Reads neighbouring records with one call: [`ReadAhead`].
//!
//! Keys that were written together, or copied by a merge, lie side by side. A walk that finds two records close to each
//! other reads a window of the segment in their direction, and takes the following ones from it. Such records bypass the
//! cache, so a long scan evicts nothing.
//!
//! Rows that arrived in another order than that of their keys often lie in pairs. So after each window that served few
//! records, the next one needs a longer run of neighbours. A window ends with the walk's range, if that is near.

use std::num::NonZeroU32;
use std::ops::Range;

use arc_swap::ArcSwap;

use super::frame::{Record, Salt, record_len};
use super::location::Location;
use super::segment::Segments;
use crate::index::Cursor;

/// Sizes of the first and the largest window in bytes. A window doubles if the one before has served many records.
const WINDOW_BYTES_MIN: u64 = 16 << 10;
const WINDOW_BYTES_MAX: u64 = 128 << 10;

/// Largest distance in bytes between the starts of two records that count as neighbours.
const NEAR_BYTES: u32 = 2 << 10;

/// Number of records from which a window has been worth its read.
const SERVED_MIN: usize = 8;

/// Number of keys within which the end of a range is looked for.
const SURVEYED_MAX: usize = 64;

/// The window of one walk.
pub(super) struct ReadAhead {
    may_block: bool,
    /// The segment and the offset at which `bytes` were read.
    start: Option<(NonZeroU32, Salt, u64)>,
    bytes: Vec<u8>,
    /// Number of records that were taken from the window.
    served: usize,
    previous: Option<Location>,
    /// Number of records in a row that were near their predecessor, and the number from which a window is read.
    run: usize,
    run_min: usize,
}

impl ReadAhead {
    pub(super) fn new(may_block: bool) -> ReadAhead {
        ReadAhead {
            may_block,
            start: None,
            bytes: Vec::new(),
            served: 0,
            previous: None,
            run: 0,
            run_min: 1,
        }
    }

    /// Returns the verified value of a record. `None` means that it must be read alone, which also reports any error.
    /// `rest` has the keys that follow.
    pub(super) fn value(
        &mut self,
        segments: &ArcSwap<Segments>,
        rest: &Cursor<Location>,
        key: &[u8],
        seq: u64,
        location: Location,
    ) -> Option<&[u8]> {
        let len = record_len(key.len(), location.value_len);
        let neighbour = self.previous.replace(location).filter(|it| {
            it.segment == location.segment && it.offset.abs_diff(location.offset) <= NEAR_BYTES
        });
        self.run = neighbour.map_or(0, |_| self.run + 1);
        if self.position(location, len).is_none() {
            let previous = neighbour.filter(|_| self.run >= self.run_min)?;
            let was_wasted = self.start.is_some() && self.served < SERVED_MIN / 2;
            self.run_min = if was_wasted { SERVED_MIN.min(self.run_min + 1) } else { 1 };
            self.read(segments, rest, location, len, previous.offset > location.offset)?;
        }
        let (at, salt) = self.position(location, len)?;
        let record = Record::parse(&self.bytes[at..at + len as usize], salt, seq).ok()?;
        self.served += 1;
        (record.key == key && record.len() == len).then_some(record.value)
    }

    /// Returns where a record of `len` bytes is in the window, with the salt of its segment.
    fn position(&self, location: Location, len: u64) -> Option<(usize, Salt)> {
        let (_, salt, start) = self.start.filter(|it| it.0 == location.segment)?;
        let at = u64::from(location.offset).checked_sub(start)?;
        (at + len <= self.bytes.len() as u64).then_some((at as usize, salt))
    }

    /// Reads a window that begins with a record, or ends with it.
    fn read(
        &mut self,
        segments: &ArcSwap<Segments>,
        rest: &Cursor<Location>,
        location: Location,
        len: u64,
        is_backward: bool,
    ) -> Option<()> {
        let grown = if self.served >= SERVED_MIN { 2 * self.bytes.len() as u64 } else { 0 };
        let size = Some(grown.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX)).filter(|it| len <= *it)?;
        let (segments, offset) = (segments.load(), u64::from(location.offset));
        let segment = segments.get(location.segment)?;
        let window = match is_backward {
            true => (offset + len).saturating_sub(size)..offset + len,
            false => offset..(offset + size).min(segment.len()).max(offset + len),
        };
        let needed =
            (size < WINDOW_BYTES_MAX).then(|| extent(rest.clone(), location, len, &window));
        let Range { start, end } = needed.flatten().unwrap_or(window);
        (self.start, self.served) = (None, 0);
        self.bytes.resize((end - start) as usize, 0);
        if self.may_block {
            segment.file.read_exact_at(&mut self.bytes, start).ok()?;
        } else {
            let count = segment.file.read_at_nowait(&mut self.bytes, start).ok()?;
            self.bytes.truncate(count);
        }
        self.start = Some((location.segment, segment.salt, start));
        Some(())
    }
}

/// Returns the part of a window that holds a record of `len` bytes and all that follow it, if those are few.
fn extent(
    mut rest: Cursor<Location>,
    first: Location,
    len: u64,
    window: &Range<u64>,
) -> Option<Range<u64>> {
    let mut extent = u64::from(first.offset)..u64::from(first.offset) + len;
    for _ in 0..SURVEYED_MAX {
        let Some((it, len)) = rest.next(|key, _, it| (*it, record_len(key.len(), it.value_len)))
        else {
            return Some(extent);
        };
        extent = extent.start.min(it.offset.into())..extent.end.max(u64::from(it.offset) + len);
        if it.segment != first.segment || extent.start < window.start || extent.end > window.end {
            break;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::Loader;
    use crate::{Cf, Direction};

    #[test]
    fn a_window_ends_with_the_last_of_a_few_records() {
        let (len, mut loader) = (record_len(1, 10), Loader::new());
        let location = |at: u8| Location::new(NonZeroU32::MIN, 100 * u32::from(at), 10);
        (0..200).for_each(|at| loader.push(Cf::Default, &[at], 1, location(at)));
        let index = loader.finish(1);
        let around = |first, keys: Range<u8>, way, window| {
            let keys = crate::Range::new(vec![keys.start], vec![keys.end]);
            extent(index.cursor(Cf::Default, 1, keys, way), location(first), len, &window)
        };
        assert_eq!(around(5, 6..9, Direction::Forward, 500..9000), Some(500..800 + len));
        assert_eq!(around(5, 2..5, Direction::Backward, 0..500 + len), Some(200..500 + len));
        assert_eq!(around(5, 6..9, Direction::Forward, 500..800), None, "one lies outside");
        assert_eq!(around(5, 6..199, Direction::Forward, 500..90_000), None, "they are too many");
    }
}
