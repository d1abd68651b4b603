//! A sample of the keys of recent commands, for the console's heat map: [`KeySample`].
//!
//! One command in `stride` is sampled on average. The stride follows the load, so that a busy store samples about a
//! hundred commands a second, and any other command costs the decrement of a counter.

use std::borrow::Borrow;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node::Command;
use parking_lot::Mutex;

/// Age up to which a key is in the sample.
const WINDOW: Duration = Duration::from_secs(5);

/// Maximum number of keys, and maximum bytes of each; a longer one is left out.
const KEYS_MAX: usize = 512;
const KEY_BYTES_MAX: usize = 1024;

/// Maximum stride, which bounds the commands that are missed after a burst.
const STRIDE_MAX: u64 = 1 << 14;

/// The sampled keys of all workers.
#[derive(Debug, Default)]
pub(crate) struct KeySample(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    keys: VecDeque<(Instant, Bytes)>,
    /// The stride is 2 to this power.
    shift: u32,
}

impl KeySample {
    /// Counts a command against a worker's `skips`, and samples it if they are used up.
    pub(crate) fn offer<C: Borrow<Command>>(&self, skips: &AtomicU64, command: impl FnOnce() -> C) {
        match skips.load(Ordering::Relaxed) {
            0 => skips.store(self.record(command().borrow().first_engine_key()), Ordering::Relaxed),
            left => skips.store(left - 1, Ordering::Relaxed),
        }
    }

    /// Records a key. Returns the number of commands to skip, which is random so that no rhythm of a client hides keys.
    fn record(&self, key: Option<Bytes>) -> u64 {
        let (now, mut state) = (Instant::now(), self.0.lock());
        state.forget_old(now);
        if state.keys.len() == KEYS_MAX {
            state.keys = state.keys.drain(..).step_by(2).collect();
            state.shift = STRIDE_MAX.ilog2().min(state.shift + 1);
        }
        state.keys.extend(key.filter(|key| key.len() <= KEY_BYTES_MAX).map(|key| (now, key)));
        rand::random_range(0..(2 << state.shift) - 1)
    }

    /// Returns the keys of the last seconds.
    pub(crate) fn keys(&self) -> Vec<Bytes> {
        let mut state = self.0.lock();
        state.forget_old(Instant::now());
        if state.keys.len() < KEYS_MAX / 4 {
            state.shift = state.shift.saturating_sub(2);
        }
        state.keys.iter().map(|(_, key)| key.clone()).collect()
    }
}

impl State {
    fn forget_old(&mut self, now: Instant) {
        let old = self.keys.iter().take_while(|(at, _)| now.duration_since(*at) > WINDOW).count();
        self.keys.drain(..old);
    }
}
