//! Stage 1a: a log-structured engine. What it must do, whatever its files look like.
//!
//! Append each write to a log, keep an index of where the values are, find everything again at the
//! next start, and merge away what was overwritten. Nothing here parses a file: torn and damaged files
//! are made by comparing the folder before and after a write, or by searching it for a value.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tinykv_engine::bitcask::{self, Bitcask, Options};
use tinykv_engine::{Batch, Cf, Durability, Engine, Error, Lookup, Range};
use wal::{ErrFs, Failure, Fault, Fs, FsOp, MemFs, OpenMode, RealFs};

/// Segments small enough that a test fills several.
fn options() -> Options {
    Options {
        segment_bytes: 64 << 10,
        allocate_bytes: 16 << 10,
        reserve_bytes: 4 << 10,
        ..Options::default()
    }
}

#[track_caller]
fn open(folder: &Path) -> Bitcask {
    bitcask::open(RealFs::shared(), folder, options()).expect("an intact folder must open")
}

fn new() -> (TempDir, Bitcask) {
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path());
    (folder, engine)
}

#[track_caller]
fn set(engine: &dyn Engine, key: &str, value: &str) {
    let mut batch = Batch::new();
    batch.put(Cf::Default, key.to_owned(), value.to_owned());
    engine.write(batch, Durability::Never).expect("a write to a healthy disk must succeed");
}

#[track_caller]
fn remove(engine: &dyn Engine, key: &str) {
    let mut batch = Batch::new();
    batch.delete(Cf::Default, key.to_owned());
    engine.write(batch, Durability::Never).expect("a write to a healthy disk must succeed");
}

#[track_caller]
fn get(engine: &dyn Engine, key: &str) -> Option<String> {
    let value = engine.get(Cf::Default, key.as_bytes()).expect("an intact record must be readable");
    value.map(|value| String::from_utf8(value.to_vec()).unwrap())
}

/// Fails with the `rule` that is broken unless a key has this value. Long values are cut short.
#[track_caller]
fn assert_has(engine: &dyn Engine, key: &str, value: &str, rule: &str) {
    match get(engine, key) {
        Some(found) => {
            assert!(found == value, "{rule}: {key} should be {value:.40}, not {found:.40}")
        }
        None => panic!("{rule}: {key} should be {value:.40}, but is absent"),
    }
}

#[test]
fn stored_values_are_there_before_and_after_a_restart() {
    let (folder, engine) = new();
    set(&engine, "key1", "value1");
    set(&engine, "key2", "value2");
    assert_has(&engine, "key1", "value1", "a stored value");
    assert_has(&engine, "key2", "value2", "a stored value");
    drop(engine);
    let engine = open(folder.path());
    assert_has(&engine, "key1", "value1", "a stored value");
    assert_has(&engine, "key2", "value2", "a stored value");
}

#[test]
fn the_last_of_several_values_counts() {
    let (folder, engine) = new();
    set(&engine, "key1", "value1");
    set(&engine, "key1", "value2");
    assert_has(&engine, "key1", "value2", "the newest value counts");
    drop(engine);
    let engine = open(folder.path());
    assert_has(&engine, "key1", "value2", "the newest value counts");
    set(&engine, "key1", "value3");
    assert_has(&engine, "key1", "value3", "the newest value counts");
    drop(engine);
    assert_has(&open(folder.path()), "key1", "value3", "the newest value counts");
}

#[test]
fn unknown_keys_are_absent() {
    let (folder, engine) = new();
    set(&engine, "key1", "value1");
    assert_eq!(get(&engine, "key2"), None);
    remove(&engine, "key2");
    assert_eq!(get(&engine, "key2"), None);
    drop(engine);
    assert_eq!(get(&open(folder.path()), "key2"), None);
}

#[test]
fn removed_keys_stay_removed() {
    let (folder, engine) = new();
    set(&engine, "kept", "value0");
    set(&engine, "key1", "value1");
    remove(&engine, "key1");
    assert_eq!(get(&engine, "key1"), None);
    drop(engine);
    let engine = open(folder.path());
    assert_eq!(get(&engine, "key1"), None, "after a restart");
    engine.merge().unwrap();
    drop(engine);
    let engine = open(folder.path());
    assert_eq!(get(&engine, "key1"), None, "after a merge and a restart");
    assert_has(&engine, "kept", "value0", "a removal takes no other key with it");
    set(&engine, "key1", "value2");
    assert_has(&engine, "key1", "value2", "the newest value counts");
}

#[test]
fn a_folder_is_open_once() {
    let (folder, engine) = new();
    let error = bitcask::open(RealFs::shared(), folder.path(), options()).unwrap_err();
    assert!(matches!(error, Error::Locked { .. }), "expected `Locked`, got: {error}");
    drop(engine);
    open(folder.path());
}

fn folder_bytes(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).unwrap();
    // A file may be merged away between the listing and the look.
    entries.filter_map(|entry| entry.unwrap().metadata().ok()).map(|file| file.len()).sum()
}

const ROUND_KEYS: usize = 10;
const VALUE_BYTES: usize = 2000;

/// Returns a number, followed by spaces up to `len` bytes.
fn padded(number: impl ToString, len: usize) -> String {
    let text = number.to_string();
    let spaces = " ".repeat(len - text.len());
    text + &spaces
}

fn write_round(engine: &Bitcask, round: usize) {
    for key in 0..ROUND_KEYS {
        set(engine, &format!("key{key}"), &padded(round, VALUE_BYTES));
    }
}

#[track_caller]
fn check_round(engine: &Bitcask, round: usize) {
    for key in 0..ROUND_KEYS {
        assert_has(
            engine,
            &format!("key{key}"),
            &padded(round, VALUE_BYTES),
            "a merge keeps the newest values",
        );
    }
}

