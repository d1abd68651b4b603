//! The engine on the memory file system: conformance, restarts, and what its files must refuse.

use std::path::PathBuf;

use wal::MemFs;

use super::*;
use crate::Severity;

fn options() -> Options {
    Options {
        segment_bytes: 64 << 10,
        allocate_bytes: 8 << 10,
        reserve_bytes: 1 << 10,
        merge_slice_bytes: 4 << 10,
        background: false,
        ..Options::default()
    }
}

fn start(fs: &MemFs) -> Result<Bitcask> {
    open(Arc::new(fs.clone()), "data", options())
}

fn put(engine: &Bitcask, key: &str, value: &str) {
    let mut batch = Batch::new();
    batch.put(Cf::Default, key.to_owned(), value.to_owned());
    engine.write(batch, Durability::Always).unwrap();
}

fn get(engine: &Bitcask, key: &str) -> Option<String> {
    let value = engine.get(Cf::Default, key.as_bytes()).unwrap();
    value.map(|value| String::from_utf8(value.to_vec()).unwrap())
}

fn merge_all(engine: &Bitcask) {
    testkit::wait_until("merging ends", || !engine.merge_step().unwrap());
}

fn segments(fs: &MemFs) -> Vec<PathBuf> {
    let names = fs.list(Path::new("data")).unwrap().into_iter();
    let is_segment = |name: &PathBuf| name.extension().is_some_and(|e| e == "seg");
    names.filter(is_segment).map(|name| Path::new("data").join(name)).collect()
}

#[test]
fn writes_survive_a_restart_and_many_segments() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    for i in 0..2000 {
        put(&engine, &format!("key{}", i % 500), &format!("value{i:0>100}"));
    }
    let mut batch = Batch::new();
    batch.delete(Cf::Default, "key7").delete_range(Cf::Default, Range::new("key4", "key5"));
    batch.put(Cf::Default, "key44", "again").put(Cf::Lock, "key44", "");
    engine.write(batch, Durability::Never).unwrap();
    assert!(segments(&fs).len() > 3);
    let stats = engine.stats();
    drop(engine);
    for _ in 0..3 {
        let engine = start(&fs).unwrap();
        assert_eq!(get(&engine, "key7"), None);
        assert_eq!(get(&engine, "key450"), None);
        assert_eq!(get(&engine, "key44").as_deref(), Some("again"));
        assert_eq!(engine.get(Cf::Lock, b"key44").unwrap(), Some(Bytes::new()));
        assert_eq!(get(&engine, "key399"), Some(format!("value{:0>100}", 1899)));
        assert_eq!(engine.stats().cfs, stats.cfs);
        assert_eq!(engine.stats().dead_bytes, stats.dead_bytes);
    }
}

#[test]
fn an_open_folder_is_locked() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    assert!(matches!(start(&fs), Err(Error::Locked { .. })));
    drop(engine);
    start(&fs).unwrap();
}

#[test]
fn a_folder_of_somebody_else_is_refused() {
    let fs = MemFs::new();
    fs.create_dir_all(Path::new("data")).unwrap();
    let write = |name: &str, text: &str| {
        let folder = Folder { fs: Arc::new(fs.clone()), path: "data".into() };
        folder.replace(&Path::new("data").join(name), text.as_bytes()).unwrap();
    };
    write("data.mdb", "");
    assert!(matches!(start(&fs), Err(Error::Format { .. })));
    let marker = |lines: &str| {
        let crc = crc32c::crc32c(lines.as_bytes());
        write("FORMAT", &format!("{lines}crc {crc:08x}\n"));
    };
    marker("engine rocksdb\nversion 1\n");
    assert!(matches!(start(&fs), Err(Error::WrongEngine { found, .. }) if found == "rocksdb"));
    marker("engine bitcask\nversion 2\nuid 0000000000000000\n");
    assert!(matches!(start(&fs), Err(Error::Format { .. })));
    write("FORMAT", "engine bitcask\nversion 1\nuid 0\ncrc 00000000\n");
    assert!(matches!(start(&fs), Err(Error::Corrupt { .. })));
}

