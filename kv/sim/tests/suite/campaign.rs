//! The limits of a campaign on the command line.

use std::process::{Command, Output};

fn campaign(arguments: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_tinykv-sim")).args(arguments.split(' ')).output().unwrap()
}

#[test]
fn a_campaign_ends_with_its_seeds_or_its_time() {
    let by_seeds = campaign("--seeds 2 --minutes 600");
    assert!(by_seeds.status.success() && by_seeds.stdout.starts_with(b"2 seeds, "), "{by_seeds:?}");
    let by_time = campaign("--minutes 0");
    assert!(!by_time.status.success(), "{by_time:?}");
    assert!(by_time.stderr.ends_with(b"no seed is left to run\n"), "{by_time:?}");
}
