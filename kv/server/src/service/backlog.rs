//! Limit of answers that wait for their clients, over all connections: [`Backlog`].
//!
//! Input of a client that does not read its answers is not read either, so a connection has a bounded
//! number of answers; but answers can be large, and connections many. Beyond the limit, a read of the
//! native protocol is answered with `ServerIsBusy` instead of its value, and a connection that does not
//! read its answers is closed. A connection's reads take at most as much as they leave free, so others still find room.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Message for a client whose answer exceeds the limit.
pub(crate) const NO_ROOM: &str = "too many answers wait for clients that do not take them";

/// Bytes of waiting answers, with the limit.
#[derive(Debug)]
pub(crate) struct Backlog {
    bytes: AtomicUsize,
    bytes_max: usize,
}

/// Reserved bytes, which are released when it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    backlog: Arc<Backlog>,
    bytes: usize,
}

/// The part of the backlog that one connection has.
#[derive(Debug)]
pub(crate) struct Share {
    all: Arc<Backlog>,
    own: Arc<Backlog>,
}

impl Share {
    pub(crate) fn of(all: Arc<Backlog>) -> Share {
        Share { own: Backlog::new(all.bytes_max), all }
    }

    /// Reserves bytes within the limit, unless the connection has others and would have more than is left free.
    pub(crate) fn try_hold(&self, bytes: usize) -> Option<[Reservation; 2]> {
        let held = [self.all.try_hold(bytes)?, self.own.hold(bytes)];
        let (own, free) = (self.own.bytes(), self.all.bytes_max.saturating_sub(self.all.bytes()));
        (own == bytes || own <= free).then_some(held)
    }

    /// See [`Backlog::hold`].
    pub(crate) fn hold(&self, bytes: usize) -> [Reservation; 2] {
        [self.all.hold(bytes), self.own.hold(bytes)]
    }
}

impl Backlog {
    /// Creates a limit of `bytes_max`, which a single answer may exceed.
    pub(crate) fn new(bytes_max: usize) -> Arc<Backlog> {
        Arc::new(Backlog { bytes: AtomicUsize::new(0), bytes_max })
    }

    /// Reserves bytes within the limit.
    pub(crate) fn try_hold(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let reservation = self.hold(bytes);
        let all = self.bytes();
        (all <= self.bytes_max || all == bytes).then_some(reservation)
    }

    /// Reserves bytes beyond the limit, for the answers of writes, which cannot be undone.
    pub(crate) fn hold(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
        Reservation { backlog: Arc::clone(self), bytes }
    }

    /// Returns the reserved bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Acquire)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.backlog.bytes.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_that_do_not_read_leave_room_for_others() {
        let backlog = Backlog::new(1000);
        let held = [(); 3].map(|()| {
            let share = Share::of(Arc::clone(&backlog));
            std::iter::from_fn(|| share.try_hold(10)).collect::<Vec<_>>()
        });
        assert_eq!(held.each_ref().map(Vec::len), [50, 25, 12]);
        assert!(Share::of(Arc::clone(&backlog)).try_hold(130).is_some());
        drop(held);
        assert_eq!(backlog.bytes(), 0);
    }

    #[test]
    fn what_waits_is_bounded_and_given_back() {
        let backlog = Backlog::new(100);
        let large = backlog.try_hold(1000).expect("one may be larger");
        assert!(backlog.try_hold(1).is_none());
        drop(large);
        let first = backlog.try_hold(60).expect("there is room");
        assert!(backlog.try_hold(41).is_none());
        let done = backlog.hold(50);
        assert_eq!(backlog.bytes(), 110);
        drop((first, done));
        assert_eq!(backlog.bytes(), 0);
    }
}
