//! What `INFO` counts beside the metrics, and what `CONFIG RESETSTAT` takes off them: [`Statistics`].

use std::collections::BTreeMap;

/// Maximum number of different error codes, and their maximum length. Scripts can invent them.
const CODES_MAX: usize = 128;
const CODE_BYTES_MAX: usize = 32;

/// Counts since the last `CONFIG RESETSTAT`.
#[derive(Debug, Default)]
pub(crate) struct Statistics {
    /// The number of error replies, by their first word.
    pub(crate) errors: BTreeMap<String, u64>,
    pub(crate) errors_total: u64,
    /// The calls that were refused before they ran, by the index of their command.
    pub(crate) rejected: BTreeMap<usize, u64>,
    /// The counters of the section `Stats` at the reset.
    pub(crate) counters_before: Vec<u64>,
    /// The calls of each command at the reset, their microseconds, and how many had failed.
    pub(crate) commands_before: Vec<[u64; 3]>,
}

impl Statistics {
    pub(crate) fn count_error(&mut self, code: &str) {
        self.errors_total += 1;
        if let Some(count) = self.errors.get_mut(code) {
            *count += 1;
        } else if self.errors.len() < CODES_MAX {
            self.errors.insert(code.to_owned(), 1);
        }
    }
}

/// Returns the code of the error with which some replies end. An error is one line.
pub(crate) fn last_error_code(replies: &[u8]) -> &str {
    let line = replies.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let word = line.strip_prefix(b"-").and_then(|it| it.split(|byte| *byte == b' ').next());
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let word =
        word.filter(|it| (1..=CODE_BYTES_MAX).contains(&it.len()) && it.iter().all(is_plain));
    word.and_then(|it| str::from_utf8(it).ok()).unwrap_or("ERR")
}
