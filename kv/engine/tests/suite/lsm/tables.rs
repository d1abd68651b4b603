//! Tables and levels: what is there at last, what goes, and what needs no disk.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tinykv_engine::lsm;
use tinykv_engine::{
    Batch, Cf, Direction, Durability, Engine, Error, Lookup, Range, Severity, View, bitcask,
};
use wal::{Fs, MemFs, OpenMode};

use super::store::{
    FOLDER, Opened, Options, delete, maintain, noise, open, put, roomy, setting, small, write,
};

fn shared(fs: &MemFs) -> Arc<dyn Fs> {
    Arc::new(fs.clone())
}

/// A counter of an engine, by its name.
fn counter(engine: &dyn Engine, name: &str) -> u64 {
    let extra = engine.stats().extra;
    extra.iter().find(|(other, _)| *other == name).expect("a counter of this name").1
}

fn random(state: &mut u64, limit: u64) -> u64 {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) % limit
}

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// Checks a view against all keys, and some ranges both ways.
fn check(view: &dyn View, model: &Model, state: &mut u64, what: &str) {
    let pairs = |range: Range, direction| -> Vec<(Vec<u8>, Vec<u8>)> {
        let iter = view.iter(Cf::Default, range, direction);
        iter.map(|pair| pair.map(|(k, v)| (k.to_vec(), v.to_vec())).unwrap()).collect()
    };
    let all: Vec<_> = model.iter().map(|(k, v)| (k.clone(), v.clone())).collect();
    assert_eq!(pairs(Range::all(), Direction::Forward), all, "{what}");
    for _ in 0..20 {
        let (a, b) = (key(random(state, 2_000)), key(random(state, 2_000)));
        let range = Range::new(a.clone().min(b.clone()), a.max(b));
        let mut wanted: Vec<_> =
            all.iter().filter(|(key, _)| range.contains(key)).cloned().collect();
        assert_eq!(pairs(range.clone(), Direction::Forward), wanted, "{what}: {range:?}");
        wanted.reverse();
        assert_eq!(pairs(range.clone(), Direction::Backward), wanted, "{what}: {range:?}");
        let one = key(random(state, 2_000));
        let found = view.get(Cf::Default, &one).unwrap();
        assert_eq!(found.as_deref(), model.get(&one).map(|v| &v[..]), "{what}: {one:?}");
    }
}

fn key(number: u64) -> Vec<u8> {
    format!("key {number:05}").into_bytes()
}

/// Thousands of keys on several levels, with removals of keys and ranges, views of several ages, slices
/// of work between the writes, and restarts.
#[test]
fn many_keys_on_several_levels() {
    let seed = setting("SEED", 1);
    for compress in [false, true] {
        let fs = MemFs::new();
        let options = Options { compress, cache_bytes: 16 << 10, ..small() };
        let start = || lsm::open(shared(&fs), FOLDER, options.clone()).unwrap();
        let mut engine = start();
        let mut state = seed;
        let mut model = Model::new();
        let mut views: Vec<(Arc<dyn View>, Model)> = Vec::new();
        let mut merges = 0;
        for step in 0..3_000 {
            let mut batch = Batch::new();
            for _ in 0..1 + random(&mut state, 4) {
                let number = random(&mut state, 2_000);
                match random(&mut state, 20) {
                    0 => {
                        let end = number + random(&mut state, 60);
                        batch.delete_range(Cf::Default, Range::new(key(number), key(end)));
                        model.retain(|k, _| !(key(number)..key(end)).contains(k));
                    }
                    1..5 => {
                        batch.delete(Cf::Default, key(number));
                        model.remove(&key(number));
                    }
                    _ => {
                        let value = noise(step, random(&mut state, 80) as usize);
                        batch.put(Cf::Default, key(number), value.clone());
                        model.insert(key(number), value);
                    }
                }
            }
            engine.write(batch, Durability::Never).unwrap();
            for _ in 0..random(&mut state, 3) {
                engine.step().unwrap();
            }
            if step % 97 == 0 {
                views.push((engine.view().unwrap(), model.clone()));
            }
            if step % 250 == 249 {
                let what = format!("step {step}, SEED={seed}");
                check(&*engine.view().unwrap(), &model, &mut state, &what);
                let number = random(&mut state, views.len() as u64) as usize;
                let (view, before) = views.swap_remove(number);
                check(&*view, &before, &mut state, &format!("a view at {what}"));
            }
            if step % 1_000 == 999 {
                views.clear();
                merges += counter(&engine, "merges");
                drop(engine);
                engine = start();
            }
        }
        check(&*engine.view().unwrap(), &model, &mut state, "at the end");
        assert!(merges > 20, "{merges} merges");
        engine.merge().unwrap();
        check(&*engine.view().unwrap(), &model, &mut state, "merged");
        drop(engine);
        let report = lsm::check(shared(&fs), FOLDER).unwrap();
        assert!(report.damage.is_empty() && report.tables > 1, "{report:?}");
    }
}

