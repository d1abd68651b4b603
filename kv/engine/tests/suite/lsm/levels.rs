//! Workloads that fill several levels, and what must hold of them.

use std::sync::Arc;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tinykv_engine::{Batch, Cf, Durability, Engine, Range};
use wal::{Fs, MemFs};

use super::crash::check_named;
use super::script::{Script, Step, common, delete_range, large};
use super::store::{Content, FOLDER, Options, delete, maintain, noise, open, open_at, put, small};

/// Memtables fill, are written, and are merged, while writes go on.
fn flushes() -> Script {
    let mut script = Script::new("flushes");
    for round in 0..8 {
        script = script.always(put(format!("key {round}"), large(round, 2000)));
        script = script.never(put(format!("key {}", round % 3), large(round + 100, 700)));
    }
    script.then(Step::Maintain).always(put("key 1", "after")).then(Step::Maintain)
}

/// Keys that are written, overwritten and removed on every level.
fn levels() -> Script {
    let mut script = Script::new("levels");
    for round in 0..4 {
        let mut batch = Batch::new();
        for key in 0..6_u8 {
            let cf = if key % 2 == 0 { Cf::Default } else { Cf::Write };
            batch.put(cf, format!("key {}", key + round), large(round * 10 + key, 400));
        }
        script = script.always(batch).then(Step::Maintain);
        script = script.always(delete(format!("key {round}")));
        if round % 2 == 1 {
            script = script.always(delete_range("key 3", "key 5")).then(Step::Maintain);
        }
    }
    script.never(put("end", "x")).then(Step::Reopen).then(Step::Maintain)
}

/// Two logs, neither of which is synced: of the first one any part may be lost, and the second one be
/// there.
fn two_logs() -> Script {
    let mut script = Script::new("two logs").always(put("first", large(1, 7_000)));
    for round in 0..6 {
        script = script.never(put(format!("key {}", round % 2), large(round, 380)));
    }
    script
}

/// The workloads that every crash and every error is tried on.
pub(crate) fn scripts() -> Vec<Script> {
    let mut scripts = common();
    scripts.extend([flushes(), levels(), two_logs()]);
    scripts
}

#[test]
fn crash_in_flushes() {
    check_named("flushes");
}

#[test]
fn crash_in_levels() {
    check_named("levels");
}

#[test]
fn crash_with_two_logs_that_are_not_synced() {
    check_named("two logs");
}

#[test]
fn the_merge_of_a_range_frees_its_space_and_leaves_other_tables_alone() {
    let engine = open(Arc::new(MemFs::new())).unwrap();
    let write = |batch| engine.write(batch, Durability::Never).unwrap();
    (100..200).for_each(|key| write(put(format!("{key}"), noise(key, 1000))));
    engine.merge().unwrap();
    let before = engine.stats();
    (120..140).step_by(2).for_each(|key| write(delete(format!("{key}"))));
    engine.merge_range(&Range::new("120", "140")).unwrap();
    let after = engine.stats();
    assert!(after.disk_bytes < before.disk_bytes * 93 / 100, "{before:?}\n{after:?}");
    assert!(after.written_bytes - before.written_bytes < before.disk_bytes / 4);
}

#[test]
fn merges_of_ranges_and_merges_in_little_room_change_no_key() {
    for seed in 0..20 {
        let (fs, mut random) = (MemFs::new(), SmallRng::seed_from_u64(seed));
        let options = Options { level0_tables: 4, merge_below_bytes: 1 << 20, ..small() };
        let (engine, mut model) =
            (open_at(Arc::new(fs.clone()), FOLDER, options).unwrap(), Content::default());
        for step in 0..400 {
            let first = random.random_range(100..200);
            let range =
                Range::new(format!("{first}"), format!("{}", first + random.random_range(1..9)));
            let mut batch = Batch::new();
            match random.random_range(0..40) {
                0 | 1 => engine.merge_range(&range).unwrap(),
                2 => {
                    fs.set_capacity(Some(1 << 30));
                    let room = fs.room(FOLDER.as_ref()).unwrap();
                    fs.set_capacity(Some(room.total - room.free + (24 << 10)));
                    maintain(&engine).unwrap();
                    fs.set_capacity(None);
                }
                3..15 => engine.rotate().unwrap(),
                15 => _ = batch.delete_range(Cf::Default, range),
                16..20 => _ = batch.delete(Cf::Default, range.start),
                _ => _ = batch.put(Cf::Default, range.start, noise(step, 500)),
            }
            model.apply(&batch);
            engine.write(batch, Durability::Never).unwrap();
            assert!(Content::read(&engine).unwrap() == model, "seed {seed}, step {step}");
        }
    }
}
