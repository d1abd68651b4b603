//! Garbage collection: removes versions that no read can see any more.
//!
//! ```text
//!  safe point 50, records of a key    90 put   60 put | 45 lock   40 put   30 put   20 rollback
//!                                     stay     stay   | goes      stays    goes     goes
//!                                                     | 45 lock   40 delete   30 put
//!                                                     | goes      goes last   goes
//! ```
//!
//! A read at 50 or later needs the newest put up to 50, and nothing below it. A removal there is the same as
//! no record, but only once everything below it is gone.

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Next, Range, Visitor, Walk};
use proto::txn::{RecordKind, Response, Timestamp};

use crate::error::Result;
use crate::keys::{TIMESTAMP_BYTES, invalid, user_key, version_key};
use crate::mvcc::MvccTxn;
use crate::record::Record;

/// A pass over records. It borrows them, since most of them stay.
struct Pass<'a> {
    batch: &'a mut Batch,
    limit: u32,
    safe_point: Timestamp,
    /// The numbers of versions that it has looked at and removed.
    seen: u32,
    removed: u32,
    key: Key,
}

/// Progress at one key.
#[derive(Default)]
struct Key {
    encoded: Vec<u8>,
    /// Whether the newest put or removal up to the safe point was found.
    is_covered: bool,
    /// That one, if it is a removal.
    tombstone: Option<Bytes>,
}

/// The reason for which a walk stops before the end of its range.
enum Stop {
    /// The next part goes on at the present key.
    Limit,
    /// The present key has many versions after the safe point, which a seek skips.
    Seek,
}

/// Removes old versions. It ends when it has looked at `limit` versions and the next key begins, or when it
/// has removed as many: so every part gets further, however many versions a key has.
pub(super) fn collect(
    txn: &mut MvccTxn<'_>,
    mut range: Range,
    limit: u32,
    safe_point: Timestamp,
) -> Result<Response> {
    let (view, batch) = (txn.reader.view, &mut txn.batch);
    let mut pass = Pass { batch, limit, safe_point, seen: 0, removed: 0, key: Key::default() };
    loop {
        let mut stop = Ok(None);
        let mut visit = |version: &[u8], record: &[u8]| {
            stop = pass.visit(version, record);
            if matches!(stop, Ok(None)) { Next::Pair } else { Next::Stop }
        };
        let mut walk = Walk::new(Cf::Write, range.clone(), Direction::Forward);
        // A prefix holds all of a record except its short value.
        walk.needs_prefixes_only = true;
        view.walk(walk, &mut Visitor::new(&mut visit))?;
        match stop? {
            Some(Stop::Seek) => {
                range.start = version_key(&user_key(&pass.key.encoded)?, safe_point)
            }
            // The tombstone of a key with older versions is left for the next part.
            Some(Stop::Limit) => return Ok(Response::Next(Some(user_key(&pass.key.encoded)?))),
            None => {
                pass.end_key();
                return Ok(Response::Next(None));
            }
        }
    }
}

impl Pass<'_> {
    fn visit(&mut self, version: &[u8], record: &[u8]) -> engine::Result<Option<Stop>> {
        let split = version.split_last_chunk::<TIMESTAMP_BYTES>();
        let (encoded, inverted) = split.ok_or_else(|| invalid("a key has no timestamp"))?;
        let (ts, is_new) = (Timestamp(!u64::from_be_bytes(*inverted)), encoded != self.key.encoded);
        if is_new {
            self.end_key();
            encoded.clone_into(&mut self.key.encoded);
        }
        let (is_spent, safe_point, key) = (self.seen >= self.limit, self.safe_point, &mut self.key);
        self.seen = self.seen.saturating_add(1);
        if is_new && is_spent || self.removed >= self.limit {
            return Ok(Some(Stop::Limit));
        }
        if ts > safe_point {
            // Beyond the limit the count no longer matters, so replicas of a release that does not seek end alike.
            return Ok(is_spent.then_some(Stop::Seek));
        }
        let (record, short_value) = Record::parse(record).ok_or_else(|| invalid("a record"))?;
        let is_newest = !key.is_covered && record.is_visible();
        key.is_covered |= is_newest;
        // A transaction that began at the safe point may go on. If it was rolled back, this record tells it.
        if ts == safe_point || is_newest && record.kind == RecordKind::Put {
            return Ok(None);
        }
        let version = Bytes::copy_from_slice(version);
        if is_newest {
            key.tombstone = Some(version);
            return Ok(None);
        }
        self.removed += 1;
        self.batch.delete(Cf::Write, version);
        if record.kind == RecordKind::Put && short_value.is_none() {
            self.batch.delete(Cf::Default, version_key(&user_key(encoded)?, record.start_ts));
        }
        Ok(None)
    }

    /// Removes the tombstone of the present key, all of whose older versions are gone.
    fn end_key(&mut self) {
        self.key.is_covered = false;
        if let Some(version) = self.key.tombstone.take() {
            self.batch.delete(Cf::Write, version);
        }
    }
}
