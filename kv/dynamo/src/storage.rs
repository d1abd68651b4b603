//! Objects on disk: [`Storage`].
//!
//! | column family | key | value |
//! |---|---|---|
//! | `Default` | place: hash of the key, key | epoch of this store (`u64`, big-endian; 0: none), object |
//! | `Expiry` | time (`u64`, big-endian), place | nothing: a tombstone of that time is there |
//! | `Raft` | `dynamo` | [`Local`] |
//!
//! Writes are gathered into batches, which the driver makes durable. Until then only the state
//! machine sees them: data sent to others is read from the engine, and so is durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use engine::{Batch, Cf, Direction, Engine, Range, View};
use proto::dynamo::State;
use serde::{Deserialize, Serialize};

use crate::object::Object;

/// Key of [`Local`].
const LOCAL_KEY: &[u8] = b"dynamo";

/// Length of the epoch in front of an object.
const EPOCH_BYTES: usize = 8;

/// Bytes of objects after which a page ends.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

/// The persistent state of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Local {
    pub(crate) state: State,
    /// Partitions of which this store has all data.
    pub(crate) complete: BTreeSet<u16>,
}

/// An object with what only this store knows of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// Epoch under which this store has written the key; 0 if it has no record of that.
    pub(crate) epoch: u64,
    pub(crate) object: Object,
}

/// Objects of a range, in order.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) objects: Vec<(Bytes, Object)>,
    /// Whether there may be more behind them.
    pub(crate) is_full: bool,
}

/// Encoded record.
type Stored = Option<Bytes>;

/// Records of a store, with the writes that are not durable yet.
#[derive(Debug)]
pub(crate) struct Storage {
    engine: Arc<dyn Engine>,
    /// Values in flight, with the number of their batch.
    in_flight: BTreeMap<Bytes, (u64, Stored)>,
    /// Accumulating batch.
    batch: Batch,
    /// Number of the accumulating batch.
    number: u64,
    /// Bytes of batches in flight, by number.
    bytes: BTreeMap<u64, usize>,
    /// Number of notes of tombstones that were removed since the start.
    pub(crate) forgotten: u64,
}

impl Storage {
    pub(crate) fn new(engine: Arc<dyn Engine>) -> Storage {
        let (in_flight, bytes) = (BTreeMap::new(), BTreeMap::new());
        Storage { engine, in_flight, batch: Batch::new(), number: 1, bytes, forgotten: 0 }
    }

    pub(crate) fn engine(&self) -> &dyn Engine {
        &*self.engine
    }

    /// Reads what the store knew before a restart; `None` on an empty disk.
    pub(crate) fn local(&self) -> engine::Result<Option<Local>> {
        let stored = self.engine.get(Cf::Raft, LOCAL_KEY)?;
        Ok(stored.and_then(|bytes| rmp_serde::from_slice(&bytes).ok()))
    }

    pub(crate) fn set_local(&mut self, local: &Local) {
        let bytes = rmp_serde::to_vec(local).expect("writing to memory does not fail");
        self.batch.put(Cf::Raft, LOCAL_KEY, bytes);
    }

    /// Reads the newest record of a place, durable or not. `None` inside means that it is damaged; a missing
    /// one is empty.
    pub(crate) fn newest(&self, place: &Bytes) -> engine::Result<Option<Record>> {
        match self.in_flight.get(place) {
            Some((_, stored)) => Ok(stored.as_ref().map_or(Some(Record::default()), decode)),
            None => self.durable(place),
        }
    }

    /// Returns the number of the batch with which a place becomes durable; `None` if it is.
    pub(crate) fn in_flight(&self, place: &Bytes) -> Option<u64> {
        self.in_flight.get(place).map(|(number, _)| *number)
    }

    /// Reads the durable record of a place, as [`Storage::newest`].
    pub(crate) fn durable(&self, place: &Bytes) -> engine::Result<Option<Record>> {
        let stored = self.engine.get(Cf::Default, place)?;
        Ok(stored.as_ref().map_or(Some(Record::default()), decode))
    }

    /// Writes a record, or removes it if it is empty. It is durable with the batch of the returned number.
    pub(crate) fn write(&mut self, place: Bytes, record: &Record) -> u64 {
        let stored = (!record.object.seen.is_empty()).then(|| encode(record));
        match &stored {
            Some(bytes) => self.batch.put(Cf::Default, place.clone(), bytes.clone()),
            None => self.batch.delete(Cf::Default, place.clone()),
        };
        if stored.is_some() && record.object.is_tombstone() {
            self.batch.put(Cf::Expiry, grave(record.object.time, &place), Bytes::new());
        }
        self.in_flight.insert(place, (self.number, stored));
        self.number
    }

