//! Follows the commits of this server, so that its cache needs no refresh while no other server writes: [`OwnWrites`].
//!
//! A commit lists its keys here while it is in flight, and then in their mirrors until the next refresh. All other keys are as
//! that refresh has left them. A commit that begins after a read takes a later timestamp than the reader's snapshot.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use client::Timestamp;
use parking_lot::Mutex;

use super::RowCache;
use super::contents::CachedRead;
use super::mirror::{Moment, Voucher};

/// The part of the [write lease](crate::store::write_lease) on which this server may rely.
#[derive(Clone, Copy)]
pub(in crate::store) struct Exclusive {
    /// No other server commits from this timestamp to `until`.
    pub(in crate::store) from: Timestamp,
    /// A recent timestamp between the two.
    pub(in crate::store) checked: Timestamp,
    pub(in crate::store) until: Timestamp,
}

/// The commits of this server that its mirrors may not know of.
#[derive(Default)]
pub(in crate::store) struct OwnWrites(Mutex<State>);

#[derive(Default)]
struct State {
    lease: Option<Exclusive>,
    /// The keys of the commits in flight, each with the number of those.
    listed: BTreeMap<Bytes, usize>,
    /// The number of commits in flight whose keys are not listed.
    unlisted: usize,
    /// The number of refreshes that had begun when the last of those ended.
    refreshes: u64,
    /// Any key may have changed up to this timestamp.
    unknown_until: Timestamp,
    /// The latest snapshot that has got a voucher.
    served: Timestamp,
}

/// A commit in flight. If it is dropped without [`Writing::end`], its outcome is unknown.
pub(in crate::store) struct Writing {
    cache: Arc<RowCache>,
    keys: Option<Vec<Bytes>>,
    /// It must take a later timestamp than this one.
    pub(in crate::store) after: Timestamp,
    /// The latest timestamp at which a delayed prewrite could commit it; `None` once none can.
    latest: Option<Timestamp>,
}

impl OwnWrites {
    pub(in crate::store) fn set_lease(&self, lease: Option<Exclusive>) {
        self.0.lock().lease = lease;
    }

    pub(super) fn lease(&self) -> Option<Exclusive> {
        self.0.lock().lease
    }

    /// Records that keys may have changed up to a timestamp, by other means than a commit of this server.
    pub(in crate::store) fn distrust(&self, until: Timestamp) {
        let mut state = self.0.lock();
        state.unknown_until = state.unknown_until.max(until);
    }

    /// Returns the voucher for a read, unless the lease does not cover it, or a commit in flight may change its keys.
    pub(super) fn vouch(&self, read: &impl CachedRead, at: Moment) -> Option<Voucher> {
        let state = &mut *self.0.lock();
        let lease = state.lease.filter(|_| state.unlisted == 0 && !read.touches(&state.listed))?;
        let now = at.snapshot().unwrap_or(lease.checked);
        if lease.until < now {
            return None;
        }
        state.served = state.served.max(now);
        let since = lease.from.max(state.unknown_until);
        Some(Voucher { since, refreshes: state.refreshes, now })
    }
}

impl Writing {
    /// Begins a commit of some keys, or of any. In one phase or asynchronously, it gets no timestamp after `latest`.
    pub(in crate::store) fn begin(
        cache: &Arc<RowCache>,
        keys: Option<Vec<Bytes>>,
        latest: Timestamp,
    ) -> Writing {
        let mut state = cache.own.0.lock();
        state.unlisted += usize::from(keys.is_none());
        keys.iter().flatten().for_each(|key| *state.listed.entry(key.clone()).or_default() += 1);
        Writing { cache: Arc::clone(cache), keys, after: state.served, latest: Some(latest) }
    }

    /// Ends a commit that is known to have succeeded or failed.
    pub(in crate::store) fn end(mut self) {
        self.latest = None;
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        // The mirrors come first, since a reader looks at them last.
        let refreshes = self.cache.note_written(self.keys.as_deref().unwrap_or_default());
        let state = &mut *self.cache.own.0.lock();
        state.unknown_until = state.unknown_until.max(self.latest.unwrap_or_default());
        let Some(keys) = self.keys.take() else {
            (state.unlisted, state.refreshes) =
                (state.unlisted - 1, refreshes.max(state.refreshes));
            return;
        };
        for key in keys {
            if let Entry::Occupied(mut commits) = state.listed.entry(key) {
                *commits.get_mut() -= 1;
                if *commits.get() == 0 {
                    commits.remove();
                }
            }
        }
    }
}
