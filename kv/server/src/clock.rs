//! The clock of a server: [`Clock`], a [`SteadyClock`] on the system's clocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node::{Reading, SteadyClock, Time};
use parking_lot::Mutex;
use proto::admin::EventKind;
use rustix::time::{ClockId, clock_gettime};

use crate::events::Events;

/// Change of the difference to the wall clock, in milliseconds, from which on it is logged as a jump.
const LOGGED_FROM_MS: u64 = 100;

/// The time by which keys expire and connections are idle: the wall clock without its jumps.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    steady: Mutex<SteadyClock>,
    /// By how much it is ahead of the wall clock, in milliseconds.
    ahead_ms: AtomicI64,
    events: Arc<Events>,
}

impl Clock {
    /// Creates a clock that records its jumps as events.
    pub(crate) fn new(events: Arc<Events>) -> Clock {
        Clock { events, ..Clock::default() }
    }

    /// Returns the time, which never goes back.
    pub(crate) fn now(&self) -> Time {
        let mut steady = self.steady.lock();
        let running_ms = u64::try_from(running().as_millis()).unwrap_or(u64::MAX);
        let now = steady.read(Reading { wall: wall(), running_ms });
        let ahead = steady.ahead_ms();
        let before = self.ahead_ms.load(Ordering::Relaxed);
        self.ahead_ms.store(ahead, Ordering::Relaxed);
        drop(steady);
        if ahead.abs_diff(before) >= LOGGED_FROM_MS {
            let by_ms = before.saturating_sub(ahead);
            self.events.record(
                EventKind::Clock,
                None,
                format!("the system's clock jumped by {by_ms} ms"),
            );
            log::warn!("the system's clock jumped: times to live are not shortened or prolonged by it";
                "by_ms" => by_ms, "difference_ms" => ahead.saturating_neg());
        }
        now
    }

    /// Returns by how much it was ahead of the wall clock when it was read last, in milliseconds; negative
    /// if it was behind.
    pub(crate) fn ahead_ms(&self) -> i64 {
        self.ahead_ms.load(Ordering::Relaxed)
    }

    /// Returns what the wall clock shows at a time of this clock.
    pub(crate) fn wall_at(&self, now: Time) -> Time {
        Time(now.0.saturating_add_signed(self.ahead_ms().saturating_neg()))
    }
}

/// Returns the time since a fixed moment. Time in which the machine was suspended counts; not that in
/// which a virtual machine was paused from outside, of which it knows nothing.
pub(crate) fn running() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

fn wall() -> Time {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}