    /// Returns up to `limit` durable [`objects`] of a range, and fewer once they have [`PAGE_BYTES`].
    pub(crate) fn scan(&self, range: Range, limit: usize) -> engine::Result<Page> {
        let view = self.engine.view()?;
        let (mut page, mut bytes) = (Page { objects: Vec::new(), is_full: false }, 0);
        for found in sized_objects(&*view, range) {
            let (place, object, size) = found?;
            bytes += place.len() + size;
            page.objects.push((place, object));
            page.is_full = page.objects.len() >= limit || bytes >= PAGE_BYTES;
            if page.is_full {
                break;
            }
        }
        Ok(page)
    }

    /// Returns places of tombstones from before a time, with their times, the oldest first.
    pub(crate) fn tombstones(
        &self,
        before: u64,
        limit: usize,
    ) -> engine::Result<Vec<(u64, Bytes)>> {
        let range = Range { start: Bytes::new(), end: Some(grave(before, &Bytes::new())) };
        let view = self.engine.view()?;
        let keys = view.keys(Cf::Expiry, range, Direction::Forward).take(limit);
        let mut tombstones = Vec::new();
        for key in keys {
            let key = key?;
            if let Some((time, _)) = key.split_first_chunk::<8>() {
                tombstones.push((u64::from_be_bytes(*time), key.slice(8..)));
            }
        }
        Ok(tombstones)
    }

    /// Removes the note of a tombstone.
    pub(crate) fn forget_tombstone(&mut self, time: u64, place: &Bytes) {
        self.batch.delete(Cf::Expiry, grave(time, place));
        self.forgotten += 1;
    }

    pub(crate) fn has_batch(&self) -> bool {
        !self.batch.is_empty()
    }

    /// Returns the accumulated batch with its number.
    pub(crate) fn take_batch(&mut self) -> (u64, Batch) {
        let batch = std::mem::take(&mut self.batch);
        let number = self.number;
        self.bytes.insert(number, batch.bytes());
        self.number += 1;
        (number, batch)
    }

    /// Records that all batches up to a number are durable.
    pub(crate) fn written(&mut self, number: u64) {
        self.in_flight.retain(|_, (its, _)| *its > number);
        self.bytes.retain(|its, _| *its > number);
    }

    /// Returns the bytes that wait for the disk.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.batch.bytes() + self.bytes.values().sum::<usize>()
    }
}

/// Decodes a value of the family `Default` to its object; `None` if the bytes are damaged.
#[must_use]
pub fn stored_object(value: &Bytes) -> Option<Object> {
    decode(value).map(|record| record.object)
}

fn encode(record: &Record) -> Bytes {
    let object = record.object.encode();
    let mut bytes = BytesMut::with_capacity(EPOCH_BYTES + object.len());
    bytes.put_u64(record.epoch);
    bytes.put(object);
    bytes.freeze()
}

/// Iterates over the objects of a range with their places. Damaged ones are left out or empty; other replicas have
/// them.
pub(crate) fn objects(
    view: &dyn View,
    range: Range,
) -> impl Iterator<Item = engine::Result<(Bytes, Object)>> {
    sized_objects(view, range).map(|found| found.map(|(place, object, _)| (place, object)))
}

fn sized_objects(
    view: &dyn View,
    range: Range,
) -> impl Iterator<Item = engine::Result<(Bytes, Object, usize)>> {
    view.iter(Cf::Default, range, Direction::Forward).filter_map(|pair| match pair {
        Ok((place, bytes)) => {
            Some(Ok((place, decode(&bytes).unwrap_or_default().object, bytes.len())))
        }
        Err(engine::Error::Corrupt { .. }) => None,
        Err(error) => Some(Err(error)),
    })
}

fn decode(bytes: &Bytes) -> Option<Record> {
    let (epoch, object) = bytes.split_first_chunk::<EPOCH_BYTES>()?;
    Some(Record { epoch: u64::from_be_bytes(*epoch), object: Object::decode(object)? })
}

fn grave(time: u64, place: &Bytes) -> Bytes {
    let mut key = BytesMut::with_capacity(8 + place.len());
    key.put_u64(time);
    key.put_slice(place);
    key.freeze()
}