/// Overwritten values go: of 2 MB written, 20 kB are live.
#[test]
fn a_merge_bounds_the_folder() {
    let (folder, engine) = new();
    for round in 0..100 {
        write_round(&engine, round);
    }
    engine.merge().unwrap();
    let bytes = folder_bytes(folder.path());
    assert!(
        bytes < 200_000,
        "a merge must drop overwritten values: {bytes} bytes remain for 20 kB of live ones"
    );
    check_round(&engine, 99);
    drop(engine);
    check_round(&open(folder.path()), 99);
}

/// Removed keys are dropped too, and so are their tombstones, which fill segments of their own.
#[test]
fn a_merge_forgets_removed_keys() {
    let (folder, engine) = new();
    let name = |round: usize, key: usize| padded(100 * round + key, 4000);
    for round in 0..4 {
        for key in 0..64 {
            set(&engine, &name(round, key), "a value, to be removed");
        }
        for key in 0..64 {
            remove(&engine, &name(round, key));
        }
    }
    engine.merge().unwrap();
    let bytes = folder_bytes(folder.path());
    assert!(
        bytes < 150_000,
        "a merge must drop deleted keys and their tombstones: {bytes} bytes remain"
    );
    drop(engine);
    assert_eq!(get(&open(folder.path()), &name(3, 3)), None);
}

/// Merges start automatically: while a writer runs, its files end up smaller than the data it wrote. This holds after
/// the first merge, however the threads are scheduled.
#[test]
fn merges_come_by_themselves() {
    // A stub in the merge fails here, instead of unseen on the background thread.
    let by_hand = bitcask::open(Arc::new(MemFs::new()), FOLDER, options()).unwrap();
    (0..2).for_each(|round| write_round(&by_hand, round));
    by_hand.merge().unwrap();
    let fs = MemFs::new();
    let engine = bitcask::open(Arc::new(fs.clone()), FOLDER, options()).unwrap();
    let mut round = 0;
    loop {
        write_round(&engine, round);
        round += 1;
        let written = (round * ROUND_KEYS * VALUE_BYTES) as u64;
        let held = fs.used();
        if held < written {
            break;
        }
        assert!(
            round < 10_000,
            "merges must start in the background: {held} bytes are kept of {written} written"
        );
    }
    check_round(&engine, round - 1);
}

/// A log: what a write costs does not depend on how much is there.
#[test]
fn a_write_is_appended() {
    let folder = tempfile::tempdir().unwrap();
    let quiet = Options { background: false, ..options() };
    let engine = bitcask::open(RealFs::shared(), folder.path(), quiet).unwrap();
    for key in 0..200 {
        set(&engine, &format!("key{key}"), &padded(key, 1000));
    }
    let before = engine.stats().written_bytes;
    for key in 0..100 {
        set(&engine, &format!("key{key}"), "other value");
    }
    let written = engine.stats().written_bytes - before;
    assert!(
        (1000..20_000).contains(&written),
        "100 small writes must append 1 to 20 kB, but `written_bytes` grew by {written}"
    );
}

/// All files of a folder in memory.
type Files = BTreeMap<PathBuf, Vec<u8>>;

const FOLDER: &str = "data";

fn files(fs: &dyn Fs) -> Files {
    let names = fs.list(Path::new(FOLDER)).unwrap();
    let read = |name: PathBuf| {
        let file = fs.open(&Path::new(FOLDER).join(&name), OpenMode::Read).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        (name, bytes)
    };
    names.into_iter().map(read).collect()
}

fn with_files(files: &Files) -> Arc<dyn Fs> {
    let fs = MemFs::new();
    fs.create_dir_all(Path::new(FOLDER)).unwrap();
    for (name, bytes) in files {
        let file = fs.open(&Path::new(FOLDER).join(name), OpenMode::CreateNew).unwrap();
        file.write_all_at(bytes, 0).unwrap();
    }
    Arc::new(fs)
}

fn in_memory(fs: Arc<dyn Fs>) -> Result<Bitcask, Error> {
    bitcask::open(fs, FOLDER, Options { background: false, cache_bytes: 0, ..options() })
}

/// A store in memory, closed, with some keys; and its files before the last write and after it.
fn two_states() -> (Files, Files) {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    for key in 0..10 {
        set(&engine, &format!("key{key}"), &format!("value{key}"));
    }
    drop(engine);
    let before = files(&fs);
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    set(&engine, "last", "the value of the last write");
    drop(engine);
    (before, files(&fs))
}

/// A write that was cut off anywhere: the store opens, the write is there or not, all else is.
#[test]
fn a_torn_tail_is_no_obstacle() {
    let (before, after) = two_states();
    let mut torn = 0;
    for (name, new) in &after {
        let old = before.get(name).cloned().unwrap_or_default();
        let changed: Vec<usize> =
            (0..new.len()).filter(|at| old.get(*at).unwrap_or(&0) != &new[*at]).collect();
        for cut in &changed {
            let mut files = after.clone();
            let mut bytes = new.clone();
            for at in changed.iter().filter(|at| *at >= cut) {
                bytes[*at] = *old.get(*at).unwrap_or(&0);
            }
            files.insert(name.clone(), bytes);
            let engine = in_memory(with_files(&files)).unwrap_or_else(|error| {
                panic!(
                    "a torn tail must be truncated, but {} torn at byte {cut} gives: {error}",
                    name.display()
                );
            });
            for key in 0..10 {
                assert_has(
                    &engine,
                    &format!("key{key}"),
                    &format!("value{key}"),
                    "a write that has returned must be readable",
                );
            }
            let last = get(&engine, "last");
            let is_whole = last.as_ref().is_none_or(|value| value == "the value of the last write");
            assert!(is_whole, "a torn write must be whole or absent, but reads as {last:?}");
            torn += 1;
        }
    }
    assert!(torn > 30, "a write changes more than {torn} bytes");
}