fn fill(engine: &Opened, keys: std::ops::Range<u64>) {
    for number in keys {
        write(engine, &put(String::from_utf8(key(number)).unwrap(), noise(number as u32, 100)));
    }
}

/// Point and range deletes leave nothing behind after a full merge.
#[test]
fn removed_keys_and_removals_leave_nothing() {
    for by_range in [false, true] {
        let fs = MemFs::new();
        let engine = open(shared(&fs)).unwrap();
        fill(&engine, 0..400);
        engine.merge().unwrap();
        assert!(counter(&engine, "tables") > 5);
        let mut batch = Batch::new();
        match by_range {
            true => batch.delete_range(Cf::Default, Range::all()),
            false => (0..400).fold(&mut batch, |batch, n| batch.delete(Cf::Default, key(n))),
        };
        write(&engine, &batch);
        engine.merge().unwrap();
        assert_eq!(counter(&engine, "tables"), 0, "by range: {by_range}");
        assert_eq!(
            engine.view().unwrap().iter(Cf::Default, Range::all(), Direction::Forward).count(),
            0
        );
    }
}

/// A removed range frees its tables without a full merge, and stays removed after a restart.
#[test]
fn a_removed_range_goes_down_by_itself() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    fill(&engine, 0..400);
    maintain(&engine).unwrap();
    let before = engine.stats().disk_bytes;
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::new(key(10), key(390)));
    write(&engine, &batch);
    for round in 0..4 {
        fill(&engine, 390 + round..391 + round);
        engine.rotate().unwrap();
        maintain(&engine).unwrap();
    }
    let after = engine.stats().disk_bytes;
    assert!(after < before / 3, "{before} bytes before, {after} after");
    drop(engine);
    let engine = open(shared(&fs)).unwrap();
    let left = engine.view().unwrap().keys(Cf::Default, Range::all(), Direction::Forward).count();
    assert_eq!(left, 20);
}

/// As when a region has left a store that gets no further writes.
#[test]
fn tables_in_a_removed_range_go_unread_once_no_view_needs_them() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    let count = |view: &dyn View| view.keys(Cf::Default, Range::all(), Direction::Forward).count();
    fill(&engine, 0..400);
    engine.merge().unwrap();
    let view = engine.view().unwrap();
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::new(key(10), key(390)));
    engine.write(batch, tinykv_engine::Durability::Never).unwrap();
    maintain(&engine).unwrap();
    assert_eq!(count(&*view), 400);

    drop(view);
    let before = engine.stats();
    maintain(&engine).unwrap();
    let after = engine.stats();
    assert!(after.disk_bytes < before.disk_bytes / 4, "{before:?} {after:?}");
    assert_eq!(after.written_bytes, before.written_bytes);
    for crashed in fs.crash_states(16, 1).states {
        assert_eq!(count(&*open(shared(&crashed)).unwrap().view().unwrap()), 20);
    }
}

/// A view keeps the removal of a range from hiding what it sees, on every level.
#[test]
fn removed_ranges_on_several_levels_and_views() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    let mut views = Vec::new();
    let mut model = Model::new();
    let mut state = 5;
    for round in 0..12_u64 {
        for number in 0..40 {
            let value = noise((round * 100 + number) as u32, 60);
            write(&engine, &put(String::from_utf8(key(number)).unwrap(), value.clone()));
            model.insert(key(number), value);
        }
        views.push((engine.view().unwrap(), model.clone()));
        let (start, end) = (key(round), key(round + 15));
        let mut batch = Batch::new();
        batch.delete_range(Cf::Default, Range::new(start.clone(), end.clone()));
        batch.put(Cf::Default, key(round + 3), "of the same batch");
        write(&engine, &batch);
        model.retain(|key, _| !(start.clone()..end.clone()).contains(key));
        model.insert(key(round + 3), b"of the same batch".to_vec());
        engine.rotate().unwrap();
        maintain(&engine).unwrap();
        check(&*engine.view().unwrap(), &model, &mut state, "now");
        for (age, (view, model)) in views.iter().enumerate() {
            check(&**view, model, &mut state, &format!("round {round}, view {age}"));
        }
    }
    engine.merge().unwrap();
    for (view, model) in &views {
        check(&**view, model, &mut state, "merged");
    }
    drop(views);
    engine.merge().unwrap();
    check(&*engine.view().unwrap(), &model, &mut state, "at last");
}

