//! Detection of deadlocks between transactions that wait for locks: [`Waits`].
//!
//! ```text
//!  10 waits for 20 (key a)        20 waits for 30 (key b)        30 asks for a lock of 10
//!
//!      10 ---a---> 20 ---b---> 30 ---c---> 10                    a cycle: 30 is the victim
//! ```
//!
//! The locks of a cycle may be in any regions, so all waits are reported to the scheduler, and waiters repeat
//! their reports. A finished wait expires. Until then it is mostly harmless, since the awaited transaction has ended
//! and waits for no other; our client checks the locks of a cycle before it gives up. A new leader learns the waits from the repeated reports.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proto::scheduler::{Timestamp, WaitFor};

/// Time in milliseconds after which a wait is forgotten unless it is repeated.
const WAIT_MS: u64 = 3000;

/// Wait-for graph of transactions.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// By waiter and key: the wait, and when it is forgotten. A new holder replaces the former one.
    waits: BTreeMap<(Timestamp, Bytes), (WaitFor, u64)>,
    /// When forgotten waits are removed next. That visits all of them.
    sweep_ms: u64,
}

impl Waits {
    /// Adds a wait. If the holder waits for the waiter already, it returns the cycle instead: the transaction that
    /// would wait is the victim.
    pub(crate) fn add(&mut self, wait: WaitFor, now_ms: u64) -> Option<Vec<WaitFor>> {
        if now_ms >= self.sweep_ms {
            self.waits.retain(|_, (_, end)| *end > now_ms);
            self.sweep_ms = now_ms + WAIT_MS;
        }
        let cycle = self.path(wait.holder, wait.waiter, now_ms);
        if cycle.is_none() {
            self.waits.insert((wait.waiter, wait.key.clone()), (wait, now_ms + WAIT_MS));
        }
        cycle
    }

    /// Returns the shortest chain of waits from one transaction to another.
    fn path(&self, from: Timestamp, to: Timestamp, now_ms: u64) -> Option<Vec<WaitFor>> {
        let mut reached_by: BTreeMap<Timestamp, &WaitFor> = BTreeMap::new();
        let mut queue = VecDeque::from([from]);
        while let Some(waiter) = queue.pop_front() {
            if waiter == to {
                let mut path = Vec::new();
                let mut at = to;
                while at != from {
                    let wait = reached_by[&at];
                    at = wait.waiter;
                    path.push(wait.clone());
                }
                path.reverse();
                return Some(path);
            }
            let own = self.waits.range((waiter, Bytes::new())..).take_while(|it| it.0.0 == waiter);
            for (_, (wait @ WaitFor { holder, .. }, end)) in own {
                if *end > now_ms && *holder != from && !reached_by.contains_key(holder) {
                    reached_by.insert(*holder, wait);
                    queue.push_back(*holder);
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(waiter: u64, holder: u64, key: &'static str) -> WaitFor {
        WaitFor { waiter: Timestamp(waiter), holder: Timestamp(holder), key: key.into() }
    }

    #[test]
    fn the_wait_that_closes_a_cycle_is_refused() {
        let mut waits = Waits::default();
        assert_eq!(waits.add(wait(10, 20, "a"), 0), None);
        assert_eq!(waits.add(wait(10, 40, "x"), 0), None);
        assert_eq!(waits.add(wait(20, 30, "b"), 0), None);
        assert_eq!(waits.add(wait(50, 10, "c"), 0), None);
        let cycle = vec![wait(10, 20, "a"), wait(20, 30, "b")];
        assert_eq!(waits.add(wait(30, 10, "c"), 0), Some(cycle));
        // The victim does not wait, so no other transaction is in a cycle.
        assert_eq!(waits.add(wait(40, 30, "d"), 0), None);
    }

    /// The first holder has released the lock with a failed statement, and goes on.
    #[test]
    fn a_former_holder_is_no_longer_waited_for() {
        let mut waits = Waits::default();
        assert_eq!(waits.add(wait(1, 2, "a"), 0), None);
        assert_eq!(waits.add(wait(1, 3, "a"), 0), None);
        assert_eq!(waits.add(wait(2, 1, "b"), 0), None);
        assert_eq!(waits.add(wait(3, 1, "b"), 0), Some(vec![wait(1, 3, "a")]));
    }

    #[test]
    fn a_wait_is_forgotten_unless_it_is_repeated() {
        let mut waits = Waits::default();
        assert_eq!(waits.add(wait(1, 2, "a"), 0), None);
        assert_eq!(waits.add(wait(1, 2, "a"), 2000), None);
        assert_eq!(waits.add(wait(2, 1, "b"), 4999), Some(vec![wait(1, 2, "a")]));
        assert_eq!(waits.add(wait(2, 1, "b"), 5000), None);
    }
}
