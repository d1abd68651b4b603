//! The faults of the stages leave a cluster enough time to work. Otherwise their suites would pass with little to find.

use crate::stages::{SEEDS, Stage, seeds};

#[test]
fn partitions_with_crashes_let_several_leaders_be_elected() {
    let stats = Stage { clients: 5, crash: true, partitions: true, ..Stage::default() }.run();
    let runs = seeds(SEEDS).count() as u64;
    assert!(stats.elections >= 3 * runs, "{} leaders in {runs} runs", stats.elections);
}