/// Another value of any byte: an error, or the right values; for the last write also its absence.
#[test]
fn a_damaged_record_is_an_error() {
    let (_, files) = two_states();
    let (mut damaged, mut refused) = (0, 0);
    for (name, bytes) in &files {
        for at in (0..bytes.len()).filter(|at| bytes[*at] != 0) {
            let mut files = files.clone();
            files.get_mut(name).unwrap()[at] ^= 0x10;
            damaged += 1;
            let Ok(engine) = in_memory(with_files(&files)) else {
                refused += 1;
                continue;
            };
            let mut check = |key: &str, value: &str, may_be_absent: bool| match engine
                .get(Cf::Default, key.as_bytes())
            {
                Ok(None) if may_be_absent => {}
                Ok(found) => assert_eq!(
                    found.as_deref(),
                    Some(value.as_bytes()),
                    "{key} must be right or an error when byte {at} of {} is damaged",
                    name.display()
                ),
                Err(_) => refused += 1,
            };
            for key in 0..10 {
                check(&format!("key{key}"), &format!("value{key}"), false);
            }
            check("last", "the value of the last write", true);
        }
    }
    assert!(refused > 100, "{refused} refusals for {damaged} damaged bytes");
}

/// `always` is a promise: whatever a power loss takes, it does not take such a write.
#[test]
fn a_durable_write_survives_a_power_loss() {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    for round in 0..20 {
        let mut batch = Batch::new();
        batch.put(Cf::Default, format!("key{round}"), "value").put(Cf::Lock, "round", vec![round]);
        engine.write(batch, Durability::Always).unwrap();
        for state in fs.crash_states(20, 1).states {
            let engine = in_memory(Arc::new(state)).expect("a store must open after a power loss");
            let rule =
                "a write at `always` must be synced before it returns, but a power loss took it";
            assert_has(&engine, &format!("key{round}"), "value", rule);
            let other = engine.get(Cf::Lock, b"round").unwrap();
            assert_eq!(other, Some(vec![round].into()), "a batch must survive as a whole");
        }
    }
}

/// A power loss anywhere in a merge: removed keys stay removed, all others are there.
#[test]
fn a_merge_may_be_interrupted() {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    let large = "x".repeat(30_000);
    for key in ["a", "b", "c", "d"] {
        set(&engine, key, &large);
    }
    remove(&engine, "a");
    set(&engine, "b", "small");
    for _ in 0..3 {
        set(&engine, "filler", &large);
    }
    engine.flush().unwrap();
    fs.record();
    engine.merge().unwrap();
    let points = fs.recorded();
    assert!(
        points.len() > 5,
        "a merge writes, syncs and deletes files, but this one took {} operations",
        points.len()
    );
    let mut tried = BTreeSet::new();
    for point in points {
        let states = point.fs().crash_states(10, 1).states.into_iter();
        for state in states.filter(|it| tried.insert(it.fingerprint())) {
            let rule =
                format!("a power loss in a merge, after `{}`, must change nothing", point.what);
            let engine = in_memory(Arc::new(state)).expect(&rule);
            assert!(get(&engine, "a").is_none(), "{rule}: the deleted key a is back");
            assert_has(&engine, "b", "small", &rule);
            for key in ["c", "d", "filler"] {
                assert_has(&engine, key, &large, &rule);
            }
        }
    }
}

/// The put is in a segment that is too full of live values to be merged; its removal is in one that is mostly garbage.
#[test]
fn a_removal_outlives_the_put_that_it_hides() {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    set(&engine, "removed", "value");
    let large = "x".repeat(10_000);
    (0..20).for_each(|key| set(&engine, &format!("live{key}"), &large));
    (0..20).for_each(|_| set(&engine, "garbage", &large));
    remove(&engine, "removed");
    (0..20).for_each(|_| set(&engine, "garbage", &large));
    let before = fs.used();
    assert!((0..100_000).any(|_| !engine.merge_step().unwrap()), "merging does not end");
    assert!(fs.used() < before, "nothing was merged");
    drop(engine);
    assert_eq!(
        get(&in_memory(Arc::new(fs)).unwrap(), "removed"),
        None,
        "a tombstone must stay while an older put exists"
    );
}

/// A second sync would report success for bytes that the first one has lost.
#[test]
fn no_write_succeeds_after_a_failed_sync() {
    let fs = ErrFs::over_memory(MemFs::new());
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    let mut batch = Batch::new();
    batch.put(Cf::Default, "key", "value");
    engine.write(batch.clone(), Durability::Always).unwrap();
    fs.inject(Fault::nth(FsOp::SyncData, 0, Failure::Io));
    engine
        .write(batch.clone(), Durability::Always)
        .expect_err("a write at `always` must sync, and that sync fails");
    fs.heal();
    let again = engine.write(batch, Durability::Always);
    assert!(
        matches!(again, Err(Error::Poisoned(_))),
        "a failed sync must poison the engine, but the next write gave {again:?}"
    );
}

#[test]
fn many_threads_set() {
    let (folder, engine) = new();
    thread::scope(|scope| {
        for thread in 0..50 {
            let engine = &engine;
            scope.spawn(move || set(engine, &format!("key{thread}"), &format!("value{thread}")));
        }
    });
    let check = |engine: &Bitcask| {
        for thread in 0..50 {
            assert_has(
                engine,
                &format!("key{thread}"),
                &format!("value{thread}"),
                "a write that has returned must be readable",
            );
        }
    };
    check(&engine);
    drop(engine);
    check(&open(folder.path()));
}

