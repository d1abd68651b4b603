//! The wall clock.

use std::time::SystemTime;

/// Returns the milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |it| it.as_millis() as u64)
}
