//! Limits on a user's connections, requests and bytes: [`Quota`], [`Usage`].
//!
//! Rates are leaky buckets that hold one second's worth. A request is admitted while its bucket is not full,
//! and may overfill it: the size of an answer is only known afterwards, and a value that is larger than the
//! quota must not be refused for ever.

use node::Time;

use super::demand::Denial;
use crate::config::Size;

/// Limits of a user on one store; 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Quota {
    pub(super) connections: u64,
    requests_per_second: u64,
    /// Bytes of keys and values, sent and received.
    bytes_per_second: u64,
}

impl Quota {
    /// Whether it limits a rate.
    pub(super) fn limits_requests(self) -> bool {
        self.requests_per_second > 0 || self.bytes_per_second > 0
    }

    /// Applies a rule such as `maxrate=100`. Returns `None` if it is invalid.
    pub(super) fn apply(&mut self, rule: &str) -> Option<()> {
        match rule.to_ascii_lowercase().split_once('=')? {
            ("maxconnections", count) => self.connections = count.parse().ok()?,
            ("maxrate", count) => self.requests_per_second = count.parse().ok()?,
            ("maxbytes", size) => self.bytes_per_second = size.parse::<Size>().ok()?.0,
            _ => return None,
        }
        Some(())
    }

    /// Returns the rules that recreate it.
    pub(super) fn rules(self) -> impl Iterator<Item = String> {
        let limits = [
            ("maxconnections", self.connections),
            ("maxrate", self.requests_per_second),
            ("maxbytes", self.bytes_per_second),
        ];
        limits.into_iter().filter(|(_, limit)| *limit > 0).map(|(name, it)| format!("{name}={it}"))
    }
}

/// Recent requests of a user, over all connections.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// Levels of the buckets in thousandths, so that each millisecond drains a whole number.
    requests: u64,
    bytes: u64,
    drained: Time,
}

impl Usage {
    /// Counts a request of `bytes`, unless a bucket is full.
    pub(super) fn admit(&mut self, quota: Quota, bytes: usize, now: Time) -> Result<(), Denial> {
        let elapsed_ms = now.since_ms(self.drained);
        self.drained = self.drained.max(now);
        let waits = [
            (drain(&mut self.requests, quota.requests_per_second, elapsed_ms), "requests"),
            (drain(&mut self.bytes, quota.bytes_per_second, elapsed_ms), "bytes"),
        ];
        if let Some((after_ms @ 1.., unit)) = waits.into_iter().max() {
            return Err(Denial::Rate { unit, after_ms });
        }
        self.requests = self.requests.saturating_add(1000);
        self.charge(bytes);
        Ok(())
    }

    /// Counts the bytes of an answer.
    pub(super) fn charge(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add((bytes as u64).saturating_mul(1000));
    }
}

/// Drains a bucket. Returns the milliseconds until it has room for one more unit.
fn drain(level: &mut u64, per_second: u64, elapsed_ms: u64) -> u64 {
    if per_second == 0 {
        *level = 0;
        return 0;
    }
    *level = level.saturating_sub(per_second.saturating_mul(elapsed_ms));
    level.saturating_sub((per_second - 1).saturating_mul(1000)).div_ceil(per_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_never_pauses_gets_its_rate_and_one_burst() {
        let quota = Quota { requests_per_second: 30, ..Quota::default() };
        let mut usage = Usage::default();
        // An idle hour does not enlarge the burst.
        for start in [0, 3_600_000] {
            let times = (0..=100_000).map(|attempt| Time(start + attempt / 10));
            assert_eq!(times.filter(|now| usage.admit(quota, 1, *now).is_ok()).count(), 30 + 300);
        }
    }

    #[test]
    fn a_large_answer_is_paid_for_afterwards() {
        let quota = Quota { bytes_per_second: 1000, ..Quota::default() };
        let mut usage = Usage::default();
        assert_eq!(usage.admit(quota, 0, Time(0)), Ok(()));
        usage.charge(5000);
        let refused = |after_ms| Err(Denial::Rate { unit: "bytes", after_ms });
        assert_eq!(usage.admit(quota, 0, Time(0)), refused(4001));
        assert_eq!(usage.admit(quota, 0, Time(4000)), refused(1));
        assert_eq!(usage.admit(quota, 0, Time(4001)), Ok(()));
    }
}