/// Reads need no disk when served by memtables, cached blocks, or filters that rule the key out.
#[test]
fn reads_from_memory_do_not_wait() {
    let fs = MemFs::new();
    let errors = wal::ErrFs::over_memory(fs);
    let options = Options { cache_bytes: 1 << 20, ..small() };
    let engine = lsm::open(Arc::new(errors.clone()), FOLDER, options).unwrap();
    fill(&engine, 0..100);
    engine.merge().unwrap();
    write(&engine, &put("in memory", "1"));
    // From here on the disk is never in memory.
    errors.inject(wal::Fault::sticky(wal::FsOp::ReadNowait, wal::Failure::WouldBlock));
    let view = engine.view().unwrap();
    let nowait = |key: &[u8]| {
        let answer = engine.get_nowait(Cf::Default, key).unwrap();
        assert_eq!(view.get_nowait(Cf::Default, key).unwrap(), answer, "of a view");
        answer
    };
    assert_eq!(nowait(b"in memory"), Lookup::Ready(Some("1".into())));
    assert_eq!(nowait(b"above all"), Lookup::Ready(None), "no table reaches there");
    assert_eq!(nowait(&key(50)), Lookup::MayBlock);
    let value = engine.get(Cf::Default, &key(50)).unwrap();
    assert_eq!(nowait(&key(50)), Lookup::Ready(value), "the block is cached now");
    let absent = |n: u64| [key(n), b"x".to_vec()].concat();
    let ready = (50..60).filter(|&n| nowait(&absent(n)) == Lookup::Ready(None)).count();
    assert!(ready >= 3, "the filter of the group is cached: {ready} of 10 are known to be absent");
}

/// A writer that has to wait does the work where no threads do it: level 0 stays small.
#[test]
fn writers_keep_level_0_small() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    for round in 0..600_u32 {
        write(&engine, &put(format!("key {}", round % 50), noise(round, 400)));
    }
    let tables = counter(&engine, "level0_tables");
    assert!(counter(&engine, "merges") > 0);
    assert!(tables <= small().level0_stop as u64, "{tables} tables in level 0");
}

/// Threads flush and merge beside writers, which neither stop for good nor lose anything.
#[test]
fn threads_keep_up_with_writers() {
    let fs = MemFs::new();
    let options = Options { background: true, merge_threads: 2, cache_bytes: 64 << 10, ..roomy() };
    let engine = lsm::open(shared(&fs), FOLDER, options.clone()).unwrap();
    std::thread::scope(|scope| {
        for thread in 0..3_u32 {
            let engine = &engine;
            scope.spawn(move || {
                for round in 0..1_500_u32 {
                    let key = format!("{thread} {}", round % 400);
                    let batch = put(key, noise(round, 200));
                    engine.write(batch, Durability::Never).unwrap();
                }
            });
        }
        let engine = &engine;
        scope.spawn(move || {
            for _ in 0..30 {
                let view = engine.view().unwrap();
                let count = || view.keys(Cf::Default, Range::all(), Direction::Backward).count();
                assert_eq!(count(), count());
            }
        });
    });
    engine.flush().unwrap();
    let check = |engine: &Opened| {
        for thread in 0..3 {
            for number in 0..400_u32 {
                let newest = (0..1_500).rev().find(|round| round % 400 == number).unwrap();
                let found = engine.get(Cf::Default, format!("{thread} {number}").as_bytes());
                assert_eq!(found.unwrap().as_deref(), Some(&noise(newest, 200)[..]));
            }
        }
    };
    check(&engine);
    assert!(counter(&engine, "flushes") > 3, "{:?}", engine.stats());
    drop(engine);
    check(&lsm::open(shared(&fs), FOLDER, options).unwrap());
}

#[test]
fn a_folder_of_another_engine_is_refused() {
    let fs = MemFs::new();
    drop(open(shared(&fs)).unwrap());
    let error = bitcask::open(shared(&fs), FOLDER, bitcask::Options::default()).unwrap_err();
    assert!(matches!(error, Error::WrongEngine { found, .. } if found == "lsm"));
    let fs = MemFs::new();
    drop(bitcask::open(shared(&fs), FOLDER, bitcask::Options::default()).unwrap());
    let error = open(shared(&fs)).unwrap_err();
    assert!(matches!(error, Error::WrongEngine { found, .. } if found == "bitcask"));
    assert!(lsm::check(shared(&fs), FOLDER).is_err());
}

