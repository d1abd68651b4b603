//! Flushes and merges that fail: what goes on without them, and what they leave behind.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tinykv_engine::{Batch, Cf, Direction, Engine, Error, Range, ScrubPosition, lsm};
use wal::{Damage, ErrFs, Failure, Fault, Fs, FsOp, MemFs};

use super::store::{FOLDER, Opened, Options, maintain, noise, put, roomy, small, write};

/// Options with which nothing but full memtables makes a writer wait.
fn calm() -> Options {
    Options { level0_slow: 100, level0_stop: 100, ..roomy() }
}

fn tables(fs: &dyn Fs) -> Vec<PathBuf> {
    let names = fs.list(Path::new(FOLDER)).unwrap().into_iter();
    let is_table = |name: &PathBuf| name.extension().is_some_and(|e| e == "tab");
    names.filter(is_table).map(|name| Path::new(FOLDER).join(name)).collect()
}

fn flushes(engine: &dyn Engine) -> u64 {
    let extra = engine.stats().extra;
    extra.iter().find(|(name, _)| *name == "flushes").expect("a counter of this name").1
}

/// Adds a table to level 0, and merges nothing.
fn add_table(engine: &Opened, round: u32) {
    for key in 0..20 {
        write(engine, &put(format!("key {key:02}"), noise(round * 100 + key, 200)));
    }
    let before = flushes(engine);
    engine.rotate().unwrap();
    while flushes(engine) == before {
        engine.step().unwrap();
    }
}

/// Damages a table in its middle, which a merge has not read when it begins.
fn damage(fs: &MemFs, table: &Path) {
    let len = fs.open(table, wal::OpenMode::Read).unwrap().len().unwrap();
    assert!(Damage::FlipBit { offset: len / 2, bit: 3 }.apply(fs, table).unwrap());
}

/// A whole merge that fails fails again, and lets everything else go on.
#[test]
fn everything_can_be_merged_again_and_fails_again() {
    let fs = MemFs::new();
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
    add_table(&engine, 0);
    damage(&fs, &tables(&fs)[0]);
    for round in 0..3 {
        let error = engine.merge().unwrap_err();
        assert!(matches!(error, Error::Corrupt { .. }), "{error}");
        add_table(&engine, round);
    }
}

/// A block in the cache does not hide its damage from a scrub.
#[test]
fn a_scrub_finds_damage_behind_the_cache() {
    let fs = MemFs::new();
    let options = Options { cache_bytes: 1 << 20, ..calm() };
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, options).unwrap();
    add_table(&engine, 0);
    let scrub = || tinykv_engine::scrub(&engine, &ScrubPosition::default(), u64::MAX).unwrap();
    assert!(scrub().unreadable.is_empty());
    damage(&fs, &tables(&fs)[0]);
    let found = scrub().unreadable;
    assert!(!found.is_empty());
    assert!(found.iter().all(|it| matches!(it.error, Error::Corrupt { .. })), "{found:?}");
}

/// Replacing a damaged table's keys, as with a copy from another store, clears the damage: the table is dropped unread.
#[test]
fn a_damaged_table_goes_once_all_in_it_is_removed() {
    let fs = MemFs::new();
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
    add_table(&engine, 0);
    let table = tables(&fs).remove(0);
    damage(&fs, &table);
    let all = || {
        let view = engine.view().unwrap();
        let range = Range { start: Bytes::new(), end: None };
        view.iter(Cf::Default, range, Direction::Forward).collect::<Result<Vec<_>, _>>()
    };
    assert!(matches!(all(), Err(Error::Corrupt { .. })));
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::new("key", "kez")).put(Cf::Default, "key 07", "new");
    write(&engine, &batch);
    maintain(&engine).unwrap();
    assert!(!tables(&fs).contains(&table));
    assert_eq!(all().unwrap(), [("key 07".into(), "new".into())]);
}

