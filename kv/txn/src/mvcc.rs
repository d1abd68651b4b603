//! The versions and the lock of a key: [`Reader`] reads them, [`MvccTxn`] changes them.

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Next, Range, View, Visitor, Walk};
use proto::txn::keys::{encode_key, lookup_key};
use proto::txn::{ReadPoint, RecordKind, Timestamp};

use crate::keys::{invalid, split_version, version_key, versions_range, versions_since};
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

    /// Returns the lock of a key, whichever transaction holds it.
    ///
    /// It is in `Cf::Lock` under `encode_key`, without a timestamp; `lookup_key` gives the same bytes
    /// without an allocation. Bytes that `Lock::decode` rejects are an `invalid` error.
    ///
    /// # Errors
    /// If the engine cannot be read, or its data is not valid; so do all methods here.
    pub fn lock(&self, key: &[u8]) -> engine::Result<Option<Lock>> {
        // stage 4a
        let Some(bytes) = self.view.get(Cf::Lock, &lookup_key(key))? else { return Ok(None) };
        Lock::decode(&bytes).map(Some).ok_or_else(|| invalid("a lock"))
    }

    /// Returns the lock of a key if it has one that can be read without waiting for a disk.
    #[must_use]
    pub fn cached_lock(&self, key: &[u8]) -> Option<Lock> {
        match self.view.get_nowait(Cf::Lock, &lookup_key(key)) {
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
        self.records_in(versions_range(key, newest))
    }

    /// Returns the records of a key at or after `oldest`, the newest first. Older ones are not even read, and a key
    /// that a transaction is about to write usually has no other.
    pub(crate) fn records_since(
        &self,
        key: &[u8],
        oldest: Timestamp,
    ) -> impl Iterator<Item = engine::Result<(Timestamp, Record)>> + use<'a> {
        self.records_in(versions_since(key, oldest))
    }

    fn records_in(
        &self,
        range: Range,
    ) -> impl Iterator<Item = engine::Result<(Timestamp, Record)>> + use<'a> {
        self.view.iter(Cf::Write, range, Direction::Forward).map(|pair| {
            let (key, bytes) = pair?;
            let record = Record::decode(&bytes).ok_or_else(|| invalid("a record"))?;
            Ok((split_version(&key)?.1, record))
        })
    }

    /// Returns the newest write record of a key with its timestamp. Every kind counts, rollbacks
    /// included.
    ///
    /// `records` iterates from newest to oldest, and `ReadPoint::LATEST` is above all timestamps.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn newest_record(&self, key: &[u8]) -> engine::Result<Option<(Timestamp, Record)>> {
        // stage 4a
        self.records(key, ReadPoint::LATEST).next().transpose()
    }

    /// Returns the write record of the transaction `start_ts` on a key, with the timestamp at which
    /// it is stored: the commit timestamp, or `start_ts` for a rollback.
    ///
    /// Search `records` from the newest; none below `start_ts` can match. If another transaction's
    /// record stands exactly at `start_ts` and `has_rollback`, return a new `Rollback` record
    /// instead of it.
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

    /// Whether [`Reader::record_of`] would find a record. It reads no values, so it is much faster among many records.
    pub(crate) fn has_ended(&self, key: &[u8], start_ts: Timestamp) -> engine::Result<bool> {
        let (at_start, mut found) = (version_key(key, start_ts), Ok(false));
        let mut visit = |version: &[u8], head: &[u8]| {
            found = Record::parse(head).ok_or_else(|| invalid("a record")).map(|(record, _)| {
                start_ts == record.start_ts || record.has_rollback && version == at_start
            });
            if matches!(found, Ok(false)) { Next::Pair } else { Next::Stop }
        };
        let mut walk = Walk::new(Cf::Write, versions_since(key, start_ts), Direction::Forward);
        walk.needs_prefixes_only = true;
        self.view.walk(walk, &mut Visitor::new(&mut visit))?;
        found
    }

    /// Returns the newest value committed at or before `ts`. Ignores locks.
    ///
    /// In `records`, the first `Put` (see `value_of`) or `Delete` decides. Skip `Lock` and
    /// `Rollback` records, which change no value.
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

    /// Returns `short_value` if there is one, and otherwise the long value in `Cf::Default` at
    /// `start_ts`.
    ///
    /// A missing long value is an `invalid` error, not an absent key.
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

    /// Adds a put of the key's lock to the batch: `Lock::encode`, in `Cf::Lock` under `encode_key`.
    ///
    /// It replaces any existing lock; the caller checks whose that is.
    pub fn put_lock(&mut self, key: &[u8], lock: &Lock) {
        // stage 4a
        self.batch.put(Cf::Lock, encode_key(key), lock.encode());
    }

    /// Adds a delete of the key's lock to the batch. The caller checks whose lock it is.
    pub fn delete_lock(&mut self, key: &[u8]) {
        // stage 4a
        self.batch.delete(Cf::Lock, encode_key(key));
    }

    /// Stores a new value of this transaction.
    ///
    /// A value of at most `SHORT_VALUE_BYTES_MAX` bytes, even an empty one, is returned for the
    /// caller to inline in the lock or record. A longer one goes to `Cf::Default` under the
    /// `version_key` at `start_ts`, and the result is `None`.
    pub fn put_value(&mut self, key: &[u8], value: &Bytes) -> Option<Bytes> {
        // stage 4a
        if value.len() <= SHORT_VALUE_BYTES_MAX {
            return Some(value.clone());
        }
        self.batch.put(Cf::Default, version_key(key, self.start_ts), value.clone());
        None
    }

    /// Adds a delete of this transaction's long value in `Cf::Default` to the batch.
    pub fn delete_value(&mut self, key: &[u8]) {
        // stage 4a
        self.batch.delete(Cf::Default, version_key(key, self.start_ts));
    }

    /// Adds a write record to `Cf::Write` at `commit_ts`.
    ///
    /// A record that is already there (`record_at`) is the rollback of a transaction that started
    /// at that timestamp. Replace it, but set `has_rollback` so that the rollback is not forgotten.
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

    /// Adds a `Rollback` record at `start_ts`, so that a late prewrite of this transaction fails.
    ///
    /// If another transaction has committed at exactly that timestamp (`record_at`), keep its
    /// record and set `has_rollback` in it instead. Leaves the lock and the value alone.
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

    /// Whether a record stands where the rollback of this transaction would.
    pub(crate) fn has_record_at_start(&self, key: &[u8]) -> engine::Result<bool> {
        self.record_at(key, self.start_ts).map(|it| it.is_some())
    }

    /// Returns the write record stored at exactly `ts`, with one lookup in the reader's view.
    ///
    /// Bytes that `Record::decode` rejects are an `invalid` error.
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