#[test]
fn many_threads_get() {
    let (folder, engine) = new();
    for key in 0..100 {
        set(&engine, &format!("key{key}"), &format!("value{key}"));
    }
    let check = |engine: &Bitcask| {
        thread::scope(|scope| {
            for thread in 0..20 {
                scope.spawn(move || {
                    for key in (0..100).map(|key| (key + thread) % 100) {
                        assert_has(
                            engine,
                            &format!("key{key}"),
                            &format!("value{key}"),
                            "a write that has returned must be readable",
                        );
                    }
                });
            }
        });
    };
    check(&engine);
    drop(engine);
    check(&open(folder.path()));
}

/// Readers are never in the way, and never see a key vanish, while it is overwritten and merged.
#[test]
fn reads_go_on_during_merges() {
    let engine = bitcask::open(Arc::new(MemFs::new()), FOLDER, options()).unwrap();
    set(&engine, "key", "0");
    let (stop, reads) = (AtomicBool::new(false), AtomicBool::new(false));
    thread::scope(|scope| {
        let _stop = testkit::SetOnDrop(&stop);
        let reader = scope.spawn(|| {
            let mut newest = 0;
            while !stop.load(Ordering::Acquire) {
                let value = get(&engine, "key").expect("the key is never removed");
                let value: u32 = value.split(' ').next().unwrap().parse().unwrap();
                assert!(
                    value >= newest,
                    "reads must not go back in time: {value} came after {newest}"
                );
                newest = value;
                reads.store(true, Ordering::Release);
            }
        });
        let mut round = 0;
        while round < 300 || !reads.load(Ordering::Acquire) && !reader.is_finished() {
            round += 1;
            set(&engine, "key", &padded(round, 500));
            if round % 20 == 0 {
                engine.merge().unwrap();
            }
        }
    });
}

/// Opens a store whose segments hold only a few batches, and whose merges take several slices.
fn tiny(fs: impl Fs + 'static) -> Result<Bitcask, Error> {
    let options = Options {
        segment_bytes: 4 << 10,
        allocate_bytes: 1 << 10,
        reserve_bytes: 256,
        merge_slice_bytes: 1 << 10,
        cache_bytes: 0,
        background: false,
        ..Options::default()
    };
    bitcask::open(Arc::new(fs), FOLDER, options)
}

fn put(key: &str, value: &str) -> Batch {
    let mut batch = Batch::new();
    batch.put(Cf::Default, key.to_owned(), value.to_owned());
    batch
}

/// Does the work of the merge thread until none is left.
#[track_caller]
fn run_merges(engine: &Bitcask) {
    let ends = (0..1000).any(|_| !engine.merge_step().expect("a merge on a healthy disk succeeds"));
    assert!(ends, "merging must end once the garbage is gone; check the byte counts");
}

/// Finds the one place in the segments that holds `text`, and returns the file and the offset.
#[track_caller]
fn find(files: &Files, text: &str) -> (PathBuf, usize) {
    let offset = |bytes: &[u8]| bytes.windows(text.len()).position(|it| it == text.as_bytes());
    let mut segments =
        files.iter().filter(|(name, _)| name.extension().is_some_and(|it| it == "seg"));
    let found = segments.find_map(|(name, bytes)| Some((name.clone(), offset(bytes)?)));
    found.expect("a value that was written must be in some segment")
}

/// Changes a file behind the back of a running engine.
fn overwrite(fs: &MemFs, name: &Path, offset: usize, bytes: &[u8]) {
    let file = fs.open(&Path::new(FOLDER).join(name), OpenMode::Write).unwrap();
    file.write_all_at(bytes, offset as u64).unwrap();
}

/// The keys of a [`History`], each with the number of the batch that wrote it.
type Contents = BTreeMap<(Cf, u64), u64>;

const HISTORY_KEYS: u64 = 10;
const HISTORY_VALUE_BYTES: usize = 300;

/// A fixed series of mixed batches, and the contents that the store must have after each.
struct History(Vec<Contents>);

impl History {
    fn new() -> History {
        History(vec![Contents::new()])
    }

    fn newest(&self) -> &Contents {
        self.0.last().unwrap()
    }