#[test]
fn each_damaged_bit_of_a_record_is_noticed() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "key", "value");
    let path = segments(&fs).remove(0);
    let file = fs.open(&path, wal::OpenMode::Write).unwrap();
    for at in 88..88 + 12 + 8 {
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 4], at).unwrap();
        let error = engine.get(Cf::Default, b"key").unwrap_err();
        assert!(matches!(error, Error::Corrupt { offset: 88, .. }), "byte {at}: {error}");
        file.write_all_at(&byte, at).unwrap();
    }
    assert_eq!(get(&engine, "key").as_deref(), Some("value"));
}

#[test]
fn a_key_that_is_read_and_rewritten_in_turns_is_read_from_disk_once() {
    let fs = wal::ErrFs::over_memory(MemFs::new());
    let engine = open(Arc::new(fs.clone()), "data", options()).unwrap();
    put(&engine, "counter", "0");
    assert_eq!(get(&engine, "counter").as_deref(), Some("0"));
    fs.inject(wal::Fault::sticky(wal::FsOp::Read, wal::Failure::Io));
    // Enough to fill more than one segment.
    for value in (1..2000).map(|count| count.to_string()) {
        put(&engine, "counter", &value);
        assert_eq!(get(&engine, "counter"), Some(value));
    }
}

#[test]
fn a_full_disk_refuses_puts_takes_deletes_and_recovers() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "key", "value");
    fs.set_capacity(Some(fs.used()));
    let mut batch = Batch::new();
    batch.put(Cf::Default, "large", vec![1; 20 << 10]);
    let error = engine.write(batch.clone(), Durability::Always).unwrap_err();
    assert!(matches!(error, Error::DiskFull { .. }), "{error}");
    let mut delete = Batch::new();
    delete.delete(Cf::Default, "key");
    engine.write(delete, Durability::Always).unwrap();
    fs.set_capacity(None);
    engine.write(batch, Durability::Always).unwrap();
    drop(engine);
    let engine = start(&fs).unwrap();
    assert_eq!(get(&engine, "key"), None);
    assert_eq!(engine.get(Cf::Default, b"large").unwrap().unwrap().len(), 20 << 10);
}

#[test]
fn concurrent_writers_share_groups_and_lose_nothing() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    std::thread::scope(|scope| {
        for thread in 0..8 {
            let engine = &engine;
            scope.spawn(move || {
                for i in 0..200 {
                    put(engine, &format!("{thread}-{i}"), "value");
                }
            });
        }
    });
    assert_eq!(engine.stats().cfs[0].keys, 1600);
    assert!(engine.stats().syncs <= 1600);
    drop(engine);
    assert_eq!(start(&fs).unwrap().stats().cfs[0].keys, 1600);
}

fn fill(engine: &Bitcask, rounds: usize) {
    for round in 0..rounds {
        for i in 0..500 {
            put(engine, &format!("key{i}"), &format!("{round}-{i:0>100}"));
        }
    }
}

#[test]
fn a_merge_frees_what_is_dead_and_keeps_what_is_not() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    fill(&engine, 2);
    let view = engine.view().unwrap();
    fill(&engine, 4);
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::new("key1", "key2")).delete(Cf::Default, "key3");
    engine.write(batch, Durability::Always).unwrap();
    let before = engine.stats();
    engine.merge().unwrap();
    let after = engine.stats();
    assert_eq!(after.cfs, before.cfs);
    assert!(after.disk_bytes < before.disk_bytes / 2, "{after:?}");
    let check = |view: &dyn View| {
        for i in 0..500 {
            let value = view.get(Cf::Default, format!("key{i}").as_bytes()).unwrap().unwrap();
            assert_eq!(value, format!("1-{i:0>100}"));
        }
        assert_eq!(view.iter(Cf::Default, Range::all(), Direction::Backward).count(), 500);
    };
    check(&*view);
    drop(view);
    engine.merge().unwrap();
    let last = engine.stats();
    assert!(last.disk_bytes < after.disk_bytes, "{last:?}");
    assert_eq!(last.dead_bytes, 0);
    let removals: u64 =
        engine.shared.segments.load().iter().map(|s| s.removals.load(Ordering::Relaxed)).sum();
    assert_eq!(removals, 0, "nothing older is left that a removal would hide");
    drop(engine);
    let engine = start(&fs).unwrap();
    assert_eq!(engine.stats().cfs, before.cfs);
    assert_eq!(get(&engine, "key3"), None);
    assert_eq!(get(&engine, "key15"), None);
    assert_eq!(get(&engine, "key499"), Some(format!("3-{:0>100}", 499)));
}

