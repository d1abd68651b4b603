//! The runs of deleted keys that scans have found, so that later ones seek past them.
//!
//! A queue leaves its tombstones where every scan of it begins, and merges remove them only much later. A gap of a memtable
//! says that the whole engine had no key there at its sequence number, and that this memtable has set none there since. It is
//! thus valid while the memtable is the newest, and ends with it.
//!
//! Scans only try the locks here, and go on without gaps if a writer has one.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Memtable, read};
use crate::gaps::{Gap, GapMap, Span};
use crate::{Cf, Direction};

/// Minimum number of steps that a gap must save to be worth a seek.
pub(in crate::lsm) const GAP_STEPS_MIN: u64 = 32;

/// Number of latest puts that are remembered. A scan whose view lacks that many records no gap.
const PUTS_MAX: usize = 4096;

/// The gaps of one column family.
#[derive(Debug, Default)]
pub(super) struct Deleted {
    gaps: Mutex<GapMap>,
    /// Whether a gap was ever added. It is set under the writer's lock.
    is_used: AtomicBool,
}

/// The nodes of the latest puts of one column family, as a ring.
#[derive(Debug, Default)]
pub(super) struct LatestPuts {
    nodes: Vec<u32>,
    count: usize,
}

impl LatestPuts {
    pub(super) fn push(&mut self, node: u32) {
        match self.nodes.get_mut(self.count % PUTS_MAX) {
            Some(oldest) => *oldest = node,
            None => self.nodes.push(node),
        }
        self.count += 1;
    }

    fn newest_first(&self) -> impl Iterator<Item = u32> {
        (1..=self.nodes.len()).map(|age| self.nodes[(self.count - age) % PUTS_MAX])
    }
}

impl Deleted {
    /// Takes a key out of its gap, before its put is published.
    #[inline]
    pub(super) fn revive(&self, key: &[u8]) {
        if self.is_used.load(Ordering::Relaxed) {
            cut_key(&mut self.gaps.lock(), key);
        }
    }
}

impl Memtable {
    /// Returns the far end of the adjacent gaps that begin with the one containing `key`, as far as they are valid at `seq`.
    pub(in crate::lsm) fn beyond_gaps(
        &self,
        cf: Cf,
        key: &[u8],
        direction: Direction,
        seq: u64,
    ) -> Option<Bytes> {
        let gaps = self.lists[cf.index()].deleted.gaps.try_lock()?;
        let (mut next, mut bound) = (gaps.containing(key), None);
        while let Some(Gap { span, .. }) = next.filter(|gap| gap.from <= seq) {
            (next, bound) = match direction {
                Direction::Forward => (gaps.containing(&span.end), Some(&span.end)),
                Direction::Backward => (gaps.ending_at(&span.start), Some(&span.start)),
            };
        }
        bound.cloned()
    }

    /// Records `span` as a gap. A scan at `seq` has found no live key in it, and `steps` is the cost of that scan.
    pub(in crate::lsm) fn note_gap(&self, cf: Cf, span: &Span, seq: u64, steps: u64) {
        // If this memtable began after `seq`, an older one may have puts that the scan has not seen.
        let writing = self.writing.try_lock().filter(|it| it.first_seq.is_some_and(|it| it <= seq));
        let Some(writing) = writing else { return };
        let puts = writing.latest[cf.index()].newest_first().map(|at| self.node(at));
        let later: Vec<_> = puts.take_while(|node| node.seq() > seq).collect();
        let deleted = &self.lists[cf.index()].deleted;
        let Some(mut gaps) = deleted.gaps.try_lock().filter(|_| later.len() < PUTS_MAX) else {
            return;
        };
        let (mut parts, mut rest) = (Vec::new(), Some(span.clone()));
        while let Some(span) = rest {
            let (part, beyond) = gaps.split(span, Direction::Forward, |_| true);
            parts.extend((!part.is_empty()).then_some(part));
            rest = beyond;
        }
        let weight = steps / parts.len().max(1) as u64;
        gaps.add(parts.into_iter().map(|part| Gap::new(part, seq, weight)).collect(), span);
        deleted.is_used.store(true, Ordering::Relaxed);
        let mut key = Vec::new();
        for node in later {
            read(node.key_words(), node.key_len(), &mut key);
            if span.start <= key && key < span.end {
                cut_key(&mut gaps, &key);
            }
        }
    }
}

fn cut_key(gaps: &mut GapMap, key: &[u8]) {
    if gaps.containing(key).is_some() {
        gaps.cut(&(Bytes::copy_from_slice(key)..[key, &[0]].concat().into()), GAP_STEPS_MIN);
    }
}