#[test]
fn the_interval_syncs_in_time_and_only_then() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    let before = Instant::now();
    engine.write(put("key", "value"), Durability::Interval).unwrap();
    assert!(!engine.sync_due(before).unwrap());
    assert!(engine.sync_due(Instant::now() + Duration::from_millis(500)).unwrap());
    engine.write(put("key", "again"), Durability::Never).unwrap();
    assert!(!engine.sync_due(Instant::now() + Duration::from_secs(9)).unwrap());
}

/// The last batch of an engine that was closed is vouched for: damage to it is not taken for a torn
/// write. Without the close it is.
#[test]
fn a_clean_end_vouches_for_the_last_batch() {
    let fs = MemFs::new();
    let engine = open(shared(&fs)).unwrap();
    write(&engine, &put("key", "value"));
    let killed = fs.fork();
    drop(engine);
    for (fs, severity) in [(&fs, Severity::Data), (&killed, Severity::Tail)] {
        let names = fs.list(Path::new(FOLDER)).unwrap();
        let log = names.iter().find(|name| name.extension().is_some_and(|e| e == "log")).unwrap();
        let file = fs.open(&Path::new(FOLDER).join(log), OpenMode::Write).unwrap();
        file.write_all_at(b"?", 64 + 26).unwrap();
        let report = lsm::check(shared(fs), FOLDER).unwrap();
        assert_eq!(report.damage[0].severity, severity, "{report:?}");
        assert_eq!(report.damage[0].offset, 64);
        assert_eq!(open(shared(fs)).is_err(), severity == Severity::Data);
    }
}

/// A memtable's filter must include tombstones.
#[test]
fn a_removal_in_memory_hides_what_tables_hold() {
    let engine = open(shared(&MemFs::new())).unwrap();
    write(&engine, &put("key", "value"));
    engine.rotate().unwrap();
    maintain(&engine).unwrap();
    write(&engine, &delete("key"));
    assert_eq!(engine.get(Cf::Default, b"key").unwrap(), None);
    assert_eq!(engine.view().unwrap().get(Cf::Default, b"key").unwrap(), None);
}

/// Views that keep more versions of one key than a group of blocks holds.
#[test]
fn versions_of_a_key_go_on_in_the_next_group() {
    let engine = lsm::open(shared(&MemFs::new()), FOLDER, roomy()).unwrap();
    let mut views = Vec::new();
    for version in 0..150 {
        write(&engine, &put("key", noise(version, 250)));
        views.push(engine.view().unwrap());
    }
    engine.rotate().unwrap();
    maintain(&engine).unwrap();
    for (version, view) in (0..).zip(views) {
        let found = view.get(Cf::Default, b"key").unwrap();
        assert_eq!(found.as_deref(), Some(&noise(version, 250)[..]), "version {version}");
    }
}

/// Bytes of a file that a crash left would look valid in a new file of the same number.
#[test]
fn numbers_of_leftovers_are_not_given_again() {
    let fs = MemFs::new();
    drop(open(shared(&fs)).unwrap());
    let leftover = Path::new(FOLDER).join("00000050.tab");
    fs.open(&leftover, OpenMode::CreateNew).unwrap();
    drop(open(shared(&fs)).unwrap());
    assert!(!fs.exists(&leftover).unwrap());
    let log = fs
        .list(Path::new(FOLDER))
        .unwrap()
        .into_iter()
        .find(|name| name.extension().is_some_and(|extension| extension == "log"));
    assert!(log.as_deref() > Some(Path::new("00000050.log")), "{log:?}");
}

/// A folder that cannot be opened since tables of a level overlap is not called sound.
#[test]
fn overlapping_tables_of_a_level_are_found_by_a_check() {
    let fs = MemFs::new();
    let engine = lsm::open(shared(&fs), FOLDER, Options { level0_tables: 4, ..small() }).unwrap();
    for round in 0..2 {
        write(&engine, &put("key", noise(round, 10)));
        engine.rotate().unwrap();
        maintain(&engine).unwrap();
    }
    drop(engine);
    let path = Path::new(FOLDER).join("MANIFEST");
    let file = fs.open(&path, OpenMode::Write).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    let text = String::from_utf8(bytes).unwrap().replace(" 0 default", " 3 default");
    let (lines, _) = text.rsplit_once("crc ").unwrap();
    let crc = crc32c::crc32c(lines.as_bytes());
    file.write_all_at(format!("{lines}crc {crc:08x}\n").as_bytes(), 0).unwrap();
    let report = lsm::check(shared(&fs), FOLDER).unwrap();
    assert!(!report.is_sound() && report.damage[0].file == path, "{report:?}");
    assert!(matches!(open(shared(&fs)), Err(Error::Corrupt { file, .. }) if file == path));
}