#[test]
fn a_removal_stays_while_an_older_segment_holds_the_key() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "removed", "value");
    fill(&engine, 1);
    let mut batch = Batch::new();
    batch.delete(Cf::Default, "removed");
    engine.write(batch, Durability::Always).unwrap();
    let segment = engine.shared.log.lock().segment.id;
    while engine.shared.log.lock().segment.id == segment {
        put(&engine, "key0", "again and again");
    }
    // Only the segment with the removal is merged.
    let input = engine.shared.segments.load().get(segment).cloned().unwrap();
    *engine.shared.merge.lock() = Some(engine.shared.begin(vec![input]).unwrap());
    while engine.shared.merge.lock().is_some() {
        engine.merge_step().unwrap();
    }
    assert!(engine.shared.segments.load().get(segment).is_none());
    drop(engine);
    assert_eq!(get(&start(&fs).unwrap(), "removed"), None);
}

#[test]
fn a_segment_of_removals_stays_while_an_older_one_holds_the_key() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "removed", "value");
    fill(&engine, 1);
    let first = engine.shared.log.lock().segment.id;
    engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
    let mut batch = Batch::new();
    batch.delete(Cf::Default, "removed");
    engine.write(batch, Durability::Always).unwrap();
    engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
    merge_all(&engine);
    assert!(engine.shared.segments.load().get(first).is_some());
    drop(engine);
    assert_eq!(get(&start(&fs).unwrap(), "removed"), None);
}

#[test]
fn dead_segments_go_without_being_read() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    fill(&engine, 2);
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::all());
    engine.write(batch, Durability::Always).unwrap();
    fs.set_capacity(Some(fs.used() + 1024));
    engine.merge_step().unwrap();
    assert_eq!(engine.shared.segments.load().iter().count(), 1);
    assert_eq!(engine.stats().cfs[0].keys, 0);
}

#[test]
fn writes_during_a_merge_win() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    // Something lives in each segment, so that it is copied.
    for i in 0..1500 {
        put(&engine, &format!("key{}", i % 500), &format!("{}-{:0>100}", i / 500, i % 500));
        put(&engine, &format!("kept{i}"), "");
    }
    let mut steps = 0;
    while engine.merge_step().unwrap() {
        put(&engine, &format!("key{}", steps % 500), &format!("new{steps}"));
        steps += 1;
    }
    assert!(steps > 20, "{steps}");
    let check = |engine: &Bitcask| {
        for i in 0..500 {
            let newest = (0..steps).rev().find(|step| step % 500 == i);
            let value = newest.map_or(format!("2-{i:0>100}"), |step| format!("new{step}"));
            assert_eq!(get(engine, &format!("key{i}")), Some(value));
        }
    };
    check(&engine);
    let stats = engine.stats();
    drop(engine);
    let engine = start(&fs).unwrap();
    check(&engine);
    assert_eq!((engine.stats().cfs, engine.stats().dead_bytes), (stats.cfs, stats.dead_bytes));
}

#[test]
fn a_hint_of_several_pieces_is_used() {
    for keys in [4095, 4096, 9000] {
        let (fs, options) = (MemFs::new(), Options { segment_bytes: 1 << 20, ..options() });
        let start = || open(Arc::new(fs.clone()), "data", options.clone()).unwrap();
        let (engine, mut batch) = (start(), Batch::new());
        batch.delete_range(Cf::Default, Range::new("a", "b"));
        (0..keys).for_each(|key| _ = batch.put(Cf::Default, format!("key{key}"), "value"));
        engine.write(batch, Durability::Always).unwrap();
        engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
        merge_all(&engine);
        drop(engine);
        let engine = start();
        assert_eq!(engine.stats().cfs[0].keys, keys);
        let segments = engine.shared.segments.load();
        assert!(segments.iter().next().unwrap().hinted.load(Ordering::Relaxed), "{keys} keys");
    }
}

