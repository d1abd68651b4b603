//! Tests of index internals: splits, dropped versions, frozen pages.

use std::collections::BTreeMap;

use super::*;

fn key(i: u64) -> Vec<u8> {
    format!("key{i:06}").into_bytes()
}

fn put(index: &Index<u64>, keys: &[Vec<u8>], value: Option<u64>) {
    let mut keys = keys.to_vec();
    keys.sort();
    keys.dedup();
    let changes: Vec<Change<'_, u64>> = keys.iter().map(|key| Change { key, value }).collect();
    let seq = index.visible() + 1;
    let mut writer = index.write();
    writer.apply(Cf::Default, &changes, seq, |_, _, _| {});
    writer.publish(seq);
}

fn all(index: &Index<u64>, seq: u64, way: Direction) -> Vec<(Vec<u8>, u64)> {
    let mut cursor = index.cursor(Cf::Default, seq, Range::all(), way);
    std::iter::from_fn(|| cursor.next(|key, _, value| (key.to_vec(), *value))).collect()
}

/// A small generator: the tests need spread, not quality.
fn random(state: &mut u64) -> u64 {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    *state >> 33
}

#[test]
fn agrees_with_a_map_through_splits_removals_and_views() {
    for seed in 0..4 {
        let mut state = seed;
        let index = Arc::new(Index::new());
        let mut model = BTreeMap::new();
        let mut views = Vec::new();
        for round in 0..1500 {
            let count = 1 + random(&mut state) % 40;
            let span = if seed % 2 == 0 { 20_000 } else { 300 };
            let keys: Vec<_> = (0..count).map(|_| key(random(&mut state) % span)).collect();
            let value = (!random(&mut state).is_multiple_of(3)).then_some(round);
            put(&index, &keys, value);
            for key in keys {
                match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
            }
            if round % 97 == 0 {
                views.push((index.view(), model.clone()));
            }
            if views.len() > 5 {
                views.remove((random(&mut state) % 5) as usize);
            }
        }
        let (keys, mut found) =
            (Vec::from_iter((0..1000).map(|it| key(it * 7919 % 20_000))), Vec::new());
        let borrowed = Vec::from_iter(keys.iter().map(Vec::as_slice));
        index.prefetch(Cf::Default, &borrowed);
        index.get_each(Cf::Default, &borrowed, |at, value| found.push((at, value)));
        assert!(keys.iter().map(|it| model.get(it).copied()).enumerate().eq(found), "seed {seed}");
        views.push((index.view(), model));
        for (view, model) in &views {
            let forward: Vec<_> = model.iter().map(|(k, v)| (k.clone(), *v)).collect();
            assert_eq!(all(&index, view.seq, Direction::Forward), forward, "seed {seed}");
            let backward: Vec<_> = forward.into_iter().rev().collect();
            assert_eq!(all(&index, view.seq, Direction::Backward), backward, "seed {seed}");
            for i in 0..300 {
                let found = index.get_at(Cf::Default, &key(i), view.seq).map(|(_, value)| value);
                assert_eq!(found, model.get(&key(i)).copied(), "seed {seed}");
            }
        }
    }
}

#[test]
fn ascending_keys_fill_leaves() {
    let index = Index::new();
    for i in 0..100_000 {
        put(&index, &[key(i)], Some(i));
    }
    let root = index.tree(Cf::Default).root();
    let leaves: usize = (0..root.len()).map(|i| root.child(i).page.load().len()).sum();
    let full = 100_000 / leaf::LEAF_KEYS_MAX;
    assert!(leaves < full * 16 / 15, "{leaves} leaves for what fits into {full}");
}

#[test]
fn a_hot_key_keeps_only_the_versions_that_views_need() {
    let index = Arc::new(Index::new());
    put(&index, &[key(1)], Some(0));
    let view = index.view();
    for i in 1..1000 {
        put(&index, &[key(1)], Some(i));
    }
    let count = || index.tree(Cf::Default).with_leaf(&key(1), |leaf| leaf.history(&key(1)).count());
    assert_eq!(count(), 3, "one for the view, the visible one, and the one before it");
    assert_eq!(index.get_at(Cf::Default, &key(1), view.seq), Some((1, 0)));
    drop(view);
    put(&index, &[key(1)], Some(1000));
    assert_eq!(count(), 2);
}

