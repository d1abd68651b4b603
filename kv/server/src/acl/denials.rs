//! Recent failed logins and forbidden requests, for `ACL LOG`: [`DenialLog`].

use std::collections::VecDeque;

use node::Time;

/// Time within which equal attempts are counted in one entry, in milliseconds.
const GROUPING_MS: u64 = 60_000;

/// Number of the newest entries that are searched for an equal attempt.
const GROUPING_ENTRIES: usize = 10;

/// Maximum bytes that are kept of a name or a key, both of which the client chooses.
const TEXT_BYTES_MAX: usize = 1024;

/// Whether a command stood alone, in a transaction or in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    TopLevel,
    Multi,
    Script,
}

/// An attempt that was denied.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DeniedAttempt {
    /// `auth`, `command`, `key` or `channel`.
    pub(crate) reason: &'static str,
    pub(crate) scope: Scope,
    /// The command or the key.
    pub(crate) object: Vec<u8>,
    pub(crate) user: Vec<u8>,
}

/// Equal attempts, with the time and the client of the last one.
#[derive(Debug)]
pub(crate) struct DenialEntry {
    pub(crate) attempt: DeniedAttempt,
    pub(crate) count: i64,
    pub(crate) time: Time,
    /// A line of `CLIENT LIST`.
    pub(crate) client: String,
}

/// A bounded list of denials.
#[derive(Debug)]
pub(crate) struct DenialLog {
    /// The newest first; the oldest is dropped when it is full.
    pub(crate) entries: VecDeque<DenialEntry>,
    pub(crate) entries_max: usize,
}

impl Default for DenialLog {
    fn default() -> DenialLog {
        DenialLog { entries: VecDeque::new(), entries_max: 128 }
    }
}

impl DenialLog {
    pub(crate) fn record(&mut self, mut attempt: DeniedAttempt, client: String, time: Time) {
        for text in [&mut attempt.object, &mut attempt.user] {
            text.truncate(TEXT_BYTES_MAX);
            text.shrink_to_fit();
        }
        let is_equal =
            |it: &DenialEntry| it.attempt == attempt && time.since_ms(it.time) <= GROUPING_MS;
        let equal = self.entries.iter().take(GROUPING_ENTRIES).position(is_equal);
        let count = 1 + equal.and_then(|at| self.entries.remove(at)).map_or(0, |it| it.count);
        self.entries.push_front(DenialEntry { attempt, count, time, client });
        self.entries.truncate(self.entries_max);
    }
}