fn peek(engine: &Bitcask, key: &str) -> Peek {
    let mut found = [Peek::Unknown];
    engine.peek(Cf::Default, &[key.as_bytes()], &mut found);
    found[0]
}

#[test]
fn prefixes_survive_a_restart_with_and_without_a_hint() {
    let values = ["", "short", "exactly 10", "more than ten bytes"];
    for has_hint in [false, true] {
        let fs = MemFs::new();
        let engine = start(&fs).unwrap();
        values.iter().for_each(|value| put(&engine, &format!("key {value}"), value));
        if has_hint {
            engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
            merge_all(&engine);
        }
        drop(engine);
        assert_eq!(fs.exists(&segments(&fs)[0].with_extension("hint")).unwrap(), has_hint);
        let engine = start(&fs).unwrap();
        for value in values {
            assert_eq!(peek(&engine, &format!("key {value}")), Peek::of(Some(value.as_bytes())));
        }
    }
}

#[test]
fn a_hint_has_no_prefix_of_a_damaged_value() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    ["a", "b"].iter().for_each(|key| put(&engine, key, "value"));
    damage(&fs, &engine, "a");
    engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
    merge_all(&engine);
    drop(engine);
    let engine = start(&fs).unwrap();
    assert_eq!((peek(&engine, "a"), get(&engine, "b").unwrap()), (Peek::Unknown, "value".into()));
    assert!(engine.get(Cf::Default, b"a").is_err());
}

#[test]
fn a_hint_is_used_and_a_bad_one_is_not() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    fill(&engine, 1);
    merge_all(&engine);
    drop(engine);
    let hints: Vec<PathBuf> =
        segments(&fs).iter().map(|path| path.with_extension("hint")).collect();
    assert!(fs.exists(&hints[0]).unwrap());
    let hinted = |fs: &MemFs| {
        let engine = start(fs).unwrap();
        assert_eq!(engine.stats().cfs[0].keys, 500);
        assert_eq!(get(&engine, "key0"), Some(format!("0-{:0>100}", 0)));
        let segments = engine.shared.segments.load();
        segments.iter().next().unwrap().hinted.load(Ordering::Relaxed)
    };
    assert!(hinted(&fs));
    let file = fs.open(&hints[0], wal::OpenMode::Write).unwrap();
    for at in 0..file.len().unwrap() {
        if at > 100 && at % 97 > 0 {
            continue;
        }
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 1], at).unwrap();
        assert!(!hinted(&fs), "byte {at}");
        file.write_all_at(&byte, at).unwrap();
    }
    assert!(hinted(&fs));
}

#[test]
fn the_interval_syncs_in_time_and_only_then() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    let mut batch = Batch::new();
    batch.put(Cf::Default, "key", "value");
    let before = Instant::now();
    engine.write(batch.clone(), Durability::Interval).unwrap();
    assert!(!engine.sync_due(before).unwrap());
    assert!(engine.sync_due(Instant::now() + std::time::Duration::from_millis(500)).unwrap());
    engine.write(batch, Durability::Never).unwrap();
    assert!(!engine.sync_due(Instant::now() + std::time::Duration::from_secs(9)).unwrap());
}

#[test]
fn a_clean_end_vouches_for_the_last_batch() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "key", "value");
    let end = engine.shared.log.lock().end;
    drop(engine);
    let file = fs.open(&segments(&fs)[0], wal::OpenMode::Write).unwrap();
    file.write_all_at(b"?", end - 6).unwrap();
    let error = start(&fs).unwrap_err();
    assert!(matches!(error, Error::Corrupt { offset: 64, .. }), "{error}");
}