    /// Returns the next batch: two puts, and sometimes a tombstone or a range tombstone before them.
    fn next(&mut self) -> Batch {
        let (number, mut contents, mut batch) =
            (self.0.len() as u64, self.newest().clone(), Batch::new());
        let mut state = number;
        let mut draw = |below: u64| {
            state = (state ^ (state >> 29) ^ 0x5bd1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            (state >> 33) % below
        };
        let (cf, key) = (Cf::ALL[draw(2) as usize], draw(HISTORY_KEYS));
        match draw(6) {
            0 => {
                let end = (key + 3 < HISTORY_KEYS).then(|| format!("k{}", key + 3).into());
                batch.delete_range(cf, Range { start: format!("k{key}").into(), end });
                contents.retain(|(of, it), _| *of != cf || !(key..key + 3).contains(it));
            }
            1 | 2 => {
                batch.delete(cf, format!("k{key}"));
                contents.remove(&(cf, key));
            }
            _ => {}
        }
        // Low keys are written most often, so segments keep some live records for long.
        for key in [draw(2), draw(HISTORY_KEYS)] {
            let cf = Cf::ALL[draw(2) as usize];
            batch.put(cf, format!("k{key}"), padded(number, HISTORY_VALUE_BYTES));
            contents.insert((cf, key), number);
        }
        self.0.push(contents);
        batch
    }

    /// Fails unless the store is as it was after some batch from `oldest` on, and returns its contents.
    #[track_caller]
    fn check(&self, engine: &Bitcask, oldest: usize, when: &str) -> Contents {
        let mut found = Contents::new();
        for (cf, key) in Cf::ALL[..2].iter().flat_map(|cf| (0..HISTORY_KEYS).map(|key| (*cf, key)))
        {
            let value = match engine.get(cf, format!("k{key}").as_bytes()) {
                Ok(value) => value,
                Err(error) => panic!("{when}: k{key} must be readable, but: {error}"),
            };
            let number = |value: &[u8]| {
                let digits = value.split(|byte| *byte == b' ').next().unwrap();
                let number: u64 = String::from_utf8_lossy(digits).parse().unwrap();
                let is_whole = value == padded(number, HISTORY_VALUE_BYTES).as_bytes();
                assert!(is_whole, "{when}: k{key} must have a value that was written");
                number
            };
            found.extend(value.map(|value| ((cf, key), number(&value))));
        }
        let (newest, expected) = (self.0.len() - 1, self.newest());
        let differs = |key: &&(Cf, u64)| found.get(key) != expected.get(key);
        if let Some(key) = found.keys().chain(expected.keys()).find(differs) {
            assert!(
                self.0[oldest..].contains(&found),
                "{when}: the store must be as it was after one of the batches {oldest} to {newest}; \
                 {key:?} is from batch {:?}, and from {:?} at the end",
                found.get(key),
                expected.get(key),
            );
        }
        found
    }
}

#[test]
fn each_level_syncs_when_it_promises_to() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    let is_sync_due = || engine.sync_due(Instant::now() + Duration::from_secs(1)).unwrap();
    engine.write(put("a", "1"), Durability::Never).unwrap();
    assert!(!is_sync_due() && !fs.is_durable(), "`never` must neither sync nor schedule a sync");
    engine.write(put("b", "2"), Durability::Interval).unwrap();
    assert!(!fs.is_durable(), "`interval` must return without waiting for a sync");
    assert!(is_sync_due() && fs.is_durable(), "`interval` must schedule a sync: see `await_sync`");
    engine.write(put("c", "3"), Durability::Interval).unwrap();
    engine.write(put("d", "4"), Durability::Always).unwrap();
    assert!(fs.is_durable(), "`always` must sync before it returns");
    assert!(!is_sync_due(), "a sync also covers the earlier batches that were waiting for one");
    let operations = fs.operations();
    engine.flush().unwrap();
    assert_eq!(fs.operations(), operations, "a flush with nothing to sync must not touch the disk");
    let stats = engine.stats();
    assert_eq!((stats.batches, stats.syncs), (4, 2), "the counters of batches and of syncs");
}

#[test]
fn a_failed_write_poisons_the_engine() {
    let fs = ErrFs::over_memory(MemFs::new());
    let engine = tiny(fs.clone()).unwrap();
    fs.inject(Fault::nth(FsOp::Write, 0, Failure::Torn));
    engine.write(put("a", "1"), Durability::Never).expect_err("the disk has refused the write");
    let again = engine.write(put("a", "1"), Durability::Never);
    assert!(matches!(again, Err(Error::Poisoned(_))), "expected `Poisoned`, got {again:?}");
}

#[test]
fn a_read_verifies_the_checksum() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    set(&engine, "balance", "100 coins");
    let (name, offset) = find(&files(&fs), "100 coins");
    overwrite(&fs, &name, offset, b"9");
    let read = engine.get(Cf::Default, b"balance");
    let is_reported = matches!(&read, Err(Error::Corrupt { file, .. }) if file.ends_with(&name));
    assert!(is_reported, "a changed byte must be `Corrupt` and name its file, got {read:?}");
}

/// A disk may write a block to the wrong place. The record there then has a valid checksum.
#[test]
fn a_read_verifies_the_key() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    let mut batch = put("a", "first");
    batch.put(Cf::Default, "b", "other");
    engine.write(batch, Durability::Never).unwrap();
    let files = files(&fs);
    let ((name, first), (_, second)) = (find(&files, "first"), find(&files, "other"));
    let (end, len) = (first + "first".len(), second - first);
    overwrite(&fs, &name, end - len, &files[&name][end..end + len]);
    let read = engine.get(Cf::Default, b"a");
    assert!(matches!(read, Err(Error::Corrupt { .. })), "the record is of key b, got {read:?}");
}

#[test]
fn a_read_uses_the_cache_and_reports_disk_errors() {
    let fs = ErrFs::over_memory(MemFs::new());
    let options = Options { background: false, ..options() };
    let engine = bitcask::open(Arc::new(fs.clone()), FOLDER, options).unwrap();
    set(&engine, "cached", "value");
    set(&engine, "cold", "value");
    assert_has(&engine, "cached", "value", "a stored value");
    fs.inject(Fault::sticky(FsOp::Read, Failure::Io));
    let cached = engine.get(Cf::Default, b"cached");
    assert!(matches!(cached, Ok(Some(_))), "a second read must use the cache, got {cached:?}");
    let cold = engine.get(Cf::Default, b"cold");
    assert!(matches!(cold, Err(Error::Io { .. })), "a failed read must be `Io`, got {cold:?}");
}

