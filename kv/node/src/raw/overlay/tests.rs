//! Reads through an overlay, against an engine that has its writes.

use engine::{Durability, Memory};
use proptest::prelude::*;
use proto::txn::{CommitMode, Mutation, Op, Prewrite, Timestamp, Write as Step};

use super::*;

/// Keys with common prefixes of several lengths, and endings that differ in their zeros.
fn key() -> impl Strategy<Value = Bytes> {
    let prefix = prop_oneof![20 => Just(70), 2 => Just(30), 1 => 0..3_usize];
    let ending = prop::collection::vec(prop::sample::select(vec![0, 1, b'p', 255]), 0..5);
    (prefix, ending).prop_map(|(len, ending)| [vec![b'p'; len], ending].concat().into())
}

fn write() -> impl Strategy<Value = Batch> {
    (0..100_u8, key(), key()).prop_map(|(kind, key, other)| {
        let mut batch = Batch::new();
        match kind {
            0..3 => batch.delete_range(Cf::Default, Range::new(key, other)),
            3..30 => batch.delete(Cf::Default, key),
            _ => batch.put(Cf::Default, key, other),
        };
        batch
    })
}

#[test]
fn a_pop_begins_behind_the_keys_that_earlier_ones_have_removed() {
    let (below, mut stored) = (Memory::new(), Batch::new());
    for key in 0..200_u8 {
        stored.put(Cf::Write, vec![key], "stored");
    }
    below.write(stored, Durability::Never).unwrap();
    let (mut overlay, all) = (Overlay::new(&below), Range::new(vec![0], vec![255]));
    for (direction, keys) in [(Direction::Forward, 0..50), (Direction::Backward, 150..200)] {
        let is_forward = direction == Direction::Forward;
        let mut keys: Vec<u8> = keys.collect();
        keys.sort_by_key(|key| if is_forward { *key } else { !key });
        for key in keys {
            let first = overlay.first(Cf::Write, &all.start[..]..&[255], direction).unwrap();
            assert_eq!(first.unwrap().0, [key][..]);
            overlay.batch.delete(Cf::Write, vec![key]);
        }
        let (rest, _) = overlay.index().hidden.narrow(Cf::Write, &all, direction);
        let expected = if is_forward { (48, 255) } else { (0, 151) };
        assert_eq!(rest, Range::new(vec![expected.0], vec![expected.1]));
    }
    overlay.batch.put(Cf::Write, vec![7], "again");
    let first = overlay.first(Cf::Write, &[0][..]..&[255], Direction::Forward).unwrap();
    assert_eq!(first, Some((vec![7].into(), "again".into())));
}

fn walked(view: &dyn View, walk: Walk, next: Next) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut pairs = Vec::new();
    let mut visit = |key: &[u8], value: &[u8]| {
        pairs.push((key.to_vec(), value.to_vec()));
        next
    };
    assert!(view.walk(walk, &mut Visitor::new(&mut visit)).unwrap());
    pairs
}