#[test]
fn a_removed_key_leaves_nothing_behind() {
    let index = Index::new();
    let keys: Vec<_> = (0..1000).map(key).collect();
    put(&index, &keys, Some(1));
    put(&index, &keys, None);
    put(&index, &[key(0)], Some(2));
    put(&index, &keys[1..], None);
    let versions = |i| index.tree(Cf::Default).with_leaf(&key(i), |leaf| leaf.search(&key(i)));
    assert!(versions(0).is_ok());
    assert!((1..1000).all(|i| versions(i).is_err()));
}

#[test]
fn a_range_is_removed_across_leaves_and_counts_its_keys() {
    let index = Arc::new(Index::new());
    let keys: Vec<_> = (0..1000).map(key).collect();
    put(&index, &keys, Some(1));
    let before = index.view();
    let mut removed = 0;
    let mut writer = index.write();
    let range = Range::new(key(100), key(900));
    writer.delete_range(Cf::Default, &range, 2, |_, before, _| {
        removed += usize::from(before.is_some());
    });
    writer.publish(2);
    assert_eq!(removed, 800);
    assert_eq!(all(&index, 2, Direction::Forward).len(), 200);
    assert_eq!(all(&index, before.seq, Direction::Forward).len(), 1000);
}

#[test]
fn a_relocated_version_keeps_its_place_in_time() {
    let index = Arc::new(Index::new());
    put(&index, &[key(1)], Some(10));
    let view = index.view();
    put(&index, &[key(1)], Some(20));
    let k = key(1);
    let mut results = Vec::new();
    for (seq, from, to) in [(1, 10, 11), (1, 10, 12), (2, 20, 21), (2, 20, 22)] {
        let moves = [Move { key: &k, seq, from, to }];
        index.write().relocate(Cf::Default, &moves, |_, newest| results.push(newest));
    }
    assert_eq!(results, [false, false, true, false], "only the newest version counts as live");
    assert_eq!(index.get_at(Cf::Default, &k, view.seq), Some((1, 11)));
    assert_eq!(index.get(Cf::Default, &k), Some((2, 21)));
}

#[test]
fn a_key_never_vanishes_while_its_leaf_is_split() {
    let index = Arc::new(Index::new());
    put(&index, &[key(5000)], Some(0));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for i in 0..10_000 {
                put(&index, &[key(i * 7919 % 10_007), key(5000)], Some(i));
            }
        });
        let mut last = 0;
        while !writer.is_finished() {
            let (_, value) = index.get(Cf::Default, &key(5000)).expect("the key is always there");
            assert!(value >= last, "a read went back in time");
            last = value;
        }
    });
}

#[test]
fn more_views_than_a_block_holds() {
    let index = Arc::new(Index::new());
    let mut views = Vec::new();
    for i in 0..200 {
        put(&index, &[key(0)], Some(i));
        views.push(index.view());
    }
    for (i, view) in views.iter().enumerate() {
        let found = index.get_at(Cf::Default, &key(0), view.seq).map(|(_, value)| value);
        assert_eq!(found, Some(i as u64));
    }
    drop(views);
    assert_eq!(index.horizon().oldest(), index.visible());
}

#[test]
fn a_version_is_needed_by_the_first_reader_at_or_after_it() {
    let horizon = Horizon::at(10);
    let mut needed = horizon.needed();
    assert_eq!([12, 9, 8].map(|seq| needed.is_needed(seq)), [true, true, false]);
}