#[test]
fn a_read_that_must_not_wait_takes_only_a_whole_record() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    set(&engine, "key", "the value");
    let lookup = || engine.get_nowait(Cf::Default, b"key").map_err(|error| error.to_string());
    assert_eq!(lookup(), Ok(Lookup::Ready(Some("the value".into()))), "all of it is in memory");
    // A file that ends within the record gives a short read, as a partly cached one does.
    let (name, offset) = find(&files(&fs), "the value");
    let file = fs.open(&Path::new(FOLDER).join(name), OpenMode::Write).unwrap();
    file.set_len(offset as u64).unwrap();
    assert_eq!(lookup(), Ok(Lookup::MayBlock), "a short read means that the rest is on the disk");
}

#[test]
fn a_range_tombstone_hides_only_older_keys_of_its_range() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    let (mut puts, mut removal) = (Batch::new(), Batch::new());
    for (cf, key) in
        Cf::ALL.into_iter().flat_map(|cf| ["a", "b", "c", "d", "e"].map(|key| (cf, key)))
    {
        puts.put(cf, key, "old");
    }
    engine.write(puts, Durability::Never).unwrap();
    removal.delete_range(Cf::ALL[0], Range::new("b", "d")).put(Cf::ALL[0], "c", "same batch");
    removal.delete_range(Cf::ALL[0], Range { start: "e".into(), end: None });
    // This one starts after the last key of its column family.
    removal.delete_range(Cf::ALL[1], Range { start: "x".into(), end: None });
    engine.write(removal, Durability::Never).unwrap();
    let keys = |engine: &Bitcask| {
        let is_there = |cf, key: &char| engine.get(cf, &[*key as u8]).unwrap().is_some();
        [0, 1, 2]
            .map(|cf| "abcde".chars().filter(|it| is_there(Cf::ALL[cf], it)).collect::<String>())
    };
    let expected = ["acd", "abcde", "abcde"];
    assert_eq!(keys(&engine), expected, "the keys of each column family");
    drop(engine);
    assert_eq!(
        keys(&tiny(fs).unwrap()),
        expected,
        "the keys after a restart: see `Ranges::newest`"
    );
}

#[test]
fn a_full_disk_fails_writes_only_until_there_is_space() {
    // The disk fills up at each write, file creation or folder sync in turn, also within a roll.
    let places = [(FsOp::Write, 16), (FsOp::Create, 3), (FsOp::SyncDir, 3)];
    for (op, nth) in places.into_iter().flat_map(|(op, count)| (0..count).map(move |nth| (op, nth)))
    {
        let when = format!("the disk was full from {op:?} number {nth} on");
        let (disk, mut history) = (MemFs::new(), History::new());
        let fs = ErrFs::over_memory(disk.clone());
        let engine = tiny(fs.clone()).unwrap();
        fs.inject(Fault { skip: nth, ..Fault::sticky(op, Failure::NoSpace) });
        let error = (0..100).find_map(|_| engine.write(history.next(), Durability::Always).err());
        assert!(
            matches!(error, Some(Error::DiskFull { .. })),
            "{when}: expected `DiskFull`, got {error:?}"
        );
        history.0.pop();
        // A delete may still fit into the old segment.
        let mut delete = Batch::new();
        delete.delete(Cf::Default, "absent");
        let deleted = engine.write(delete, Durability::Always);
        assert!(matches!(deleted, Ok(()) | Err(Error::DiskFull { .. })), "{when}: {deleted:?}");
        let restarted = tiny(disk.fork()).expect(&when);
        history.check(&restarted, history.0.len() - 1, &when);
        fs.heal();
        for _ in 0..8 {
            let written = engine.write(history.next(), Durability::Always);
            written
                .unwrap_or_else(|error| panic!("{when}, and must not poison the engine: {error}"));
        }
        drop(engine);
        history.check(&tiny(disk).expect(&when), history.0.len() - 1, &when);
    }
}

#[test]
fn a_roll_that_fails_loses_nothing_and_poisons_the_engine() {
    for (op, nth) in [(FsOp::SyncData, 1), (FsOp::Rename, 0)] {
        let fs = ErrFs::over_memory(MemFs::new());
        let engine = tiny(fs.clone()).unwrap();
        let large = "x".repeat(3000);
        engine.write(put("a", &large), Durability::Always).unwrap();
        fs.inject(Fault::nth(op, nth, Failure::Io));
        engine.write(put("b", &large), Durability::Never).expect_err("the roll has failed");
        let again = engine.write(put("b", "small"), Durability::Never);
        assert!(
            matches!(again, Err(Error::Poisoned(_))),
            "{op:?} failed in a roll, then: {again:?}"
        );
        drop(engine);
        assert_has(&tiny(fs).unwrap(), "a", &large, "a durable write survives a failed roll");
    }
}

/// After a failed sync, the page cache has bytes that the disk lacks, and no later sync writes them.
#[test]
fn a_restart_makes_durable_what_it_has_read() {
    let disk = MemFs::new();
    let fs = ErrFs::over_memory(disk.clone());
    let engine = tiny(fs.clone()).unwrap();
    fs.inject(Fault::nth(FsOp::SyncData, 0, Failure::Io));
    engine.write(put("key", "value"), Durability::Always).expect_err("the sync has failed");
    drop(engine);
    let engine = tiny(fs).unwrap();
    let seen = get(&engine, "key");
    assert!(seen.is_some(), "a whole record that is still in the page cache must be read");
    for state in disk.crash_states(10, 1).states {
        let after = get(&tiny(state).unwrap(), "key");
        assert_eq!(after, seen, "a power loss must not change what a restarted store has served");
    }
}

