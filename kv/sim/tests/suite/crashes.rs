//! A store that crashes after every single operation on its disk.
//!
//! Three stores run a short script that has elections, writes, a log that is cut off and a snapshot.
//! One of them loses its power after the first operation on its disk, then, in another run, after the
//! second, and so on; what was not synced is kept, lost or torn. It starts again, and then all that was
//! acknowledged must be there, once, on all three.

use tinykv_sim::history::Op;
use tinykv_sim::queue::SECOND;
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, get, lead};

/// Appends numbers.
fn append(script: &mut Cluster<'_>, stores: &[u64], numbers: std::ops::Range<u64>) {
    for number in numbers {
        script.call(stores, &Op::Append { key: "k".to_owned(), value: format!("{number};") });
    }
}

/// Runs the script with store 3, which `leads` at first or follows, as the one that crashes after
/// `operations`, if at all. Returns the number of operations that its disk saw.
fn run(leads: bool, operations: Option<u64>) -> u64 {
    let mut scenario = Scenario::calm(3, 3);
    scenario.features.insert("log_entries_max".to_owned(), 8);
    scenario.features.insert("compact_ticks".to_owned(), 1);
    let mut script = Cluster::new(&scenario);
    lead(&mut script, if leads { 3 } else { 1 });
    let before = script.disk(3).operations();
    if let Some(operations) = operations {
        script.fail_power_after(3, operations);
    }
    let (all, others) = ([1, 2, 3], [1, 2]);
    append(&mut script, &all, 0..6);
    // The third one is left behind until it needs a snapshot.
    if !leads {
        script.split(&[&[3], &others]);
    }
    append(&mut script, &others, 6..30);
    script.pass(SECOND);
    script.heal();
    script.pass(2 * SECOND);
    // These writes are not repaired by a snapshot: single entries, and then several at once that are committed already.
    append(&mut script, &all, 30..42);
    if !leads {
        script.split(&[&[3], &others]);
    }
    append(&mut script, &others, 42..45);
    script.heal();
    script.pass(SECOND);
    script.until("it is up", |script| script.is_up(3));
    script.call(&all, &get("k"));
    if operations.is_none() {
        let metrics = script.store(3).regions().expect("it is one of a cluster").metrics();
        assert!(leads || metrics.snapshots_installed > 0, "the script is to have a snapshot");
        assert!(metrics.compactions > 0, "the script is to cut logs off");
    }
    let seen = script.disk(3).operations().saturating_sub(before);
    script.end();
    seen
}

/// Crashes after each operation whose number leaves `rest` when it is divided by 4.
fn crash_each(leads: bool, rest: u64) {
    let total = run(leads, None);
    assert!(total > 50, "{total} operations are too few to mean anything");
    for operations in (1..total).filter(|it| it % 4 == rest) {
        run(leads, Some(operations));
    }
}

#[test]
fn a_follower_after_each_operation_1() {
    crash_each(false, 0);
}

#[test]
fn a_follower_after_each_operation_2() {
    crash_each(false, 1);
}

#[test]
fn a_follower_after_each_operation_3() {
    crash_each(false, 2);
}

#[test]
fn a_follower_after_each_operation_4() {
    crash_each(false, 3);
}

#[test]
fn a_leader_after_one_of_four_operations() {
    crash_each(true, 0);
}