#[test]
fn a_search_agrees_with_a_sorted_list() {
    let mut state = 7;
    for round in 0..300 {
        let prefix = &b"a common part"[..round % 14];
        let random_key = |state: &mut u64| {
            let len = random(state) % 7;
            let tail = (0..len).map(|_| [0, 1, b'a', 255][(random(state) % 4) as usize]);
            prefix.iter().copied().chain(tail).collect::<Vec<u8>>()
        };
        let mut sorted: Vec<_> =
            (0..random(&mut state) % 60).map(|_| random_key(&mut state)).collect();
        sorted.extend((round % 3 == 0).then(Vec::new));
        sorted.sort();
        sorted.dedup();
        let mut builder = keys::KeysBuilder::with_capacity(0, 0);
        sorted.iter().for_each(|key| builder.push(key));
        let keys = builder.finish();
        for _ in 0..100 {
            let mut key = random_key(&mut state);
            if random(&mut state).is_multiple_of(4) {
                key = key[..(random(&mut state) as usize) % (key.len() + 1)].to_vec();
            }
            assert_eq!(keys.search(&key), sorted.binary_search(&key), "{key:?} in {sorted:?}");
        }
        assert!(sorted.iter().enumerate().all(|(i, key)| keys.get(i) == key));
    }
}

#[test]
fn a_queue_leaves_no_leaves_behind() {
    let index = Arc::new(Index::new());
    let leaves = || {
        let root = index.tree(Cf::Default).root();
        (0..root.len()).map(|chunk| root.child(chunk).page.load().len()).sum::<usize>()
    };
    let keys: Vec<_> = (0..40_000).map(key).collect();
    keys.chunks(100).for_each(|keys| put(&index, keys, Some(1)));
    let (early, late) = keys.split_at(20_000);
    let view = index.view();
    early.chunks(100).for_each(|keys| put(&index, keys, None));
    assert_eq!(all(&index, view.seq, Direction::Forward).len(), keys.len());
    drop(view);
    late.chunks(7).for_each(|keys| put(&index, keys, None));
    assert!(leaves() <= 3, "{} leaves are left", leaves());

    put(&index, &keys, Some(2));
    assert_eq!(all(&index, index.visible(), Direction::Backward).len(), keys.len());
}

/// Returns the number of recent changes in the leaf of a key.
fn recent<V: Clone>(index: &Index<V>, key: &[u8]) -> usize {
    index.tree(Cf::Default).with_leaf(key, |leaf| leaf.recent().len())
}

#[test]
fn a_leaf_is_copied_once_in_nine_writes() {
    let index = Index::new();
    put(&index, &(0..30).map(|i| key(2 * i)).collect::<Vec<_>>(), Some(0));
    let after_write = |i| {
        put(&index, &[key(i)], Some(i));
        recent(&index, &key(i))
    };
    assert_eq!((0..11).map(after_write).collect::<Vec<_>>(), [1, 2, 3, 4, 5, 6, 7, 8, 0, 1, 2]);
}

#[test]
fn values_that_own_memory_do_not_pile_up() {
    let (index, value) = (Index::new(), Arc::new(()));
    let keys: Vec<_> = (0..30).map(key).collect();
    for (seq, count) in (1..).zip([30, 1, 1, 1, 1, 1]) {
        let change = |key| Change { key, value: Some(Arc::clone(&value)) };
        let changes: Vec<_> = keys[..count].iter().map(|key| change(key)).collect();
        let mut writer = index.write();
        writer.apply(Cf::Default, &changes, seq, |_, _, _| {});
        writer.publish(seq);
    }
    assert_eq!(Arc::strong_count(&value), 1 + 30 + 1);
}

