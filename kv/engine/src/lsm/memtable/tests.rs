//! The memtable against a sorted list, and readers beside a writer.

use std::collections::BTreeMap;

use super::super::frame::NODE_BYTES;
use super::*;
use crate::{Batch, Range};

fn plan(fill: impl FnOnce(&mut Batch)) -> Plan {
    let mut batch = Batch::new();
    fill(&mut batch);
    Plan::new(batch).unwrap()
}

fn random(state: &mut u64, limit: u64) -> u64 {
    *state = super::super::salt::mix(*state);
    *state % limit
}

fn key(state: &mut u64) -> Vec<u8> {
    let len = random(state, 4) as usize * 5 + random(state, 3) as usize;
    (0..len).map(|_| random(state, 3) as u8).collect()
}

/// All nodes, in the order of a walk.
fn walk(mut cursor: MemCursor) -> Vec<(Vec<u8>, u64, Option<Bytes>)> {
    let mut all = Vec::new();
    while cursor.is_valid() {
        all.push((cursor.key().to_vec(), cursor.seq(), cursor.value()));
        cursor.advance();
    }
    all
}

#[test]
fn a_table_is_a_sorted_list_of_versions() {
    for seed in 0..20 {
        let mut state = seed;
        let table = Arc::new(Memtable::new(1, 1 << 16));
        let mut model: BTreeMap<(Vec<u8>, u64), Option<Bytes>> = BTreeMap::new();
        for seq in 1..300 {
            let key = key(&mut state);
            let value = (random(&mut state, 4) > 0)
                .then(|| Bytes::from(vec![seq as u8; random(&mut state, 30) as usize]));
            let plan = plan(|batch| {
                match &value {
                    Some(value) => batch.put(Cf::Lock, key.clone(), value.clone()),
                    None => batch.delete(Cf::Lock, key.clone()),
                };
            });
            table.write().apply(&plan, seq);
            model.insert((key, u64::MAX - seq), value);
        }
        let wanted: Vec<_> = model
            .iter()
            .map(|((key, seq), value)| (key.clone(), u64::MAX - seq, value.clone()))
            .collect();
        assert_eq!(walk(MemCursor::forward(Arc::clone(&table), Cf::Lock, b"")), wanted);
        let mut back = walk(MemCursor::backward(Arc::clone(&table), Cf::Lock, None));
        back.reverse();
        assert_eq!(back, wanted);
        assert!(!MemCursor::forward(Arc::clone(&table), Cf::Default, b"").is_valid());
        for _ in 0..200 {
            let (key, seq) = (key(&mut state), random(&mut state, 310));
            let found = wanted.iter().find(|(other, at, _)| *other == key && *at <= seq);
            let found = found.map(|(_, at, value)| (*at, value.clone()));
            assert_eq!(table.get(Cf::Lock, &Probe::new(&key), seq), found, "seed {seed}");
            let from = walk(MemCursor::forward(Arc::clone(&table), Cf::Lock, &key));
            let first = wanted.iter().position(|(other, ..)| *other >= key).unwrap_or(wanted.len());
            assert_eq!(from, wanted[first..]);
            let mut to = walk(MemCursor::backward(Arc::clone(&table), Cf::Lock, Some(&key)));
            to.reverse();
            assert_eq!(to, wanted[..first]);
        }
        let counts = table.counts(Cf::Lock);
        assert_eq!(counts.puts + counts.deletes, 299);
        assert_eq!(table.last_seq(), 299);
    }
}

#[test]
fn the_filter_knows_every_key_and_few_others() {
    let table = Memtable::new(1, 1 << 20);
    for seq in 1..8_000_u64 {
        let plan = plan(|batch| {
            batch.put(Cf::Default, seq.to_be_bytes().to_vec(), "");
        });
        table.write().apply(&plan, seq);
    }
    let may_hold = |cf, key: u64| table.may_hold(cf, filter::hash(&key.to_be_bytes()));
    assert!((1..8_000).all(|key| may_hold(Cf::Default, key)));
    let wrong = (8_000..16_000).filter(|&key| may_hold(Cf::Default, key)).count();
    let others = (1..8_000).filter(|&key| may_hold(Cf::Lock, key)).count();
    assert!(wrong < 400 && others < 400, "{wrong} and {others} of 8000 are let through");
}

#[test]
fn values_of_all_sizes_come_back() {
    let table = Memtable::new(1, 1 << 16);
    let sizes = [0, 1, 7, 8, 9, 100, 4_095, 4_096, 500_000, 600_000, 2_000_000];
    for (seq, size) in (1..).zip(sizes) {
        let value: Vec<u8> = (0..size).map(|i| (i % 251) as u8).collect();
        let plan = plan(|batch| {
            batch.put(Cf::Default, vec![b'k'; size % 70_000 % 65_535], value.clone());
        });
        table.write().apply(&plan, seq);
        let probe = Probe::new(&vec![b'k'; size % 70_000 % 65_535]);
        assert_eq!(table.get(Cf::Default, &probe, seq), Some((seq, Some(value.into()))));
    }
    assert!(table.bytes() > 3_200_000);
}

