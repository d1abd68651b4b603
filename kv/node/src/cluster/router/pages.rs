//! A page of a [`Walk`] over several regions: [`PageRead`].
//!
//! Any region may have the keys with the next positions. If each sent a whole page, a walk would read every key once for
//! each region. So each sends about its share, and only those that cut the page short are asked again.

use bytes::Bytes;
use proto::outcome::{Outcome, Response};

use crate::raw::command::{Chunk, Command, Read};
use crate::raw::scan::Page;
use crate::raw::walk::{Cursor, Lowest, Walk};

/// A page grows to about this many keys per region, since each page asks every region.
const REGION_KEYS: usize = 4;

/// Maximum number of keys to which a page grows.
const RAISED_KEYS_MAX: usize = 10_000;

/// Factor by which the number of regions that are asked again grows from round to round.
const WIDENING: usize = 4;

/// The parts of a page that have been read.
#[derive(Debug)]
pub(super) struct PageRead {
    walk: Walk,
    parts: Vec<Part>,
    /// The parts that are being read.
    asked: Vec<usize>,
    /// Number of parts that the last round has asked again, at most.
    width: usize,
}

#[derive(Debug)]
struct Part {
    walk: Walk,
    keys: Vec<(Bytes, Bytes)>,
    /// The position of the last of `keys`, if the part has more from there on.
    next: Option<Cursor>,
}

/// Returns the walk of a chunk that reads one page of a limited size.
pub(super) fn page_of(chunk: &Chunk) -> Option<&Walk> {
    match &chunk.commands[..] {
        [Command::Read(Read::Walk(walk))] if walk.keys_max < usize::MAX => Some(walk),
        _ => None,
    }
}

impl PageRead {
    /// Begins to read a page, given its walk in each region.
    pub(super) fn new(walk: &Walk, parts: Vec<Walk>) -> PageRead {
        let keys_max =
            walk.keys_max.max((REGION_KEYS * parts.len().saturating_sub(2)).min(RAISED_KEYS_MAX));
        let share = (keys_max / parts.len().max(1)).saturating_mul(2).saturating_add(REGION_KEYS);
        let part = |walk| Part {
            walk: Walk { keys_max: share.min(keys_max), ..walk },
            keys: Vec::new(),
            next: None,
        };
        let (asked, parts) = ((0..parts.len()).collect(), parts.into_iter().map(part).collect());
        PageRead { walk: Walk { keys_max, ..walk.clone() }, parts, asked, width: 1 }
    }

    /// Returns the reads of the next round.
    pub(super) fn reads(&self) -> Vec<Chunk> {
        let read = |place: &usize| Read::Walk(self.parts[*place].walk.clone()).into();
        self.asked.iter().map(|place| Chunk::from(vec![read(place)])).collect()
    }

    /// Takes the outcomes of a round. Returns that of the page, unless it needs another round.
    pub(super) fn absorb(&mut self, outcomes: Vec<Outcome>) -> Option<Outcome> {
        for (place, mut outcome) in self.asked.drain(..).zip(outcomes) {
            let Ok([Response::Page { pairs, has_more }]) = outcome.as_deref_mut() else {
                return Some(outcome);
            };
            let next = pairs.last().filter(|_| *has_more).map(|(key, _)| self.walk.cursor.of(key));
            (self.parts[place].keys, self.parts[place].next) = (std::mem::take(pairs), next);
        }
        // The part that ends the page comes first, so that few keys of the others are kept.
        self.parts.sort_by_key(|part| (part.next.is_none(), part.next));
        let mut lowest = Lowest::new(&self.walk);
        for part in &self.parts {
            lowest.add_page(&self.walk, part.keys.clone(), part.next.is_some());
        }
        let Page { pairs, has_more } = lowest.into_page();
        let keys_max = self.walk.keys_max;
        let is_cut = |part: &Part| part.next.is_some() && part.walk.keys_max < keys_max;
        if pairs.len() > keys_max || !self.parts.first().is_some_and(is_cut) {
            return Some(Ok(vec![Response::Page { pairs, has_more }]));
        }
        self.width *= WIDENING;
        let cut = self.parts.iter_mut().enumerate().filter(|(_, part)| is_cut(part));
        for (place, part) in cut.take(self.width) {
            part.walk.keys_max = keys_max;
            self.asked.push(place);
        }
        None
    }
}
