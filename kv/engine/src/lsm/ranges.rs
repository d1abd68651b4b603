//! Removed ranges, cut into pieces that do not overlap.
//!
//! ```text
//!   removed     [a        e) at 5              pieces  [a  c) 5
//!                    [c          g) at 8               [c  e) 8 5
//!                                                      [e  g) 8
//! ```
//!
//! A removal at a sequence number hides all versions of the keys in it that are older. A put of
//! the same batch has the same number and is not hidden: a batch removes its ranges first.
//!
//! # Invariants
//!
//! Pieces ascend, do not overlap and are not empty; the numbers of a piece descend, and there is
//! one at least.

use bytes::Bytes;

use crate::Range;

/// A part of the keys, and the sequence numbers at which all of it was removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Piece {
    pub(super) start: Bytes,
    /// The first key behind it; `None` if there is no end.
    pub(super) end: Option<Bytes>,
    /// Descending.
    pub(super) seqs: Vec<u64>,
}

impl Piece {
    fn reaches(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| key < &end[..])
    }
}

/// Pieces of one column family.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ranges(Vec<Piece>);

impl Ranges {
    /// The pieces of overlapping ones.
    pub(super) fn new(mut parts: Vec<Piece>) -> Ranges {
        parts.sort_by(|a, b| a.start.cmp(&b.start));
        let mut bounds: Vec<&Bytes> = parts.iter().map(|part| &part.start).collect();
        bounds.extend(parts.iter().filter_map(|part| part.end.as_ref()));
        bounds.sort_unstable();
        bounds.dedup();
        let mut pieces: Vec<Piece> = Vec::new();
        let mut here: Vec<&Piece> = Vec::new();
        let mut ahead = parts.iter().peekable();
        for (i, &start) in bounds.iter().enumerate() {
            here.retain(|part| part.reaches(start));
            while let Some(part) = ahead.next_if(|part| part.start <= *start) {
                if part.reaches(start) {
                    here.push(part);
                }
            }
            let mut seqs: Vec<u64> = here.iter().flat_map(|part| &part.seqs).copied().collect();
            if seqs.is_empty() {
                continue;
            }
            seqs.sort_unstable_by(|a, b| b.cmp(a));
            seqs.dedup();
            let end = bounds.get(i + 1).map(|&end| end.clone());
            match pieces.last_mut() {
                Some(last) if last.end.as_ref() == Some(start) && last.seqs == seqs => {
                    last.end = end;
                }
                _ => pieces.push(Piece { start: start.clone(), end, seqs }),
            }
        }
        Ranges(pieces)
    }