#[test]
fn removed_ranges_are_kept_apart() {
    let table = Memtable::new(1, 1 << 16);
    let plan = plan(|batch| {
        batch.delete_range(Cf::Write, Range::new("a", "c")).put(Cf::Write, "b", "1");
    });
    table.write().apply(&plan, 5);
    assert_eq!(table.ranges(Cf::Write).newest(b"b", 5), 5);
    assert_eq!(table.ranges(Cf::Write).newest(b"b", 4), 0);
    assert_eq!(table.removals(), 1);
    assert!(table.ranges(Cf::Default).is_empty());
}

/// The size of a batch is limited by an estimate, so that it always finds room in the arena.
#[test]
fn a_record_takes_no_more_memory_than_estimated() {
    for len in [4, 8, 9, 100] {
        let table = Memtable::new(1, 1 << 16);
        let count = 50_000_u32;
        let plan = plan(|batch| {
            for number in 0..count {
                let key = number.to_be_bytes().into_iter().cycle().take(len);
                batch.put(Cf::Default, key.collect::<Vec<u8>>(), "v");
            }
        });
        table.write().apply(&plan, 1);
        // A record has 4 bytes on disk besides its key and value, and the last chunk is not full.
        let estimate = count as usize * (4 + len + 1 + NODE_BYTES) + (1 << 20);
        assert!(table.bytes() <= estimate, "{len}: {} of {estimate}", table.bytes());
    }
}

/// Each removal is copied with the next one, even if all are of one range: they count towards a full
/// table.
#[test]
fn removals_of_one_range_add_up() {
    let table = Memtable::new(1, 1 << 16);
    let plan = plan(|batch| {
        batch.delete_range(Cf::Default, Range::all());
    });
    (1..=50).for_each(|seq| table.write().apply(&plan, seq));
    assert_eq!(table.ranges(Cf::Default).len(), 1);
    assert_eq!(table.removals(), 50);
}

/// Readers see complete nodes in order, and never miss a published one.
#[test]
fn readers_beside_a_writer_see_all_that_was_published() {
    let table = Arc::new(Memtable::new(1, 1 << 16));
    let published = AtomicU64::new(0);
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _done = testkit::SetOnDrop(&done);
        for reader in 0..2_u64 {
            let (table, published, done) = (&table, &published, &done);
            scope.spawn(move || {
                let mut state = reader;
                while !done.load(Atomic::Acquire) {
                    let seq = published.load(Atomic::Acquire);
                    if seq == 0 {
                        continue;
                    }
                    let wanted = random(&mut state, seq) + 1;
                    let key = super::super::salt::mix(wanted).to_be_bytes();
                    let found = table.get(Cf::Default, &Probe::new(&key), seq);
                    let value = Bytes::copy_from_slice(&wanted.to_be_bytes());
                    assert_eq!(found, Some((wanted, Some(value))));
                    let mut cursor = MemCursor::forward(Arc::clone(table), Cf::Default, &key);
                    for _ in 0..10 {
                        let before = cursor.key().to_vec();
                        cursor.advance();
                        assert!(!cursor.is_valid() || cursor.key() > &before[..]);
                    }
                }
            });
        }
        for seq in 1..20_000_u64 {
            let plan = plan(|batch| {
                let key = super::super::salt::mix(seq).to_be_bytes().to_vec();
                batch.put(Cf::Default, key, seq.to_be_bytes().to_vec());
            });
            table.write().apply(&plan, seq);
            published.store(seq, Atomic::Release);
        }
        done.store(true, Atomic::Release);
    });
}

/// Most buckets of so small a table are shared by keys, versions and column families.
#[test]
fn shortcuts_find_what_the_list_finds() {
    let mut state = 1;
    for bytes in [0, 1 << 10, 1 << 14] {
        let table = Memtable::new(1, bytes);
        for seq in 1..2_000 {
            let mut draw = || {
                let cf = Cf::ALL[random(&mut state, Cf::ALL.len() as u64) as usize];
                (cf, vec![random(&mut state, 5) as u8], seq - random(&mut state, 8).min(seq))
            };
            let (cf, key, _) = draw();
            table.write().apply(&plan(|batch| _ = batch.put(cf, key, "value")), seq);
            let (cf, key, at) = draw();
            let (list, probe) = (&table.lists[cf.index()], Probe::new(&key));
            assert_eq!(table.seek(list, &probe, at), table.search(list, &probe, at), "at {seq}");
        }
    }
}
