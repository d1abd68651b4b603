//! Decides when queued requests are written: [`Urgency`], [`Lingering`].
//!
//! A round of raft costs much the same whatever its entries hold. So a step that nobody waits for leaves with the next request to
//! its store. It is never overtaken, since both share the connection. Where no request follows soon, waiting would only keep locks
//! from other clients, so each wait in vain makes the next ones rarer.

use std::time::Duration;

/// Time for which a lazy request waits for another one. The timer may add a millisecond.
pub(super) const LAZY_TIME: Duration = Duration::from_millis(2);

/// Maximum number of lazy requests that leave at once after a wait in vain.
const PAUSE_MAX: u32 = 255;

/// When a request is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    Now,
    /// With the next other request, or after [`LAZY_TIME`].
    Lazy,
}

/// Whether the queued requests of a connection wait.
#[derive(Default)]
pub(super) struct Lingering {
    /// That of the most urgent one.
    queued: Option<Urgency>,
    /// The length of the last pause, halved for each wait since then that a request has ended.
    pause: u32,
    /// Lazy requests that still leave at once.
    pause_left: u32,
}

impl Lingering {
    /// Records a queued request. Returns whether it is the first that must leave now.
    pub(super) fn add(&mut self, mut urgency: Urgency) -> bool {
        if urgency == Urgency::Lazy && self.pause_left > 0 {
            (urgency, self.pause_left) = (Urgency::Now, self.pause_left - 1);
        }
        let was_due = self.queued == Some(Urgency::Now);
        if !was_due {
            self.queued = Some(urgency);
        }
        !was_due && urgency == Urgency::Now
    }

    pub(super) fn waits(&self) -> bool {
        self.queued == Some(Urgency::Lazy)
    }

    /// Records the end of a wait, which `is_joined` unless its time has passed.
    pub(super) fn ended(&mut self, is_joined: bool) {
        self.pause = if is_joined { self.pause / 2 } else { PAUSE_MAX.min(2 * self.pause + 1) };
        self.pause_left = if is_joined { 0 } else { self.pause };
    }

    /// Records that the queued requests are being written.
    pub(super) fn take(&mut self) {
        self.queued = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Queues lazy requests one at a time. Returns how many of them wait.
    fn waits(lingering: &mut Lingering, count: usize, is_joined: impl Fn(usize) -> bool) -> usize {
        let mut waits = 0;
        for _ in 0..count {
            lingering.add(Urgency::Lazy);
            if lingering.waits() {
                lingering.ended(is_joined(waits));
                waits += 1;
            }
            lingering.take();
        }
        waits
    }

    #[test]
    fn a_lazy_request_does_not_hold_up_another() {
        let mut lingering = Lingering::default();
        assert!(!lingering.add(Urgency::Lazy) && lingering.waits());
        assert!(lingering.add(Urgency::Now) && !lingering.waits());
        assert!(!lingering.add(Urgency::Lazy) && !lingering.waits());
    }

    #[test]
    fn requests_wait_only_where_others_follow() {
        let mut lingering = Lingering::default();
        assert!(waits(&mut lingering, 2000, |_| false) < 20);
        assert!(waits(&mut lingering, 2000, |wait| wait % 10 != 9) > 1500);
    }
}
