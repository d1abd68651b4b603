//! The end of tombstones.
//!
//! If a tombstone went while another store still had the removed value, the value would come back from there.
//! So an owner asks all stores first, after the grace period: the other owners must have the same tombstone,
//! and the rest nothing of the key. While any store is away, tombstones stay.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::dynamo::Message;
use proto::peer::StoreId;

use super::Store;
use crate::object::{Object, digest};
use crate::ring::{key_of, place_of};
use crate::storage::Record;

/// A question about tombstones that not all stores have answered.
#[derive(Debug)]
pub(super) struct Reap {
    id: u64,
    /// Tombstones to which all have agreed so far, with their digests.
    tombstones: BTreeMap<Bytes, u64>,
    waits_for: BTreeSet<StoreId>,
    /// Tick at which it is given up.
    deadline: u64,
}

impl Store {
    /// Whether an object is a tombstone after its grace period.
    pub(super) fn is_old_tombstone(&self, object: &Object) -> bool {
        object.is_tombstone() && object.time + self.options.grace_ms <= self.now
    }

    pub(super) fn tick_reap(&mut self) {
        let now = self.tick;
        self.reap.take_if(|reap| reap.deadline <= now);
        // A full page that has made progress is followed by the next at once.
        let has_more = self.reaps_after.is_some_and(|before| before < self.storage.forgotten);
        let is_due =
            (has_more || now.is_multiple_of(self.options.exchange_ticks)) && self.reap.is_none();
        let others = self.others();
        if !is_due || !others.iter().all(|store| self.is_alive(*store)) {
            return;
        }
        let tombstones = self.old_tombstones();
        if tombstones.is_empty() {
            return;
        }
        let id = self.next_id();
        let waits_for: BTreeSet<StoreId> = others.into_iter().chain([self.id()]).collect();
        for store in &waits_for {
            let tombstones = tombstones.clone().into_iter().collect();
            self.send(*store, Message::Reap { id, tombstones });
        }
        let deadline = now + 8 * self.options.retry_ticks;
        self.reap = Some(Reap { id, tombstones, waits_for, deadline });
    }

    /// Returns the oldest notes of tombstones up to a time; none if the engine fails.
    fn tombstone_notes(&mut self, before: u64) -> Vec<(u64, Bytes)> {
        let notes = self.storage.tombstones(before, self.options.page_objects);
        let notes = notes.inspect_err(|error| self.fail(error)).unwrap_or_default();
        self.reaps_after =
            (notes.len() == self.options.page_objects).then_some(self.storage.forgotten);
        notes
    }

    /// Returns tombstones of this store's own partitions that are older than `grace_ms`, by user
    /// key, each with the `digest` of its encoded object.
    ///
    /// `tombstone_notes` lists a page of notes of time and place. A note is stale if the key's
    /// `record` has another time, is no tombstone, or is empty. Drop such notes with
    /// `Storage::forget_tombstone`.
    fn old_tombstones(&mut self) -> BTreeMap<Bytes, u64> {
        // stage 5c
        let before = self.now.saturating_sub(self.options.grace_ms);
        let mut tombstones = BTreeMap::new();
        for (time, place) in self.tombstone_notes(before) {
            let object = self.record(&place).object;
            if object.time != time || !object.is_tombstone() || object.seen.is_empty() {
                // The key was written again, or is gone.
                self.storage.forget_tombstone(time, &place);
            } else if self.owns(self.partition_of(&place)) {
                let key = key_of(&place);
                tombstones.insert(key.clone(), digest(&key, &object.encode()));
            }
        }
        tombstones
    }

    /// Answers with `Message::Reapable`: the keys whose tombstones this store agrees to forget. It
    /// always answers, even with no keys, and deletes nothing.
    ///
    /// An owner of the key's partition agrees if its object has exactly that `digest`. Any other
    /// store agrees if it has nothing of the key. Neither does while it coordinates a write of the
    /// key (`self.writes`).
    pub(super) fn serve_reap(&mut self, from: StoreId, id: u64, tombstones: &[(Bytes, u64)]) {
        // stage 5c
        let mut keys = Vec::new();
        for (key, tombstone) in tombstones {
            let place = place_of(key);
            let object = self.record(&place).object.encode();
            let is_on_way = self.writes.values().any(|write| write.job.request.key == *key);
            let agrees = match self.owns(self.partition_of(&place)) {
                true => digest(key, &object) == *tombstone,
                false => object.is_empty(),
            };
            if agrees && !is_on_way {
                keys.push(key.clone());
            }
        }
        self.send(from, Message::Reapable { id, keys });
    }

    /// Records a store's answer to the current `Reap`; ignores one with another id.
    ///
    /// Keep only the tombstones that it has agreed to. Once nobody is left in `waits_for`, end the
    /// round, and send `Message::Forget` with the remaining ones to all `others` and to this store
    /// itself.
    pub(super) fn reapable(&mut self, from: StoreId, id: u64, keys: &[Bytes]) {
        // stage 5c
        let Some(reap) = self.reap.as_mut().filter(|reap| reap.id == id) else { return };
        reap.tombstones.retain(|key, _| keys.contains(key));
        reap.waits_for.remove(&from);
        if !reap.waits_for.is_empty() {
            return;
        }
        let Some(reap) = self.reap.take() else { return };
        let tombstones: Vec<(Bytes, u64)> = reap.tombstones.into_iter().collect();
        for store in self.others().into_iter().chain([self.id()]) {
            self.send(store, Message::Forget { tombstones: tombstones.clone() });
        }
    }

    /// Removes tombstones, unless their keys were written meanwhile.
    pub(super) fn forget(&mut self, tombstones: &[(Bytes, u64)]) {
        for (key, tombstone) in tombstones {
            let place = place_of(key);
            let object = self.record(&place).object;
            if digest(key, &object.encode()) == *tombstone {
                self.write_record(&place, &object, &Record::default());
                self.storage.forget_tombstone(object.time, &place);
            }
        }
    }
}
