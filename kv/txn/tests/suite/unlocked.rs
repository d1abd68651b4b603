//! Deletes of neighbouring locks become ranges, which take no other lock with them.

use engine::{Batch, Cf, Direction, Range, Write};
use proptest::prelude::*;
use proto::txn::keys::encode_key;
use txn::join_unlocks;

use crate::store::Store;

fn locks(batch: &mut Batch, numbers: impl IntoIterator<Item = u32>, is_put: bool) {
    for key in numbers.into_iter().map(|it| encode_key(&it.to_be_bytes())) {
        if is_put {
            batch.put(Cf::Lock, key, "lock")
        } else {
            batch.delete(Cf::Lock, key)
        };
    }
}

/// Checks that the joined batch leaves the same locks as the batch does. Returns its numbers of ranges and of all writes.
fn join(stored: impl IntoIterator<Item = u32>, batch: Batch) -> (usize, usize) {
    let (stores, mut before) = ([Store::new(), Store::new()], Batch::new());
    locks(&mut before, stored, true);
    stores.iter().for_each(|it| it.apply(before.clone()));
    let joined = join_unlocks(batch.clone(), &*stores[0].view());
    let ranges = joined.writes().iter().filter(|it| matches!(it, Write::DeleteRange { .. }));
    let counts = (ranges.count(), joined.len());
    stores[0].apply(joined);
    stores[1].apply(batch);
    let [left, expected] = stores.map(|it| {
        Vec::from_iter(
            it.view().keys(Cf::Lock, Range::all(), Direction::Forward).map(Result::unwrap),
        )
    });
    assert_eq!(left, expected);
    counts
}

fn unlocking(numbers: impl IntoIterator<Item = u32>) -> Batch {
    let mut batch = Batch::new();
    locks(&mut batch, numbers, false);
    batch
}

#[test]
fn long_runs_become_ranges() {
    assert_eq!(join(0..3000, unlocking(100..2100)), (2, 2));
    assert_eq!(join(0..3000, unlocking((1000..1500).chain(0..500).chain(20..30))), (2, 12));
    assert_eq!(join(0..3000, unlocking(0..100)), (0, 100));
}

#[test]
fn another_lock_among_them_stays() {
    let even = || (0..400).step_by(2);
    assert_eq!(join(even().chain([399]), unlocking(even())), (1, 1));
    for other in [1, 201, 397] {
        assert_eq!(join(even().chain([other]), unlocking(even())), (0, 200));
    }
}

#[test]
fn a_lock_that_the_batch_writes_stays_or_goes_as_before() {
    for (number, ranges) in [(9, 1), (10, 0), (11, 0), (408, 0), (409, 1)] {
        let (even, mut put) = (|| (10..410).step_by(2), Batch::new());
        locks(&mut put, [number], true);
        assert_eq!(join(even(), put.clone().append(unlocking(even())).clone()).0, ranges);
        assert_eq!(join(even(), unlocking(even()).append(put).clone()).0, ranges);
    }
}

/// A range of them would count as a change of every raw key of the region.
#[test]
fn raw_keys_are_left_alone() {
    let mut batch = Batch::new();
    for number in 0..500_u32 {
        batch.delete(Cf::Lock, proto::keys::encode_key(&number.to_be_bytes()));
    }
    assert_eq!(join([], batch), (0, 500));
}

proptest! {
    #[test]
    fn random_batches_have_the_same_effect(
        stored in prop::collection::vec(0..2000_u32, 0..6),
        runs in prop::collection::vec((0..1500_u32, prop_oneof![1..3_u32, 300..600_u32], 1..3_usize, any::<bool>()), 1..6),
    ) {
        let mut batch = Batch::new();
        for (first, len, step, is_put) in runs {
            locks(&mut batch, (first..first + len).step_by(step), is_put && len < 3);
        }
        join(stored, batch);
    }
}
