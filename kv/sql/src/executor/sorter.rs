//! Rows in the order of their keys, in memory or in a temporary file: [`Sorter`].

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::vec;

use bytes::Bytes;

use super::memory::Reservation;
use crate::datum::Value;
use crate::error::Result;
use crate::spill::{Run, TempFile, TempSpace, damaged};

/// A sorter takes this part of a statement's memory. Sorting that much does not delay an interrupt for long.
const MEMORY_SHARE: usize = 8;

type Keyed = (Vec<u8>, Vec<Value>);

/// Encoded keys and rows that were read from a run.
type Block = vec::IntoIter<(Bytes, Bytes)>;

/// Takes rows with keys. Those with equal keys stay in the order in which they came.
pub(super) struct Sorter {
    rows: Vec<Keyed>,
    memory: Reservation,
    /// The number of rows that are needed. Whenever twice as many are in memory, the others are dropped.
    limit: usize,
    /// The key of the last needed row so far.
    threshold: Option<Vec<u8>>,
    space: Arc<TempSpace>,
    spilled: Option<(TempFile, Vec<Run>)>,
}

/// The rows of a sorter.
pub(super) enum Sorted {
    Memory(
        vec::IntoIter<Keyed>,
        #[expect(dead_code, reason = "it is released with the rows")] Reservation,
    ),
    Merged(Merge),
}

pub(super) struct Merge {
    file: TempFile,
    /// Each run, with the position of its next block and the rest of the present one.
    runs: Vec<(Run, usize, Block)>,
    /// The next key and row of each run, with its position.
    heads: BinaryHeap<Reverse<(Bytes, usize, Bytes)>>,
}

impl Sorter {
    pub(super) fn new(
        space: &Arc<TempSpace>,
        memory: &Reservation,
        limit: Option<usize>,
    ) -> Sorter {
        let (memory, limit) = (memory.sibling(), limit.unwrap_or(usize::MAX).max(1));
        Sorter {
            rows: Vec::new(),
            memory,
            limit,
            threshold: None,
            space: space.clone(),
            spilled: None,
        }
    }

    /// Whether a row with a key may be among the needed ones.
    pub(super) fn wants(&self, key: &[u8]) -> bool {
        self.threshold.as_ref().is_none_or(|last| key < &last[..])
    }

    pub(super) fn add(&mut self, key: Vec<u8>, row: Vec<Value>) -> Result<()> {
        if self.rows.len() / 2 >= self.limit {
            self.sort();
            self.memory = self.memory.sibling();
            self.rows.iter().try_for_each(|it| account(&mut self.memory, it))?;
        }
        if self.memory.is_beyond(MEMORY_SHARE) {
            self.spill()?;
        }
        let keyed = (key, row);
        account(&mut self.memory, &keyed).map(|()| self.rows.push(keyed))
    }

    pub(super) fn finish(mut self) -> Result<Sorted> {
        if self.spilled.is_some() {
            self.spill()?;
        }
        self.sort();
        let Some((file, runs)) = self.spilled else {
            return Ok(Sorted::Memory(self.rows.into_iter(), self.memory));
        };
        let runs = runs.into_iter().map(|run| (run, 0, Vec::new().into_iter())).collect();
        let mut merge = Merge { file, runs, heads: BinaryHeap::new() };
        (0..merge.runs.len()).try_for_each(|at| merge.advance(at))?;
        Ok(Sorted::Merged(merge))
    }

    fn sort(&mut self) {
        self.rows.sort_by(|a, b| a.0.cmp(&b.0));
        self.rows.truncate(self.limit);
        if let Some((key, _)) = self.rows.get(self.limit - 1) {
            self.threshold = Some(key.clone());
        }
    }

    fn spill(&mut self) -> Result<()> {
        self.sort();
        let (file, runs) = match &mut self.spilled {
            Some(spilled) => spilled,
            none => none.insert((self.space.create()?, Vec::new())),
        };
        let encode =
            |(key, row): Keyed| (key, rmp_serde::to_vec(&row).expect("memory takes all bytes"));
        runs.push(file.write_run(self.rows.drain(..).map(encode))?);
        self.memory = self.memory.sibling();
        Ok(())
    }
}

fn account(memory: &mut Reservation, (key, row): &Keyed) -> Result<()> {
    memory.add(key.len()).and_then(|()| memory.add_row(row))
}

impl Sorted {
    pub(super) fn is_in_memory(&self) -> bool {
        matches!(self, Sorted::Memory(..))
    }
}

impl Iterator for Sorted {
    type Item = Result<Keyed>;

    fn next(&mut self) -> Option<Result<Keyed>> {
        match self {
            Sorted::Memory(rows, _) => rows.next().map(Ok),
            Sorted::Merged(merge) => {
                let Reverse((key, at, row)) = merge.heads.pop()?;
                let row = merge
                    .advance(at)
                    .and_then(|()| rmp_serde::from_slice(&row).map_err(|_| damaged()));
                Some(row.map(|row| (key.into(), row)))
            }
        }
    }
}

impl Merge {
    /// Moves the next row of a run into the heap.
    fn advance(&mut self, at: usize) -> Result<()> {
        let (run, next, pairs) = &mut self.runs[at];
        if pairs.len() == 0 {
            *pairs = self.file.read_block(run, *next)?.into_iter();
            *next += 1;
        }
        self.heads.extend(pairs.next().map(|(key, row)| Reverse((key, at, row))));
        Ok(())
    }
}