/// Whichever block is damaged, replacing the lost ranges is enough, and the table's other keys stay.
#[test]
fn a_damaged_table_is_rewritten_once_its_lost_ranges_are_removed() {
    let pairs = |view: &dyn tinykv_engine::View| {
        view.iter(Cf::Default, Range::all(), Direction::Forward).collect::<Result<Vec<_>, _>>()
    };
    let mut losses = std::collections::BTreeSet::new();
    for percent in 0..100 {
        let fs = MemFs::new();
        let options = Options { block_bytes: 512, cache_bytes: 0, ..calm() };
        let open = || lsm::open(Arc::new(fs.clone()), FOLDER, options.clone()).unwrap();
        let engine = open();
        add_table(&engine, 0);
        if percent % 2 == 1 {
            engine.merge().unwrap();
        }
        let (view, table) = (engine.view().unwrap(), tables(&fs).remove(0));
        let whole = pairs(&*view).unwrap();
        let offset = fs.open(&table, wal::OpenMode::Read).unwrap().len().unwrap() * percent / 100;
        assert!(Damage::FlipBit { offset, bit: 3 }.apply(&fs, &table).unwrap());
        if pairs(&*view).is_ok() {
            // The end of a table is read only when it is opened.
            continue;
        }
        maintain(&engine).unwrap();
        let [(Cf::Default, lost)] = &engine.lost_ranges()[..] else { panic!("at {percent}%") };
        losses.insert(whole.iter().filter(|(key, _)| lost.contains(key)).count());
        let replace = |range: Range| {
            let mut batch = Batch::new();
            batch.delete_range(Cf::Default, range.clone());
            for (key, value) in whole.iter().filter(|(key, _)| range.contains(key)) {
                batch.put(Cf::Default, key.clone(), value.clone());
            }
            write(&engine, &batch);
            maintain(&engine).unwrap();
        };
        let rest = Range { start: [&lost.start[..], b"+"].concat().into(), end: lost.end.clone() };
        replace(Range::new(lost.start.clone(), rest.start.clone()));
        assert_eq!(engine.lost_ranges(), [(Cf::Default, rest.clone())]);
        replace(rest);
        assert_eq!(engine.lost_ranges(), []);
        assert!(pairs(&*view).is_err(), "an older view must not miss keys");
        drop(view);
        maintain(&engine).unwrap();
        assert!(!tables(&fs).contains(&table), "at {percent}%");
        drop(engine);
        assert_eq!(pairs(&*open().view().unwrap()).unwrap(), whole, "at {percent}%");
    }
    assert!(losses.first() < Some(&6) && losses.last() > Some(&6), "blocks and groups: {losses:?}");
}

/// A guess would have a store fetch a sound region, or the one that it has just fetched.
#[test]
fn a_scrub_reports_lost_keys_until_they_are_removed_without_waiting_for_a_merge() {
    let fs = MemFs::new();
    let options = Options { block_bytes: 512, cache_bytes: 0, ..calm() };
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, options).unwrap();
    add_table(&engine, 0);
    damage(&fs, &tables(&fs)[0]);
    let scrub = || {
        let (mut next, mut keys) = (Some(ScrubPosition::default()), Vec::new());
        while let Some(position) = next {
            let found = tinykv_engine::scrub(&engine, &position, 1000).unwrap();
            keys.extend(found.unreadable.into_iter().map(|it| it.key));
            next = found.next;
        }
        keys
    };
    let reported = scrub();
    let [(Cf::Default, lost)] = &engine.lost_ranges()[..] else {
        panic!("{reported:?} is a guess")
    };
    assert_eq!(reported, std::slice::from_ref(&lost.start));
    write(&engine, Batch::new().delete_range(Cf::Default, lost.clone()));
    assert_eq!(scrub(), Vec::<Bytes>::new());
}

/// A new table that cannot be opened because too many files are open is removed.
#[test]
fn a_table_that_cannot_be_opened_leaves_no_file() {
    let memory = MemFs::new();
    let fs = ErrFs::over_memory(memory.clone());
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
    write(&engine, &put("key", "value"));
    engine.rotate().unwrap();
    fs.inject(Fault::sticky(FsOp::Open, Failure::Io).at(".tab"));
    for _ in 0..3 {
        let error = maintain(&engine).unwrap_err();
        assert!(matches!(error, Error::Io { .. }), "{error}");
        assert!(tables(&memory).is_empty(), "nothing refers to it");
    }
    fs.heal();
    maintain(&engine).unwrap();
    assert_eq!(tables(&memory).len(), 1);
}

