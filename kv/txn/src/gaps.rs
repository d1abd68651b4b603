//! Ranges of deleted keys that scans skip: [`Gaps`].
//!
//! A deleted key keeps its records until the safe point passes them. A queue, or a loop that deletes the first rows of a
//! table, would thus step over all that it has deleted in the last minutes, at every scan.
//!
//! A *gap* is a range without a lock, in which no key has a value from some timestamp on. Gaps are a cache in the memory of
//! each replica: a scan returns the same with and without them.
//!
//! - After a sample of the deletes, the writer looks at the neighbours of the key, and records the gap that it finds.
//!   It also looks again where a key that ended a gap has been deleted since.
//! - Before a lock or a value is written, its key is cut out of its gap.
//! - Removing records revives no key, since garbage collection removes a delete after the versions below it.
//!
//! So a gap holds in every state of the engine since it was recorded, and a scan may use it if its view is one of those.

mod neighbours;
mod skipping;
mod survey;

use std::borrow::Borrow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use engine::gaps::{GapMap, Span};
use engine::{Batch, Cf, Direction, Durability, Engine, Lookup, Peek, Result, Stats, View, Write};
use parking_lot::{Mutex, RwLock};
use proto::txn::keys::split_key;
use proto::txn::{RecordKind, Timestamp};

use crate::keys::after_versions;
use crate::record::Record;
use neighbours::Neighbours;
use skipping::Skipping;

/// Number of records below which stepping over them costs no more than a seek.
const RECORDS_MIN: u64 = 64;

/// Maximum number of keys that a batch cuts out of one gap singly. With more, all between them is cut too, which saves seeks.
const CUTS_MAX: usize = 16;

/// An engine that knows where its transactional keys are deleted. All writes must go through it.
#[derive(Debug)]
pub struct Gaps {
    engine: Arc<dyn Engine>,
    known: Arc<Mutex<GapMap>>,
    neighbours: Mutex<Neighbours>,
    /// The clock of `known`, which dates the views.
    clock: AtomicU64,
    /// Shared by writes, and held alone while gaps are surveyed.
    writing: RwLock<()>,
    records_min: u64,
}

/// A reading of the gaps' clock. Gaps added up to then are valid in any view that is taken afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GapsMoment(u64);

impl Gaps {
    /// Wraps an engine.
    #[must_use]
    pub fn new(engine: Arc<dyn Engine>) -> Gaps {
        Gaps::with_minimum(engine, RECORDS_MIN)
    }

    /// The same for gaps of at least this many records. Tests find more with a small number.
    #[must_use]
    pub fn with_minimum(engine: Arc<dyn Engine>, records_min: u64) -> Gaps {
        let (known, clock, writing) = Default::default();
        // A deleted key has two records or more.
        let neighbours = Mutex::new(Neighbours::new(records_min / 2));
        Gaps { engine, known, neighbours, clock, writing, records_min }
    }

    /// Returns the present moment. Call it before taking the view that it is for.
    pub fn moment(&self) -> GapsMoment {
        GapsMoment(self.clock.load(Ordering::SeqCst))
    }

    /// Returns a view whose iterations leave out gaps. It is valid only for scans at `ts` or later.
    pub fn skip(&self, view: Arc<dyn View>, moment: GapsMoment, ts: Timestamp) -> Arc<dyn View> {
        match moment {
            GapsMoment(0) => view,
            _ => Arc::new(Skipping { view, known: Arc::clone(&self.known), moment, ts }),
        }
    }

    /// Takes the user's keys of these engine keys out of their gaps. Returns the spans that it has removed.
    fn cut<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> Vec<Span> {
        if self.moment() == GapsMoment(0) {
            return Vec::new();
        }
        let mut known = self.known.lock();
        let mut hits: Vec<_> = keys.filter_map(|key| Some((key, known.containing(key)?))).collect();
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
        cuts.iter().for_each(|cut| known.cut(cut, 0));
        cuts
    }