#[test]
fn a_restart_deletes_leftovers_and_leaves_the_rest_alone() {
    let (_, before) = two_states();
    let (segment, _) = find(&before, "value0");
    let mut with_leftover = before.clone();
    with_leftover
        .insert(Path::new("00000099").with_extension(segment.extension().unwrap()), vec![7; 99]);
    let fs = with_files(&with_leftover);
    let _engine = in_memory(Arc::clone(&fs)).expect("a half-written merge must not stop a restart");
    let sizes =
        |files: &Files| files.iter().map(|(name, it)| (name.clone(), it.len())).collect::<Vec<_>>();
    assert_eq!(
        sizes(&files(&*fs)),
        sizes(&before),
        "only the file that no manifest lists may change"
    );
}

#[test]
fn a_segment_that_ends_early_is_corrupt_unless_only_its_seal_is_missing() {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    let large = "x".repeat(40_000);
    set(&engine, "first", "the first value");
    let (name, _) = find(&files(&fs), "the first value");
    let end_of_first = engine.stats().disk_bytes as usize;
    set(&engine, "a", &large);
    let end_of_a = engine.stats().disk_bytes as usize;
    set(&engine, "b", &large);
    drop(engine);
    let cut_at = |len| {
        let mut files = files(&fs);
        files.get_mut(&name).unwrap().truncate(len);
        in_memory(with_files(&files))
    };
    let result = cut_at(end_of_first);
    assert!(matches!(result, Err(Error::Corrupt { .. })), "a durable batch is gone: {result:?}");
    let engine = cut_at(end_of_a).expect("the next segment continues this one, so nothing is lost");
    for key in ["a", "b"] {
        assert_has(&engine, key, &large, "a missing seal loses no batch");
    }
}

#[test]
fn writers_that_share_a_sync_get_records_of_their_own() {
    let (folder, engine) = new();
    let key = |thread: usize, round: usize| format!("key{thread}.{round}");
    thread::scope(|scope| {
        for thread in 0..8 {
            let engine = &engine;
            let write = move |round| {
                engine.write(put(&key(thread, round), &key(round, thread)), Durability::Always)
            };
            scope.spawn(move || (0..8).try_for_each(write).unwrap());
        }
    });
    let check = |engine: &Bitcask| {
        for (thread, round) in (0..64).map(|it| (it / 8, it % 8)) {
            let rule = "each batch of a group needs its own offset and sequence number";
            assert_has(engine, &key(thread, round), &key(round, thread), rule);
        }
    };
    check(&engine);
    drop(engine);
    check(&open(folder.path()));
}

#[test]
fn merges_and_restarts_change_neither_contents_nor_counts() {
    let (fs, mut history) = (MemFs::new(), History::new());
    let mut engine = tiny(fs.clone()).unwrap();
    for number in 1..=300 {
        engine.write(history.next(), Durability::Never).unwrap();
        // One slice at a time, so that writes come between the phases of a merge.
        engine.merge_step().expect("a merge on a healthy disk succeeds");
        if number % 30 == 0 {
            history.check(&engine, number, "during merges");
            run_merges(&engine);
            let before = engine.stats();
            drop(engine);
            engine = tiny(fs.clone()).expect("an intact folder must open");
            let contents = history.check(&engine, number, "after a restart");
            let after = engine.stats();
            let keys = before.cfs.iter().map(|cf| cf.keys).sum::<u64>();
            assert_eq!(keys, contents.len() as u64, "`usage` must count the live keys");
            assert_eq!(after.cfs, before.cfs, "a restart must restore `usage`");
            assert_eq!(
                after.dead_bytes, before.dead_bytes,
                "a restart must restore `puts` and `live`"
            );
            let is_same = after.disk_bytes.abs_diff(before.disk_bytes) < 100;
            assert!(is_same, "a restart must restore each segment's `end`: {before:?}, {after:?}");
        }
    }
}

#[test]
fn a_power_loss_at_any_moment_leaves_a_prefix_of_the_batches() {
    let (fs, mut history, mut durable) = (MemFs::new(), History::new(), 0);
    let engine = tiny(fs.clone()).unwrap();
    // Many moments leave the same files.
    let mut tried = BTreeSet::new();
    for number in 1..=24 {
        let level = if number % 5 == 0 { Durability::Always } else { Durability::Never };
        fs.record();
        engine.write(history.next(), level).unwrap();
        run_merges(&engine);
        for point in fs.recorded() {
            let when = format!("a power loss in batch {number}, after `{}`", point.what);
            let states = point.fs().crash_states(3, number as u64).states.into_iter();
            for state in states.filter(|it| tried.insert((it.fingerprint(), durable))) {
                let engine = tiny(state.clone()).expect(&when);
                let contents = history.check(&engine, durable, &when);
                set(&engine, "later", "value");
                drop(engine);
                let engine = tiny(state).expect(&when);
                assert_has(&engine, "later", "value", "a recovered store must go on working");
                History(vec![contents]).check(&engine, 0, &format!("{when}, and two restarts"));
            }
        }
        if level == Durability::Always {
            durable = number;
        }
    }
}

#[test]
fn a_merge_keeps_its_tombstones_through_later_merges_and_restarts() {
    for (is_range, restarts) in [(false, false), (false, true), (true, false), (true, true)] {
        let fs = MemFs::new();
        let mut engine = tiny(fs.clone()).unwrap();
        let large = "x".repeat(3000);
        set(&engine, "removed", "value");
        set(&engine, "live", &large);
        set(&engine, "garbage", &large);
        let mut removal = Batch::new();
        match is_range {
            true => removal.delete_range(Cf::Default, Range::new("r", "s")),
            false => removal.delete(Cf::Default, "removed"),
        };
        engine.write(removal, Durability::Never).unwrap();
        for _ in 0..3 {
            set(&engine, "garbage", &large);
            if restarts {
                drop(engine);
                engine = tiny(fs.clone()).unwrap();
            }
            run_merges(&engine);
        }
        drop(engine);
        let case = format!("range tombstone: {is_range}, restarts: {restarts}");
        let found = get(&tiny(fs).unwrap(), "removed");
        assert_eq!(found, None, "{case}: a segment with tombstones must count them in `removals`");
    }
}

