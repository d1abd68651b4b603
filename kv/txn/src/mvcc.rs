//! The versions and the lock of a key: [`Reader`] reads them, [`MvccTxn`] changes them.

use bytes::Bytes;
use engine::{Batch, Cf, Direction, View};
use proto::txn::keys::encode_key;
use proto::txn::{ReadPoint, RecordKind, Timestamp};

use crate::keys::{invalid, split_version, version_key, versions_range};
use crate::lock::{Lock, SHORT_VALUE_BYTES_MAX};
use crate::record::Record;

/// Reads the locks and versions of a view. Keys are those of users.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    pub(crate) view: &'a dyn View,
}

impl<'a> Reader<'a> {
    /// Creates a reader of a view.
    #[must_use]
    pub fn new(view: &'a dyn View) -> Reader<'a> {
        Reader { view }
    }

    /// Returns the lock of a key.
    ///
    /// # Errors
    /// If the engine cannot be read, or what it has is not valid; so do all methods here.
    pub fn lock(&self, key: &[u8]) -> engine::Result<Option<Lock>> {
        // stage 4a
        let Some(bytes) = self.view.get(Cf::Lock, &encode_key(key))? else { return Ok(None) };
        Lock::decode(&bytes).map(Some).ok_or_else(|| invalid("a lock"))
    }

    /// Returns the lock of a key if it has one that can be read without waiting for a disk.
    #[must_use]
    pub fn cached_lock(&self, key: &[u8]) -> Option<Lock> {
        match self.view.get_nowait(Cf::Lock, &encode_key(key)) {
            Ok(engine::Lookup::Ready(Some(bytes))) => Lock::decode(&bytes),
            _ => None,
        }
    }

    /// Returns the records of a key with their timestamps, the newest first, from `newest` on.
    pub fn records(
        &self,
        key: &[u8],
        newest: Timestamp,
    ) -> impl Iterator<Item = engine::Result<(Timestamp, Record)>> + use<'a> {
        let range = versions_range(key, newest);
        self.view.iter(Cf::Write, range, Direction::Forward).map(|pair| {
            let (key, bytes) = pair?;
            let record = Record::decode(&bytes).ok_or_else(|| invalid("a record"))?;
            Ok((split_version(&key)?.1, record))
        })
    }

    /// Returns the newest record of a key, of whatever kind.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn newest_record(&self, key: &[u8]) -> engine::Result<Option<(Timestamp, Record)>> {
        // stage 4a
        self.records(key, ReadPoint::LATEST).next().transpose()
    }

    /// Returns the record of a transaction, with its commit timestamp; of a rollback, with `start_ts`.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn record_of(
        &self,
        key: &[u8],
        start_ts: Timestamp,
    ) -> engine::Result<Option<(Timestamp, Record)>> {
        // stage 4a
        for found in self.records(key, ReadPoint::LATEST) {
            let (ts, record) = found?;
            if record.start_ts == start_ts {
                return Ok(Some((ts, record)));
            }
            if ts <= start_ts {
                let is_rolled_back = ts == start_ts && record.has_rollback;
                let rollback = Record::new(RecordKind::Rollback, start_ts);
                return Ok(is_rolled_back.then_some((ts, rollback)));
            }
        }
        Ok(None)
    }

    /// Returns the value that was committed last at `ts` or before, whatever is locked.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn get(&self, key: &[u8], ts: Timestamp) -> engine::Result<Option<Bytes>> {
        // stage 4a
        for found in self.records(key, ts) {
            let (_, record) = found?;
            match record.kind {
                RecordKind::Put => return self.value_of(key, &record).map(Some),
                RecordKind::Delete => return Ok(None),
                RecordKind::Lock | RecordKind::Rollback => {}
            }
        }
        Ok(None)
    }

    /// Returns the value of a record that sets the key.
    pub(crate) fn value_of(&self, key: &[u8], record: &Record) -> engine::Result<Bytes> {
        self.value(key, record.short_value.as_ref(), record.start_ts)
    }

    /// Returns a value that is either short, or stored under the start timestamp of its transaction.
    pub(crate) fn value(
        &self,
        key: &[u8],
        short_value: Option<&Bytes>,
        start_ts: Timestamp,
    ) -> engine::Result<Bytes> {
        // stage 4a
        if let Some(value) = short_value {
            return Ok(value.clone());
        }
        let value = self.view.get(Cf::Default, &version_key(key, start_ts))?;
        value.ok_or_else(|| invalid("a record without its value"))
    }
}

/// The changes of a transaction's locks and versions.
///
/// Its reader does not see them, so a command changes each key once.
#[derive(Debug)]
pub struct MvccTxn<'a> {
    /// State before the command.
    pub reader: Reader<'a>,
    /// The transaction.
    pub start_ts: Timestamp,
    pub(crate) batch: Batch,
}

impl<'a> MvccTxn<'a> {
    /// Creates a transaction without changes.
    #[must_use]
    pub fn new(view: &'a dyn View, start_ts: Timestamp) -> MvccTxn<'a> {
        MvccTxn { reader: Reader::new(view), start_ts, batch: Batch::new() }
    }

    /// Sets the lock of a key.
    pub fn put_lock(&mut self, key: &[u8], lock: &Lock) {
        // stage 4a
        self.batch.put(Cf::Lock, encode_key(key), lock.encode());
    }

    /// Removes the lock of a key.
    pub fn delete_lock(&mut self, key: &[u8]) {
        // stage 4a
        self.batch.delete(Cf::Lock, encode_key(key));
    }

    /// Stores a new value: a short one is returned, to be put into the lock or the record.
    pub fn put_value(&mut self, key: &[u8], value: &Bytes) -> Option<Bytes> {
        // stage 4a
        if value.len() <= SHORT_VALUE_BYTES_MAX {
            return Some(value.clone());
        }
        self.batch.put(Cf::Default, version_key(key, self.start_ts), value.clone());
        None
    }

    /// Removes a value that is stored apart.
    pub fn delete_value(&mut self, key: &[u8]) {
        // stage 4a
        self.batch.delete(Cf::Default, version_key(key, self.start_ts));
    }

    /// Adds a record. If a transaction was rolled back that began at this timestamp, the record keeps that.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn put_record(
        &mut self,
        key: &[u8],
        commit_ts: Timestamp,
        mut record: Record,
    ) -> engine::Result<()> {
        // stage 4a
        record.has_rollback |= self.record_at(key, commit_ts)?.is_some();
        self.batch.put(Cf::Write, version_key(key, commit_ts), record.encode());
        Ok(())
    }

    /// Adds a record that the transaction was rolled back, so that a late prewrite fails. A record of another
    /// transaction that was committed at this timestamp stays.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn put_rollback(&mut self, key: &[u8]) -> engine::Result<()> {
        // stage 4a
        let record = match self.record_at(key, self.start_ts)? {
            Some(other) => Record { has_rollback: true, ..other },
            None => Record::new(RecordKind::Rollback, self.start_ts),
        };
        self.batch.put(Cf::Write, version_key(key, self.start_ts), record.encode());
        Ok(())
    }

    /// Returns the record at a timestamp.
    fn record_at(&self, key: &[u8], ts: Timestamp) -> engine::Result<Option<Record>> {
        // stage 4a
        let Some(bytes) = self.reader.view.get(Cf::Write, &version_key(key, ts))? else {
            return Ok(None);
        };
        Record::decode(&bytes).map(Some).ok_or_else(|| invalid("a record"))
    }

    /// Returns the changes as a batch.
    #[must_use]
    pub fn into_batch(self) -> Batch {
        self.batch
    }
}
