//! `cluster start` while a store is not ready yet.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::running::Programs;

/// Writes a store's program that runs a shell command and never gets ready. SIGTERM makes it leave the file `store.stopped`.
fn stuck_store(programs: &Programs, command: &str) -> String {
    let script = format!(
        "#!/bin/sh\ntrap 'touch \"$0.stopped\"; exit 0' TERM\n{command}\nwhile kill -0 $PPID; do sleep 0.05; done\n"
    );
    let path = programs.file("store", &script);
    fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
    path
}

pub(crate) fn a_start_fails_when_its_scheduler_dies() {
    let programs = Programs::new();
    // The scheduler is the other child of `cluster start`.
    let find = r#"grep -ls "(tinyscheduler-s) . $PPID " /proc/[0-9]*/stat | cut -d/ -f3"#;
    let store = stuck_store(&programs, &format!("kill -9 $({find})"));
    let reason = programs.refused(&format!("start --server {store}"));
    assert!(reason.contains("the scheduler ended while the stores were starting"), "{reason}");
}

pub(crate) fn a_signal_ends_a_start_that_waits() {
    for signal in ["INT", "TERM"] {
        let programs = Programs::new();
        let store = stuck_store(&programs, &format!("kill -{signal} $PPID"));
        assert_eq!(programs.ok(&format!("start --server {store}")), "");
        assert!(Path::new(&format!("{store}.stopped")).exists(), "{signal}");
    }
}