    /// The pieces of several sets.
    pub(super) fn merged<'a>(sets: impl IntoIterator<Item = &'a Ranges>) -> Ranges {
        Ranges::new(sets.into_iter().flat_map(|set| set.0.iter().cloned()).collect())
    }

    /// These and some more. Only the pieces from the first of them to the last are cut anew.
    pub(super) fn with<'a>(&self, ranges: impl IntoIterator<Item = &'a Range>, seq: u64) -> Ranges {
        let piece =
            |it: &Range| Piece { start: it.start.clone(), end: it.end.clone(), seqs: vec![seq] };
        let mut parts: Vec<Piece> = ranges.into_iter().map(piece).collect();
        let first = |new: &Piece| {
            self.0.partition_point(|old| old.end.as_ref().is_some_and(|end| *end < new.start))
        };
        let behind = |new: &Piece| {
            self.0.partition_point(|old| new.end.as_ref().is_none_or(|end| old.start <= *end))
        };
        let from = parts.iter().map(first).min().unwrap_or(0);
        let to = parts.iter().map(behind).fold(from, usize::max);
        parts.extend_from_slice(&self.0[from..to]);
        Ranges([&self.0[..from], &Ranges::new(parts).0, &self.0[to..]].concat())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Total count of sequence numbers in all pieces, which is the cost of a copy.
    pub(super) fn removals(&self) -> usize {
        self.0.iter().map(|piece| piece.seqs.len()).sum()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Piece> {
        self.0.iter()
    }

    /// The sequence numbers at which a key was removed, descending.
    pub(super) fn of(&self, key: &[u8]) -> &[u64] {
        let next = self.0.partition_point(|piece| &piece.start[..] <= key);
        let Some(piece) = next.checked_sub(1).map(|i| &self.0[i]) else { return &[] };
        if piece.reaches(key) { &piece.seqs } else { &[] }
    }

    /// Whether all keys from `low` to `high` were removed at a number among `seqs`.
    pub(super) fn cover(
        &self,
        low: &[u8],
        high: Option<&[u8]>,
        seqs: &std::ops::RangeInclusive<u64>,
    ) -> bool {
        let mut low = low;
        for piece in self.0.iter().skip_while(|piece| !piece.reaches(low)) {
            if &piece.start[..] > low || !piece.seqs.iter().any(|seq| seqs.contains(seq)) {
                return false;
            }
            match &piece.end {
                Some(end) if high.is_none_or(|high| &end[..] < high) => low = end,
                _ => return true,
            }
        }
        false
    }

    /// Returns the parts of a range that no removal after `seq` covers.
    pub(super) fn untouched_since(&self, mut rest: Range, seq: u64) -> Vec<Range> {
        let mut parts = Vec::new();
        let inside = self.clipped(Some(&rest.start), rest.end.as_deref());
        for piece in inside.0.into_iter().filter(|piece| piece.seqs[0] > seq) {
            if rest.start < piece.start {
                parts.push(Range::new(rest.start, piece.start));
            }
            match piece.end {
                Some(end) if rest.end.as_ref() != Some(&end) => rest.start = end,
                _ => return parts,
            }
        }
        parts.push(rest);
        parts
    }

    /// The newest removal of a key up to `seq`; 0 if there is none.
    pub(super) fn newest(&self, key: &[u8], seq: u64) -> u64 {
        if self.0.is_empty() {
            return 0;
        }
        self.of(key).iter().copied().find(|&removed| removed <= seq).unwrap_or(0)
    }

    /// The parts of the pieces from `low` to `high`.
    pub(super) fn clipped(&self, low: Option<&[u8]>, high: Option<&[u8]>) -> Ranges {
        let parts = self.0.iter().filter_map(|piece| {
            let mut piece = piece.clone();
            if let Some(low) = low
                && piece.start < low
            {
                piece.start = Bytes::copy_from_slice(low);
            }
            if let Some(high) = high
                && piece.reaches_beyond(high)
            {
                piece.end = Some(Bytes::copy_from_slice(high));
            }
            piece.end.as_ref().is_none_or(|end| piece.start < *end).then_some(piece)
        });
        Ranges(parts.collect())
    }

    /// Keeps of each piece the numbers that `keep` returns; those without any go.
    pub(super) fn retained(&self, mut keep: impl FnMut(&Piece) -> Vec<u64>) -> Ranges {
        let parts = self.0.iter().map(|piece| Piece { seqs: keep(piece), ..piece.clone() });
        Ranges::new(parts.filter(|piece| !piece.seqs.is_empty()).collect())
    }
}

impl Piece {
    fn reaches_beyond(&self, high: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| high < &end[..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(start: &str, end: &str, seqs: &[u64]) -> Piece {
        let end = (!end.is_empty()).then(|| Bytes::copy_from_slice(end.as_bytes()));
        Piece { start: Bytes::copy_from_slice(start.as_bytes()), end, seqs: seqs.to_vec() }
    }

    #[test]
    fn added_ranges_give_the_pieces_of_all() {
        let old = vec![
            piece("b", "c", &[1]),
            piece("c", "e", &[2]),
            piece("f", "g", &[1]),
            piece("h", "", &[2]),
        ];
        let bounds = ["a", "b", "c", "d", "e", "f", "g", "h", "i", ""];
        let new = (0..10)
            .flat_map(|end| (0..end).map(move |start| piece(bounds[start], bounds[end], &[3])));
        for (one, other) in new.clone().flat_map(|one| new.clone().map(move |it| (one.clone(), it)))
        {
            let ranges =
                [&one, &other].map(|it| Range { start: it.start.clone(), end: it.end.clone() });
            let all = Ranges::new([&old[..], &[one, other]].concat());
            assert_eq!(Ranges::new(old.clone()).with(&ranges, 3), all);
        }
    }

    #[test]
    fn overlapping_ranges_are_cut_where_they_begin_and_end() {
        let ranges = Ranges::new(vec![piece("c", "g", &[8]), piece("a", "e", &[5])]);
        let wanted = [piece("a", "c", &[5]), piece("c", "e", &[8, 5]), piece("e", "g", &[8])];
        assert_eq!(ranges.0, wanted);
        let ranges = ranges.with([&Range { start: "f".into(), end: None }], 9);
        assert_eq!(ranges.of(b"f"), [9, 8]);
        assert_eq!(ranges.of(b"g"), [9]);
        assert_eq!(ranges.newest(b"f", 8), 8);
        assert_eq!(ranges.newest(b"f", 7), 0);
        assert_eq!(ranges.of(b"Z"), [0; 0]);
    }

    #[test]
    fn pieces_that_touch_and_are_equal_become_one() {
        let ranges = Ranges::new(vec![piece("a", "b", &[3]), piece("b", "", &[3])]);
        assert_eq!(ranges.0, [piece("a", "", &[3])]);
    }

    #[test]
    fn a_clip_cuts_both_ends() {
        let ranges = Ranges::new(vec![piece("a", "e", &[5]), piece("g", "", &[7])]);
        let clipped = ranges.clipped(Some(b"c"), Some(b"h"));
        assert_eq!(clipped.0, [piece("c", "e", &[5]), piece("g", "h", &[7])]);
        assert_eq!(ranges.clipped(None, Some(b"a")).0, []);
        assert_eq!(ranges.clipped(Some(b"x"), None).0, [piece("x", "", &[7])]);
    }

    /// Every key has the numbers of the ranges that hold it, whatever these are.
    #[test]
    fn pieces_say_what_the_ranges_say() {
        for seed in 0..200 {
            let mut state = seed;
            let mut random = |limit: u64| {
                state = super::super::salt::mix(state);
                state % limit
            };
            let parts: Vec<Piece> = (0..random(9) + 1)
                .map(|i| {
                    let (start, len) = (random(20) as u8, random(8) as u8);
                    let end = (len > 0).then(|| Bytes::from(vec![start + len]));
                    Piece { start: Bytes::from(vec![start]), end, seqs: vec![i / 2 + 1] }
                })
                .collect();
            let ranges = Ranges::new(parts.clone());
            for key in 0..32_u8 {
                let holds = parts.iter().filter(|p| p.start[0] <= key && p.reaches(&[key]));
                let mut seqs: Vec<u64> = holds.flat_map(|part| part.seqs.clone()).collect();
                seqs.sort_unstable_by(|a, b| b.cmp(a));
                seqs.dedup();
                assert_eq!(ranges.of(&[key]), seqs, "seed {seed}, key {key}");
            }
        }
    }
}
