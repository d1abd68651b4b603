//! Suppression of repeated log lines: each is logged at once, and then once a minute. A node that is
//! refused reconnects several times a second, and would flood the log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Time for which a repeated line is suppressed.
const PAUSE: Duration = Duration::from_secs(60);

/// Maximum number of remembered lines; beyond it all are forgotten, and logged again.
const LINES_MAX: usize = 128;

/// Logged lines, with the time and the number of suppressed repetitions.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    said: BTreeMap<String, (Instant, u64)>,
}

impl Repeats {
    /// Decides whether a line is logged now. Returns the number of suppressed repetitions if it is.
    pub(super) fn say(&mut self, line: &str, now: Instant) -> Option<u64> {
        if let Some((last, swallowed)) = self.said.get_mut(line) {
            if now.saturating_duration_since(*last) < PAUSE {
                *swallowed += 1;
                return None;
            }
            *last = now;
            return Some(std::mem::take(swallowed));
        }
        if self.said.len() >= LINES_MAX {
            self.said.clear();
        }
        self.said.insert(line.to_owned(), (now, 0));
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_said_at_once_and_then_once_a_minute() {
        let start = Instant::now();
        let mut repeats = Repeats::default();
        assert_eq!(repeats.say("refused", start), Some(0));
        for second in 1..60 {
            assert_eq!(repeats.say("refused", start + Duration::from_secs(second)), None);
        }
        assert_eq!(repeats.say("another", start + Duration::from_secs(59)), Some(0));
        assert_eq!(repeats.say("refused", start + PAUSE), Some(59));
        assert_eq!(repeats.say("refused", start + PAUSE), None);
    }

    #[test]
    fn the_lines_that_are_remembered_are_bounded() {
        let start = Instant::now();
        let mut repeats = Repeats::default();
        for line in 0..10 * LINES_MAX {
            assert_eq!(repeats.say(&line.to_string(), start), Some(0));
            assert!(repeats.said.len() <= LINES_MAX);
        }
    }
}
