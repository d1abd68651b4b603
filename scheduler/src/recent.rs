//! Tracking of recent events.

use std::collections::{BTreeMap, VecDeque};

/// Items with the time of their last occurrence. The oldest are evicted first.
#[derive(Debug)]
pub(crate) struct Recent<T> {
    last_ms: BTreeMap<T, u64>,
    /// All times, in order.
    in_order: VecDeque<(u64, T)>,
}

impl<T> Default for Recent<T> {
    fn default() -> Recent<T> {
        Recent { last_ms: BTreeMap::new(), in_order: VecDeque::new() }
    }
}

impl<T: Copy + Ord> Recent<T> {
    /// Notes that something happened now, which is no earlier than anything before.
    pub(crate) fn insert(&mut self, it: T, now_ms: u64) {
        self.last_ms.insert(it, now_ms);
        self.in_order.push_back((now_ms, it));
    }

    pub(crate) fn contains(&self, it: &T) -> bool {
        self.last_ms.contains_key(it)
    }

    /// Forgets what has not happened since `ms`.
    pub(crate) fn forget_before(&mut self, ms: u64) {
        while let Some((at_ms, it)) = self.in_order.pop_front_if(|(at_ms, _)| *at_ms < ms) {
            if self.last_ms.get(&it) == Some(&at_ms) {
                self.last_ms.remove(&it);
            }
        }
    }
}