/// Overwrites a key of a sealed segment, lets `compact` remove its old value, and returns the files after a crash that has
/// emptied the sector of the new one.
fn lose_the_last_batch(other_keys: usize, compact: impl Fn(&Bitcask)) -> MemFs {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    (0..other_keys).for_each(|number| put(&engine, &format!("other {number}"), "value"));
    // It hides the later batches from the `clean_seq` of a merged segment.
    let view = (other_keys > 0).then(|| engine.view().unwrap());
    put(&engine, "key", &"old".repeat(1000));
    engine.shared.roll(&mut engine.shared.log.lock()).unwrap();
    put(&engine, "key", "new");
    compact(&engine);
    assert!(!fs.exists(Path::new("data/00000001.seg")).unwrap());
    let crashed = fs.fork().crash(&mut wal::Seeded::new(1));
    drop(view);
    let file = crashed.open(Path::new("data/00000002.seg"), wal::OpenMode::Write).unwrap();
    file.write_all_at(&[0; 512 - SEGMENT_HEAD], SEGMENT_HEAD as u64).unwrap();
    crashed
}

#[test]
fn a_batch_is_no_torn_tail_once_what_it_overwrote_is_gone() {
    let compact = |engine: &Bitcask| engine.shared.merge_all().unwrap();
    let cases = [
        ("a dead segment is dropped", lose_the_last_batch(0, merge_all)),
        ("a merge has no output", lose_the_last_batch(0, compact)),
        ("a view is older than the batch", lose_the_last_batch(1, compact)),
    ];
    let folder = Folder { fs: Arc::new(cases[0].1.clone()), path: "data".into() };
    assert_eq!(folder.read_text(&folder.durable()).unwrap().unwrap(), ["batch 2"]);
    for (case, fs) in cases {
        let found = start(&fs).map(|engine| get(&engine, "key"));
        assert!(matches!(found, Err(Error::Corrupt { offset: 64, .. })), "{case}: {found:?}");
        assert!(!check(Arc::new(fs), "data").unwrap().is_sound(), "{case}");
    }
}

#[test]
fn a_start_does_without_a_damaged_note_of_what_was_durable() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    fill(&engine, 3);
    put(&engine, "key", "value");
    merge_all(&engine);
    drop(engine);
    let file = fs.open(Path::new("data/DURABLE"), wal::OpenMode::Write).unwrap();
    file.write_all_at(b"9", 6).and_then(|()| file.write_all_at(b"9", 7)).unwrap();
    let report = check(Arc::new(fs.clone()), "data").unwrap();
    assert_eq!(Vec::from_iter(report.damage.iter().map(|it| it.severity)), [Severity::Hint]);
    assert_eq!(get(&start(&fs).unwrap(), "key").as_deref(), Some("value"));
}

#[test]
fn check_and_salvage_name_the_damage_and_save_the_rest() {
    let fs = MemFs::new();
    let shared: Arc<dyn Fs> = Arc::new(fs.clone());
    let engine = start(&fs).unwrap();
    fill(&engine, 1);
    let mut batch = Batch::new();
    for i in 0..10 {
        batch.put(Cf::Lock, format!("lock{i}"), "x".repeat(50));
    }
    engine.write(batch, Durability::Always).unwrap();
    fill(&engine, 1);
    let locks = engine.shared.index.get(Cf::Lock, b"lock5").unwrap().1;
    assert!(matches!(check(Arc::clone(&shared), "data"), Err(Error::Locked { .. })));
    drop(engine);
    let report = check(Arc::clone(&shared), "data").unwrap();
    assert!(report.is_sound() && report.damage.is_empty(), "{report:?}");
    assert_eq!(report.last_seq, 1001);

    let paths = segments(&fs);
    let flip = |path: &Path, at: u64| {
        let file = fs.open(path, wal::OpenMode::Write).unwrap();
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 1], at).unwrap();
    };
    // The head of the first frame, a record within the batch of ten, and the head of a segment.
    flip(&paths[0], 66);
    let torn = &paths[locks.segment.get() as usize - 1];
    flip(torn, u64::from(locks.offset) + 20);
    flip(&paths[2], 9);
    assert!(matches!(start(&fs), Err(Error::Corrupt { .. })));
    let report = check(Arc::clone(&shared), "data").unwrap();
    let places: Vec<_> = report.damage.iter().map(|d| (&d.file, d.offset)).collect();
    assert!(places.contains(&(&paths[0], 64)) && places.contains(&(&paths[2], 0)), "{report:?}");
    assert_eq!(places.len(), 3, "{report:?}");

    let salvaged = salvage(Arc::clone(&shared), "data", "out").unwrap();
    assert_eq!(salvaged.damage.len(), 3);
    let out = open(shared, "out", options()).unwrap();
    assert_eq!(out.stats().cfs[0].keys, 500, "the record of the first frame was intact");
    assert_eq!(out.stats().cfs[1].keys, 5, "the records before the damaged one of the batch");
    assert_eq!(get(&out, "key77"), Some(format!("0-{:0>100}", 77)));
}

