//! [`Copies`] keeps the values that [looks](super::looks) return, and decides when they form a consistent snapshot.

use std::ops::Range;

use bytes::Bytes;
use mark::mark;
use proto::outcome::{Response, Time};

use super::by_region;
use crate::cluster::router::topology::Topology;
use crate::raw::format::decode_value;
use crate::raw::hold::look::{Look, Pin, Seen};
use crate::raw::hold::{HoldAction, Key, Stamp};

/// The copies of a chunk's keys.
#[derive(Debug)]
pub(super) struct Copies {
    pub(super) parts: Vec<Part>,
    /// Number of rounds that have begun.
    pub(super) rounds: u32,
    /// The tick after which no round begins.
    pub(super) until: u64,
    /// The only part that changed in the last round. The first round sets none, since its copies may be stale.
    only_changed: Option<usize>,
}

/// The keys of one region.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) keys: Range<usize>,
    /// Absent before the first copy.
    stamp: Option<Stamp>,
    pub(super) time: Time,
    pub(super) values: Vec<Option<Bytes>>,
}

impl Copies {
    pub(super) fn new(keys: &[Key], topology: &Topology, until: u64) -> Copies {
        let part = |keys| Part { keys, stamp: None, time: Time::default(), values: Vec::new() };
        let parts = by_region(keys, 0, topology.directory()).map(part).collect();
        Copies { parts, rounds: 0, until, only_changed: None }
    }

    /// Returns a look for each part.
    pub(super) fn steps(&self, keys: &[Key], pin: Option<Pin>) -> Vec<HoldAction> {
        let look =
            |part: &Part| Look { keys: keys[part.keys.clone()].to_vec(), since: part.stamp, pin };
        self.parts.iter().map(look).map(HoldAction::Look).collect()
    }

    /// Takes the answers of a round. Returns whether the copies now form a consistent snapshot.
    pub(super) fn absorb(&mut self, seen: Vec<Seen>) -> bool {
        let is_confirmed = self.parts.iter().all(|part| part.stamp.is_some());
        let has_changed = |place: &usize| self.parts[*place].has_changed(&seen[*place]);
        let changed: Vec<usize> = (0..seen.len()).filter(has_changed).collect();
        let only = changed.first().copied().filter(|_| is_confirmed && changed.len() == 1);
        let kept = only.filter(|_| only == self.only_changed);
        for (place, (part, Seen { time, copy })) in self.parts.iter_mut().zip(seen).enumerate() {
            if kept == Some(place) {
                mark!("a read of several regions goes past the writes of one");
                continue;
            }
            part.time = time;
            if let Some((stamp, values)) = copy {
                (part.stamp, part.values) = (Some(stamp), values);
            }
        }
        self.only_changed = only;
        changed.is_empty() || kept.is_some()
    }
}

impl Part {
    /// Decodes a response; `None` if it does not answer the look.
    pub(super) fn answer(&self, response: Response) -> Option<Seen> {
        Seen::decode(response).filter(|seen| match &seen.copy {
            Some((_, values)) => values.len() == self.keys.len(),
            None => self.stamp.is_some(),
        })
    }

    /// Whether one of its keys was written or has expired since the round before.
    fn has_changed(&self, seen: &Seen) -> bool {
        let mut values = self.values.iter().flatten().filter_map(|it| decode_value(it).ok());
        seen.copy.is_some() || values.any(|it| it.is_alive(self.time) != it.is_alive(seen.time))
    }
}
