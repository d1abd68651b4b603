//! Reads whose replicas are still being filled.
//!
//! A plan may replace several replicas of a partition. Until they are filled, a key may be only on the stores that had it
//! before, which the ring does not record. So such a read asks all other stores, and then its replicas again: an
//! object that was handed off in between has reached them by then.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::dynamo::Message;
use proto::peer::StoreId;

use super::Store;
use super::requests::Job;
use crate::object::Object;

/// A question to the stores that do not hold a partition.
#[derive(Debug)]
pub(super) struct Search {
    job: Job,
    /// All that the read has found so far.
    merged: Object,
    waits_for: BTreeSet<StoreId>,
    /// Tick from which silent stores are not waited for.
    until: u64,
}

impl Store {
    pub(super) fn begin_search(&mut self, job: Job, merged: Object, waits_for: BTreeSet<StoreId>) {
        let (id, until) = (self.next_id(), job.deadline.min(self.tick + self.options.retry_ticks));
        for store in &waits_for {
            self.send(*store, Message::Read { id, key: job.request.key.clone() });
        }
        self.searches.insert(id, Search { job, merged, waits_for, until });
    }

    /// Handles the answer of a store.
    pub(super) fn searched(&mut self, from: StoreId, id: u64, object: &Bytes) {
        let Some(mut search) = self.searches.remove(&id) else { return };
        if let Some(object) = Object::decode(object) {
            self.join(&search.job.request.key, &mut search.merged, &object);
        }
        search.waits_for.remove(&from);
        match search.waits_for.is_empty() {
            true => self.begin_read(search.job, Some(search.merged)),
            false => drop(self.searches.insert(id, search)),
        }
    }

    pub(super) fn tick_searches(&mut self) {
        let now = self.tick;
        let late: Vec<_> = self.searches.extract_if(.., |_, it| it.until <= now).collect();
        late.into_iter().for_each(|(_, it)| self.begin_read(it.job, Some(it.merged)));
    }
}