/// A follower executes the steps of a garbage collection in one batch.
#[test]
fn a_walk_over_prefixes_reads_no_stored_values() {
    let fs = Arc::new(wal::MemFs::new());
    let below = engine::bitcask::open(fs, "/data", Default::default()).unwrap();
    let mut stored = Batch::new();
    (0..3_u8).for_each(|key| _ = stored.put(Cf::Write, vec![key], vec![key; 100]));
    below.write(stored, Durability::Never).unwrap();
    let mut overlay = Overlay::new(&below);
    overlay.batch.delete(Cf::Write, vec![1]);
    let mut walk = Walk::new(Cf::Write, Range::all(), Direction::Forward);
    walk.needs_prefixes_only = true;
    let pairs = walked(&overlay.overlaid().unwrap(), walk, Next::Pair);
    assert_eq!(pairs, [(vec![0], vec![0; 10]), (vec![2], vec![2; 10])]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn reads_see_the_batch_as_if_it_were_written(
        stored in prop::collection::vec(write(), 0..100),
        steps in prop::collection::vec((write(), key(), key()), 0..300),
    ) {
        let (below, written) = (Memory::new(), Memory::new());
        for batch in stored {
            below.write(batch.clone(), Durability::Never).unwrap();
            written.write(batch, Durability::Never).unwrap();
        }
        let mut overlay = Overlay::new(&below);
        for (batch, start, end) in steps {
            overlay.batch.append(batch.clone());
            written.write(batch, Durability::Never).unwrap();
            let view = written.view().unwrap();
            let found = overlay.get(Cf::Default, &start).unwrap();
            prop_assert_eq!(found, Engine::get(&written, Cf::Default, &start).unwrap());
            for direction in [Direction::Forward, Direction::Backward] {
                let pairs = |view: &dyn View| {
                    let pairs = view.iter(Cf::Default, Range::new(start.clone(), end.clone()), direction);
                    pairs.map(Result::unwrap).collect::<Vec<_>>()
                };
                let (expected, keys) = (pairs(&*view), &start[..]..&end[..]);
                let first = overlay.first(Cf::Default, keys, direction).unwrap();
                prop_assert_eq!(first.as_ref(), expected.first());
                prop_assert_eq!(overlay.with_view(pairs).unwrap(), expected);
                let walk = Walk::new(Cf::Default, Range::new(start.clone(), end.clone()), direction);
                for next in [Next::Pair, Next::Prefix(71), Next::Stop] {
                    let walked = |view: &dyn View| walked(view, walk.clone(), next);
                    prop_assert_eq!(overlay.with_view(walked).unwrap(), walked(&*view));
                }
            }
        }
    }
}

/// Looking at each range for each key would not end in the time that a test has.
#[test]
fn a_key_is_found_among_many_removed_ranges() {
    let (below, key) = (Memory::new(), |it: u32| Bytes::from(it.to_be_bytes().to_vec()));
    let mut overlay = Overlay::new(&below);
    (0..2).for_each(|it| _ = overlay.batch.put(Cf::Default, key(it), "v"));
    for at in 0..100_000 {
        overlay.batch.delete_range(Cf::Default, Range::new(key(2 * at + 1), key(2 * at + 2)));
        assert_eq!(overlay.get(Cf::Default, &key(at % 2)).unwrap().is_some(), at % 2 == 0);
    }
}

/// Steps of a few transactions. Some keys are hot, and some values are too long for a lock.
fn step() -> impl Strategy<Value = Step> {
    let key = prop_oneof![0..2_u8, 0..60_u8].prop_map(|it| Bytes::from(vec![b'k', it]));
    let keys = prop_oneof![9 => 1..3_usize, 1 => 16..24_usize]
        .prop_flat_map(move |count| prop::collection::vec(key.clone(), count));
    (0..100_u8, 1..12_u64, keys).prop_map(|(kind, number, keys)| {
        let (start_ts, commit_ts) = (Timestamp(2 * number), Timestamp(2 * number + 2));
        let value = Bytes::from(vec![kind; if kind % 4 == 0 { 300 } else { 3 }]);
        let op = if kind % 3 == 0 { Op::Insert(value) } else { Op::Put(value) };
        let mutation = |key: &Bytes| Mutation {
            key: key.clone(),
            op: op.clone(),
            is_locked: false,
            assertion: None,
        };
        let (mutations, primary) = (keys.iter().map(mutation).collect(), keys[0].clone());
        let prewrite = Prewrite { mutations, primary, start_ts, ..Prewrite::default() };
        let (start, end) = (keys[0].clone(), None);
        match kind {
            0 => Step::DestroyRange { start, end },
            1..4 => Step::CollectGarbage { start, end, limit: 9, safe_point: start_ts },
            4..30 => Prewrite { mode: CommitMode::OnePhase, ..prewrite }.into(),
            30..55 => prewrite.into(),
            55..80 => Step::Commit { keys, start_ts, commit_ts },
            _ => Step::Rollback { keys, start_ts },
        }
    })
}

proptest! {
    #[test]
    fn a_step_has_the_same_result_as_if_the_batch_were_written(
        groups in prop::collection::vec(prop::collection::vec(step(), 1..60), 2),
    ) {
        let (below, written) = (Memory::new(), Memory::new());
        for steps in groups {
            let mut overlay = Overlay::new(&below);
            for write in steps {
                let command = txn::Command { write, max_read_ts: Some(Timestamp(1)) };
                let executed = txn::execute_on(overlay.view_for(&command.write).unwrap(), &command);
                let expected = txn::execute(&*written.view().unwrap(), &command).unwrap();
                prop_assert_eq!(&executed.unwrap(), &expected);
                overlay.batch.append(expected.batch.clone());
                written.write(expected.batch, Durability::Never).unwrap();
            }
            below.write(overlay.batch, Durability::Never).unwrap();
        }
    }
}
