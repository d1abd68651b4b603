//! Rows in the order of their keys, in memory or in a temporary file: [`Sorter`].

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::vec;

use bytes::Bytes;

use super::memory::Reservation;
use super::spilled_row::{decode, encode};
use crate::datum::Value;
use crate::error::Result;
use crate::fiber;
use crate::spill::{Run, TempFile, TempSpace};

/// A sorter takes this part of a statement's memory. Sorting that much does not delay an interrupt for long.
const MEMORY_SHARE: usize = 8;

/// Memory of the rows that are taken from a file at once.
const BATCH_BYTES: usize = 2 << 20;

pub(super) type Keyed = (Vec<u8>, Vec<Value>);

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
    /// The last key of the last run.
    last_spilled: Vec<u8>,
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
            last_spilled: Vec::new(),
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
        fiber::sort_by(&mut self.rows, |a, b| a.0.cmp(&b.0));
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
        let encode = |(key, row): Keyed| (key, encode(&row));
        let (Some((first, _)), Some((last, _))) = (self.rows.first(), self.rows.last()) else {
            return Ok(());
        };
        // The merge holds a block of each run, so rows that come in order continue one.
        if runs.is_empty() || *first < self.last_spilled {
            runs.push(Run::default());
        }
        self.last_spilled.clone_from(last);
        file.extend_run(runs.last_mut().expect("there is one"), self.rows.drain(..).map(encode))?;
        self.memory = self.memory.sibling();
        Ok(())
    }
}

pub(super) fn account(memory: &mut Reservation, (key, row): &Keyed) -> Result<()> {
    memory.add(key.capacity()).and_then(|()| memory.add_row(row))
}

impl Sorted {
    pub(super) fn is_in_memory(&self) -> bool {
        matches!(self, Sorted::Memory(..))
    }

    /// Takes the next rows: at most `count`, and from a file no more than [`BATCH_BYTES`] but for the last one.
    pub(super) fn batch(&mut self, count: usize) -> Result<Vec<Vec<Value>>> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < count
            && (bytes < BATCH_BYTES || self.is_in_memory())
            && let Some((_, row)) = self.next().transpose()?
        {
            bytes += row.iter().map(Value::memory_bytes).sum::<usize>();
            rows.push(row);
        }
        Ok(rows)
    }
}

impl Iterator for Sorted {
    type Item = Result<Keyed>;

    fn next(&mut self) -> Option<Result<Keyed>> {
        match self {
            Sorted::Memory(rows, _) => rows.next().map(Ok),
            Sorted::Merged(merge) => {
                let Reverse((key, at, row)) = merge.heads.pop()?;
                let row = merge.advance(at).and_then(|()| decode(&row));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted(keys: impl Iterator<Item = u8>) -> Sorted {
        let mut sorter =
            Sorter::new(&Arc::default(), &Reservation::new(&Arc::default(), 4 << 20), None);
        for key in keys {
            sorter.add(vec![key; 9000], vec![Value::Bytes(vec![key; 300 << 10].into())]).unwrap();
        }
        sorter.finish().unwrap()
    }

    #[test]
    fn long_rows_of_a_file_take_little_memory() {
        let runs = |sorted: &Sorted| match sorted {
            Sorted::Merged(merge) => merge.runs.len(),
            Sorted::Memory(..) => 0,
        };
        let (mut ascending, descending) = (sorted(0..20), sorted((0..20).rev()));
        assert_eq!([&ascending, &descending].map(runs), [1, 10]);
        let batches = [256, 3, 256, 256, 256].map(|it| ascending.batch(it).unwrap().len());
        assert_eq!(batches, [7, 3, 7, 3, 0]);
        assert!(descending.map(|it| it.unwrap().0[0]).eq(0..20));
    }
}
