//! A view that leaves out the locks and records of gaps: [`Skipping`].

use std::iter::from_fn;
use std::sync::Arc;

use bytes::Bytes;
use engine::gaps::{Gap, GapMap};
use engine::{Cf, Direction, Entries, Lookup, Pairs, Range, Result, Sizes, View, Visitor, Walk};
use parking_lot::Mutex;
use proto::txn::Timestamp;

use super::GapsMoment;

/// The view of a scan at `ts`. The gaps that it may use only ever shrink, so a key of which it has shown one record is shown
/// whole.
#[derive(Debug)]
pub(super) struct Skipping {
    pub(super) view: Arc<dyn View>,
    pub(super) known: Arc<Mutex<GapMap>>,
    pub(super) moment: GapsMoment,
    pub(super) ts: Timestamp,
}

impl Skipping {
    /// Returns the parts of a range between its gaps, in the order of a pass.
    fn parts(&self, cf: Cf, range: Range, direction: Direction) -> impl Iterator<Item = Range> {
        let (mut whole, mut rest) = match range {
            Range { start, end: Some(end) } if matches!(cf, Cf::Lock | Cf::Write) => {
                (None, Some(start..end))
            }
            range => (Some(range), None),
        };
        let holds = |gap: &Gap| gap.added <= self.moment.0 && gap.from <= self.ts.0;
        from_fn(move || {
            while let Some(span) = rest.take() {
                let (part, beyond) = self.known.lock().split(span, direction, holds);
                rest = beyond;
                if !part.is_empty() {
                    return Some(Range::new(part.start, part.end));
                }
            }
            whole.take()
        })
    }
}

impl View for Skipping {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        self.view.get(cf, key)
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        self.view.get_nowait(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let parts = self.parts(cf, range, direction);
        Box::new(parts.flat_map(move |part| self.view.iter(cf, part, direction)))
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        let parts = self.parts(cf, range, direction);
        Box::new(parts.flat_map(move |part| self.view.iter_nowait(cf, part, direction)))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let parts = self.parts(cf, range, direction);
        Box::new(parts.flat_map(move |part| self.view.keys(cf, part, direction)))
    }

    fn indexed_sizes(&self, cf: Cf, range: Range, direction: Direction) -> Option<Sizes<'_>> {
        // The other families have gaps.
        (cf == Cf::Default).then(|| self.view.indexed_sizes(cf, range, direction))?
    }

    fn has_keys_in_memory(&self) -> bool {
        self.view.has_keys_in_memory()
    }

    fn starts_reads(&self) -> bool {
        self.view.starts_reads()
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        for range in self.parts(walk.cf, walk.range.clone(), walk.direction) {
            let mut part = walk.clone();
            part.range = range;
            if !self.view.walk(part, visitor)? {
                return Ok(false);
            }
            if visitor.has_stopped() {
                break;
            }
        }
        Ok(true)
    }
}