#[test]
fn check_tells_an_unfinished_write_from_damage() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "key", "value");
    let end = engine.shared.log.lock().end;
    let crashed = fs.fork();
    let file = crashed.open(&segments(&crashed)[0], wal::OpenMode::Write).unwrap();
    file.write_all_at(b"half of a frame", end).unwrap();
    let crashed = crashed.crash(&mut wal::Seeded::new(1));
    let file = crashed.open(&segments(&crashed)[0], wal::OpenMode::Write).unwrap();
    file.write_all_at(b"half of a frame", end).unwrap();
    let report = check(Arc::new(crashed.clone()), "data").unwrap();
    assert!(report.is_sound(), "{report:?}");
    assert_eq!(report.damage[0].severity, Severity::Tail);
    assert_eq!(report.damage[0].offset, end);
    assert_eq!(get(&start(&crashed).unwrap(), "key").as_deref(), Some("value"));
    assert!(check(Arc::new(crashed), "data").unwrap().damage.is_empty());
}

/// Flips a bit in the value of a key.
fn damage(fs: &MemFs, engine: &Bitcask, key: &str) -> NonZeroU32 {
    let place = engine.shared.index.get(Cf::Default, key.as_bytes()).unwrap().1;
    let file = fs.open(&engine.shared.folder.segment(place.segment), wal::OpenMode::Write).unwrap();
    let mut byte = [0];
    let at = u64::from(place.offset) + (RECORD_HEAD + key.len()) as u64;
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1], at).unwrap();
    place.segment
}

#[test]
fn a_postponed_segment_is_not_read_unless_it_is_damaged_or_space_is_short() {
    for (merge_below_bytes, is_damaged) in [(0, false), (0, true), (u64::MAX, false)] {
        let (fs, options) = (MemFs::new(), Options { merge_below_bytes, ..options() });
        fs.set_capacity(Some(1 << 30));
        let engine = open(Arc::new(fs.clone()), "data", options).unwrap();
        put(&engine, "kept", "value");
        (0..100).for_each(|_| put(&engine, "hot", &"x".repeat(1000)));
        let first = Arc::clone(engine.shared.segments.load().iter().next().unwrap());
        first.is_unreadable.store(is_damaged, Ordering::Relaxed);
        let all = |sealed: &[Arc<Segment>]| sealed.iter().map(|it| it.id).collect();
        testkit::wait_until("no merge work is left", || !engine.shared.merge_step(all).unwrap());
        let is_merged = || engine.shared.segments.load().get(first.id).is_none();
        let is_urgent = is_damaged || merge_below_bytes > 0;
        assert_eq!((first.hinted.load(Ordering::Relaxed), is_merged()), (is_urgent, is_urgent));
        merge_all(&engine);
        assert!(is_merged());
        assert_eq!(get(&engine, "kept").as_deref(), Some("value"));
    }
}

