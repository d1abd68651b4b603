//! The macros' fast path: the highest level that any module logs, so that most records cost one load.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::level::{Level, LevelMax};

/// 0 while there is no log, and when it has ended.
static LEVEL_MAX: AtomicUsize = AtomicUsize::new(0);

/// Whether any module logs records of this level.
#[inline]
pub(crate) fn passes(level: Level) -> bool {
    level.as_usize() <= LEVEL_MAX.load(Ordering::Relaxed)
}

/// Lets records up to this level pass.
pub(crate) fn set(level_max: LevelMax) {
    LEVEL_MAX.store(level_max.as_usize(), Ordering::Relaxed);
}