/// After a failed folder sync it is unknown which names are durable, and a retry would not tell.
#[test]
fn a_failed_sync_of_the_folder_is_not_tried_again() {
    for rotated in [false, true] {
        let fs = ErrFs::over_memory(MemFs::new());
        let engine = lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
        write(&engine, &put("key", noise(1, 40_000)));
        if rotated {
            // A table is written next, and otherwise a log is made ahead of time.
            engine.rotate().unwrap();
        }
        fs.inject(Fault::nth(FsOp::SyncDir, 0, Failure::Io));
        let error = maintain(&engine).unwrap_err();
        assert!(matches!(error, Error::Io { .. }), "{error}");
        let error = maintain(&engine).unwrap_err();
        assert!(matches!(error, Error::Poisoned(_)), "{error}");
    }
}

/// A writer that waits for a flush does not care how a merge went.
#[test]
fn a_failed_merge_fails_no_write() {
    let fs = MemFs::new();
    let engine = lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
    add_table(&engine, 0);
    add_table(&engine, 1);
    assert_eq!(tables(&fs).len(), 2);
    assert!(engine.step().unwrap(), "a merge is under way");
    damage(&fs, &tables(&fs)[0]);
    for round in 0..300 {
        write(&engine, &put(format!("more {}", round % 10), noise(round, 1_000)));
    }
    assert!(flushes(&engine) > 3, "the writers have waited for flushes");
    let error = maintain(&engine).unwrap_err();
    assert!(matches!(error, Error::Corrupt { .. }), "{error}");
}

/// A start takes no more space for its log than it needs where there is no more.
#[test]
fn a_folder_is_opened_on_a_disk_that_is_nearly_full() {
    let fs = MemFs::new();
    let options = Options { allocate_bytes: 1 << 20, ..small() };
    let start = || lsm::open(Arc::new(fs.clone()), FOLDER, options.clone());
    let engine = start().unwrap();
    write(&engine, &put("key", noise(1, 5_000)));
    drop(engine);
    fs.set_capacity(Some(fs.used() + 10_000));
    let engine = start().unwrap();
    let value = engine.get(Cf::Default, b"key").unwrap();
    assert_eq!(value.as_deref(), Some(&noise(1, 5_000)[..]));
    write(&engine, &put("another", "value"));
}

#[test]
fn a_start_needs_no_room_for_a_whole_step_of_the_log() {
    let fs = MemFs::new();
    fs.set_capacity(Some(256 << 10));
    let options = Options { allocate_bytes: 1 << 20, ..small() };
    write(&lsm::open(Arc::new(fs), FOLDER, options).unwrap(), &put("key", "value"));
}

/// The first log keeps its number from one attempt to the next.
#[test]
fn a_first_log_that_fails_twice_leaves_a_folder_that_opens() {
    let memory = MemFs::new();
    let fs = ErrFs::over_memory(memory.clone());
    let start = || lsm::open(Arc::new(fs.clone()), FOLDER, calm()).unwrap();
    write(&start(), &put("key", "value"));
    drop(start());
    memory.set_capacity(Some(0));
    let engine = start();
    memory.set_capacity(None);
    fs.inject(Fault::nth(FsOp::SyncDir, 1, Failure::NoSpace));
    fs.inject(Fault { skip: 1, ..Fault::sticky(FsOp::Create, Failure::NoSpace).at(".log") });
    let error = engine.write(put("a", "b"), tinykv_engine::Durability::Always).unwrap_err();
    assert!(matches!(error, Error::DiskFull { .. }), "{error}");
    drop(engine);
    fs.heal();
    assert!(start().get(Cf::Default, b"key").unwrap().is_some());
}
