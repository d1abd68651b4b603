//! Data that belongs to others: hints of stores that were away, and partitions that were given away.
//!
//! Both are the same: objects in a partition that this store does not own. It sends them to all owners, page
//! by page, and removes those that are durable there and have not changed meanwhile. Writes that still come
//! here go the same way. Owners that are down are waited for.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::dynamo::Receipt;
use proto::peer::StoreId;

use super::Store;
use crate::object::Object;
use crate::ring::key_of;
use crate::storage::Record;

/// Pages on their way at a time.
const PAGES: usize = 4;

/// A page on its way to the owners of its partition.
#[derive(Debug)]
pub(super) struct Handoff {
    partition: u16,
    objects: Vec<(Bytes, Object)>,
    /// Owners that have not confirmed.
    waits_for: BTreeSet<StoreId>,
    /// Tick at which it is given up, and sent again.
    deadline: u64,
}

impl Store {
    /// Starts handoffs that are due, after dropping those whose deadline has come, so that they are
    /// retried.
    ///
    /// Call `hand_over` for a partition that has objects here (`self.trees`) but is not this
    /// store's, if all its `replicas` are alive and it has no page in flight. At most `PAGES` may
    /// be in flight.
    pub(super) fn tick_handoffs(&mut self) {
        // stage 5c
        let now = self.tick;
        self.handoffs.retain(|_, it| it.deadline > now);
        let foreign: Vec<u16> =
            self.trees.iter().filter(|(_, it)| it.objects > 0).map(|(it, _)| *it).collect();
        for partition in foreign.into_iter().filter(|it| !self.owns(*it)).collect::<Vec<_>>() {
            let is_on_way = self.handoffs.values().any(|it| it.partition == partition);
            let owners = self.replicas(partition);
            let can_begin = owners.iter().all(|store| self.is_alive(*store));
            if self.handoffs.len() < PAGES && !is_on_way && can_begin {
                self.hand_over(partition);
            }
        }
    }

    fn hand_over(&mut self, partition: u16) {
        let Some(partitions) = self.partitions() else { return };
        let objects =
            match self.storage.scan(partitions.range(partition), self.options.page_objects) {
                Ok(page) => page.objects,
                Err(error) => return self.fail(&error),
            };
        if objects.is_empty() {
            return;
        }
        let id = self.next_id();
        let waits_for: BTreeSet<StoreId> = self.replicas(partition).iter().copied().collect();
        let page: Vec<_> = objects.iter().map(|(place, it)| (key_of(place), it.encode())).collect();
        for owner in &waits_for {
            self.push(*owner, id, page.clone());
        }
        let deadline = self.tick + 8 * self.options.retry_ticks;
        self.handoffs.insert(id, Handoff { partition, objects, waits_for, deadline });
    }

    /// Handles an owner's receipt for a page. Only `Receipt::Durable` for a known handoff counts.
    ///
    /// Once all of `waits_for` have confirmed, end the handoff, and delete the page's objects by
    /// writing a default `Record` with `write_record`. Keep an object that has changed since it was
    /// sent, and keep them all if this store owns the partition again.
    pub(super) fn handoff_pushed(&mut self, from: StoreId, id: u64, receipt: Receipt) {
        // before 5c: let _ = (from, id, receipt);
        let Some(handoff) = self.handoffs.get_mut(&id) else { return };
        if receipt != Receipt::Durable {
            return;
        }
        handoff.waits_for.remove(&from);
        if !handoff.waits_for.is_empty() {
            return;
        }
        let Some(Handoff { partition, objects, .. }) = self.handoffs.remove(&id) else { return };
        if self.owns(partition) {
            // It came back meanwhile.
            return;
        }
        for (place, object) in objects {
            if self.record(&place).object == object {
                self.write_record(&place, &object, &Record::default());
            }
        }
    }
}
