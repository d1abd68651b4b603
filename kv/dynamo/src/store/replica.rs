//! A store's own replicas: merging what others send, and answering what they ask.

use bytes::Bytes;
use proto::dynamo::{Message, Receipt};
use proto::peer::StoreId;

use super::{AfterWrite, Store};
use crate::object::Object;
use crate::ring::place_of;
use crate::storage::Record;

impl Store {
    /// Reads a record. A damaged one counts as missing, and the data of its partition is fetched again; a new
    /// write of the key gets a new epoch.
    pub(super) fn record(&mut self, place: &Bytes) -> Record {
        match self.storage.newest(place) {
            Ok(Some(record)) => record,
            Ok(None) | Err(engine::Error::Corrupt { .. }) => {
                let partition = self.partition_of(place);
                if self.local.complete.remove(&partition) {
                    self.storage.set_local(&self.local);
                }
                Record::default()
            }
            Err(error) => {
                self.fail(&error);
                Record::default()
            }
        }
    }

    /// Writes a record in place of another one. Returns the number of its batch.
    pub(super) fn write_record(&mut self, place: &Bytes, old: &Object, record: &Record) -> u64 {
        self.count(place, Some(old), Some(&record.object));
        self.storage.write(place.clone(), record)
    }

    /// Whether the last write of a key wins.
    pub(super) fn is_last_write_wins(&self, key: &[u8]) -> bool {
        self.options.last_write_wins.iter().any(|prefix| key.starts_with(prefix))
    }

    /// Merges two replicas of a key.
    pub(super) fn join(&self, key: &[u8], object: &mut Object, other: &Object) {
        match self.is_last_write_wins(key) {
            true => object.join_last(other),
            false => object.join(other),
        }
    }

    /// Merges an object with this store's replica. Returns the number of the batch with which the result is
    /// durable; `None` if it is.
    pub(super) fn merge(&mut self, key: &[u8], object: &Object) -> Option<u64> {
        let place = place_of(key);
        let mut record = self.record(&place);
        let old = record.object.clone();
        self.join(key, &mut record.object, object);
        match record.object == old {
            true => self.storage.in_flight(&place),
            false => Some(self.write_record(&place, &old, &record)),
        }
    }

    /// Merges all objects of a message. Damaged ones are left out.
    pub(super) fn merge_all(&mut self, objects: &[(Bytes, Bytes)]) -> Option<u64> {
        let mut durable_with = None;
        for (key, object) in objects {
            if let Some(object) = Object::decode(object) {
                durable_with = durable_with.max(self.merge(key, &object));
            }
        }
        durable_with
    }

    /// Merges pushed objects into this store's replicas, and answers with `Message::Pushed`.
    ///
    /// Answer `Receipt::Busy` and merge nothing if the storage's `waiting_bytes` exceed
    /// `waiting_bytes_max`, or if this store refuses the partition of any object (`takes`).
    ///
    /// Otherwise `merge_all`, and send `Receipt::Durable` only once its batch is (`send_after`). If
    /// `early` is set and there is a batch to wait for, also send `Receipt::Received` at once.
    pub(super) fn receive(
        &mut self,
        from: StoreId,
        id: u64,
        early: bool,
        objects: &[(Bytes, Bytes)],
    ) {
        // stage 5b
        let receipt = |receipt| Message::Pushed { id, receipt };
        let is_full = self.storage.waiting_bytes() > self.options.waiting_bytes_max;
        let takes = |(key, _): &(Bytes, Bytes)| self.takes(self.partition_of(&place_of(key)));
        if is_full || !objects.iter().all(takes) {
            return self.send(from, receipt(Receipt::Busy));
        }
        let durable_with = self.merge_all(objects);
        if early && durable_with.is_some() {
            self.send(from, receipt(Receipt::Received));
        }
        self.send_after(durable_with, from, receipt(Receipt::Durable));
    }

    /// Sends a message once a batch is durable.
    fn send_after(&mut self, number: Option<u64>, to: StoreId, message: Message) {
        match number {
            Some(number) => {
                self.after_write.entry(number).or_default().push(AfterWrite::Send(to, message));
            }
            None => self.send(to, message),
        }
    }

    /// Returns the durable replica of an object, encoded, and whether it counts for a read.
    pub(super) fn durable(&mut self, key: &[u8]) -> (Bytes, bool) {
        let place = place_of(key);
        let partition = self.partition_of(&place);
        let record = match self.storage.durable(&place) {
            Ok(Some(record)) => record,
            // Marks the partition, or stops the store.
            _ => self.record(&place),
        };
        (record.object.encode(), self.local.complete.contains(&partition))
    }

    pub(super) fn serve_read(&mut self, from: StoreId, id: u64, key: &Bytes) {
        let (object, is_complete) = self.durable(key);
        self.send(from, Message::Found { id, object, is_complete });
    }
}