#[test]
fn a_merge_works_in_slices_and_counts_what_it_moves() {
    let options = Options { background: false, merge_slice_bytes: 4 << 10, ..options() };
    let engine = bitcask::open(Arc::new(MemFs::new()), FOLDER, options).unwrap();
    (0..600).for_each(|key| set(&engine, &format!("{key}"), "v"));
    set(&engine, "garbage", &"x".repeat(38_000));
    set(&engine, "garbage", &"y".repeat(38_000));
    let mut dead = engine.stats().dead_bytes;
    assert!(dead > 38_000, "an overwritten value is garbage");
    let (mut written, mut copied) = (engine.stats().written_bytes, 0);
    while engine.merge_step().unwrap() {
        let slice = engine.stats().written_bytes - written;
        assert!(slice < 8 << 10, "a slice must read about 4 KiB, but this one wrote {slice} bytes");
        (written, copied) = (written + slice, copied + slice);
        let before = std::mem::replace(&mut dead, engine.stats().dead_bytes);
        assert!(dead >= before || dead == 0, "a moved record is garbage until its segment goes");
    }
    let stats = engine.stats();
    assert_eq!(stats.dead_bytes, 0, "all that a merge has copied is live");
    assert!(stats.disk_bytes > 38_000 + copied, "the output's `end` must be set: {stats:?}");
    (0..600).for_each(|key| {
        assert_has(&engine, &format!("{key}"), "v", "a merge moves every live key")
    });
    remove(&engine, "7");
    assert!(
        engine.stats().dead_bytes > 0,
        "the output's `puts` must be set, or it never has garbage"
    );
}

#[test]
fn a_merge_leaves_a_segment_without_garbage_alone() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    set(&engine, "live", &padded("kept", 3000));
    let before = find(&files(&fs), "kept");
    set(&engine, "small", &padded("moved", 1100));
    (0..2).for_each(|round| set(&engine, "garbage", &padded(round, 2000)));
    engine.merge().unwrap();
    assert_eq!(find(&files(&fs), "kept"), before, "only tombstones count as `removals`");
}

#[test]
fn a_merge_turns_later_losses_into_corruption() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    set(&engine, "kept", "the merged value");
    set(&engine, "key", &"x".repeat(3000));
    set(&engine, "filler", &"y".repeat(3000));
    let before = files(&fs);
    set(&engine, "key", "the newest value");
    run_merges(&engine);
    // The engine stays open, so no later frame says that the last batch was durable.
    let mut lost = files(&fs);
    let (name, _) = find(&lost, "the newest value");
    lost.insert(name.clone(), before[&name].clone());
    let result = in_memory(with_files(&lost));
    let is_refused = matches!(result, Err(Error::Corrupt { .. }));
    assert!(is_refused, "a merge dropped the old value, so the lost batch was durable: {result:?}");

    let mut torn = files(&fs);
    let (name, offset) = find(&torn, "the merged value");
    torn.retain(|other, _| *other == name || other.file_stem() != name.file_stem());
    torn.get_mut(&name).unwrap().truncate(offset);
    let result = in_memory(with_files(&torn));
    let is_refused = matches!(result, Err(Error::Corrupt { .. }));
    assert!(is_refused, "a merged segment without a hint must be whole: {result:?}");
}

#[test]
fn a_merge_goes_past_damage_in_garbage() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    set(&engine, "garbage", &format!("rotten{}", "x".repeat(3000)));
    set(&engine, "kept", "value");
    set(&engine, "filler", &"y".repeat(3000));
    // The sealed segment gets its hint, which `copy_damaged` needs.
    run_merges(&engine);
    let (name, offset) = find(&files(&fs), "rotten");
    overwrite(&fs, &name, offset, b"R");
    set(&engine, "garbage", "new");
    engine.merge().expect("the damaged record is not needed");
    assert!(!files(&fs).contains_key(&name), "the damaged segment must be merged away");
    assert_has(&engine, "kept", "value", "records after the damage must be copied");
}

/// The disk has kept the second of two unsynced writes, and lost a part of the first.
#[test]
fn what_lies_behind_a_torn_write_never_comes_back() {
    let fs = MemFs::new();
    let engine = tiny(fs.clone()).unwrap();
    engine.write(put("a", "torn"), Durability::Never).unwrap();
    engine.write(put("b", "behind"), Durability::Never).unwrap();
    let fs = fs.fork();
    let (name, offset) = find(&files(&fs), "torn");
    overwrite(&fs, &name, offset, b"T");
    let engine = tiny(fs.clone()).unwrap();
    engine.write(put("a", "anew"), Durability::Always).unwrap();
    let rule = "the tail must be truncated, or a write of the same length makes it valid again";
    let engine = tiny(fs.fork()).unwrap();
    assert_has(&engine, "a", "anew", "a recovered store must go on working");
    assert_eq!(get(&engine, "b"), None, "{rule}");
}

#[test]
fn a_merge_of_removed_keys_leaves_nothing() {
    let fs = MemFs::new();
    let engine = in_memory(Arc::new(fs.clone())).unwrap();
    engine.write(put("first", "value"), Durability::Never).unwrap();
    let count = files(&fs).len();
    remove(&engine, "first");
    engine.merge().unwrap();
    let names = Vec::from_iter(files(&fs).into_keys().filter(|it| !it.ends_with("DURABLE")));
    assert_eq!(names.len(), count, "a tombstone that hides nothing needs no output: {names:?}");
}
