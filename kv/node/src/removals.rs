//! The keys that a store removes of its own accord: [`Removed`].

use std::fmt;

use bytes::Bytes;
use engine::{Batch, Write};
use proto::outcome::Response;
use types::layout::{self, Key};

use crate::raw::format::{decode_expiry, decode_key, entry_cf};

/// Why keys were removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// Their time to live has passed.
    Expired,
    /// The store has reached its [limit](crate::MemoryLimit).
    Evicted,
}

/// Raw keys that were removed for one cause.
pub type Removed = (Cause, Vec<Key>);

/// The function that is told of them, if there is one.
#[derive(Default)]
pub(crate) struct Listener(pub(crate) Option<Box<dyn Fn(Removed) + Send>>);

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}

impl Listener {
    pub(crate) fn tell(&self, removed: Removed) {
        if let Some(listener) = self.0.as_ref().filter(|_| !removed.1.is_empty()) {
            listener(removed);
        }
    }

    /// Tells of the keys in the response to a sweep: their entries in the index of expiries.
    pub(crate) fn swept(&self, responses: &[Response]) {
        let [Response::Values(entries)] = responses else { return };
        let key = |entry: &Bytes| Some((entry_cf(entry)?, decode_key(&decode_expiry(entry)?.1)));
        self.tell((Cause::Expired, entries.iter().flatten().filter_map(key).collect()));
    }
}

/// Returns the keys that a batch removes, without their elements and their entries in the index of expiries.
pub(crate) fn keys_of(batch: &Batch) -> Vec<Key> {
    let key = |write: &Write| match write {
        Write::Delete { cf, key } if layout::FAMILIES.contains(cf) => Some((*cf, decode_key(key))),
        _ => None,
    };
    batch.writes().iter().filter_map(key).collect()
}