/// Changes one key or a few, in any of the ways there are. Checks the effects against the model.
fn change_little(index: &Index<u64>, model: &mut BTreeMap<Vec<u8>, u64>, state: &mut u64) {
    let (seq, number, mut writer) = (index.visible() + 1, random(state) % 200, index.write());
    let (key, kind) = (key(number), random(state) % 40);
    if kind == 0 {
        let range = Range::new(key.clone(), self::key(number + 3));
        writer.delete_range(Cf::Default, &range, seq, |key, before, _| {
            assert_eq!(model.remove(key).as_ref(), before);
        });
        assert!(!model.keys().any(|key| range.contains(key)));
    }
    if let (1, Some((written, from))) = (kind, index.get(Cf::Default, &key)) {
        let moves = [Move { key: &key, seq: written, from, to: from }];
        writer.relocate(Cf::Default, &moves, |_, is_newest| assert!(is_newest));
    }
    let value = (kind < 28).then_some(seq);
    writer.apply(Cf::Default, &[Change { key: &key, value }], seq, |key, before, _| {
        let old = model.remove(key);
        model.extend(value.map(|value| (key.to_vec(), value)));
        assert_eq!(old.as_ref(), before);
    });
    writer.publish(seq);
}

#[test]
fn views_of_every_age_see_recent_changes_in_their_place() {
    let (index, mut state, mut model) = (Arc::new(Index::new()), 1, BTreeMap::new());
    let (mut views, mut appended) = (std::collections::VecDeque::new(), 0);
    for round in 0..5000 {
        change_little(&index, &mut model, &mut state);
        views.push_front((index.view(), model.clone()));
        views.truncate(1 + round % 30);
        let (view, model) = &views[random(&mut state) as usize % views.len()];
        let first = random(&mut state) % 200;
        let (start, end) = (key(first), key(first + random(&mut state) % 60));
        appended += usize::from(recent(&index, &start) > 0);
        let found = index.get_at(Cf::Default, &start, view.seq).map(|(_, value)| value);
        assert_eq!(found.as_ref(), model.get(&start), "round {round}");
        let range = model.range(start.clone()..end.clone());
        let mut expected: Vec<_> = range.map(|(key, value)| (key.clone(), *value)).collect();
        for way in [Direction::Forward, Direction::Backward] {
            let mut cursor = index.cursor_within(Cf::Default, view.seq, &start[..]..&end, way);
            let found = std::iter::from_fn(|| cursor.next(|key, _, value| (key.to_vec(), *value)));
            assert_eq!(found.collect::<Vec<_>>(), expected, "round {round}, {way:?}");
            expected.reverse();
        }
    }
    assert!(appended > 2500, "{appended} reads began in a leaf with recent changes");
}

fn leaves(index: &Index<u64>) -> Vec<Arc<leaf::Leaf<u64>>> {
    let root = index.tree(Cf::Default).root();
    let pages = (0..root.len()).map(|at| root.child(at).page.load_full());
    pages.flat_map(|page| (0..page.len()).map(move |at| page.child(at).load_full())).collect()
}

#[test]
fn a_range_delete_copies_only_the_leaves_at_its_ends() {
    let index = Index::new();
    put(&index, &(0..2000).map(key).collect::<Vec<_>>(), Some(1));
    let (before, mut writer) = (leaves(&index), index.write());
    writer.delete_range(Cf::Default, &Range::new(key(5), key(1995)), 2, |_, _, _| {});
    assert_eq!(index.get(Cf::Default, &key(1000)), Some((1, 1)), "it is not published yet");
    writer.publish(2);
    assert_eq!(index.get(Cf::Default, &key(1000)), None);
    let copied = before.iter().zip(leaves(&index)).filter(|(old, new)| !Arc::ptr_eq(old, new));
    assert_eq!(copied.count(), 2);
    (0..3).for_each(|_| put(&index, &[], None));
    assert_eq!(leaves(&index).len(), 2, "the others are purged");
}

#[test]
fn a_drained_leaf_is_not_copied_and_no_other_key_is_lost() {
    let index = Arc::new(Index::new());
    let mut keys: Vec<_> = (0..2000).map(|it| key(2 * it)).collect();
    put(&index, &keys, Some(1));
    put(&index, &[key(1001)], Some(2));
    let (before, view) = (leaves(&index), index.view());
    keys[10] = key(21);
    put(&index, &keys, None);
    let after = leaves(&index);
    let copied = before.iter().filter(|old| !after.iter().any(|new| Arc::ptr_eq(old, new)));
    assert_eq!(all(&index, index.visible(), Direction::Forward), [(key(20), 1), (key(1001), 2)]);
    assert_eq!((copied.count(), all(&index, view.seq, Direction::Forward).len()), (2, 2001));
    drop(view);
    (0..3).for_each(|_| put(&index, &[], None));
    assert_eq!(leaves(&index).len(), 2, "the others are purged");
}

