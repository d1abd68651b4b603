//! Progress reporting for recovery: [`Progress`].

use std::fmt;
use std::sync::Arc;

/// Progress of a recovery. Building the index after the last segment takes a small part of the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Segments read so far.
    pub segments: usize,
    /// Total number of segments.
    pub of: usize,
}

/// Callback for recovery [`Progress`], called after each segment by the thread that read it. Calls
/// are serialized, so the count only grows.
#[derive(Clone)]
pub struct Watch(Arc<dyn Fn(Progress) + Send + Sync>);

impl Watch {
    /// Wraps a callback, which must return quickly.
    pub fn new(told: impl Fn(Progress) + Send + Sync + 'static) -> Watch {
        Watch(Arc::new(told))
    }

    pub(crate) fn tell(&self, progress: Progress) {
        (self.0)(progress);
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watch")
    }
}
