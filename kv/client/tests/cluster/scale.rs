//! Clusters that grow and shrink.

use rustix::process::Signal;
use testkit::wait_until;

use crate::running::{Programs, Running};

/// A few keys fill a region, so that there are some to move.
const FLAGS: &str = " --nodes 4 -- --region-keys 8";

fn assert_has_all_keys(running: &Running<'_>) {
    for key in 0..40 {
        assert_eq!(running.client(&format!("get key{key}")), format!("value{key}"));
    }
}

pub(crate) fn scaling_loses_nothing() {
    let programs = Programs::new();
    let running = programs.start(FLAGS);
    for key in 0..40 {
        running.client(&format!("set key{key} value{key}"));
    }
    running.client("admin drain 4");
    wait_until("the store has left", || running.client("admin stores").contains("tombstone"));
    for key in 0..40 {
        let located = running.client(&format!("--json admin locate key{key}"));
        assert!(located.contains(r#""store":"#) && !located.contains(r#""store":4"#), "{located}");
    }
    assert!(running.end(Signal::TERM));

    // The drained store is left out, and its number is not used again.
    let running = programs.start("");
    assert_eq!(programs.column("member"), ["scheduler", "1", "2", "3"]);
    assert_eq!(programs.ok("scale --stores 5"), "store 5 is running\nstore 6 is running");
    assert_has_all_keys(&running);
    let printed = programs.ok("scale 2");
    assert!(printed.ends_with("store 6 is removed"), "{printed}");
    assert_eq!(programs.column("member"), ["scheduler", "1", "2"]);
    assert_has_all_keys(&running);
    assert!(running.end(Signal::TERM));

    let running = programs.start("");
    assert_has_all_keys(&running);
}

pub(crate) fn without_a_scheduler_the_stores_are_fixed() {
    let programs = Programs::new();
    let _running = programs.start(" --without-scheduler");
    assert_eq!(programs.column("member"), ["1", "2", "3"]);
    assert!(programs.refused("scale 4").contains("without a scheduler"));
}