    /// Trims the gaps that a batch has cut, and records those around some deleted keys.
    fn learn(&self, cuts: &[Span], deleted: &[Bytes]) -> Result<()> {
        let _alone = self.writing.write();
        let view = self.engine.view()?;
        for cut in cuts {
            survey::trim(&*view, &self.known, cut)?;
            self.neighbours.lock().watch(&cut.start);
        }
        for key in deleted.iter().filter(|key| self.known.lock().containing(key).is_none()) {
            let below = survey::run(&*view, &self.known, key, Direction::Backward)?;
            let above = survey::run(&*view, &self.known, key, Direction::Forward)?;
            let (run, found) = (below.bound..above.bound, [below.gaps, above.gaps].concat());
            let records: u64 = found.iter().map(|gap| gap.weight).sum();
            let mut known = self.known.lock();
            let extends = !found.is_empty() && known.overlapping(&run).next().is_some();
            if extends || records >= self.records_min {
                known.add(found, &run);
                self.clock.store(known.clock(), Ordering::SeqCst);
                drop(known);
                let ends = below.live.iter().chain(&above.live);
                ends.for_each(|key| self.neighbours.lock().watch(key));
            }
        }
        Ok(())
    }

    /// Lets `write` put a batch into the engine, and keeps the gaps in step.
    fn write_with<B: Borrow<Batch>>(
        &self,
        batch: B,
        write: impl FnOnce(B) -> Result<()>,
    ) -> Result<()> {
        let writes = batch.borrow().writes();
        let deleted = self.neighbours.lock().due(writes.iter().filter_map(deleted));
        let shared = self.writing.read();
        let cuts = self.cut(writes.iter().filter_map(revived));
        write(batch)?;
        drop(shared);
        if !cuts.is_empty() || !deleted.is_empty() {
            // The write has succeeded. Whoever needs data that cannot be read will report it.
            let _ = self.learn(&cuts, &deleted);
        }
        Ok(())
    }
}

impl Engine for Gaps {
    fn write(&self, batch: Batch, durability: Durability) -> Result<()> {
        self.write_with(batch, |batch| self.engine.write(batch, durability))
    }

    fn write_borrowed(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.write_with(batch, |batch| self.engine.write_borrowed(batch, durability))
    }

    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get(cf, key)
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        self.engine.get_nowait(cf, key)
    }

    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        self.engine.peek(cf, keys, found);
    }

    fn lost_ranges(&self) -> Vec<(Cf, engine::Range)> {
        self.engine.lost_ranges()
    }

    fn locate_damage(&self) -> Vec<(Cf, engine::Range)> {
        self.engine.locate_damage()
    }

    fn verify(&self, cf: Cf, key: &[u8]) -> Result<u64> {
        self.engine.verify(cf, key)
    }

    fn view(&self) -> Result<Arc<dyn View>> {
        self.engine.view()
    }

    fn flush(&self) -> Result<()> {
        self.engine.flush()
    }

    fn merge(&self) -> Result<()> {
        self.engine.merge()
    }

    fn stats(&self) -> Stats {
        self.engine.stats()
    }
}

/// Returns the engine key of a write that sets a lock, or a record that may give its key a value.
fn revived(write: &Write) -> Option<&Bytes> {
    match write {
        Write::Put { cf: Cf::Lock, key, .. } => Some(key),
        Write::Put { cf: Cf::Write, key, value } => {
            matches!(kind_of(value), None | Some(RecordKind::Put)).then_some(key)
        }
        _ => None,
    }
}

/// Returns the engine key of a write that sets the record of a delete.
fn deleted(write: &Write) -> Option<&Bytes> {
    let Write::Put { cf: Cf::Write, key, value } = write else { return None };
    (kind_of(value) == Some(RecordKind::Delete)).then_some(key)
}

fn kind_of(record: &[u8]) -> Option<RecordKind> {
    Record::parse(record).map(|(record, _)| record.kind)
}
