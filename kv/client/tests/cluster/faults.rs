//! Members that are killed, paused and started again.

use std::path::Path;

use rustix::process::Signal;
use testkit::wait_until;

use crate::running::Programs;

pub(crate) fn stores_fail_and_come_back() {
    let programs = Programs::new();
    assert!(programs.refused("status").contains("tinykv cluster start"));
    let running = programs.start("");
    assert_eq!(programs.column("member"), ["scheduler", "1", "2", "3"]);
    running.client("set greeting hello");

    assert_eq!(programs.ok("kill 1"), "store 1 is killed");
    assert_eq!(programs.column("state"), ["running", "killed", "running", "running"]);
    assert_eq!(running.client("get greeting"), "hello");
    assert!(programs.refused("pause 1").contains("tinykv cluster restart 1"));
    assert_eq!(programs.ok("restart 1"), "store 1 is running");

    assert_eq!(programs.ok("pause 2"), "store 2 is paused");
    assert_eq!(programs.column("state"), ["running", "running", "paused", "running"]);
    running.client("set greeting moin");
    assert_eq!(programs.ok("resume 2"), "store 2 is running");

    assert_eq!(programs.ok("kill scheduler"), "scheduler is killed");
    assert_eq!(running.client("get greeting"), "moin");
    let advice = running.client_fails("admin stores --timeout 1s");
    assert!(advice.contains("a scheduler") && !advice.contains("tinykv-server --addr"), "{advice}");
    assert_eq!(programs.ok("restart scheduler"), "scheduler is running");

    assert!(programs.refused("kill 4").contains("there is no store 4"));
    assert!(programs.refused("start").contains("runs in the folder"));
    assert!(running.end(Signal::TERM));
    assert!(programs.refused("status").contains("tinykv cluster start"));
}

pub(crate) fn all_processes_end_with_start() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 2");
    programs.ok("pause 2");
    let pids = programs.column("pid");
    assert!(!running.end(Signal::KILL));
    // Zombie processes have an empty command line.
    let runs = |pid: &serde_json::Value| {
        let line = std::fs::read(Path::new("/proc").join(pid.to_string()).join("cmdline"));
        line.is_ok_and(|line| !line.is_empty())
    };
    wait_until("all processes have ended", || !pids.iter().any(runs));
    let _again = programs.start("");
    assert_eq!(programs.column("member"), ["scheduler", "1", "2"]);
}

pub(crate) fn a_region_whose_stores_are_dead_is_not_consistent() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 1");
    let addresses = programs.column("native_address");
    let check = || {
        running.attempt_at(addresses[0].as_str().unwrap(), "admin check-consistency --timeout 1s")
    };
    wait_until("the scheduler knows the region", || {
        running.client("admin regions").lines().count() > 1 && check().0 == 0
    });
    programs.ok("kill 1");
    let (code, output) = check();
    assert!(code == 1 && output.contains("no store that answers leads it"), "{output}");
}