#[test]
fn a_segment_is_of_locks_only_while_they_are_most_of_what_lives_in_it() {
    let engine = start(&MemFs::new()).unwrap();
    let write = |cf, keys: std::ops::Range<u8>, value: Option<&'static [u8]>| {
        let mut batch = Batch::new();
        batch.extend(keys.map(|key| Bytes::from(vec![key])).map(|key| match value {
            Some(value) => crate::Write::Put { cf, key, value: value.into() },
            None => crate::Write::Delete { cf, key },
        }));
        engine.write(batch, Durability::Never).unwrap();
        engine.shared.log.lock().segment.is_of_locks()
    };
    assert!(!write(Cf::Write, 0..10, Some(b"record")));
    assert!(write(Cf::Lock, 0..100, Some(b"a lock")));
    assert!(write(Cf::Lock, 0..80, None));
    assert!(!write(Cf::Lock, 80..95, None));
}

#[test]
fn a_scrub_finds_each_damaged_value_in_pieces_of_any_size() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    fill(&engine, 1);
    // A value in the cache does not hide its damage.
    assert!(get(&engine, "key300").is_some());
    for key in ["key3", "key300"] {
        damage(&fs, &engine, key);
    }
    for bytes_max in [1, 5000, u64::MAX] {
        let (mut found, mut next) = (Vec::new(), Some(crate::ScrubPosition::default()));
        while let Some(position) = next {
            let piece = crate::scrub(&engine, &position, bytes_max).unwrap();
            found.extend(piece.unreadable.into_iter().map(|it| it.key));
            next = piece.next;
        }
        assert_eq!(found, ["key3", "key300"], "pieces of {bytes_max} bytes");
    }
}

/// The newest segment is damaged while it is in use. The damage costs one value: not the next start, not
/// the other keys of its batch, and not the removal beside it.
#[test]
fn damage_that_was_noticed_keeps_no_folder_from_opening() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "removed", "old");
    let mut batch = Batch::new();
    batch.put(Cf::Default, "lost", "value").delete(Cf::Default, "removed");
    batch.put(Cf::Default, "kept", "value");
    engine.write(batch, Durability::Always).unwrap();
    put(&engine, "later", "value");
    damage(&fs, &engine, "lost");
    assert!(engine.get(Cf::Default, b"lost").is_err());
    merge_all(&engine);
    drop(engine);
    for _ in 0..2 {
        let engine = start(&fs).unwrap();
        assert!(matches!(engine.get(Cf::Default, b"lost"), Err(Error::Corrupt { .. })));
        assert_eq!(get(&engine, "removed"), None);
        assert_eq!(get(&engine, "kept").as_deref(), Some("value"));
        assert_eq!(get(&engine, "later").as_deref(), Some("value"));
    }
}

/// Once the damaged value is overwritten, a merge frees its segment, and nothing that was removed in the
/// damaged frame is back.
#[test]
fn a_merge_goes_past_damage_that_nobody_needs() {
    let fs = MemFs::new();
    let engine = start(&fs).unwrap();
    put(&engine, "removed", "old");
    put(&engine, "cut", "old");
    fill(&engine, 1);
    // It keeps the old values on the disk, so the removals are needed.
    let view = engine.view().unwrap();
    let mut batch = Batch::new();
    batch.put(Cf::Default, "lost", "value").delete(Cf::Default, "removed");
    batch.delete_range(Cf::Default, Range::new("cut", "cuu")).put(Cf::Default, "kept", "value");
    engine.write(batch, Durability::Always).unwrap();
    fill(&engine, 1);
    merge_all(&engine);
    let segment = damage(&fs, &engine, "lost");
    assert!(engine.merge().is_err(), "a merge loses no value that somebody may salvage");
    assert!(engine.shared.segments.load().get(segment).is_some());
    put(&engine, "lost", "new");
    fill(&engine, 1);
    engine.merge().unwrap();
    assert!(engine.shared.segments.load().get(segment).is_none(), "the damaged segment is gone");
    drop((view, engine));
    let engine = start(&fs).unwrap();
    for (key, value) in
        [("removed", None), ("cut", None), ("lost", Some("new")), ("kept", Some("value"))]
    {
        assert_eq!(get(&engine, key).as_deref(), value, "{key}");
    }
}
