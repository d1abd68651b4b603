//! Finds the writes of a batch on which a step depends: [`WrittenKeys`].
//!
//! A replica executes many steps into one batch. A step reads only its own keys, which few of the steps before it have written, if
//! any. A view with just those writes on top of the engine costs much less than one with the whole batch.

use std::hash::BuildHasher;
use std::iter::successors;

use bytes::Bytes;
use engine::{Batch, Cf};
use foldhash::HashMap;
use foldhash::fast::FixedState;
use proto::txn::keys::lookup_key;
use proto::txn::{Target, Write};

use crate::versions::key_of;

/// Maximum number of earlier writes for each key of a step. Copying all those of a hot key for each step would be quadratic.
const WRITES_PER_KEY: usize = 8;

/// Number of keys from which a step is compared with the greatest key of the batch first.
const MANY_KEYS: usize = 64;

/// The writes of a growing batch, by the user's key whose lock, record or value they change.
#[derive(Debug, Default)]
pub struct WrittenKeys {
    /// The position of the last write, by the hash of the encoded key.
    last: HashMap<u64, usize>,
    /// For each write, the position of the one before it with the same hash.
    previous: Vec<Option<usize>>,
    has_ranges: bool,
    /// The number of writes that have been searched for the greatest key.
    compared: usize,
    /// The position of the write with that key.
    greatest: usize,
}

impl WrittenKeys {
    /// Returns the positions of a few writes, ascending, among which are all that can change the result of a step. `None` means
    /// that it needs the whole batch. Each call must pass the same batch, with any writes that were appended since.
    pub fn affecting(&mut self, batch: &Batch, step: &Write) -> Option<Vec<usize>> {
        if batch.is_empty() {
            return Some(Vec::new());
        }
        let Target::Keys(keys) = step.target() else { return None };
        if keys.len() >= MANY_KEYS && self.are_beyond(batch, &keys) {
            return Some(Vec::new());
        }
        self.catch_up(batch);
        let last = |key| self.last.get(&hash(&lookup_key(key))).copied();
        let all = keys.iter().flat_map(|key| successors(last(key), |at| self.previous[*at]));
        let limit = WRITES_PER_KEY * keys.len();
        let mut positions: Vec<usize> = all.take(limit + 1).collect();
        if self.has_ranges || positions.len() > limit {
            return None;
        }
        positions.sort_unstable();
        positions.dedup();
        Some(positions)
    }

    /// Whether keys come after all that the batch writes, as those of a large transaction's next step do. That needs no hashes.
    fn are_beyond(&mut self, batch: &Batch, keys: &[&Bytes]) -> bool {
        let key_at = |at: usize| match &batch.writes()[at] {
            engine::Write::Put { key, .. } | engine::Write::Delete { key, .. } => &key[..],
            // It is beyond every encoded key.
            engine::Write::DeleteRange { .. } => &[u8::MAX],
        };
        let new = std::mem::replace(&mut self.compared, batch.len())..batch.len();
        self.greatest = new.chain([self.greatest]).max_by_key(|at| key_at(*at)).unwrap_or_default();
        keys.iter().min().is_some_and(|least| *key_at(self.greatest) < *lookup_key(least))
    }

    fn catch_up(&mut self, batch: &Batch) {
        let new = &batch.writes()[self.previous.len()..];
        self.last.reserve(new.len());
        for write in new {
            let previous = match write {
                engine::Write::Put { cf, key, .. } | engine::Write::Delete { cf, key } => {
                    let encoded = if *cf == Cf::Lock { key } else { key_of(key) };
                    self.last.insert(hash(encoded), self.previous.len())
                }
                engine::Write::DeleteRange { .. } => {
                    self.has_ranges = true;
                    None
                }
            };
            self.previous.push(previous);
        }
    }
}

fn hash(encoded: &[u8]) -> u64 {
    FixedState::default().hash_one(encoded)
}