#[test]
fn adjacent_cleared_leaves_are_purged_without_their_neighbours() {
    let keys: Vec<_> = (0..16_000).map(key).collect();
    for removed in [0..800, 400..1200, 4000..12_000, 15_200..16_000, 0..16_000] {
        let index = Index::new();
        keys.chunks(400).for_each(|keys| put(&index, keys, Some(1)));
        put(&index, &keys[removed.clone()], None);
        // In a long range, this key is in a leaf that still waits for its purge.
        let revived = removed.end - 100;
        put(&index, &keys[revived..=revived], Some(1));
        (0..20).for_each(|_| put(&index, &[], None));
        let stays = |at: &usize| !removed.contains(at) || *at == revived;
        for (at, key) in keys.iter().enumerate() {
            assert_eq!(index.get(Cf::Default, key).is_some(), stays(&at), "{at} of {removed:?}");
        }
        let stored: usize = leaves(&index).iter().map(|it| it.len() + it.recent().len()).sum();
        assert_eq!(stored, (0..keys.len()).filter(stays).count(), "{removed:?}");
    }
}

/// A leaf with recent keys may be split by the very write that removes them all.
#[test]
fn both_halves_of_a_leaf_of_tombstones_are_purged() {
    let (index, mut state) = (Index::new(), 3);
    let keys: Vec<_> = (0..3000).map(|_| key(random(&mut state) % 100_000)).collect();
    keys.chunks(1).for_each(|key| put(&index, key, Some(1)));
    put(&index, &keys, None);
    (0..10).for_each(|_| put(&index, &[], None));
    assert_eq!(leaves(&index).iter().map(|leaf| leaf.len()).sum::<usize>(), 0);
}

#[test]
fn views_agree_with_a_map_through_long_range_deletes() {
    let (index, mut state, mut model) = (Arc::new(Index::new()), 5, BTreeMap::<Vec<u8>, _>::new());
    let mut views = std::collections::VecDeque::new();
    for round in 0..600 {
        let (seq, mut writer) = (index.visible() + 1, index.write());
        for _ in 0..(random(&mut state) % 8).saturating_sub(5) {
            let first = random(&mut state) % 2000;
            let range = Range::new(key(first), key(first + 1 + random(&mut state) % 500));
            writer.delete_range(Cf::Default, &range, seq, |key, before, _| {
                assert_eq!(model.remove(key).as_ref(), before);
            });
            assert!(!model.keys().any(|key| range.contains(key)), "round {round}");
        }
        let spread = 10 + random(&mut state) % 100;
        let keys: Vec<_> =
            (0..2000).filter(|_| random(&mut state).is_multiple_of(spread)).map(key).collect();
        let changes: Vec<_> = keys.iter().map(|key| Change { key, value: Some(seq) }).collect();
        writer.apply(Cf::Default, &changes, seq, |key, before, _| {
            assert_eq!(model.insert(key.to_vec(), seq).as_ref(), before, "round {round}");
        });
        writer.publish(seq);
        views.push_front((index.view(), model.clone()));
        views.truncate(1 + round % 7);
        for (view, model) in [&views[0], &views[views.len() - 1]] {
            assert!(
                all(&index, view.seq, Direction::Forward) == Vec::from_iter(model.clone()),
                "round {round}"
            );
            for key in (0..40).map(|_| key(random(&mut state) % 2000)) {
                let found = index.get_at(Cf::Default, &key, view.seq).map(|(_, value)| value);
                assert_eq!(found.as_ref(), model.get(&key), "round {round}");
            }
        }
    }
}
