//! Shared test helpers that wait for real processes, with pauses and a deadline.
//!
//! A test that polls without a pause takes a core from the servers that it waits for, and one without a deadline
//! hangs instead of failing. Support that knows a crate's types is a package of its own, in that crate's
//! `tests/support`.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Time after which a wait fails. Far more than any event needs on a busy machine.
const LIMIT: Duration = Duration::from_secs(120);

/// The first pause between two polls. Each further one is twice as long, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(32);

/// Returns the folder for files that outlast a failed test, such as diagrams: `target/tmp`. Cargo tells its path only to
/// test programs, not to their libraries.
///
/// # Panics
/// If the program does not run from a build folder.
#[must_use]
pub fn output_folder() -> PathBuf {
    let program = std::env::current_exe().expect("a program has a path");
    let target =
        program.ancestors().nth(6).expect("it is in target/PROFILE/build/PACKAGE/HASH/out");
    let folder = target.join("tmp");
    std::fs::create_dir_all(&folder).expect("the build folder is writable");
    folder
}

/// Returns the seeds of a test: the one in the variable `SEED`, the first `SEEDS`, or else the first `count`.
///
/// # Panics
/// If one of these variables is set to something other than a number.
#[must_use]
pub fn seeds(count: u64) -> std::ops::Range<u64> {
    let number = |name: &str| {
        let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
        Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not `{text}`")))
    };
    match number("SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("SEEDS").unwrap_or(count),
    }
}

/// Polls until `is_so` returns true.
///
/// # Panics
/// At the deadline, with `what`.
#[track_caller]
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    wait_for(what, || is_so().then_some(()));
}

/// Polls until `look` finds something, and returns it.
///
/// # Panics
/// At the deadline, with `what`.
#[track_caller]
pub fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let mut wait = Wait::new(what);
    loop {
        match look() {
            Some(found) => return found,
            None => wait.pause(),
        }
    }
}

/// A wait in progress, for loops that cannot be a closure, such as those that `await`.
#[derive(Debug)]
pub struct Wait<'a> {
    what: &'a str,
    began: Instant,
    limit: Duration,
    pause: Duration,
}

impl<'a> Wait<'a> {
    /// Begins to wait for `what`.
    #[must_use]
    pub fn new(what: &'a str) -> Wait<'a> {
        Wait { what, began: Instant::now(), limit: LIMIT, pause: PAUSE_MIN }
    }

    /// Replaces the time limit, for events that take long by design.
    #[must_use]
    pub fn at_most(self, limit: Duration) -> Wait<'a> {
        Wait { limit, ..self }
    }

    /// Blocks the thread until the next poll is due.
    ///
    /// # Panics
    /// At the deadline.
    #[track_caller]
    pub fn pause(&mut self) {
        assert!(self.began.elapsed() < self.limit, "waited {:?} for: {}", self.limit, self.what);
        std::thread::park_timeout(self.pause);
        self.pause = PAUSE_MAX.min(2 * self.pause);
    }
}

/// Sets a flag when it is dropped, also by a panic. A scope whose threads run until a flag is set waits for them
/// forever otherwise, and the failure of its test is never shown.
#[derive(Debug)]
pub struct SetOnDrop<'a>(pub &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_returns_what_was_found() {
        let mut polls = 0..;
        assert_eq!(wait_for("the third poll", || polls.next().filter(|it| *it == 3)), 3);
    }

    #[test]
    #[should_panic(expected = "for: a leader")]
    fn a_wait_fails_with_its_subject() {
        Wait::new("a leader").at_most(Duration::ZERO).pause();
    }
}
