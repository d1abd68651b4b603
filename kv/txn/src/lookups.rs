//! The reads of a request, key by key: [`KeyLookup`].

use bytes::Bytes;
use engine::View;
use proto::txn::{Mutation, Op, Read, ReadPoint, Timestamp, Write};

use crate::command::needs_values;
use crate::mvcc::Reader;

/// The reads that a request makes for one of its keys. Running them beforehand brings their data into the caches.
#[derive(Clone, Debug)]
pub struct KeyLookup {
    key: Bytes,
    /// The oldest timestamp at which a record would be a conflict.
    conflicts_from: Option<Timestamp>,
    /// The timestamp at which the value is read.
    value_at: Option<Timestamp>,
}

impl KeyLookup {
    /// Returns the lookups of a read that names its keys.
    pub fn of_read(read: &Read) -> impl Iterator<Item = KeyLookup> {
        let (keys, value_at) = match read {
            Read::Get { key, point } => (std::slice::from_ref(key), Some(point.ts)),
            Read::BatchGet { keys, point } => (&keys[..], Some(point.ts)),
            _ => (&[][..], None),
        };
        keys.iter().map(move |key| KeyLookup { key: key.clone(), conflicts_from: None, value_at })
    }

    /// Returns the lookups of a write that locks keys. Later steps read only those locks, which are recent and cached.
    pub fn of_write(write: &Write) -> impl Iterator<Item = KeyLookup> {
        let (mutations, locked, reads_values) = match write {
            Write::Prewrite(it) => (&it.mutations[..], &[][..], false),
            Write::PessimisticLock(it) => (&[][..], &it.keys[..], needs_values(it)),
            _ => (&[][..], &[][..], false),
        };
        let start_ts = write.start_ts();
        let lookup = move |key: &Bytes, checks_conflicts: bool, reads_value: bool| KeyLookup {
            key: key.clone(),
            conflicts_from: checks_conflicts.then_some(start_ts),
            value_at: reads_value.then_some(ReadPoint::LATEST),
        };
        let of_mutation = move |Mutation { key, op, assertion, is_locked, .. }: &Mutation| {
            let must_be_new = matches!(op, Op::Insert(_) | Op::CheckNotExists);
            lookup(key, !is_locked, must_be_new || assertion.is_some())
        };
        let of_locked = locked.iter().map(move |key| lookup(key, true, reads_values));
        mutations.iter().map(of_mutation).chain(of_locked)
    }

    /// Makes the reads, and returns the bytes of the value.
    ///
    /// # Errors
    /// As [`Reader::lock`].
    pub fn run(&self, view: &dyn View) -> engine::Result<usize> {
        let reader = Reader::new(view);
        reader.lock(&self.key)?;
        if let Some(oldest) = self.conflicts_from {
            reader.records_since(&self.key, oldest).next().transpose()?;
        }
        let value = self.value_at.map(|ts| reader.get(&self.key, ts)).transpose()?;
        Ok(value.flatten().map_or(0, |value| value.len()))
    }
}
