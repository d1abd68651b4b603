//! Removes many neighbouring locks as one range: [`join_unlocks`].
//!
//! The end of a large transaction deletes a lock for each key. An engine has to write each tombstone, and to keep, sort and copy it
//! for as long as the lock may be in one of its files.

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Next, Range, View, Visitor, Walk, Write};

use crate::keys::all_keys;

/// Minimum and maximum number of locks in a range. One lock that stays among them prevents it.
const LOCKS_MIN: usize = 128;
const LOCKS_MAX: usize = 1024;

/// Returns a batch with the same effect on the state of `view`, in which runs of deleted locks are ranges. Nobody else may write
/// between the batch's first and last key until it is applied.
///
/// An engine whose keys are on the disk gets none, since its reads would have to consider each range.
#[must_use]
pub fn join_unlocks(batch: Batch, view: &dyn View) -> Batch {
    if batch.len() < LOCKS_MIN || !view.has_keys_in_memory() {
        return batch;
    }
    let (mut deleted, mut put, all) = (Vec::new(), Vec::new(), all_keys());
    for (position, write) in batch.writes().iter().enumerate() {
        match write {
            Write::Delete { cf: Cf::Lock, key } if all.contains(key) => {
                deleted.push((position, key))
            }
            Write::Put { cf: Cf::Lock, key, .. } => put.push(key),
            _ => {}
        }
    }
    let runs = deleted.chunk_by(|one, next| one.1 < next.1).flat_map(|run| run.chunks(LOCKS_MAX));
    let mut runs = runs.filter(|run| run.len() >= LOCKS_MIN).peekable();
    if runs.peek().is_some() {
        put.sort();
    }
    let (mut joined, mut is_joined) = (Batch::new(), Vec::new());
    for run in runs {
        let (first, last) = (run[0].1, run[run.len() - 1].1);
        let range = Range::new(first.to_vec(), [last, &[0][..]].concat());
        let next_put = put.get(put.partition_point(|key| *key < first));
        if next_put.is_none_or(|key| *key > last) && has_only(view, &range, run) {
            joined.delete_range(Cf::Lock, range);
            is_joined.resize(batch.len(), false);
            run.iter().for_each(|(position, _)| is_joined[*position] = true);
        }
    }
    if joined.is_empty() {
        return batch;
    }
    joined.reserve(batch.len());
    joined.extend(batch.into_iter().zip(is_joined).filter(|it| !it.1).map(|it| it.0));
    joined
}

/// Whether every stored lock in a range is among some ascending keys.
fn has_only(view: &dyn View, range: &Range, keys: &[(usize, &Bytes)]) -> bool {
    let mut keys = keys.iter();
    let mut visit = |stored: &[u8], _: &[u8]| match keys.any(|(_, key)| key[..] == *stored) {
        true => Next::Pair,
        false => Next::Stop,
    };
    let (mut walk, mut visitor) =
        (Walk::new(Cf::Lock, range.clone(), Direction::Forward), Visitor::new(&mut visit));
    (walk.may_block, walk.needs_prefixes_only) = (false, true);
    matches!(view.walk(walk, &mut visitor), Ok(true)) && !visitor.has_stopped()
}
