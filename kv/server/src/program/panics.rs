//! Fail-stop for the threads that a server cannot do without.
//!
//! A store without its raft thread or its log writer would accept connections and answer none, and no supervisor would
//! restart it. An orderly shutdown would wait for the lost thread, so the process exits at once, as in a crash. A panic
//! in a connection or a read ends only that one.

use std::io::Write;

/// The beginnings of the names of such threads.
const VITAL: [&str; 6] = ["raft", "scheduler", "wal-", "bitcask-", "lsm-", "rocksdb-"];

/// Makes a panic of a vital thread end the program, after the present hook has reported it.
pub(super) fn exit_on_vital(program: &'static str) {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        let thread = std::thread::current();
        if let Some(name) = thread.name().filter(|name| VITAL.iter().any(|it| name.starts_with(it)))
        {
            let advice = "This is a bug, and the log has the details. Start the server again";
            let _ = writeln!(std::io::stderr(), "{program}: the thread {name} panicked. {advice}");
            std::process::exit(1);
        }
    }));
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::thread;

    /// The test runs itself in another process, with the name of the thread in this variable.
    const THREAD: &str = "PANICKING_THREAD";

    #[test]
    fn only_a_vital_thread_ends_the_process() {
        if let Ok(name) = std::env::var(THREAD) {
            super::exit_on_vital("server");
            let spawned = thread::Builder::new().name(name).spawn(|| panic!("on purpose"));
            return assert!(spawned.unwrap().join().is_err());
        }
        for (name, status) in [("raft", 1), ("wal-writer", 1), ("worker-0", 0)] {
            let mut child = Command::new(std::env::current_exe().unwrap());
            let output = child.arg("only_a_vital_thread").env(THREAD, name).output().unwrap();
            assert_eq!(output.status.code(), Some(status), "{name}");
        }
    }
}
