//! The scripts that a store knows: [`Scripts`].

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use parking_lot::Mutex;

/// Bytes of scripts beyond which the oldest are forgotten. Clients load them again when they are told `NOSCRIPT`.
const BYTES_MAX: usize = 64 << 20;

/// Bytes that a script takes beside its source.
const ENTRY_BYTES: usize = 200;

/// The sources by their digests.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    sources: HashMap<Bytes, Bytes>,
    by_age: VecDeque<Bytes>,
    bytes: usize,
}

impl Scripts {
    pub(crate) fn get(&self, digest: &[u8]) -> Option<Bytes> {
        self.known.lock().sources.get(digest).cloned()
    }

    pub(crate) fn len(&self) -> usize {
        self.known.lock().sources.len()
    }

    pub(crate) fn insert(&self, digest: &[u8], source: &[u8]) {
        let mut known = self.known.lock();
        if known.sources.contains_key(digest) {
            return;
        }
        known.bytes += source.len() + ENTRY_BYTES;
        while known.bytes > BYTES_MAX
            && let Some(oldest) = known.by_age.pop_front()
        {
            known.bytes -= known.sources.remove(&oldest).map_or(0, |it| it.len() + ENTRY_BYTES);
        }
        let digest = Bytes::copy_from_slice(digest);
        known.by_age.push_back(digest.clone());
        known.sources.insert(digest, Bytes::copy_from_slice(source));
    }

    pub(super) fn flush(&self) {
        *self.known.lock() = Known::default();
    }
}
