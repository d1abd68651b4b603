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
use engine::{Cf, Direction, Range};
use proto::txn::{RecordKind, Response, Timestamp};

use crate::error::Result;
use crate::keys::{invalid, split_version, user_key, version_key};
use crate::mvcc::MvccTxn;
use crate::record::Record;

/// Progress at one key.
#[derive(Default)]
struct Key {
    encoded: Bytes,
    /// Whether the newest put or removal up to the safe point was found.
    is_covered: bool,
    /// That one, if it is a removal.
    tombstone: Option<Bytes>,
}

/// Removes old versions. It ends when it has looked at `limit` versions and the next key begins, or when it
/// has removed as many: so every part gets further, however many versions a key has.
pub(super) fn collect(
    txn: &mut MvccTxn<'_>,
    range: Range,
    limit: u32,
    safe_point: Timestamp,
) -> Result<Response> {
    let (mut key, mut removed) = (Key::default(), 0);
    let (view, end) = (txn.reader.view, range.end.clone());
    let mut records = view.iter(Cf::Write, range, Direction::Forward);
    for count in 0.. {
        let Some((version, bytes)) = records.next().transpose()? else { break };
        let (encoded, ts) = split_version(&version)?;
        let is_new = encoded != key.encoded;
        if is_new {
            let done = std::mem::replace(&mut key, Key { encoded, ..Key::default() });
            remove_tombstone(txn, done);
        }
        if is_new && count >= limit as usize || removed >= limit {
            // The tombstone of a key with older versions is left for the next part.
            return Ok(Response::Next(Some(user_key(&key.encoded)?)));
        }
        if ts > safe_point {
            // Beyond the limit the count no longer matters, so replicas of a release that does not seek end alike.
            if count >= limit as usize {
                let start = version_key(&user_key(&key.encoded)?, safe_point);
                records =
                    view.iter(Cf::Write, Range { start, end: end.clone() }, Direction::Forward);
            }
            continue;
        }
        let record = Record::decode(&bytes).ok_or_else(|| invalid("a record"))?;
        let is_newest = !key.is_covered && record.is_visible();
        key.is_covered |= is_newest;
        if ts == safe_point {
            // A transaction that began then may go on. If it was rolled back, this record tells it.
            continue;
        }
        if is_newest {
            if record.kind == RecordKind::Delete {
                key.tombstone = Some(version);
            }
            continue;
        }
        removed += 1;
        txn.batch.delete(Cf::Write, version);
        if record.kind == RecordKind::Put && record.short_value.is_none() {
            let value = version_key(&user_key(&key.encoded)?, record.start_ts);
            txn.batch.delete(Cf::Default, value);
        }
    }
    remove_tombstone(txn, key);
    Ok(Response::Next(None))
}

fn remove_tombstone(txn: &mut MvccTxn<'_>, key: Key) {
    if let Some(version) = key.tombstone {
        txn.batch.delete(Cf::Write, version);
    }
}
