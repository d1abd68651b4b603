//! Finds the writes of a batch on which a step depends: [`WrittenKeys`].
//!
//! A replica executes many steps into one batch. A step reads only its own keys, which few of the steps before it have written, if
//! any. A view with just those writes on top of the engine costs much less than one with the whole batch.

use std::iter::successors;

use crc32c::crc32c;
use engine::{Batch, Cf};
use foldhash::HashMap;
use proto::txn::keys::lookup_key;
use proto::txn::{Target, Write};

use crate::versions::key_of;

/// Maximum number of earlier writes for each key of a step. Copying all those of a hot key for each step would be quadratic.
const WRITES_PER_KEY: usize = 8;

/// The writes of a growing batch, by the user's key whose lock, record or value they change.
#[derive(Debug, Default)]
pub struct WrittenKeys {
    /// The position of the last write, by the hash of the encoded key.
    last: HashMap<u32, usize>,
    /// For each write, the position of the one before it with the same hash.
    previous: Vec<Option<usize>>,
    has_ranges: bool,
}

impl WrittenKeys {
    /// Returns the positions of a few writes, ascending, among which are all that can change the result of a step. `None` means
    /// that it needs the whole batch. Each call must pass the same batch, with any writes that were appended since.
    pub fn affecting(&mut self, batch: &Batch, step: &Write) -> Option<Vec<usize>> {
        if batch.is_empty() {
            return Some(Vec::new());
        }
        let Target::Keys(keys) = step.target() else { return None };
        self.catch_up(batch);
        let last = |key| self.last.get(&crc32c(&lookup_key(key))).copied();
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

    fn catch_up(&mut self, batch: &Batch) {
        let new = &batch.writes()[self.previous.len()..];
        self.last.reserve(new.len());
        for write in new {
            let previous = match write {
                engine::Write::Put { cf, key, .. } | engine::Write::Delete { cf, key } => {
                    let encoded = if *cf == Cf::Lock { key } else { key_of(key) };
                    self.last.insert(crc32c(encoded), self.previous.len())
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
