//! The rows of a hash table in a temporary file: [`Buckets`].
//!
//! They are sorted by the hashes of their keys, and cut into small blocks. Memory holds only the last hash of each block, so
//! a probe takes about one read. Unlike a partitioned join, this keeps the order of the outer rows, and a limit still ends it.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use super::sorter::Sorted;
use super::spilled_row::{decode, encode};
use crate::datum::Value;
use crate::error::Result;
use crate::spill::{Run, TempFile};
use crate::store::Interrupt;

/// Size in bytes from which a block is written.
const BLOCK_BYTES: usize = 1 << 10;

pub(super) struct Buckets {
    file: TempFile,
    run: Run,
    /// The hash of the last row of each block.
    last_hashes: Vec<u64>,
}

/// Returns the bytes by which the rows with a key are sorted. `None` stands for all keys with a null.
pub(super) fn sort_key(key: Option<&[u8]>) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    [&hasher.finish().to_be_bytes()[..], &[key.is_some().into()], key.unwrap_or_default()].concat()
}

fn hash_of(sort_key: &[u8]) -> u64 {
    u64::from_be_bytes(*sort_key.first_chunk().expect("it begins with a hash"))
}

impl Buckets {
    /// Writes rows that are sorted by [`sort_key`].
    pub(super) fn write(
        mut file: TempFile,
        rows: Sorted,
        interrupt: &Interrupt,
    ) -> Result<Buckets> {
        let (mut run, mut last_hashes) = (Run::default(), Vec::new());
        let (mut rows, mut block, mut bytes) = (rows.peekable(), Vec::new(), 0);
        while let Some((key, row)) = rows.next().transpose()? {
            let (hash, row) = (hash_of(&key), encode(&row));
            bytes += key.len() + row.len();
            block.push((key, row));
            if bytes >= BLOCK_BYTES || rows.peek().is_none() {
                interrupt.check()?;
                file.add_block(&mut run, block.drain(..))?;
                last_hashes.push(hash);
                bytes = 0;
            }
        }
        Ok(Buckets { file, run, last_hashes })
    }

    /// Returns the rows with a key, in the order in which they were added.
    pub(super) fn get(
        &self,
        key: Option<&[u8]>,
    ) -> impl Iterator<Item = Result<Vec<Value>>> + use<'_> {
        let key = sort_key(key);
        let hash = hash_of(&key);
        let first = self.last_hashes.partition_point(|it| *it < hash);
        let last = self.last_hashes.partition_point(|it| *it <= hash);
        self.rows(first..last + 1, Some(key))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Result<Vec<Value>>> {
        self.rows(0..self.last_hashes.len(), None)
    }

    fn rows(
        &self,
        blocks: Range<usize>,
        only: Option<Vec<u8>>,
    ) -> impl Iterator<Item = Result<Vec<Value>>> {
        blocks.flat_map(move |at| match self.file.read_block(&self.run, at) {
            Ok(pairs) => {
                let wanted =
                    pairs.iter().filter(|(key, _)| only.as_ref().is_none_or(|it| it == key));
                wanted.map(|(_, row)| decode(row)).collect()
            }
            Err(error) => vec![Err(error)],
        })
    }
}
