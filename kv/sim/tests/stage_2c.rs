//! 2c: logs are cut off and lagging stores rebuilt by snapshot, and what clients saw of it
//!
//! The six scenarios of the course, on whole nodes and in virtual time.

use sim_testkit::stages::{SEEDS, Stage, seeds};
use tinykv_sim::Script;
use tinykv_sim::history::Op;
use tinykv_sim::queue::SECOND;
use tinykv_sim::scenario::Scenario;
use tinykv_sim::store::Store;

/// As many applied entries as a log keeps.
const LOG: Stage = Stage {
    clients: 5,
    unreliable: false,
    crash: false,
    partitions: false,
    log_max: Some(10),
    lease: false,
    moves: false,
    splits: false,
};

/// Operations of a disk in which a snapshot is installed.
const OPERATIONS: u64 = 40;

#[test]
fn snapshot_recover() {
    Stage { clients: 1, crash: true, ..LOG }.run();
}

#[test]
fn snapshot_recover_many_clients() {
    Stage { clients: 20, crash: true, ..LOG }.run();
}

#[test]
fn snapshot_unreliable() {
    Stage { unreliable: true, ..LOG }.run();
}

#[test]
fn snapshot_unreliable_recover() {
    Stage { unreliable: true, crash: true, ..LOG }.run();
}

#[test]
fn snapshot_unreliable_recover_concurrent_partition() {
    Stage { unreliable: true, crash: true, partitions: true, ..LOG }.run();
}

/// A store that was away while logs were cut off can only come back by a snapshot, which also takes
/// away what was deleted meanwhile.
#[test]
fn one_snapshot() {
    for seed in seeds(SEEDS) {
        let mut scenario = Scenario::calm(seed, 3);
        scenario.features.insert("log_entries_max".to_owned(), 10);
        scenario.features.insert("compact_ticks".to_owned(), 1);
        let mut script: Script<'_, Store> = Script::new(&scenario);
        let put = |key: &str, value: &str| Op::Put { key: key.to_owned(), value: value.to_owned() };
        script.leader();
        script.call(&[1, 2, 3], &put("k1", "v1"));
        script.call(&[1, 2, 3], &put("k2", "v2"));
        script.until("store 1 has both", |script| script.peek(1, "k2").is_some());

        script.split(&[&[1], &[2, 3]]);
        for key in 100..115 {
            script.call(&[2, 3], &put(&format!("k{key}"), "v"));
        }
        script.call(&[2, 3], &Op::Delete { key: "k2".to_owned() });
        script.until("logs are cut off", |script| {
            script.log_entries(2) <= 10 && script.log_entries(3) <= 10
        });
        assert_eq!(script.peek(1, "k100"), None, "seed {seed}");
        assert_eq!(script.peek(1, "k2").as_deref(), Some("v2"), "seed {seed}");

        script.heal();
        script.until("store 1 is rebuilt", |script| script.peek(1, "k114").is_some());
        assert_eq!(script.peek(1, "k1").as_deref(), Some("v1"), "seed {seed}");
        assert_eq!(script.peek(1, "k2"), None, "seed {seed}: what was deleted is back");
        script.crash(1, SECOND);
        script.until("store 1 is back", |script| script.peek(1, "k1").is_some());
        script
            .until("logs are short", |script| (1..=3).all(|store| script.log_entries(store) <= 20));
        script.end();
    }
}

/// Chunks of snapshots are damaged on their way; none of them is installed.
#[test]
fn a_damaged_chunk_is_never_installed() {
    for seed in seeds(SEEDS) {
        let mut scenario = Scenario::calm(seed, 3);
        scenario.damage = 50;
        scenario.features.insert("log_entries_max".to_owned(), 10);
        scenario.features.insert("compact_ticks".to_owned(), 1);
        scenario.features.insert("chunk_bytes".to_owned(), 64);
        let mut script: Script<'_, Store> = Script::new(&scenario);
        let leader = script.leader();
        let far = (1..=3).find(|store| *store != leader).expect("one follows");
        let others: Vec<u64> = (1..=3).filter(|store| *store != far).collect();
        script.split(&[&[far], &others]);
        let (key, value) = (|at: u64| format!("k{at}"), |at: u64| format!("value {at}"));
        for at in 0..40 {
            script.call(&others, &Op::Put { key: key(at), value: value(at) });
        }
        script.until("logs are cut off", |script| {
            others.iter().all(|store| script.log_entries(*store) <= 10)
        });
        script.heal();
        script.until("it has all", |script| script.peek(far, &key(39)).is_some());
        for at in 0..40 {
            assert_eq!(script.peek(far, &key(at)), Some(value(at)), "seed {seed}");
        }
        let regions = script.store(far).regions().expect("it is one of a cluster");
        assert!(regions.metrics().snapshots_installed >= 1, "seed {seed}");
        script.end();
    }
}

/// The power of a store fails at some operation of its disk while it installs a snapshot, with each seed at
/// another one: what it has then is the state of before or that of the snapshot, and no log of another state.
#[test]
fn a_crash_interrupts_a_snapshot() {
    for seed in seeds(OPERATIONS) {
        let mut scenario = Scenario::calm(seed, 3);
        scenario.features.insert("log_entries_max".to_owned(), 5);
        scenario.features.insert("compact_ticks".to_owned(), 1);
        // The value is larger than a chunk.
        scenario.features.insert("chunk_bytes".to_owned(), 16);
        let mut script: Script<'_, Store> = Script::new(&scenario);
        let append = |at: u64| Op::Append { key: "k".to_owned(), value: format!("{at};") };
        (0..3).for_each(|at| drop(script.call(&[1, 2, 3], &append(at))));
        script.split(&[&[1], &[2, 3]]);
        (3..20).for_each(|at| drop(script.call(&[2, 3], &append(at))));
        script.until("logs are cut off", |script| {
            script.log_entries(2) <= 5 && script.log_entries(3) <= 5
        });
        script.fail_power_after(1, seed % OPERATIONS);
        script.heal();
        script.pass(2 * SECOND);
        script.until("store 1 is up", |script| script.is_up(1));
        (20..23).for_each(|at| drop(script.call(&[1, 2, 3], &append(at))));
        script.end();
    }
}
